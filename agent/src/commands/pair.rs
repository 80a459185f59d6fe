//! Both nodes, for a command that gives them tasks over the administrator's ssh login.

use two_node_ha_config::PATH;
use two_node_ha_node::Paths;

use super::config_file::hostname;
use super::{Selection, choose, confirmed};
use crate::failure::Failure;
use crate::lock::{self, Lock};
use crate::site::Site;
use crate::tasks::{Here, Nodes, There};

/// The options of every command that works on both nodes.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// How ssh reaches the other node, as root or with sudo; its address by default
    #[arg(long, value_name = "DESTINATION")]
    pub ssh: Option<String>,
    /// Show the changes without making them
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask
    #[arg(long)]
    pub yes: bool,
}

impl Options {
    /// Prints the steps of a plan, and returns whether to take them. Fails if the answer is no.
    pub fn approve<T>(&self, steps: &[(T, String)]) -> Result<bool, String> {
        for (number, (_, words)) in steps.iter().enumerate() {
            outln!("{:>3}  {words}", number + 1);
        }
        if !self.dry_run {
            confirmed(self.yes, "Do this?", "nothing was done")?;
        }
        Ok(!self.dry_run)
    }
}

/// This node with its configuration file, which has to be valid, because the other node gets it.
pub struct ThisNode {
    pub site: Site,
    here: Here,
}

/// A login on the other node.
pub struct Pair<'a> {
    site: &'a Site,
    here: Here,
    /// `None`: the other node is left out.
    there: Option<There>,
    _lock: Lock,
}

impl ThisNode {
    pub fn load() -> Result<Self, Failure> {
        let paths = Paths::from_env();
        let chosen = choose(&Selection::default(), &paths)?;
        if let Some(fallback) = chosen.fallback {
            return Err(fallback.warning().into());
        }
        let here = Here {
            hostname: hostname(&paths).map_err(Failure::of)?,
            paths: paths.clone(),
            toml: String::from_utf8(chosen.bytes).map_err(|error| format!("{PATH}: {error}"))?,
        };
        let site = Site::new(paths, chosen.config)?;
        Ok(Self { site, here })
    }

    /// Logs in, by default at the other node's address. Fails while another such command runs here.
    pub fn log_in(&self, destination: Option<&str>) -> Result<Pair<'_>, String> {
        let Site { paths, peer, .. } = &self.site;
        let address = peer.address.to_string();
        let there = There::open(
            destination.unwrap_or(&address),
            peer,
            paths,
            &self.here.toml,
        )?;
        self.with(Some(there))
    }

    /// This node in both places. Every task may be done twice.
    pub fn alone(&self) -> Result<Pair<'_>, String> {
        self.with(None)
    }

    fn with(&self, there: Option<There>) -> Result<Pair<'_>, String> {
        let paths = &self.site.paths;
        let file = paths.run().join("pair.lock");
        let lock = lock::take(paths, &file)
            .map_err(|error| format!("locking {}: {error}", file.display()))?
            .map_err(|other| format!("nothing was done: {other} is working on both nodes"))?;
        Ok(Pair {
            site: &self.site,
            here: self.here.clone(),
            there,
            _lock: lock,
        })
    }
}

impl Pair<'_> {
    /// The configuration that the tasks are about.
    pub fn toml(&self) -> &str {
        &self.here.toml
    }

    /// Makes the tasks from now on about another configuration of the same two nodes.
    pub fn set_toml(&mut self, toml: &str) {
        toml.clone_into(&mut self.here.toml);
        if let Some(there) = &mut self.there {
            toml.clone_into(&mut there.toml);
        }
    }

    /// This node first.
    pub fn nodes(&self) -> Nodes<'_> {
        let (site, here) = (self.site, &self.here);
        match &self.there {
            Some(there) => Nodes::new([&site.me.name, &site.peer.name], [here, there]),
            None => Nodes::new([&site.me.name, &site.me.name], [here, here]),
        }
    }
}

/// Takes the steps, and prints each as it begins.
pub fn take<T, E>(
    steps: &[(T, String)],
    mut take: impl FnMut(&T) -> Result<(), E>,
) -> Result<(), E> {
    for (number, (step, words)) in steps.iter().enumerate() {
        outln!("[{}/{}] {words}", number + 1, steps.len());
        take(step)?;
    }
    Ok(())
}
