//! `two-node-ha gate`: the condition of each service that writes a database (`ExecCondition=` of the generator's gate).
//! Administrators use `status`, which says more.

use std::path::PathBuf;
use std::process::ExitCode;

use two_node_ha_agent::forwarder::control::{self, Mode};
use two_node_ha_agent::gate;
use two_node_ha_datastore::etcd::environment;
use two_node_ha_host::links::revision::Backend;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::{ETCD_ENVIRONMENT, Paths};
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::exit;

use super::after_pods::wait_for_pods;

/// Arguments of `gate`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The service's state directory
    #[arg(long, value_name = "DIRECTORY")]
    database: Option<PathBuf>,
    /// The service opens this directory in the snap's revision, which has to be a link to the other
    #[arg(
        long,
        value_name = "DIRECTORY",
        requires = "database",
        conflicts_with = "etcd"
    )]
    in_revision: Option<PathBuf>,
    /// The minor number of the volume's DRBD device
    #[arg(long, value_name = "N")]
    minor: Option<u32>,
    /// The service is etcd, with the arguments in this file
    #[arg(long, value_name = "FILE", requires = "database")]
    etcd: Option<PathBuf>,
    /// The service is k8sd, whose start may restart the pod network
    #[arg(long, requires = "database")]
    after_pods: bool,
}

/// Exit 0 lets the service start. Exit 1 makes systemd skip it (systemd.service(5), `ExecCondition=`). An error in the
/// check itself also exits with 1.
pub fn run(args: &Args) -> ExitCode {
    let paths = Paths::from_env();
    // A node that is to join has a directory of its own, and no API to ask.
    if args.after_pods
        && args
            .database
            .as_ref()
            .is_some_and(|state| paths.at(state).is_symlink())
    {
        site(&Selection {
            config: None,
            node: None,
        })
        .iter()
        .for_each(wait_for_pods);
    }
    let view = gate::observe(&paths, args.database.as_deref(), args.minor);
    let judged = view
        .map_err(|error| format!("cannot check whether it may start: {error}"))
        .and_then(|view| judge(args, &paths, &view));
    match judged {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            errln!("not started: {why}; see two-node-ha-runbook(7), \"A service may not start\"");
            exit::FAILURE.into()
        }
    }
}

fn judge(args: &Args, paths: &Paths, view: &gate::GateState) -> Result<(), String> {
    let Some(state) = args.database.as_ref().map(|state| paths.at(state)) else {
        return view.judge();
    };
    if let Some(file) = &args.etcd {
        let arguments = Arguments::read(&paths.at(file))?;
        gate::judge_etcd(view, &state, &arguments)?;
        if let Err(error) = environment::write(paths, &arguments) {
            errln!("writing {ETCD_ENVIRONMENT}: {error}");
        }
        // Ask the forwarder to free etcd's port. Only log a failure, which must not keep etcd from starting.
        if let Err(why) = control::send(&paths.forwarder_socket(), Mode::GiveWay) {
            errln!("{why}");
        }
        return Ok(());
    }
    match &args.in_revision {
        Some(directory) => gate::judge_in_revision(
            view,
            &Backend {
                directory: paths.at(directory),
                role_link: state.clone(),
            },
        )?,
        None => view.judge()?,
    }
    gate::judge_log(view, &state)
}
