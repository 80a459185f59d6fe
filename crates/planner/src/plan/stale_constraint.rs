//! A fencing constraint that is left over, although both copies of the volume are the same again.
//!
//! DRBD's unfence-peer handler removes the constraint at the end of a resync. DRBD 8.4 calls the handler only then. If
//! the link returns and there is nothing to resync, the constraint stays for good, and after the next failure Pacemaker
//! can promote no node. So the node that the constraint allows removes it while both copies are the same, since it
//! protects nothing then.
//!
//! A node that is waiting or blocked removes the constraint as well. Pacemaker may want to promote the peer because
//! this node cannot become the voter, and the constraint would forbid that.

use super::{Decision, State, Step, suspended_io};
use crate::observation::{Asked, Observation, Promotion};

/// The final decision for a node that has reached its role: remove a leftover constraint, if any, then go idle.
pub fn settle(o: &Observation, state: State, reason: String) -> Decision {
    if !o.drbd.equal {
        // The constraint may still be needed. DRBD reports when that changes.
        return Decision::settled(state, reason);
    }
    match &o.promotion {
        Asked::NotYet => Decision::act(state, vec![Step::AskPromotion], reason)
            .because("it is not known yet whether a fencing constraint remains"),
        Asked::Silent(why) => Decision::wait(state, reason).because(format!(
            "it is not known whether a fencing constraint remains: {why}"
        )),
        Asked::Answer(Promotion::PeerForbidden(id)) => {
            Decision::act(state, vec![Step::RemoveConstraint(id.clone())], reason)
                .because(why_removed(o, id))
        }
        // The peer removes a constraint that forbids this node.
        Asked::Answer(Promotion::Allowed | Promotion::Forbidden(_)) => {
            Decision::settled(state, reason)
        }
    }
}

/// Adds the removal of a leftover constraint to a decision that would otherwise only wait or block.
pub fn remove_while_waiting(o: &Observation, decision: &mut Decision) {
    if decision.settled
        || !decision.steps.is_empty()
        || !o.drbd.equal
        || suspended_io::is_suspended(o)
    {
        return;
    }
    match &o.promotion {
        Asked::NotYet => decision.steps.push(Step::AskPromotion),
        Asked::Answer(Promotion::PeerForbidden(id)) => {
            decision.steps.push(Step::RemoveConstraint(id.clone()));
            decision.reasons.push(why_removed(o, id));
        }
        // If Pacemaker does not answer, [`settle`] asks again before the answer matters.
        Asked::Silent(_) | Asked::Answer(Promotion::Allowed | Promotion::Forbidden(_)) => {}
    }
}

fn why_removed(o: &Observation, id: &str) -> String {
    format!(
        "the constraint {id} still keeps {} from being promoted, although both copies are the same \
         again",
        o.peer
    )
}
