//! What a test needs in order to play a keeper without its thread.

use std::sync::Arc;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Peer;

use super::Board;
use super::keeper::{Context, Outside};

pub struct Place {
    pub config: Config,
    pub paths: Paths,
    pub board: Arc<Board>,
}

impl Place {
    pub fn new(config: &Config, paths: &Paths) -> Self {
        Self {
            config: config.clone(),
            paths: paths.clone(),
            board: Arc::new(Board::new(config)),
        }
    }

    pub fn outside<'a>(&self, runner: &'a dyn Runner, peer: &'a dyn Peer) -> Outside<'a> {
        Outside {
            runner,
            peer,
            network: &[],
            find_device: &|_, _| None,
        }
    }

    pub fn context<'a>(&'a self, outside: &'a Outside<'a>) -> Context<'a> {
        Context {
            config: &self.config,
            paths: &self.paths,
            board: &self.board,
            outside,
            view: None,
            now: Duration::ZERO,
        }
    }
}
