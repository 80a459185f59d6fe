//! Problems with this node's configuration, and differences from the peer's.

use two_node_ha_config::Difference;

use super::Decision;
use crate::condition::Kind;
use crate::observation::{Asked, Observation};

/// The number of differences that a message lists. A longer list would add nothing useful.
const MOST: usize = 4;

/// Adds warnings about the configurations, whatever the decision is.
pub(super) fn warn(o: &Observation, decision: &mut Decision) {
    if let Some(trouble) = &o.configuration {
        let kind = Kind::warning("configuration-unusable", "The configuration cannot be used");
        decision.warn(kind.raise(trouble));
    }
    if !o.differences.is_empty() {
        let consequence = if critical(o).is_empty() {
            ""
        } else {
            ", and while they do the role is not taken over from a live node"
        };
        decision.warn(
            Kind::warning("configurations-differ", "The configurations differ")
                .raise(format!(
                    "the two nodes' configurations differ{consequence}: {}",
                    in_words(o.differences.iter(), &o.peer)
                ))
                .with_remedy(remedy(&o.peer)),
        );
    }
}

/// Blocks if the peer answers and its configuration differs in a critical key: the nodes could disagree about their
/// roles or the device. Called before this node becomes the voter, or a spare for the first time. Running services are
/// never stopped for a difference. `peer_is_no_voter` handles a peer that does not answer.
pub(super) fn check(o: &Observation) -> Option<Decision> {
    let answers = match &o.peer_report {
        Asked::Answer(_) => true,
        Asked::NotYet | Asked::Silent(_) => false,
    };
    let critical = critical(o);
    (answers && !critical.is_empty()).then(|| {
        Decision::blocked(
            format!(
                "{} runs with a different configuration, and with both of them there could be two voters, or a \
                 wrong device: {}",
                o.peer,
                in_words(critical.into_iter(), &o.peer)
            ),
            remedy(&o.peer),
        )
    })
}

/// The differences that keep this node from becoming a voter.
fn critical(o: &Observation) -> Vec<&Difference> {
    o.differences.iter().filter(|d| d.matters).collect()
}

/// The first differences in words, critical ones before the others: "`KEY` is A here and B on the peer".
pub fn in_words<'d>(differences: impl Iterator<Item = &'d Difference>, peer: &str) -> String {
    let (first, rest): (Vec<_>, Vec<_>) = differences.partition(|d| d.matters);
    let all: Vec<String> = first
        .into_iter()
        .chain(rest)
        .map(|d| format!("{} is {} here and {} on {peer}", d.key, d.mine, d.theirs))
        .collect();
    let more = match all.len().saturating_sub(MOST) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    format!("{}{more}", all[..all.len().min(MOST)].join("; "))
}

fn remedy(peer: &str) -> String {
    format!(
        "Make /etc/two-node-ha.toml the same here and on {peer} (`two-node-ha check` on both), then \
         `systemctl daemon-reload` and `systemctl restart two-node-ha-k8s` where it was changed; see \
         two-node-ha-runbook(7), \"The configurations differ\""
    )
}
