//! What a node's agent says is wrong, or why it says nothing.

use two_node_ha_config::times;
use two_node_ha_planner::State;
use two_node_ha_planner::condition::{Condition, Kind, Severity};
use two_node_ha_protocol::control::Status;
use two_node_ha_protocol::history::Drill;

use crate::picture::{Node, PairStatus};
use crate::silence::Silence;

/// The command for a node where nothing was set up.
pub const INIT: &str = "`two-node-ha init --ssh USER@OTHER`, on one of the two nodes: it sets both up, and shows first what it \
                        does";

/// DRBD shows which node has the volume, but not whether the datastore runs there.
pub const VOTER_LATE: Kind = Kind::unknown("voter-late", "A node is busy");
const BLOCKED: Kind = Kind::blocked("blocked", "A node is blocked");

pub(super) fn find(pair: &PairStatus, node: &Node) -> Vec<Condition> {
    let mut all = match &node.status {
        Ok(status) => read_status(status),
        Err(silence) => explain_silence(pair, node, silence),
    };
    all.extend(node.seen.iter().flat_map(|seen| seen.conditions.clone()));
    all.into_iter().map(|one| one.on(&node.name)).collect()
}

fn read_status(status: &Status) -> Vec<Condition> {
    let mut all = Vec::new();
    let reasons = status.reasons.join("; ");
    let busy = Kind::busy("busy", "A node is busy");
    if status.state == State::Blocked {
        let names_its_block = |one: &Condition| one.severity == Severity::Blocked;
        if !status.conditions.iter().any(names_its_block) {
            let remedy = status.remedy.as_deref().unwrap_or("two-node-ha plan");
            all.push(BLOCKED.raise(reasons).with_remedy(remedy));
        }
    } else if let Some(doing) = &status.doing {
        all.push(busy.raise(format!("{reasons}: it is about to {doing}")));
    } else if !status.settled {
        all.push(busy.raise(reasons));
    }
    all.extend(status.conditions.iter().cloned());
    all.extend(status.drills.iter().filter_map(check_drill));
    all
}

fn check_drill(drill: &Drill) -> Option<Condition> {
    let (kind, why) = (drill.kind, drill.failure.as_ref()?);
    let what = format!(
        "the last drill {kind}, with {} cut off, has failed: {why}",
        drill.node
    );
    let condition = Kind::warning("drill-failed", "A drill has failed").raise(what);
    Some(condition.with_remedy(format!("two-node-ha drill {kind}, once the cause is gone")))
}

fn explain_silence(pair: &PairStatus, node: &Node, silence: &Silence) -> Vec<Condition> {
    if let Some(state) = pair.busy_as(node) {
        return vec![describe_late(pair, silence, state)];
    }
    let silent = Kind::degraded("agent-silent", "The agent does not answer");
    let condition = match silence {
        Silence::NotSetUp => Kind::degraded("not-set-up", "The first start does not begin")
            .raise(silence.to_string())
            .with_remedy(INIT),
        Silence::Returning => Kind::degraded("returning", "A node is busy")
            .raise(silence.to_string())
            .with_remedy(format!(
                "nothing: that takes at most {} s. `two-node-ha status` on the other node shows the takeover",
                times::RETURN.as_secs()
            )),
        // The error about the local agent includes a remedy.
        _ if node.here => silent.raise(format!("its agent does not answer: {silence}")),
        _ if pair.is_away(node) => return Vec::new(),
        _ => Kind::degraded("peer-silent", "The other node does not answer")
            .raise(silence.to_string())
            .with_remedy("there: systemctl status two-node-ha-k8s"),
    };
    vec![condition]
}

/// A node that is alive, and has not answered in time. DRBD does not show whether it works.
fn describe_late(pair: &PairStatus, silence: &Silence, state: State) -> Condition {
    let (kind, role) = match state {
        State::PrimaryRunning => (VOTER_LATE, "has the volume"),
        _ => (
            Kind::unknown("spare-late", "A node is busy"),
            "has a copy of the volume",
        ),
    };
    // `peer_state` may not name a state, because a voter queries its peer only when a decision needs the answer.
    let heard = pair.here().map(|here| here.peer_state.as_str());
    let heard = heard
        .filter(|words| {
            State::ALL
                .iter()
                .any(|state| words.starts_with(state.name()))
        })
        .map(|words| format!("; it last reported that it was {words}"));
    kind.raise(format!(
        "{silence}, and is busy: {}it {role}{}",
        if pair.here().is_some() {
            "DRBD is connected to it, and "
        } else {
            ""
        },
        heard.unwrap_or_default()
    ))
    .with_remedy("two-node-ha status --within 20")
}
