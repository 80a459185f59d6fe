//! `two-node-ha agent`: what `two-node-ha-k8s.service` runs.

use std::process::ExitCode;

use two_node_ha_agent::daemon;
use two_node_ha_node::Paths;
use two_node_ha_site::config_file::{Selection, choose};
use two_node_ha_site::exit;

use crate::units::logging;

/// Runs the agent until SIGTERM.
pub fn run(selection: &Selection) -> ExitCode {
    let paths = Paths::from_env();
    let chosen = match choose(selection, &paths) {
        Ok(chosen) => chosen,
        Err(unusable) => {
            err!("{}", unusable.for_standard_error());
            return exit::CONFIG.into();
        }
    };
    logging::start("two-node-ha", chosen.config.agent.log_level);
    match daemon::run(chosen, paths) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            exit::FAILURE.into()
        }
    }
}
