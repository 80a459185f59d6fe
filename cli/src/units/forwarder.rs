//! `two-node-ha forwarder`: what `two-node-ha-forwarder.service` and the gate of etcd run.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::process::ExitCode;

use two_node_ha_agent::forwarder::control::{self, Mode};
use two_node_ha_agent::forwarder::{self, Settings};
use two_node_ha_config::LogLevel;
use two_node_ha_node::Paths;
use two_node_ha_site::output::finished;

use crate::units::logging;

/// The API server opens one connection per resource type: about a hundred, plus one per custom resource type.
const MOST_CONNECTIONS: usize = 2048;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Forward connections from 127.0.0.1 to the etcd of the voter
    Run {
        /// The port of etcd's clients
        #[arg(long)]
        port: u16,
        /// This node's address
        #[arg(long, value_name = "ADDRESS")]
        local: IpAddr,
        /// The other node's address
        #[arg(long, value_name = "ADDRESS")]
        peer: IpAddr,
    },
    /// Hold connections until k8s-dqlite listens, and pass them on
    Hold {
        /// The socket of k8s-dqlite
        #[arg(long, value_name = "PATH")]
        socket: PathBuf,
    },
    /// Make the running forwarder listen again, because etcd has ended on this node
    Listen,
}

pub fn run(command: &Command) -> ExitCode {
    let paths = Paths::from_env();
    let socket = paths.forwarder_socket();
    let result = match *command {
        Command::Run { port, local, peer } => {
            logging::start("two-node-ha-forwarder", LogLevel::Info);
            forwarder::run(&Settings {
                listen: (Ipv4Addr::LOCALHOST, port).into(),
                local: (local, port).into(),
                peer: (peer, port).into(),
                socket,
                most_connections: MOST_CONNECTIONS,
            })
        }
        Command::Hold { ref socket } => {
            logging::start("two-node-ha-forwarder", LogLevel::Info);
            forwarder::run_for_socket(&paths.holding_socket(), socket, MOST_CONNECTIONS)
        }
        Command::Listen => control::send(&socket, Mode::Listen),
    };
    finished(result.map_err(two_node_ha_site::failure::Failure::from))
}
