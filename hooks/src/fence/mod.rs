//! The handlers fence-peer and unfence-peer.
//!
//! DRBD asks whether it may continue without the peer. The answer depends on the state of the data ([`disks`]), on the
//! CIB (`two_node_ha_fence::View`) and on a decision without clock and I/O (`two_node_ha_fence::decide`). [`run`]
//! executes what is decided until there is an answer.

mod disks;
mod run;
mod unfence;

#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_copies::witness_connection;
use two_node_ha_drbd::Decision;
use two_node_ha_node::RUN;
use two_node_ha_pacemaker::{consent, corosync, lock};

use self::run::Run;
use crate::call::Call;
use crate::journal::{Journal, Record};
use crate::programs::Programs;
use crate::settings::Settings;
use two_node_ha_fence::Subject;
use two_node_ha_fence::answer::{Answer, Code, FenceCode, Level};

/// A handler waits for another handler's lock for a quarter of its deadline.
const LOCK_SHARE: u32 = 4;

/// Answers fence-peer.
pub fn fence(call: &Call, settings: &Settings) -> Answer {
    let programs = Programs::new(&call.root);
    let mut subject = match subject(call, settings, &programs) {
        Ok(subject) => subject,
        Err(why) => {
            let reason = format!("{why}: answered 1, nothing is claimed about the peer");
            return Answer::new(Code::Fence(FenceCode::Broken), Decision::Unnamed, reason);
        }
    };
    let journal = Journal::open(&call.root);
    let Subject { resource, peer, .. } = subject.clone();
    let note = |text: &str| {
        let text = format!("fence-peer of {resource} (peer {peer}): waiting: {text}");
        journal.send(&Record::new(Level::Notice, text));
    };
    let deadline = settings.deadline(&call.request.handler);
    let _lock = take_lock(call, &subject, deadline, &journal);
    let configured = settings.minor_of(&subject.resource);
    let minors = minors(call.request.minors(), configured);
    let is_primary = || {
        disks::read(&programs, &subject.resource, &minors, deadline / LOCK_SHARE)
            .is_ok_and(|disks| disks.primary)
    };
    let witness = corosync::find_witness(&call.root.path(corosync::CONFIGURATION));
    if let Some(witness) = witness.filter(|_| !is_primary()) {
        // The agent may not have looked since the connection was made.
        let run = settings.paths(&call.root).run_of_volume();
        let noted = witness_connection::note(&programs, witness, &subject.resource, &run)
            .inspect_err(|why| note(&why.to_string()));
        subject.unconfirmed |= noted.is_err() || Unconfirmed::new(&run).is_marked();
    }
    Run {
        runner: &programs,
        subject: &subject,
        minors: &minors,
        clock: &call.clock,
        deadline,
        note: &note,
    }
    .answer()
}

/// Answers unfence-peer.
pub fn unfence(call: &Call, settings: &Settings) -> Answer {
    let programs = Programs::new(&call.root);
    let subject = match subject(call, settings, &programs) {
        Ok(subject) => subject,
        Err(why) => return Answer::ignored(Level::Warning, why),
    };
    let deadline = settings.deadline(&call.request.handler);
    let _lock = take_lock(call, &subject, deadline, &Journal::open(&call.root));
    let configured = settings.minor_of(&subject.resource);
    let minors = minors(call.request.minors(), configured);
    unfence::unfence(&programs, &subject, &minors)
}

/// Takes the lock of the resource's handlers. Without the lock the handler goes on: Pacemaker creates the constraint
/// atomically.
fn take_lock(
    call: &Call,
    subject: &Subject,
    deadline: Duration,
    journal: &Journal,
) -> Option<lock::Lock> {
    lock::take(
        &call.root.path(RUN),
        &subject.resource,
        deadline / LOCK_SHARE,
    )
    .inspect_err(|why| {
        let handler = call.request.handler.as_str();
        let text = format!(
            "{handler} of {} continues without a lock: {why}",
            subject.resource
        );
        journal.send(&Record::new(Level::Warning, text));
    })
    .ok()
}

/// The resource, the nodes and the policy, from the configuration; without one, from DRBD's arguments and the host's
/// name.
fn subject(call: &Call, settings: &Settings, programs: &Programs) -> Result<Subject, String> {
    let request = &call.request;
    let resource = settings
        .resource_of(request)
        .ok_or("DRBD has named no resource")?;
    let host = programs
        .read(Path::new("/proc/sys/kernel/hostname"))
        .map_err(|error| format!("this host's name cannot be read: {error}"))?;
    let host = String::from_utf8_lossy(&host).trim().to_owned();
    let (me, peer) = match settings.nodes() {
        Some((me, peer)) => (me, Some(peer)),
        None => (host, request.peer.names.first().cloned()),
    };
    let (witness, run) = (settings.has_witness(&call.root), call.root.path(RUN));
    Ok(Subject {
        volume: settings.volume(),
        witness,
        consent: consent::is_given(&run, &resource),
        unconfirmed: Unconfirmed::new(&settings.paths(&call.root).run_of_volume()).is_marked(),
        peer_doubts: settings.paths(&call.root).peer_returns_votes().exists(),
        resource,
        me,
        peer: peer.ok_or("neither /etc/two-node-ha.toml nor DRBD provides the peer's name")?,
        mode: settings.fencing(),
    })
}

/// The minors that DRBD lists; if the kernel names none, the configured one.
fn minors(named: Vec<u32>, configured: Option<u32>) -> Vec<u32> {
    if named.is_empty() {
        configured.into_iter().collect()
    } else {
        named
    }
}
