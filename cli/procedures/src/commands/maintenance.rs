//! `two-node-ha maintenance`: puts a node on standby, or the whole cluster into maintenance mode.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Node;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::wait;
use two_node_ha_pacemaker::query;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;
use two_node_ha_site::workloads::{drain, images};

use super::r#move;
use crate::pair;
use crate::until_both::{until_both, until_spare};
use crate::witness::pause;

/// Whether maintenance begins or ends.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Begin maintenance of a node, so that it can be switched off, or of the whole cluster
    ///
    /// With NODE: that node is cordoned, drained and put on standby, and the other node becomes the voter. The
    /// drained pods lose their emptyDir volumes. Without NODE: Pacemaker starts, stops and moves nothing until
    /// `maintenance off`, whatever fails. With a witness, Corosync and Pacemaker are stopped on the spare meanwhile, so that no loss of
    /// the network resets a node.
    On(Args),
    /// End the maintenance, and wait until the other node can take over again
    Off(Args),
}

/// Arguments of both.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The node; without it, the whole cluster
    #[arg(value_name = "NODE")]
    target: Option<String>,
    /// Stop waiting after this long; the operation continues
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

/// How long a command of Pacemaker's may take.
const COMMAND: Duration = Duration::from_secs(60);

pub fn run(command: &Command) -> Result<(), Failure> {
    let (Command::On(args) | Command::Off(args)) = command;
    go(command, &site(&args.selection)?)
}

pub fn go(command: &Command, site: &Site) -> Result<(), Failure> {
    // The end of a maintenance may be what another command waits for.
    let (args, on, _lock) = match command {
        Command::On(args) if args.target.is_some() => (args, true, pair::lock_and_ask_peer(site)?),
        Command::On(args) => (args, true, pair::lock(&site.paths)?),
        Command::Off(args) => (args, false, None),
    };
    let within = Duration::from_secs(args.timeout);
    match (&args.target, on) {
        (Some(node), true) => begin_of_node(site, node, within),
        (Some(node), false) => {
            let configured = site.node(node)?;
            wait_for_join(site, within)?;
            standby(&site.runner, node, false)?;
            uncordon(site, configured);
            outln!("{node} is back in service; waiting until either node can take over");
            until_spare(site, within)?;
            crate::serving::until_serving(site, node)
        }
        (None, true) if site.paths.paused().exists() => pause::begin(site, within),
        (None, true) => {
            maintenance(&site.runner, true)?;
            let said = |picture: &PairStatus| {
                let cluster = picture.cluster.as_ref();
                cluster.is_ok_and(|cluster| cluster.maintenance_mode)
            };
            until_both(site, within, said)?;
            if site.config.witness.is_some() {
                pause::begin(site, within)?;
            }
            outln!(
                "Pacemaker leaves everything as it is, whatever fails: if a node dies now, nobody takes over.\n\
                 Running services keep running. To end it: two-node-ha maintenance off"
            );
            Ok(())
        }
        (None, false) => {
            pause::end(site, within)?;
            maintenance(&site.runner, false)?;
            outln!("Pacemaker manages the cluster again; waiting until either node can take over");
            until_spare(site, within)
        }
    }
}

/// Pacemaker starts some time after a boot, and drops what was changed on a node before that has joined.
fn wait_for_join(site: &Site, within: Duration) -> Result<(), String> {
    let _waiting = waiting_for("Pacemaker on this node to join the cluster");
    wait::until_ok(within.min(3 * COMMAND), || {
        let status = query::status(&site.runner).map_err(|error| error.to_string())?;
        status
            .dc
            .map(drop)
            .ok_or_else(|| "Pacemaker has not joined".to_owned())
    })
    .map_err(|why| {
        format!(
            "nothing was changed: {why}. `systemctl start pacemaker`, and then this command again"
        )
    })
}

fn begin_of_node(site: &Site, node: &str, within: Duration) -> Result<(), Failure> {
    let configured = site.node(node)?;
    let target = successor(&picture_of(site), node)?;
    let undrained = match &target {
        Some(target) if site.config.storage.is_some() => {
            move_and_drain(site, configured, target, within)?
        }
        _ => {
            if !site.config.workloads.drain_timeout.is_zero() {
                images::wait_before_drain(site, configured, false)
                    .map_err(|why| format!("nothing was done: {why}"))?;
            }
            let undrained = drain_node(site, configured, within);
            put_on_standby(site, configured, within)?;
            undrained
        }
    };
    if target.is_some() {
        r#move::wait_for_snap(site, wait::deadline(within));
    }
    outln!(
        "{node} may be switched off or rebooted. Until it is back nobody can take over.\n\
         After it: two-node-ha maintenance off {node}"
    );
    if let Some(why) = undrained {
        errln!(
            "warning: {node} is NOT drained: {why}\nIts pods stop when it is switched off. To list them: \
             {} kubectl get pods -A --field-selector spec.nodeName={node}",
            site.config.k8s.distribution.snap
        );
    }
    Ok(())
}

/// Empties a voter that has the storage. The pods with claims go first, so that the drained ones do not take their room.
/// Returns why pods are left.
fn move_and_drain(
    site: &Site,
    node: &Node,
    target: &str,
    within: Duration,
) -> Result<Option<String>, Failure> {
    let (name, followers) = (
        &node.name,
        r#move::hand_over(site, target, wait::deadline(within))?,
    );
    let empty = || {
        followers.wait_until_scheduled(site, wait::deadline(within))?;
        let undrained = drain_node(site, node, within);
        // A voter on which all pods are starting may be slow to answer.
        until_both(site, within, |pair| successor(pair, name) == Ok(None))?;
        stop_resources(site, name, within)?;
        followers.wait_until_running(site, wait::deadline(within))?;
        Ok(undrained)
    };
    empty().map_err(|why: Failure| {
        why.with_help(&format!(
            "to go back: `two-node-ha maintenance off {name}`, and `two-node-ha move {name}`"
        ))
    })
}

/// Moves the role first, then puts the node on standby. Standby alone would stop the voter even if the peer cannot take
/// over.
pub(super) fn put_on_standby(
    site: &Site,
    configured: &Node,
    within: Duration,
) -> Result<(), Failure> {
    let node = &configured.name;
    // The role may have moved during the drain.
    let moved = successor(&picture_of(site), node)
        .map_err(Failure::from)
        .and_then(|successor| {
            successor.map_or(Ok(()), |successor| r#move::to(site, &successor, within))
        });
    moved.inspect_err(|_| uncordon(site, configured))?;
    stop_resources(site, node, within)
}

fn stop_resources(site: &Site, node: &str, within: Duration) -> Result<(), Failure> {
    standby(&site.runner, node, true)?;
    outln!("waiting until Pacemaker has stopped everything on {node}");
    until_both(site, within, |picture| is_empty(picture, node))
}

/// Ends the standby of a node that has started anew, and forgets what has failed there.
pub(super) fn take_in(site: &Site, node: &Node) -> Result<(), String> {
    standby(&site.runner, &node.name, false)?;
    let forget = Call::new("crm_resource", COMMAND).args(["--cleanup", "--node", &node.name]);
    succeed(&site.runner, &forget).map(drop)
}

/// Drains the node, and returns why pods are left on it. They do not prevent the standby, which stops no pod.
pub(super) fn drain_node(site: &Site, node: &Node, within: Duration) -> Option<String> {
    let limit = site.config.workloads.drain_timeout;
    if limit.is_zero() {
        return None;
    }
    outln!("draining {}", node.name);
    match site
        .kube()
        .and_then(|api| drain::drain(&*api, node, &site.config, limit.min(within)))
    {
        Ok(left) if left.is_empty() => None,
        Ok(left) => Some(format!(
            "these pods are still there\n  {}",
            left.join("\n  ")
        )),
        Err(why) => Some(why),
    }
}

pub(super) fn uncordon(site: &Site, node: &Node) {
    let name = &node.name;
    match site.kube().and_then(|api| drain::uncordon(&*api, node)) {
        Ok(false) => {}
        Ok(true) => outln!(
            "{name} stays cordoned, since somebody else has cordoned it: {} kubectl uncordon {name}",
            site.config.k8s.distribution.snap
        ),
        Err(why) => errln!(
            "warning: {name} may still be cordoned: {why}. Once the API answers: two-node-ha maintenance off {name}"
        ),
    }
}

/// The node that the role has to be moved to first, if `node` is the voter.
fn successor(picture: &PairStatus, node: &str) -> Result<Option<String>, String> {
    let Some(voter) = picture.voter() else {
        return Err(format!(
            "nothing was changed: {} Look at `two-node-ha status` first",
            picture.outlook().1
        ));
    };
    picture
        .require_safe_to_leave(node)
        .map_err(|why| format!("nothing was changed: {why}"))?;
    if voter.name != node {
        picture
            .require_data_beside(node)
            .map_err(|why| format!("nothing was changed: {why}"))?;
        return Ok(None);
    }
    if !picture.has_spare() {
        let words = picture.outlook().1;
        return Err(format!(
            "nothing was changed: {words} See `two-node-ha status`"
        ));
    }
    Ok(Some(picture.other(node).name.clone()))
}

/// Whether the node is on standby, and Pacemaker runs nothing there.
fn is_empty(picture: &PairStatus, node: &str) -> bool {
    picture.cluster.as_ref().is_ok_and(|cluster| {
        cluster.node(node).is_some_and(|node| node.standby)
            && !cluster
                .resources
                .iter()
                .any(|resource| resource.active && resource.node.as_deref() == Some(node))
    })
}

fn standby(runner: &dyn Runner, node: &str, on: bool) -> Result<(), String> {
    let call = Call::new("crm_standby", COMMAND);
    let call = match on {
        true => call.args(["--update", "on", "--node", node]),
        false => call.args(["--delete", "--node", node]),
    };
    succeed(runner, &call).map(drop)
}

pub(super) fn maintenance(runner: &dyn Runner, on: bool) -> Result<(), String> {
    let call = Call::new("crm_attribute", COMMAND);
    let call = call.args(["--type", "crm_config", "--name", "maintenance-mode"]);
    let call = match on {
        true => call.args(["--update", "true"]),
        false => call.args(["--delete"]),
    };
    succeed(runner, &call).map(drop)
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations;
    use two_node_ha_health::situations::healthy;

    use super::*;

    #[test]
    fn the_voters_node_gives_its_role_away_first_and_only_to_one_that_can_have_it() {
        let well = healthy();
        assert_eq!(successor(&well, "haone"), Ok(Some("hatwo".into())));
        assert_eq!(successor(&well, "hatwo"), Ok(None));
        let resyncing = situations::resyncing();
        let why = successor(&resyncing, "haone").unwrap_err();
        assert!(
            why.starts_with("nothing was changed: haone is the voter. hatwo CANNOT"),
            "{why}"
        );
        // The spare can go: nobody is worse off.
        assert_eq!(successor(&resyncing, "hatwo"), Ok(None));
    }

    #[test]
    fn a_node_is_empty_once_it_is_on_standby_and_nothing_is_active_there() {
        let mut picture = healthy();
        assert!(!is_empty(&picture, "hatwo"));
        let cluster = picture.cluster.as_mut().unwrap();
        cluster.nodes[1].standby = true;
        assert!(!is_empty(&picture, "hatwo"), "DRBD still runs");
        let cluster = picture.cluster.as_mut().unwrap();
        cluster
            .resources
            .retain(|r| r.node.as_deref() != Some("hatwo"));
        assert!(is_empty(&picture, "hatwo"));
    }
}
