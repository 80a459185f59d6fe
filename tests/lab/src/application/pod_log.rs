//! When each pod ran on which node, by the containers' logs. All times are the host's.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::journal::epoch;
use anyhow::{Context, Result};
use std::fs;

/// The life of one container. Times are seconds since 1970.
#[derive(Debug, Clone, PartialEq)]
pub struct Run {
    pub name: String,
    pub uid: String,
    pub node: Node,
    pub from: f64,
    /// Its stop, or the end of its node's kernel. Infinite while it runs.
    pub to: f64,
}

impl Run {
    pub const fn goes_on(&self) -> bool {
        self.to.is_infinite()
    }
}

/// All runs since the lab came up.
pub fn runs(lab: &Lab) -> Result<Vec<Run>> {
    let mut logs = Vec::new();
    for node in NODES {
        let dir = lab.places().host_dir(node.name()).join("pods");
        let mut events = Vec::new();
        for entry in fs::read_dir(&dir).into_iter().flatten() {
            let entry = entry.with_context(|| format!("read {}", dir.display()))?;
            let at = epoch(entry.metadata()?.modified()?);
            events.push((at, entry.file_name().to_string_lossy().into_owned()));
        }
        logs.push((node, events));
    }
    // After the logs, so that no run seems to outlast a power cut that came before a later entry.
    let status = lab.status()?;
    let of = |(node, events): &(Node, Vec<_>)| runs_of(*node, events, &status.node(*node).ends);
    Ok(logs.iter().flat_map(of).collect())
}

/// Each event is a time and `EVENT_NAME_UID_RUN`. `ends` are the times at which the node's kernel has ended.
fn runs_of(node: Node, events: &[(f64, String)], ends: &[f64]) -> Vec<Run> {
    let of_kind = |wanted: &'static str| {
        events.iter().filter_map(move |(at, event)| {
            let [kind, name, uid, run] = event.split('_').collect::<Vec<_>>()[..] else {
                return None;
            };
            (kind == wanted).then_some((*at, name, uid, run))
        })
    };
    let run = |(from, name, uid, run): (f64, &str, &str, &str)| {
        let stops = of_kind("stop").filter(|stop| stop.3 == run);
        let later = stops.map(|stop| stop.0).chain(ends.iter().copied());
        Run {
            name: name.to_owned(),
            uid: uid.to_owned(),
            node,
            from,
            to: later.filter(|at| *at >= from).fold(f64::INFINITY, f64::min),
        }
    };
    of_kind("start").map(run).collect()
}

/// Each time that two pods of one name ran at once.
pub fn twice(runs: &[Run]) -> Vec<String> {
    let mut found = Vec::new();
    for (index, one) in runs.iter().enumerate() {
        for other in &runs[index + 1..] {
            let (from, to) = (one.from.max(other.from), one.to.min(other.to));
            if one.name == other.name && one.uid != other.uid && from < to {
                found.push(format!(
                    "{} ran on {} and on {} from {from:.1} to {to:.1}",
                    one.name, one.node, other.node
                ));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_runs_twice_unless_its_pod_or_its_node_has_ended_before() {
        let judged = |stop: &[(f64, &str)], ends: &[f64]| {
            let first = [(10.0, "start_db-0_a_1")].iter().chain(stop);
            let first: Vec<_> = first
                .map(|(at, event)| (*at, (*event).to_owned()))
                .collect();
            let mut runs = runs_of(Node::One, &first, ends);
            let second = [(20.0, "start_db-0_b_2".to_owned())];
            runs.extend(runs_of(Node::Two, &second, &[]));
            twice(&runs)
        };
        assert_eq!(
            judged(&[], &[5.0, 21.0]),
            ["db-0 ran on haone and on hatwo from 20.0 to 21.0"]
        );
        assert_eq!(judged(&[(19.0, "stop_web_c_3")], &[]).len(), 1);
        assert!(judged(&[], &[19.0]).is_empty());
        assert!(judged(&[(19.0, "stop_db-0_a_1")], &[]).is_empty());
        // The node has booted, and started the old pod again.
        assert_eq!(judged(&[(30.0, "start_db-0_a_3")], &[19.0]).len(), 1);
    }
}
