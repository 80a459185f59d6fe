//! `two-node-ha gate`: the condition of each service that writes a database (`ExecCondition=` of the generator's gate).
//! Administrators use `status`, which says more.

use std::path::PathBuf;
use std::process::ExitCode;

use two_node_ha_node::Paths;

use crate::exit;
use crate::gate;

/// Arguments of `gate`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The service's state directory
    #[arg(long, value_name = "DIRECTORY")]
    database: Option<PathBuf>,
    /// The minor number of the volume's DRBD device
    #[arg(long, value_name = "N")]
    minor: Option<u32>,
}

/// Exit 0 lets the service start. Exit 1 makes systemd skip it (systemd.service(5), `ExecCondition=`), also if the
/// answer cannot be found.
pub fn run(args: &Args) -> ExitCode {
    let view = gate::observe(&Paths::from_env(), args.database.as_deref(), args.minor);
    let judged = view
        .map_err(|error| format!("cannot check whether it may start: {error}"))
        .and_then(|view| view.judge());
    match judged {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            errln!("not started: {why}; see two-node-ha-runbook(7), \"A service may not start\"");
            exit::FAILURE.into()
        }
    }
}
