//! Gives DRBD and the mounted volume our resource agents, without a restart: see [`two_node_ha_pacemaker::swap`].

use std::time::{Duration, SystemTime};

use two_node_ha_command::{Call, Runner, describe_error, succeed};
use two_node_ha_config::format_time;
use two_node_ha_pacemaker::{Change, query, swap};

use super::cluster::{COMMAND, load, patch};
use crate::Site;

/// After this time Pacemaker manages its resources again by itself, also if this node has died.
const SUSPENSION_LIFETIME: Duration = Duration::from_secs(120);

/// Refuses a change to a resource agent that the peer may lack: that node could not take over.
pub fn require_agent_on_peer(site: &Site, change: &Change) -> Result<(), String> {
    if !change.drifts.iter().any(swap::is_new_agent) {
        return Ok(());
    }
    let status = site.peer_agent().status(COMMAND);
    require_version(&site.peer.name, status.ok().map(|status| status.version))
}

/// `told` is `None` without an answer. Each agent that tells its version has the resource agents.
fn require_version(peer: &str, told: Option<Option<String>>) -> Result<(), String> {
    let cause = match told {
        Some(Some(_)) => return Ok(()),
        Some(None) => format!("{peer} has an older two-node-ha. Install this version there"),
        None => {
            format!("the agent on {peer} does not tell its version. See `two-node-ha status`")
        }
    };
    Err(format!(
        "Pacemaker's resources are not changed, because both nodes need this version's resource agents for that, and {cause}; \
         then run this again"
    ))
}

/// Applies a patch that swaps the agents of these resources.
pub(super) fn apply(runner: &dyn Runner, resources: &[String], change: &str) -> Result<(), String> {
    let end = format_time(SystemTime::now() + SUSPENSION_LIFETIME).replace(" UTC", "Z");
    load(runner, &swap::render_suspension(&end))?;
    let resume = || patch(runner, &swap::render_resumption());
    let patched = require_unmanaged(runner).and_then(|nodes| patch(runner, change).map(|()| nodes));
    // If that fails too, the suspension expires.
    let nodes = patched.inspect_err(|_| drop(resume()))?;
    // Without a node, Pacemaker forgets only one instance of a clone, and restarts the other.
    let refresh = |id: &str, node: &str| {
        run_crm_resource(
            runner,
            &["--refresh", "--force", "--resource", id, "--node", node],
        )
    };
    let refreshed =
        (resources.iter()).try_for_each(|id| nodes.iter().try_for_each(|node| refresh(id, node)));
    let probed = refreshed.and_then(|()| run_crm_resource(runner, &["--wait"]));
    probed.and_then(|()| resume()).map_err(|why| {
        format!(
            "the resource agents are swapped, and Pacemaker has yet to find {} running: {why}. Run this again. \
             Until then, or until {end}, Pacemaker moves nothing; after that time it may restart the voter once",
 resources.join(" and ")
        )
    })
}

/// Waits for the actions that are under way, and fails unless Pacemaker would begin no other. Returns the nodes that are
/// online.
fn require_unmanaged(runner: &dyn Runner) -> Result<Vec<String>, String> {
    run_crm_resource(runner, &["--wait"])?;
    let status = query::status(runner).map_err(|error| describe_error(&error))?;
    match status.resources.iter().find(|resource| resource.managed) {
        None => {
            let online = status.nodes.iter().filter(|node| node.online);
            Ok(online.map(|node| node.name.clone()).collect())
        }
        Some(resource) => Err(format!(
            "Pacemaker's resources were not changed: {0} has a setting by which it stays managed, and could be restarted. \
             `crm_resource --resource {0} --meta --delete-parameter is-managed`, and run this again",
            resource.clone.as_ref().unwrap_or(&resource.id)
        )),
    }
}

fn run_crm_resource(runner: &dyn Runner, arguments: &[&str]) -> Result<(), String> {
    succeed(runner, &Call::new("crm_resource", COMMAND).args(arguments)).map(drop)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    /// Returns whether the swap has succeeded, and what it has changed.
    fn play(is_managed: bool, refresh_exit: i32) -> (bool, Vec<&'static str>) {
        let status = format!(
            "<pacemaker-result api-version=\"2.30\" request=\"crm_mon\"><summary/><nodes>\
             <node name=\"haone\" id=\"1\" online=\"true\" unclean=\"false\" expected_up=\"true\"/>\
             <node name=\"hatwo\" id=\"2\" online=\"true\" unclean=\"false\" expected_up=\"true\"/></nodes><resources>\
             <resource id=\"fs_res\" resource_agent=\"a\" managed=\"{is_managed}\"/></resources>\
             <status code=\"0\" message=\"OK\"/></pacemaker-result>"
        );
        let done = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
        let noted = done.clone();
        let runner = Scripted::new().answer_with("", move |call| {
            let said = format!(
                "{call} {}",
                String::from_utf8_lossy(call.input.as_ref().map_or(&[], |input| &input.0))
            );
            let words = [
                "is-managed",
                "the change",
                "--node haone",
                "--node hatwo",
                "delete",
            ];
            let word = words.into_iter().find(|word| said.contains(word));
            noted.lock().unwrap().extend(word);
            let exit = if word == Some("--node haone") {
                refresh_exit
            } else {
                0
            };
            Scripted::new().answer("", exit, status.clone()).run(call)
        });
        let is_done = apply(&runner, &["fs_res".into()], "the change").is_ok();
        (is_done, done.lock().unwrap().clone())
    }

    #[test]
    fn a_peer_that_is_older_or_silent_keeps_the_old_agent_in_place() {
        let refusal = |told| require_version("hatwo", told).unwrap_err();
        assert!(refusal(Some(None)).contains("hatwo has an older"));
        assert!(refusal(None).contains("does not tell"));
        assert_eq!(require_version("hatwo", Some(Some("0.6.0".into()))), Ok(()));
    }

    #[test]
    fn the_agent_changes_only_while_nothing_is_managed_and_that_lasts_until_the_volume_is_found_again_on_each_node()
     {
        let whole = vec![
            "is-managed",
            "the change",
            "--node haone",
            "--node hatwo",
            "delete",
        ];
        assert_eq!(play(false, 1), (false, whole[..3].to_vec()));
        assert_eq!(play(false, 0), (true, whole));
        assert_eq!(play(true, 0), (false, vec!["is-managed", "delete"]));
    }
}
