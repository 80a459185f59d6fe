//! Who has started this process, by signs that a login shell does not inherit.

use std::io::IsTerminal as _;
use std::path::Path;

use two_node_ha_node::Paths;

/// Where a command may run.
#[derive(Debug, Clone, Copy)]
pub enum Place {
    Anywhere,
    /// In one of these units. A `*` stands for any text.
    Units(&'static [&'static str]),
    /// Behind a pipe. ssh and the commands for both nodes start it, in the administrator's own session.
    Pipe,
}

#[derive(Debug, Default)]
pub struct Caller {
    /// The text of `/proc/self/cgroup`; empty if that cannot be read.
    pub groups: String,
    pub reads_terminal: bool,
}

impl Caller {
    /// Needs neither the configuration, nor D-Bus, nor a disk (I11).
    pub fn observe(paths: &Paths) -> Self {
        let groups = std::fs::read_to_string(paths.at(Path::new("/proc/self/cgroup")));
        Self {
            groups: groups.unwrap_or_default(),
            reads_terminal: std::io::stdin().is_terminal(),
        }
    }

    /// A caller that is in no known unit counts as being there: a refusal could keep the volume from being released.
    pub fn is_at(&self, place: Place) -> bool {
        match place {
            Place::Anywhere => true,
            Place::Pipe => !self.reads_terminal,
            Place::Units(patterns) => {
                let is_wanted = |unit| patterns.iter().any(|pattern| fits(unit, pattern));
                self.list_units().next().is_none() || self.list_units().any(is_wanted)
            }
        }
    }

    /// The units in all hierarchies and at any depth, which covers cgroup v1 and a group below a unit's own. A process
    /// that systemd could not move is in `init.scope`, which says nothing.
    fn list_units(&self) -> impl Iterator<Item = &str> {
        let paths = self.groups.lines();
        paths
            .filter_map(|line| line.splitn(3, ':').nth(2))
            .flat_map(|path| path.split('/'))
            .filter(|name| name.ends_with(".service") || name.ends_with(".scope"))
            .filter(|name| *name != "init.scope")
    }
}

fn fits(unit: &str, pattern: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => unit.starts_with(start) && unit.ends_with(end),
        None => unit == pattern,
    }
}
