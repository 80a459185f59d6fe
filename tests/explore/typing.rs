//! Types a command on a node of the model.

use std::fs;
use std::sync::Arc;

use clap::Parser;
use two_node_ha::commands::clear;
use two_node_ha_command::Interrupt;
use two_node_ha_config::{Host, parse};
use two_node_ha_copies::{Copies, CopyReason, Limits, Progress};
use two_node_ha_data::commands::restore::order::Data;
use two_node_ha_data::commands::{clean, copies, restore};
use two_node_ha_host::wait;
use two_node_ha_procedures::commands::remove;
use two_node_ha_procedures::commands::remove::purge;
use two_node_ha_procedures::commands::{
    alone, apply, drill, init, maintenance, r#move, readdress, refresh, replace, rotate,
};
use two_node_ha_procedures::pair::ThisNode;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::{SharedOutside, Site};

use super::world::{On, World};

#[derive(Parser)]
#[command(no_binary_name = true)]
enum Line {
    Alone(alone::Args),
    Apply(apply::Args),
    Clear,
    Init(init::Args),
    Remove(remove::Args),
    Purge(purge::Args),
    Clean(clean::Args),
    Move(r#move::Args),
    Relieve(two_node_ha::units::relieve::Args),
    #[command(subcommand)]
    Maintenance(maintenance::Command),
    #[command(subcommand)]
    Drill(drill::Command),
    Rotate(rotate::Args),
    Refresh(refresh::Args),
    Restore(restore::Args),
    Replace(replace::Args),
    Readdress(readdress::Args),
    #[command(subcommand)]
    Copies(copies::Command),
}

/// How a command has ended.
pub struct Run {
    pub result: Result<(), String>,
    pub changes: usize,
    pub harm: Option<String>,
}

struct Quiet;

impl Progress for Quiet {
    fn step(&mut self, _: u64, _: u64) {}
}

/// A state of the table.
pub struct Scene {
    prepare: fn(&On),
    /// The world in which the last command was refused. Most are, and a new world takes longer than a refusal.
    unchanged: Option<On>,
}

impl Scene {
    pub fn new(prepare: fn(&On)) -> Self {
        Self {
            prepare,
            unchanged: None,
        }
    }

    /// With `cut`, the command ends after that many changes, and is typed again. Without, each task is done twice.
    pub fn run(&mut self, node: usize, line: &str, cut: Option<usize>) -> Run {
        let used = self.unchanged.take().filter(|_| !line.contains("COPY"));
        let is_prepared = used.is_some();
        let first = used.unwrap_or_else(|| On::new(World::well(), typed));
        let (on, mut line) = (first.at(node), line.to_owned());
        if line.contains("COPY") {
            let world = on.world();
            let copies = Copies::open(&world.config, world.machines[node].paths.root());
            line = line.replace(
                "COPY",
                &copies
                    .make(CopyReason::Asked, Limits::default(), &mut Quiet)
                    .unwrap()
                    .name,
            );
        }
        if !is_prepared {
            first.world().advance();
            (self.prepare)(&first);
        }
        first.world().begin(cut);
        first.world().needs_lock = line != "clear" && !line.starts_with("maintenance off");
        first.world().discarded = line.contains("--no-copy").then_some(node);
        let mut result = typed(&on, &line);
        if cut.is_some() {
            on.world().left = None;
            result = typed_again(&on, &line);
        }
        let mut world = on.world();
        world.advance();
        let says_so = result
            .as_ref()
            .is_err_and(|why| why.starts_with("nothing was done") && cut.is_none());
        let has_changed = world.changes > 0;
        world.forbid(
            has_changed && (says_so || line.contains("--dry-run")),
            "something was changed",
        );
        let is_unmoved = !world.machines[node].has_moved(&world.config);
        world.forbid(
            line.starts_with("init") && result.is_ok() && is_unmoved,
            "exit 0, and nothing is set up",
        );
        let is_unchanged =
            !has_changed && world.harm.is_none() && (result.is_err() || line.contains("--dry-run"));
        self.unchanged = is_unchanged.then_some(first);
        Run {
            result,
            changes: world.changes,
            harm: world.harm.clone(),
        }
    }
}

/// A `remove` that was cut after it has put the configuration aside tells the person to start the snap.
fn typed_again(on: &On, line: &str) -> Result<(), String> {
    let is_removed = !on.world().machines[on.node].paths.config().exists();
    if line.starts_with("remove") && is_removed {
        on.world().machines[on.node].services = true;
        return Ok(());
    }
    // With `--here` the last task is given twice.
    let is_held = on.world().machines[on.node].paths.restoring().exists();
    if line.starts_with("restore") && line.ends_with("--here") && !is_held {
        return Ok(());
    }
    typed(on, line)
}

pub fn typed(on: &On, line: &str) -> Result<(), String> {
    for machine in on
        .world()
        .machines
        .iter()
        .filter(|machine| machine.lock.is_none())
    {
        // A worker's own command shares its lock. So does, for a moment, a process that another test is starting.
        let _ = fs::remove_file(machine.paths.run().join("pair.lock"));
    }
    // Nothing happens in the model while a command waits.
    let at_once = Interrupt::default();
    at_once.set(true);
    wait::unless(&at_once, || carry_out(on, line)).map_err(|failure| failure.to_string())
}

fn carry_out(on: &On, line: &str) -> Result<(), Failure> {
    let (paths, name) = {
        let machine = &on.world().machines[on.node];
        machine
            .is_on
            .then(|| (machine.paths.clone(), machine.name))
            .ok_or("the node is off")?
    };
    let line = Line::try_parse_from(line.split(' ')).unwrap();
    let toml = fs::read_to_string(paths.config()).unwrap_or_default();
    let mut site = match line {
        Line::Purge(_) => purge::former_site(paths)?,
        _ => Site::new(
            paths,
            parse(&toml, "", Host::Node(name)).map_err(|_| "no configuration")?,
        )?,
    };
    site.runner = SharedOutside(Arc::new(on.clone()));
    let transport = Box::new(on.clone());
    let this = &ThisNode {
        site,
        toml,
        transport,
    };
    let site = &this.site;
    match &line {
        Line::Init(args) => init::go(args, this)?.then_some(()).ok_or("exit 3".into()),
        Line::Alone(args) => alone::go(args, site),
        Line::Apply(args) => apply::go(args, this, this.toml.as_bytes())?
            .then_some(())
            .ok_or("exit 3".into()),
        Line::Clear => clear::go(site),
        Line::Remove(args) => remove::go(args, this),
        Line::Purge(args) => purge::go(args, site),
        Line::Clean(args) => clean::go(args, site),
        Line::Relieve(args) => {
            on.world()
                .troubles
                .extend([super::world::Trouble::UnfitVoter]);
            two_node_ha::units::relieve::go(args, site)
        }
        Line::Move(args) => r#move::go(args, site),
        Line::Maintenance(command) => maintenance::go(command, site),
        Line::Drill(command) => drill::go(command, site),
        Line::Rotate(args) => rotate::go(args, this),
        Line::Refresh(args) => refresh::go(args, this),
        Line::Restore(args) => restore::datastore::put_into_service(args, this, on).map(drop),
        Line::Replace(args) => replace::go(args, this),
        Line::Readdress(args) => readdress::go(args, this),
        Line::Copies(copies::Command::Restore { copy, no_copy, .. }) => {
            let list_pods = || on.world().require_service().map(|()| [].into());
            copies::both::run(this, copy, None, !no_copy, &list_pods).map(drop)
        }
        Line::Copies(_) => panic!("that changes only this node"),
    }
}

impl Data for On {
    fn keep(&self) -> Result<String, String> {
        self.world().require_service()?;
        self.change(|world| world.kept.push(world.acknowledged))?;
        Ok("a file".into())
    }

    fn write(&self) -> Result<(), String> {
        self.world().require_service()?;
        self.change(|world| {
            world.forbid(
                !world.kept.contains(&world.acknowledged),
                "keys are deleted that are kept nowhere",
            );
            world.half_restored = true;
        })?;
        self.change(|world| world.half_restored = false)
    }
}
