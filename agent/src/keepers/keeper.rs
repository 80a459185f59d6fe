//! The shape of a keeper, and what it is given.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::{Config, Volume};
use two_node_ha_drbd::{State, query};
use two_node_ha_host::live;
use two_node_ha_network::Network;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::keepers::{Next, Step, disk};
use two_node_ha_planner::observation::Drbd;

use super::board::Board;
pub use super::board::Name;
use crate::act::Error;
pub use crate::view::Source;
use crate::view::{Part, View};

pub type Decide<K> = fn(&<K as Keeper>::View) -> Next<<K as Keeper>::Step>;

/// Its fields are what it remembers between two turns. They are lost with the agent, at any point.
pub trait Keeper {
    type View;
    type Step: Step;
    const NAME: Name;
    /// It is woken when one of these changes.
    const READS: &[Source] = &[];
    /// The pause after a failed look, and before the same step is taken again.
    const PAUSE: Duration;
    /// The pause between an event and the look.
    const SETTLING: Duration = Duration::ZERO;
    /// The planner's function.
    const DECIDE: Decide<Self>;

    /// What has to be done before the agent is ready, and so before Pacemaker starts at a boot.
    fn prepare(&mut self, _: &Context<'_>) -> Result<(), Error> {
        Ok(())
    }

    /// Changes nothing on the node.
    fn observe(&mut self, cx: &Context<'_>) -> Result<Self::View, Error>;

    /// Checks the step's guard, and has its effect.
    fn take(&mut self, step: &Self::Step, cx: &Context<'_>) -> Result<(), Error>;
}

/// The interfaces through which the keepers reach the outside world.
pub struct Outside<'a> {
    pub runner: &'a dyn Runner,
    pub peer: &'a dyn Peer,
    pub network: &'a dyn Network,
    pub find_device: &'a dyn Fn(&Paths, &Volume) -> Option<Found>,
}

/// The device at the configured path.
#[derive(Debug, Clone)]
pub struct Found {
    pub disk: disk::Disk,
    /// Whether DRBD has this very device open. It keeps one that has vanished until a write fails.
    pub is_held: bool,
}

/// One turn of a keeper. The configuration and the paths are those of its volume.
pub struct Context<'a> {
    pub config: &'a Config,
    pub paths: &'a Paths,
    pub board: &'a Board,
    pub outside: &'a Outside<'a>,
    /// `None` in a step, whose guard reads everything afresh.
    pub view: Option<&'a View>,
    /// The time since the boot.
    pub now: Duration,
}

impl Context<'_> {
    pub fn read_drbd(&self) -> Result<State, query::Error> {
        match self.view {
            Some(view) => view.drbd.read(self.outside.runner),
            None => query::now(self.outside.runner),
        }
    }

    /// DRBD's state of the volume of that configuration.
    pub fn summarise_drbd(&self, config: &Config) -> Drbd {
        live::drbd_of(self.read_drbd(), config)
    }

    /// A part of the view, or the answer of `ask`.
    pub fn read<T: Clone + PartialEq, E>(
        &self,
        part: fn(&View) -> &Part<T>,
        ask: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        match self.view {
            Some(view) => part(view).read(ask),
            None => ask(),
        }
    }

    pub fn node_name(&self) -> &str {
        self.config.this_node().map_or("", |node| &node.name)
    }

    pub fn peer_name(&self) -> &str {
        self.config.peer_node().map_or("", |node| &node.name)
    }
}
