//! Invariant I8: a voter starts only if the peer cannot be one.

use two_node_ha_config::{Config, FencingMode};

use super::{Decision, State, Step};
use crate::condition::Kind;
use crate::observation::{Asked, Observation, PeerNode};
use crate::record::Epoch;

/// Whether the peer may still be a voter, as seen by the node that is about to become the voter.
pub(super) enum Verdict {
    /// The peer cannot be a voter. Contains the reason.
    Safe(String),
    /// The peer may be a voter. Contains the decision to carry out first.
    Not(Box<Decision>),
}

pub(super) fn verdict(o: &Observation, config: &Config, epoch: &Epoch) -> Verdict {
    if o.peer_stopped {
        return Verdict::Safe(format!(
            "{} has confirmed that its databases are stopped",
            o.peer
        ));
    }
    match &o.peer_report {
        Asked::Answer(report) if report.epoch > epoch.epoch => not(Decision::blocked(
            format!(
                "{} knows epoch {}, and the volume here has only {}: this is an older copy of \
                     the data",
                o.peer, report.epoch, epoch.epoch
            ),
            format!(
                "do not start anything here. The newer data is most likely on {}: `two-node-ha \
                     split-brain show` compares the two copies; see two-node-ha-runbook(7), \
                     \"The volume is an older copy\"",
                o.peer
            ),
        )
        .only_here()),
        Asked::Answer(report) if report.voter || report.wants_voter => not(Decision::blocked(
            format!(
                "{} says that it is the voter or is becoming it, at the same time as this node",
                o.peer
            ),
            "this is a split brain, or Pacemaker is moving the role right now. Compare `crm_mon -1` \
             and `drbdadm status` on both nodes; turn fencing on; see two-node-ha-runbook(7), \
             \"Two nodes want to be the voter\"",
        )),
        Asked::Answer(report) if !report.datastore_running => {
            Verdict::Safe(format!("{} runs no database", o.peer))
        }
        Asked::Answer(_) if epoch.owner == o.node && epoch.is_complete() => {
            Verdict::Safe(format!("{} is a spare of epoch {}", o.peer, epoch.epoch))
        }
        Asked::Answer(_) => not(Decision::act(
            State::PrimaryPrep,
            vec![Step::StopPeer],
            format!(
                "{} still runs its databases; they stop before the voter changes",
                o.peer
            ),
        )),
        Asked::NotYet | Asked::Silent(_) => without_report(o, config, epoch),
    }
}

/// Judges the peer by what Pacemaker knows, because the peer's agent has not reported.
fn without_report(o: &Observation, config: &Config, epoch: &Epoch) -> Verdict {
    let silent = match &o.peer_report {
        Asked::Silent(why) => Some(why),
        Asked::NotYet | Asked::Answer(_) => None,
    };
    match (&o.peer_node, silent) {
        // Pacemaker's answer comes first, since ssh to a dead peer would wait for its time-out.
        (Asked::Answer(PeerNode::Down), _) => Verdict::Safe(format!(
            "Pacemaker has fenced {} or seen it leave the cluster cleanly",
            o.peer
        )),
        (Asked::NotYet, _) => not(Decision::act(
            State::PrimaryPrep,
            vec![Step::AskPacemaker, Step::AskPeer],
            format!("the state of {} must be known first", o.peer),
        )),
        (_, None) => not(Decision::act(
            State::PrimaryPrep,
            vec![Step::AskPeer],
            format!("the state of {} must be known first", o.peer),
        )),
        (Asked::Answer(PeerNode::Online), Some(why)) => online_and_silent(o, config, epoch, why),
        (Asked::Answer(PeerNode::Lost | PeerNode::Unknown) | Asked::Silent(_), Some(why)) => {
            by_policy(o, config, why)
        }
    }
}

/// Judges a peer that is in the cluster, but whose agent does not answer. This node waits for some time, and then has
/// the peer fenced: otherwise the datastore would be unavailable until a person notices.
fn online_and_silent(o: &Observation, config: &Config, epoch: &Epoch, why: &str) -> Verdict {
    let peer = &o.peer;
    if epoch.owner == o.node && epoch.is_complete() && voter_by_raft(o) {
        // While the peer is a cluster member, Pacemaker and DRBD prevent a second primary. If the peer had become a
        // voter on its own disk, the raft configuration would show it.
        return Verdict::Safe(format!(
            "raft names this node as the only voter, and {peer} is in the cluster, although its agent \
             does not answer ({why})"
        ));
    }
    let silent = format!("{peer} is in the cluster, but its agent does not answer: {why}");
    let limit = config.peer.silent_timeout;
    let look = format!(
        "on {peer}: `systemctl status two-node-ha-k8s`; from here: `two-node-ha status`, and \
         `two-node-ha peer setup` on both nodes if ssh refuses; see two-node-ha-runbook(7), \
         \"The other node does not answer\""
    );
    if config.fencing.mode != FencingMode::Stonith {
        return not(Decision::blocked(silent, look));
    }
    if !o.peer_silent_too_long {
        return not(Decision::wait(
            State::PrimaryPrep,
            format!(
                "{silent}. It is fenced if that lasts for {} s (peer.silent_timeout)",
                limit.as_secs()
            ),
        )
        .warning(
            Kind::warning("takeover-waits-for-peer", "The other node does not answer")
                .raise(&silent)
                .with_remedy(look),
        ));
    }
    not(Decision::act(
        State::PrimaryPrep,
        vec![Step::FencePeer],
        format!(
            "{silent}, for {} s now (peer.silent_timeout), and without its confirmation only fencing makes sure \
             that it has stopped writing",
            limit.as_secs()
        ),
    ))
}

/// Whether raft names this node as the only voter of dqlite's databases on the volume. etcd needs no check, because it
/// runs only on the volume.
fn voter_by_raft(o: &Observation) -> bool {
    o.databases
        .iter()
        .filter(|(database, _)| database.is_dqlite())
        .all(|(_, d)| d.volume_log.end().is_some_and(|end| end.voters.only_here()))
}

/// Judges a peer that may still write, as far as this node knows. Only the operator's policy can allow the start.
fn by_policy(o: &Observation, config: &Config, why: &str) -> Verdict {
    if config.fencing.mode != FencingMode::Stonith && config.fencing.promote_without_fencing {
        return Verdict::Safe(format!(
            "NOT SAFE: {} does not answer ({why}) and nobody made sure that it is dead, but \
             fencing.promote_without_fencing allows it",
            o.peer
        ));
    }
    let blocked = Decision::blocked(
        format!(
            "{} does not answer ({why}), and Pacemaker has not fenced it",
            o.peer
        ),
        format!(
            "make sure that {0} is off, then, on this node: `two-node-ha alone`. \
             With a fence device this happens by itself (fencing.mode = \"stonith\"); see \
             two-node-ha-runbook(7), \"The other node has not been fenced\"",
            o.peer
        ),
    );
    // Fail the start at once to avoid a deadlock: Pacemaker fences the peer only after this start ends. It then starts
    // the voter again.
    let fences = config.fencing.mode == FencingMode::Stonith;
    let waits_for_itself = fences && o.starting && o.peer_node == Asked::Answer(PeerNode::Lost);
    not(if waits_for_itself {
        blocked.only_here()
    } else {
        blocked
    })
}

fn not(decision: Decision) -> Verdict {
    Verdict::Not(Box::new(decision))
}
