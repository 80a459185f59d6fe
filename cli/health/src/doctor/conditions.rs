//! Shows the list of conditions among the findings of the checks.

use two_node_ha_host::backing_disk::{DISK_FAILED, NEWEST_COPY_LOST};
use two_node_ha_planner::condition::{Condition, Severity};

use super::Finding;
use super::Grade::{self, Bad, Warning};
use crate::picture::PairStatus;

/// The check and the grade under which released versions report a condition. Scripts select by them. A new condition
/// needs no line here.
const RELEASED: [(&str, &str, Option<Grade>); 27] = [
    ("certificate-expired", "certificates", Some(Bad)),
    ("certificate-expires", "certificates", None),
    ("copy-behind", "drbd", Some(Warning)),
    ("copy-disconnected", "drbd", None),
    ("copy-in-doubt", "drbd", Some(Warning)),
    ("disk-full", "disk space", Some(Bad)),
    ("drill-failed", "drills", None),
    ("etcd-alarm", "etcd", None),
    ("etcd-version-unknown", "etcd version", None),
    ("address-down", "cluster", None),
    ("cannot-fence", "cluster", None),
    ("fencing-failed", "cluster", None),
    ("fencing-off", "cluster", None),
    ("started-alone", "cluster", None),
    ("fence-device-failed", "cluster", None),
    ("handlers-off", "drbd module", Some(Bad)),
    ("maintenance", "cluster", Some(Warning)),
    ("no-voter", "cluster", Some(Warning)),
    ("node-away", "cluster", Some(Bad)),
    ("older-etcd", "etcd version", None),
    ("operation-failed", "cluster", None),
    ("pacemaker-silent", "cluster", Some(Bad)),
    ("pacemaker-stopped", "cluster", Some(Bad)),
    ("second-mount", "second mount", None),
    ("spare-not-ready", "agent", Some(Warning)),
    ("standby", "cluster", Some(Warning)),
    ("volume-full", "disk space", Some(Bad)),
];

/// Appends the conditions. They take the place of what the check of the same name has found well.
pub fn add_conditions(all: &mut Vec<Finding>, pair: &PairStatus) {
    let members = pair.cluster.as_ref().map(|cluster| &cluster.nodes);
    if members.is_ok_and(|nodes| nodes.iter().all(|node| node.online)) {
        all.push(Finding::good(
            "cluster",
            "both nodes are in it, and nothing has failed",
        ));
    }
    let conditions = pair.conditions().into_iter();
    let found: Vec<_> = conditions
        .map(|one| finding(one, &pair.me().name))
        .collect();
    all.retain(|own| {
        !found
            .iter()
            .any(|one| one.check == own.check && is_covered(own, one))
    });
    // Its check of DRBD would have a person wait for a resync, or look at the network.
    let has_no_disk = |one: &Condition| one.is(DISK_FAILED) || one.is(NEWEST_COPY_LOST);
    if let Some(cause) = found
        .iter()
        .filter_map(|one| one.condition.as_ref())
        .find(|one| has_no_disk(one))
    {
        for own in all.iter_mut().filter(|own| own.check == "drbd") {
            own.remedy = Some(format!("{}; {}", cause.headline(), cause.reference()));
        }
    }
    all.extend(found);
}

/// Whether a check's own finding adds nothing to a condition: it is good, or has the same text.
fn is_covered(own: &Finding, shown: &Finding) -> bool {
    let is_same = |condition: &Condition| condition.what == own.found;
    own.grade == Grade::Good || shown.condition.as_ref().is_some_and(is_same)
}

fn finding(condition: Condition, me: &str) -> Finding {
    let released = RELEASED.iter().find(|(id, ..)| condition.id == *id);
    let check = match (released, condition.node.as_deref()) {
        (Some((_, check, _)), _) => check,
        (None, Some(node)) if node != me => "peer",
        (None, _) => "agent",
    };
    let grade = match condition.severity {
        Severity::Blocked | Severity::Degraded => Bad,
        Severity::Unknown | Severity::Warning | Severity::Busy => Warning,
    };
    Finding {
        check,
        grade: released.and_then(|(.., grade)| *grade).unwrap_or(grade),
        found: condition.describe(),
        remedy: Some(condition.advice()),
        condition: Some(condition),
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::State;

    use super::super::tests::of as graded;
    use super::*;
    use crate::situations::{agents, healthy, of, on};

    fn examined(pair: &PairStatus) -> Vec<Finding> {
        let mut all = vec![
            Finding::good("agent", "runs"),
            Finding::good("peer", "answers"),
        ];
        add_conditions(&mut all, pair);
        all
    }

    #[test]
    fn a_condition_has_the_check_and_the_grade_of_the_released_versions() {
        assert_eq!(graded(&examined(&healthy()), "cluster").0, Grade::Good);
        let mut pair = healthy();
        pair.cluster.as_mut().unwrap().maintenance_mode = true;
        let (grade, remedy) = graded(&examined(&pair), "cluster");
        assert!(
            grade == Warning && remedy.contains("maintenance off"),
            "{remedy}"
        );
        let mut agents = agents();
        agents[1].state = State::Blocked;
        for (here, check) in [("hatwo", "agent"), ("haone", "peer")] {
            assert_eq!(
                graded(&examined(&on(here, of(agents.clone()))), check).0,
                Bad
            );
        }
        agents[0].state = State::Blocked;
        agents[0].reasons = agents[1].reasons.clone();
        assert_eq!(graded(&examined(&of(agents)), "agent").0, Bad);
    }

    #[test]
    fn each_released_line_is_about_a_condition_that_exists() {
        let kinds = two_node_ha_docs::conditions();
        for (id, ..) in RELEASED {
            assert!(kinds.iter().any(|kind| kind.id == id), "{id}");
        }
    }
}
