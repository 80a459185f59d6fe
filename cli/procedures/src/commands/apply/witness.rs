//! Adds, changes or removes the witness of a pair that runs.
//!
//! sbd starts only together with Pacemaker, and both Corosyncs have to count the votes alike. So both are restarted on
//! both nodes, in Pacemaker's maintenance mode: the voter goes on, and no state in between promotes or fences a node.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::{Config, PATH};
use two_node_ha_health::gather::never_set_up;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::systemd::JOB;
use two_node_ha_host::wait;
use two_node_ha_planner::keepers::quorum::Votes;
use two_node_ha_quorum as quorum;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::change;
use two_node_ha_site::setup::cluster;
use two_node_ha_site::setup::cluster::ClusterState;

use super::{Args, held, lines};
use crate::commands::maintenance;
use crate::pair::ThisNode;
use crate::procedure;
use crate::tasks::{Configuration, HERE, NodeState, Nodes, Task};
use crate::until_both::until_spare;
use crate::witness::host::WitnessHost;

/// How long the cluster may take to form again, and to settle.
const SETTLE: Duration = Duration::from_secs(300);
/// How long the witness may take to give its vote.
const VOTE: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, Copy)]
enum Step {
    Admit,
    Stop,
    Start,
    Manage,
}

/// Returns whether all is done.
pub(super) fn change(args: &Args, this: &ThisNode) -> Result<bool, Failure> {
    let site = &this.site;
    let config = &site.config;
    if never_set_up(&site.paths) {
        return Err(
            "nothing was applied: `two-node-ha init` sets a new pair up with its witness".into(),
        );
    }
    if this.toml.is_empty() {
        return Err(
            format!("nothing was applied: a witness is changed only by {PATH} itself").into(),
        );
    }
    let pair = this.log_in(args.options.ssh.as_deref())?;
    let nodes = pair.nodes();
    errln!("checking both nodes …");
    let refused = |why| format!("nothing was applied: {why}");
    let seen = nodes.look()?;
    let check = || {
        may_begin(&seen, &picture_of(site))?;
        let state = cluster_state(site);
        if let ClusterState::Drift(change) = &state {
            two_node_ha_site::setup::swap::require_agent_on_peer(site, change)?;
        }
        require_no_interruption(&state)
    };
    check().map_err(refused)?;
    let host = this
        .meet_witness(args.witness_ssh.as_deref(), &nodes, &seen[HERE])
        .map_err(refused)?;
    let steps = plan(config, host.as_ref());
    outln!(
        "The voter goes on meanwhile, but for a minute or two nobody can take over. Afterwards,"
    );
    for words in config.describe_pulled_plugs() {
        outln!("    {words}.");
    }
    if !args.options.approve(&steps)? {
        return Ok(false);
    }
    // The question may have stood for hours.
    check().map_err(refused)?;
    procedure::take(&steps, |step| match step {
        Step::Admit => host.iter().try_for_each(|host| host.admit(&nodes)),
        Step::Stop => stop(&nodes),
        Step::Start => start(site, &nodes),
        Step::Manage => manage(site, &nodes),
    })
    .map_err(|why| format!("{why}\nRun the same command again to resume, or with the configuration as it was to go back"))?;
    until_spare(site, SETTLE)?;
    outln!("both nodes match {PATH}. Run `two-node-ha doctor` on each");
    Ok(true)
}

fn may_begin(nodes: &[NodeState; 2], picture: &PairStatus) -> Result<(), String> {
    for node in nodes {
        let name = &node.node;
        if node.configuration != Configuration::Same {
            return Err(format!(
                "{name} has another {PATH}, and a witness is changed on both nodes at once: copy the file there"
            ));
        }
        if let Some(lack) = node
            .lacks
            .iter()
            .find(|lack| lack.check == two_node_ha_health::doctor::WITNESS)
        {
            return Err(format!("{name}: {}", lack.words));
        }
        if node.rotating || node.readdressing.is_some() || node.restoring.is_some() {
            return Err(format!(
                "another command has not finished on {name}: see `two-node-ha status`"
            ));
        }
    }
    // A change that was interrupted is why the pair is not well.
    if !nodes.iter().any(|node| node.changing_witness) && !picture.has_spare() {
        return Err(format!("{} See `two-node-ha status`", picture.outlook().1));
    }
    Ok(())
}

fn cluster_state(site: &Site) -> ClusterState {
    let xml = cluster::wanted(&site.config);
    cluster::state(&site.runner, &site.config, &xml)
}

/// Pacemaker gets its whole change at once, and stops nothing in maintenance.
fn require_no_interruption(state: &ClusterState) -> Result<(), String> {
    let ClusterState::Drift(change) = state else {
        return Ok(());
    };
    if let Some(blocker) = change.held.first() {
        return Err(held(blocker));
    }
    let interrupting: Vec<_> = change
        .drifts
        .iter()
        .filter(|one| one.restarts || change::stops_address(one))
        .collect();
    match interrupting.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "the witness is changed in a step of its own. Take these changes out of {PATH} until that is done:\n{}",
            lines(interrupting).trim_end()
        )),
    }
}

fn plan(config: &Config, host: Option<&WitnessHost<'_>>) -> Vec<(Step, String)> {
    let with = match config.witness {
        Some(_) => {
            "with the quorum device, and with sbd, which from then on resets a node that hangs"
        }
        None => "without the quorum device and sbd",
    };
    let admit = host.map(|host| (Step::Admit, host.describe()));
    let rest = [
        (Step::Stop, "put the cluster into maintenance; stop Pacemaker and Corosync on both nodes, and write their files".into()),
        (Step::Start, format!("start them {with}")),
        (Step::Manage, "restart the agents, update Pacemaker's fencing, and end the maintenance".into()),
    ];
    admit.into_iter().chain(rest).collect()
}

fn stop(nodes: &Nodes<'_>) -> Result<(), String> {
    nodes.both(|_| Task::ChangingWitness(true))?;
    (0..2).try_for_each(|which| nodes.ask(which, &Task::Unmanage).map(drop))?;
    // DRBD's fencing follows fencing.mode, which may change together with the witness.
    nodes.adjust()?;
    // No Pacemaker may run when the first Corosync ends: sbd would reset a node that loses its quorum by that.
    (0..2).try_for_each(|which| nodes.ask(which, &Task::StopPacemaker).map(drop))?;
    nodes.both(|_| Task::SwitchWitness).map(drop)
}

fn start(site: &Site, nodes: &Nodes<'_>) -> Result<(), String> {
    let start = |unit: &str| {
        let words = ["systemctl", "start", unit].map(String::from).to_vec();
        nodes.both(|_| Task::Run {
            words: words.clone(),
            within: JOB,
        })
    };
    start("corosync")?;
    // While they are apart, the witness's vote may pass from one to the other.
    wait_for_votes(
        &site.runner,
        "the two Corosyncs have not found each other",
        |votes| votes.members.len() == 2,
    )?;
    start("pacemaker")?;
    nodes.wait_until_joined(HERE, SETTLE)?;
    if site.config.witness.is_none() {
        return Ok(());
    }
    wait_for_votes(
        &site.runner,
        "the witness does not vote for both nodes. `journalctl -u corosync-qdevice` says why",
        |votes| votes.members.len() == 2 && votes.members.iter().all(|one| one.has_witness),
    )
}

fn wait_for_votes(
    runner: &dyn Runner,
    failure: &str,
    wanted: impl Fn(&Votes) -> bool,
) -> Result<(), String> {
    wait::until_ok(VOTE, || {
        let votes = quorum::read_votes(runner, VOTE)?;
        wanted(&votes)
            .then_some(())
            .ok_or_else(|| failure.to_owned())
    })
}

fn manage(site: &Site, nodes: &Nodes<'_>) -> Result<(), String> {
    let Site { config, runner, .. } = site;
    nodes.both(|_| Task::RestartAgent)?;
    let state = cluster_state(site);
    require_no_interruption(&state)?;
    let ClusterState::Drift(shown) = state else {
        return Err(
            "Pacemaker does not have both nodes and the resources: see `crm_mon -1rf`".into(),
        );
    };
    if !shown.drifts.is_empty() {
        change::make(runner, config, &cluster::wanted(config), &shown)?;
    }
    // Before its probes have ended, Pacemaker does not know which node may be promoted, and would demote the voter.
    nodes.run(HERE, &["crm_resource", "--wait", "--timeout", "10min"], JOB)?;
    maintenance::maintenance(runner, false)?;
    nodes.both(|_| Task::ChangingWitness(false)).map(drop)
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::doctor::{Lack, WITNESS};
    use two_node_ha_health::situations::{healthy, resyncing};

    use super::*;
    use crate::tasks::fresh;

    fn begin(picture: &PairStatus, change: impl Fn(&mut NodeState)) -> Result<(), String> {
        let mut nodes = ["haone", "hatwo"].map(|name| fresh(name, false));
        change(&mut nodes[1]);
        may_begin(&nodes, picture)
    }

    #[test]
    fn a_change_begins_on_a_pair_that_is_well_and_goes_on_in_any() {
        assert_eq!(begin(&healthy(), |_| {}), Ok(()));
        assert_eq!(
            begin(&resyncing(), |node| node.changing_witness = true),
            Ok(())
        );
        let lacks = |node: &mut NodeState| {
            node.changing_witness = true;
            node.lacks.push(Lack {
                check: WITNESS.into(),
                words: "needs sbd".into(),
            });
        };
        for (refused, words) in [
            (begin(&resyncing(), |_| {}), "CANNOT TAKE OVER"),
            (
                begin(&healthy(), |node| node.configuration = Configuration::Other),
                "copy the file",
            ),
            (
                begin(&healthy(), |node| node.rotating = true),
                "has not finished",
            ),
            (begin(&healthy(), lacks), "hatwo: needs sbd"),
        ] {
            assert!(refused.unwrap_err().contains(words), "{words}");
        }
    }

    #[test]
    fn a_change_that_would_restart_the_voter_does_not_go_with_it() {
        let before = cluster::wanted(&two_node_ha_planner::world::config());
        let check = |config: &Config| {
            let change = two_node_ha_pacemaker::change(&before, &cluster::wanted(config));
            require_no_interruption(&ClusterState::Drift(change.unwrap()))
        };
        let mut config = two_node_ha_site::testing::witness::config("");
        assert_eq!(check(&config), Ok(()));
        config.volume.mount_options.push("sync".into());
        assert!(check(&config).unwrap_err().contains("a step of its own"));
    }
}
