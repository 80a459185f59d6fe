//! `two-node-ha clear`: makes Pacemaker forget failures and moves of this project's resources.

use std::time::Duration;

use two_node_ha_command::{Call, Exit, Runner, describe_error};
use two_node_ha_config::{Config, Storage};
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;

/// Clear Pacemaker's failure counts, and the constraints left by moves
///
/// After too many failures Pacemaker does not try a node any more, and after a `crm_resource --move` no other one.
/// Once the cause is gone, this lets it choose again. Constraints that protect the volume stay: a fencing constraint,
/// and that of a split brain. This node also forgets the automatic moves to it, so the next one does not wait.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    #[command(flatten)]
    selection: Selection,
}

const COMMAND: Duration = Duration::from_secs(60);
/// The exit code of Pacemaker's tools while Pacemaker does not run (`CRM_EX_DISCONNECT`).
const NOT_CONNECTED: i32 = 102;

pub fn run(args: &Args) -> Result<(), Failure> {
    go(&site(&args.selection)?)
}

pub fn go(site: &Site) -> Result<(), Failure> {
    forget(&site.config, &site.runner)?;
    let last = site.paths.last_move();
    two_node_ha_disk::remove_file_if_there(&last)
        .map_err(|error| format!("removing {}: {error}", last.display()))?;
    outln!("Pacemaker places the resources again: see `two-node-ha status`");
    Ok(())
}

/// Clears constraints before failures, so that a resource is tried on the right node.
fn forget(config: &Config, runner: &dyn Runner) -> Result<(), String> {
    let names = &config.pacemaker;
    let storage = config
        .storage
        .iter()
        .flat_map(|_| [Storage::CLONE.to_owned(), Storage::ROLE.to_owned()]);
    let followers: Vec<_> = config
        .addresses
        .iter()
        .map(|address| address.resource())
        .chain(storage)
        .collect();
    for what in ["--clear", "--cleanup"] {
        for resource in [
            &names.drbd_clone,
            &names.fs_resource,
            &names.failover_resource,
        ]
        .into_iter()
        .chain(&followers)
        {
            let call = Call::new("crm_resource", COMMAND).args([what, "--resource", resource]);
            let output = runner.run(&call).map_err(|error| describe_error(&error))?;
            if output.exit == Exit::Code(NOT_CONNECTED) {
                return Err(
                    "Pacemaker does not run on this node, and only it can clear this state: `systemctl start \
                     pacemaker`, then run this again; or run this on the other node"
                        .into(),
                );
            }
            if !output.success() {
                return Err(output.failure(&call));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn each_resource_is_free_to_go_anywhere_before_any_is_tried_again() {
        let runner = Scripted::new().answer("crm_resource", 0, "");
        forget(&world::config(), &runner).unwrap();
        let calls = runner.calls();
        assert_eq!(calls.len(), 6);
        assert!(calls[..3].iter().all(|call| call.contains("--clear")));
        assert!(calls[3..].iter().all(|call| call.contains("--cleanup")));
    }

    #[test]
    fn without_pacemaker_the_error_names_the_command_to_run() {
        let runner = Scripted::new().answer("crm_resource", NOT_CONNECTED, "");
        let why = forget(&world::config(), &runner).unwrap_err();
        assert!(why.contains("systemctl start pacemaker"), "{why}");
    }
}
