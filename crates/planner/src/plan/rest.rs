//! The snap's services other than the datastore. The agent warns of those that do not run, and starts them again with
//! backoff. Their failure never changes a node's role. That includes k8sd: the datastore accepts writes without it.

use super::{Decision, State, Step, evidence, member, spare};
use crate::condition::Kind;
use crate::observation::{Asked, LinkTarget, Mount, Observation, Request, Services};

/// Warns of the services that do not run, and starts them if they may run and there is nothing else to do.
pub(super) fn plan(o: &Observation, decision: &mut Decision) {
    let may_run =
        o.services == Services::Running && o.token && !o.shutting_down && !member::is_joining(o);
    // snapd restarts the services that it has stopped.
    if o.rest.is_up() || !may_run || o.request == Request::Release || o.leaves_services_alone() {
        return;
    }
    let names: Vec<&str> = o.rest.down.iter().map(String::as_str).collect();
    let (subject, verb) = match names.len() {
        1 => (format!("the service {} of the snap", names[0]), "does"),
        _ => (
            format!("the services {} of the snap", names.join(", ")),
            "do",
        ),
    };
    let units: Vec<String> = names
        .iter()
        .map(|name| format!("-u 'snap.*.{name}.service'"))
        .collect();
    decision.warn(
        Kind::warning("services-down", "A service of the snap does not run")
            .raise(format!(
                "{subject} {verb} not run, or not for long, although the datastore does: the agent keeps trying to \
                 start the missing services"
            ))
            .with_remedy(format!("`journalctl -b {}`", units.join(" "))),
    );
    if o.rest.due && decision.steps.is_empty() && may_start(o, decision) {
        decision.steps.push(Step::StartRest);
        decision.settled = false;
    }
}

/// Whether it is safe to start the missing services, which may include k8sd and thus a database. Each service's gate
/// repeats this check against the kernel's state.
pub(super) fn may_start(o: &Observation, decision: &Decision) -> bool {
    match o.request {
        Request::Hold => decision.state == State::PrimaryRunning,
        // Apply the same conditions as for a spare's first start. Start nothing if a handover has made a database on
        // this node's own disk a voter.
        Request::None => {
            let known = matches!(&o.peer_report, Asked::Answer(report) if report.voter
                && (report.epoch == o.journal.highest_epoch
                    || spare::is_confirmed_by_volume(o, report)));
            // A join and a removal stop and start the services themselves.
            let is_spare = !member::is_joining(o)
                && o.databases.values().all(|d| d.leads == LinkTarget::ToSpare);
            known
                && is_spare
                && o.mount == Mount::None
                && evidence::voter_off_the_volume(o).is_none()
        }
        Request::Release => false,
    }
}
