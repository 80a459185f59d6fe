//! Copies of the volume that may differ although DRBD says that they are the same.

use super::Decision;
use crate::condition::Kind;
use crate::observation::Observation;
use crate::record::Doubt;

/// The two copies of the volume may not be equal.
pub const COPIES_MAY_DIFFER: Kind = Kind::warning("copies-may-differ", "The copies may differ");

/// Blocks a takeover if this node's copy may lack acknowledged writes. The block ends with a verification that finds no
/// difference, with the resync of the differences found, or with the decision of an operator who has no other copy.
pub(super) fn check(o: &Observation) -> Option<Decision> {
    let doubt = o.trust.doubt.as_ref()?;
    let mine = doubt.copy.as_ref().is_none_or(|copy| *copy == o.node);
    let blocked = Decision::blocked(
        format!(
            "this node's copy of the volume may lack acknowledged writes: {}",
            why(o, doubt)
        ),
        format!(
            "leave the role to {0}, and bring this copy up to date there: {1}. If {0} is permanently lost, \
             `two-node-ha verify --trust` on this node accepts the copy here as it is; see two-node-ha-runbook(7), \
             \"The copies may differ\"",
            o.peer,
            remedy(o, doubt)
        ),
    );
    mine.then(|| blocked.only_here())
}

/// Warns of the doubt, whatever the decision is.
pub(super) fn warn(o: &Observation, decision: &mut Decision) {
    let Some(doubt) = &o.trust.doubt else {
        return;
    };
    let whose = match &doubt.copy {
        Some(copy) if *copy == o.node => "this node does not take over with it".to_owned(),
        Some(copy) => format!("{copy} does not take over with it"),
        None => "neither node takes over with its own".to_owned(),
    };
    decision.warn(
        COPIES_MAY_DIFFER
            .raise(format!(
                "the copies of the volume may differ, although DRBD considers them the same: {}, and {whose}",
                why(o, doubt)
            ))
            .with_remedy(remedy(o, doubt)),
    );
}

fn why(o: &Observation, doubt: &Doubt) -> String {
    let copy = match &doubt.copy {
        Some(copy) if *copy == o.node => "this node".to_owned(),
        Some(copy) => copy.clone(),
        None => "one of the two".to_owned(),
    };
    match doubt.found_kib {
        Some(found) => format!(
            "an online verification has found {found} KiB that differ, and {copy}'s copy is the replica"
        ),
        None => format!(
            "a resync towards {copy} was interrupted, and DRBD did not resume it when the link came back"
        ),
    }
}

fn remedy(o: &Observation, doubt: &Doubt) -> String {
    if doubt.found_kib.is_none() {
        return "`two-node-ha verify` compares the two, while the cluster runs".into();
    }
    let good = match &doubt.copy {
        Some(copy) if *copy == o.node => &o.peer,
        _ => &o.node,
    };
    format!(
        "`two-node-ha verify --mend` on {good}, while it is the voter, has DRBD copy the differing blocks from there"
    )
}
