//! Makes a [`Decision`] from an [`Observation`]: this node's state, its next steps, and the reasons.
//!
//! [`plan`] is pure: it uses no clock, no disk and no network. The agent calls it again after every step, with a new
//! observation, so that the later steps of a decision are a forecast, not a commitment. A crash at any point is
//! therefore harmless: a decision depends on nothing but the observation.

mod ahead;
mod claim;
pub mod configuration;
mod doubt;
mod drain;
mod etcd_members;
mod evidence;
mod health;
mod leftover_volume;
mod member;
mod peer_is_no_voter;
mod refresh;
mod rest;
mod spare;
mod stale_constraint;
mod started_alone;
mod suspended_io;
#[cfg(test)]
mod tests;
mod voter;
mod warnings;

use two_node_ha_config::Config;

pub use evidence::check_datastore;
pub use member::READY_TO_JOIN;

use crate::condition::Kind;
use crate::decision::{Decision, State};
use crate::step::{Step, Target};

use crate::observation::{Known, LinkTarget, Mount, Observation, Request, Role, Services};

pub use doubt::COPIES_MAY_DIFFER;
pub use started_alone::COPY_MAY_BE_OLDER;
pub use suspended_io::SUSPENSION_LASTS;
pub use warnings::NO_REPLICA;

/// Decides what this node does next.
#[must_use]
pub fn plan(o: &Observation, config: &Config) -> Decision {
    let mut decision = if o.journal.node != o.node {
        Decision::blocked(
            format!(
                "the journal on this disk was written by {}, and this is {}",
                o.journal.node, o.node
            ),
            "this disk is a copy of the other node's, with that node's identity in the databases, or this node had \
             another name: nothing is started in either case; see two-node-ha-runbook(7), \"The journal belongs to \
             another node\"",
        )
    } else {
        match o.request {
            Request::Release => drain::plan(o),
            // systemd is stopping the services, and would refuse to start one. Pacemaker is being stopped as well, and
            // requests the release of the volume in a moment.
            Request::Hold if o.shutting_down => Decision::wait(
                State::Draining,
                "the machine is shutting down; Pacemaker is about to take the voter role away",
            ),
            Request::Hold => voter::plan(o, config),
            Request::None if leads_onto_volume(o) && o.services.may_write() => {
                if o.failover_unit {
                    Decision::wait(
                        State::PrimaryPrep,
                        "the failover unit runs, and is about to notify the agent",
                    )
                } else {
                    // The failover unit has died while services run on the volume. Pacemaker may unmount the volume at
                    // any moment.
                    drain::plan(o)
                }
            }
            Request::None if o.shutting_down => Decision::wait(
                State::SecondaryWait,
                "the machine is shutting down; nothing is started any more",
            ),
            Request::None => spare::plan(o, config),
        }
    };
    // Nothing may delay a node that is leaving the volume.
    if o.request != Request::Release && !o.shutting_down {
        stale_constraint::remove_while_waiting(o, &mut decision);
    }
    rest::plan(o, &mut decision);
    refresh::plan(o, config, &mut decision);
    configuration::warn(o, &mut decision);
    doubt::warn(o, &mut decision);
    warnings::warn(o, config, &mut decision);
    warn_of_last_failure(o, &mut decision);
    decision
}

/// Warns of the last failed step while this node is not settled, unless the decision already mentions it.
fn warn_of_last_failure(o: &Observation, decision: &mut Decision) {
    if let Some(why) = o.last_failure.as_ref().filter(|_| !decision.settled) {
        let mut said = decision.reasons.iter().chain(&decision.warnings);
        if !said.any(|said| said.contains(why)) {
            decision.warn(Kind::warning("step-failed", "A step has failed").raise(why));
        }
    }
}

/// Whether the voter's start waits for a precondition that should already hold, or that can only be met after
/// Pacemaker's start operation ends. The machine gives such a start up after some time.
pub(crate) fn start_is_stuck(o: &Observation) -> bool {
    // Pacemaker mounts the volume before it requests the voter. Pacemaker may still complete an unmount that it began
    // before its request changed.
    let unmounted = o.request == Request::Hold && o.mount == Mount::None;
    // DRBD does not report this node as primary, or the peer is waiting to join the cluster.
    unmounted
        || o.starting && (o.drbd.role != Role::Primary || suspended_io::awaits_joining_peer(o))
}

/// Whether any state directory leads onto the volume.
fn leads_onto_volume(o: &Observation) -> bool {
    o.databases
        .values()
        .any(|d| d.leads == LinkTarget::ToVolume)
}

/// The step that stops the services, if a service that writes a database runs or may start, or if an API server with a
/// stale cache may run.
fn stop_if_needed(o: &Observation) -> Option<Step> {
    (o.services.may_write() || o.token || has_outdated_api_server(o)).then_some(Step::StopServices)
}

/// Whether an API server may still be running from when this node was the voter, although this node no longer owns the
/// volume. Its cache may contain data that has since been discarded. This happens only if the agent was down when the
/// node left the volume. Always false during a release, which must not wait for the API server.
fn has_outdated_api_server(o: &Observation) -> bool {
    let mine = matches!(&o.epoch, Known::Present(epoch) if epoch.owner == o.node);
    o.services == Services::Others
        && leads_onto_volume(o)
        && match o.request {
            Request::Hold | Request::None => !mine,
            Request::Release => false,
        }
}
