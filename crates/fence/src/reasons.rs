//! The reasons of fence-peer's answers. Each message is written for an administrator during an outage, and states the
//! known facts, the answer, and the remedy.

use two_node_ha_config::FencingMode;
use two_node_ha_pacemaker::{FencingConstraint, PeerMembership};

use crate::disks::Disks;
use crate::situation::{Removal, Situation};
use crate::view::{Subject, View};

/// Explains what an inconclusive answer means for writes, and how to recover.
fn consequence(subject: &Subject) -> String {
    let Subject {
        resource,
        peer,
        mode,
        ..
    } = subject;
    match mode {
        FencingMode::Stonith => format!(
            "Answered 1, nothing is claimed about {peer}: if this node is the primary, its I/O \
             stays suspended until the replication link is back, or until the agent sees that {peer} \
             was fenced, and has DRBD ask again. If you know that {peer} is powered off: \
             `{}`",
            subject.volume.command("alone")
        ),
        FencingMode::Constraint | FencingMode::None => format!(
            "Answered 1, nothing is claimed about {peer}, and {peer} may be promoted with older \
             data: look at `crm_mon -1` and `drbdadm status {resource}` on both nodes"
        ),
    }
}

/// `fencing.mode = "none"`
pub fn no_fencing(subject: &Subject) -> String {
    let Subject { resource, peer, .. } = subject;
    format!(
        "fencing.mode is \"none\": answered 1, nothing is claimed about {peer}. DRBD asks only if its `fencing` is \
         not `dont-care`: install what `two-node-ha render drbd` prints on both nodes and run `drbdadm adjust \
         {resource}`; `drbdadm resume-io {resource}` if I/O is suspended"
    )
}

/// The peer is connected and up to date.
pub fn not_needed(s: &Situation<'_>) -> String {
    let peer = &s.subject.peer;
    let constraint = match (s.done.removal, &s.done.last_error) {
        (Removal::NotTried, _) => String::new(),
        (Removal::Settled | Removal::Failed, None) => {
            "; the constraint was removed again".to_owned()
        }
        (Removal::Settled | Removal::Failed, Some(trouble)) => {
            format!("; the constraint could not be removed ({trouble}), the agent will")
        }
    };
    format!(
        "{peer} is connected and up to date again, there is nothing to fence: answered \
         1{constraint}"
    )
}

pub fn not_up(subject: &Subject) -> String {
    let Subject { resource, peer, .. } = subject;
    format!(
        "the DRBD resource {resource} is not up on this node: answered 1, nothing is claimed \
         about {peer}. See `drbdadm status {resource}`"
    )
}

/// DRBD knows the state of the peer's disk.
pub fn known(subject: &Subject, state: &str) -> String {
    format!(
        "DRBD knows already that {} is {state}, and would not let it be promoted",
        subject.peer
    )
}

pub fn unusable(subject: &Subject, disks: &Disks) -> String {
    let Subject { resource, peer, .. } = subject;
    format!(
        "this node's own data is {}: {peer} is not fenced for it, answered 1. Bring {peer} back, \
         or see `drbdadm status {resource}`",
        Disks::words(&disks.local)
    )
}

/// The peer is down, and this node's data may be older than the peer's.
pub fn stale(subject: &Subject, disks: &Disks) -> String {
    let Subject { peer, .. } = subject;
    format!(
        "{peer} is absent, and this node's data is only {}: {peer}'s may be newer, so this node must not be \
         promoted; answered 1. Bring {peer} back. If that is not possible: `{}` on this node says \
         which copy is newer, and continues from this one",
        Disks::words(&disks.local),
        subject.volume.command("alone")
    )
}

/// The peer is in the cluster, and DRBD has not compared the copies.
pub fn not_compared(subject: &Subject, disks: &Disks) -> String {
    let Subject { resource, peer, .. } = subject;
    format!(
        "DRBD has not reached {peer}, and this node's data is only {}: {peer}'s may be newer, so this node must not \
         be promoted; answered 1. If that lasts, look at the replication link and at `drbdadm status {resource}` on \
         both nodes",
        Disks::words(&disks.local)
    )
}

/// DRBD calls the copy UpToDate, and the peer has not confirmed that.
pub fn unconfirmed(subject: &Subject) -> String {
    let Subject { peer, .. } = subject;
    format!(
        "{peer} has not confirmed this node's copy since the last resync, start of Pacemaker or connection to the \
         witness, and may have written more: this node must not go on alone; answered 1. Bring {peer} back. If that is not possible: \
         `{}`",
        subject.volume.command("alone")
    )
}

/// Pacemaker does not run on this node.
pub fn no_cluster(s: &Situation<'_>, why: &str) -> String {
    format!(
        "the cluster cannot be asked ({why}), so nothing keeps {} from being promoted. {}. `systemctl status \
         pacemaker corosync` shows why",
        s.subject.peer,
        consequence(s.subject)
    )
}

/// Pacemaker has no clone of the DRBD resource.
pub fn no_clone(subject: &Subject) -> String {
    let resource = &subject.resource;
    format!(
        "Pacemaker has no clone with a primitive whose drbd_resource is {resource}, so there is \
         nothing to put a constraint on. {}. Compare `two-node-ha render pacemaker` with \
         `cibadmin --query --scope resources`",
        consequence(subject)
    )
}

/// Pacemaker has no node of that name.
pub fn no_node(subject: &Subject, name: &str) -> String {
    format!(
        "Pacemaker has no node named {name}: a constraint with that name would forbid promotion on \
         both. {}. Compare `crm_node --list` with the names in /etc/two-node-ha.toml and with \
         `uname -n`",
        consequence(subject)
    )
}

/// The peer's constraint forbids this node.
pub fn rejected(subject: &Subject, constraint: &FencingConstraint) -> String {
    let Subject { resource, peer, .. } = subject;
    let FencingConstraint { id, .. } = constraint;
    let allowed = match constraint.allowed.as_slice() {
        [] => "no node".to_owned(),
        names => names.join(" and "),
    };
    format!(
        "the constraint {id} lets {allowed} be promoted and not this node: {peer} has fenced it, and may hold newer \
         data. {}. Should `drbdadm status {resource}` show both nodes UpToDate later on, the agent removes the \
         constraint; if {peer} is permanently lost: `cibadmin --delete --xml-text '{}'`",
        consequence(subject),
        constraint.name()
    )
}

/// The existing constraint forbids neither node.
pub fn loose(subject: &Subject, constraint: &FencingConstraint) -> String {
    format!(
        "the constraint {} exists but does not keep {} from being promoted, so somebody has changed it. {}. Remove \
         it: `cibadmin --delete --xml-text '{}'`",
        constraint.id,
        subject.peer,
        consequence(subject),
        constraint.name()
    )
}

/// Only the replication link is gone.
pub fn alive(s: &Situation<'_>, view: &View) -> String {
    format!(
        "{} is alive in the cluster and only the replication link is gone: the constraint {} keeps \
         it from being promoted until it is up to date again, so DRBD may take it as outdated{}",
        s.subject.peer,
        view.id(),
        maintenance(view)
    )
}

/// The peer is lost, and its fencing has not ended.
pub fn outvoted(s: &Situation<'_>, view: &View) -> String {
    format!(
        "{} is lost, and the witness votes for this node alone: DRBD may take it as outdated before its fencing ends, \
         and the constraint {} keeps it from being promoted when it comes back",
        s.subject.peer,
        view.id()
    )
}

/// The peer has left, or was fenced without a record of it.
pub fn down(s: &Situation<'_>, view: &View, why: &str) -> String {
    format!(
        "the cluster knows that {} is down and not expected{why}: the constraint {} keeps it from \
         being promoted when it comes back, so DRBD may take it as outdated{}",
        s.subject.peer,
        view.id(),
        maintenance(view)
    )
}

pub fn fenced(s: &Situation<'_>, view: &View, how: &str) -> String {
    format!(
        "{} was fenced ({how}), and the constraint {} keeps it from being promoted until it is up \
         to date again",
        s.subject.peer,
        view.id()
    )
}

/// The peer was down, and is coming back.
pub fn returning(s: &Situation<'_>, view: &View, fenced: Option<&String>) -> String {
    let was = match fenced {
        Some(how) => format!("was fenced ({how})"),
        None => "has left cleanly".to_owned(),
    };
    format!(
        "{0} {was} and has not joined the cluster since, so it runs nothing of {3}; the constraint \
         {1} keeps {0} from being promoted until it is up to date again{2}",
        s.subject.peer,
        view.id(),
        maintenance(view),
        s.subject.volume
    )
}

/// The constraint is older than this call.
pub fn before(s: &Situation<'_>, view: &View) -> String {
    format!(
        "the constraint {} has kept {} from being promoted since before this call",
        view.id(),
        s.subject.peer
    )
}

/// Why the peer's state is not known: for the log while waiting, and for the final answer.
pub fn lost(subject: &Subject, view: &View) -> String {
    let peer = &subject.peer;
    match view.peer {
        PeerMembership::UncleanOffline if view.fencing_enabled => {
            format!("{peer} is lost and has not been fenced yet")
        }
        PeerMembership::UncleanOffline => format!(
            "{peer} is lost, and the cluster's fencing is disabled (stonith-enabled), so nobody \
             will power it off"
        ),
        PeerMembership::Pending => format!("{peer} is joining or leaving the cluster"),
        PeerMembership::Unknown => "there is no DC yet".to_owned(),
        PeerMembership::Online | PeerMembership::CleanOffline => {
            format!("{peer}'s state is not settled")
        }
    }
}

/// The policy treats a lost peer as a dead one.
pub fn assumed(s: &Situation<'_>, view: &View, why: &str) -> String {
    format!(
        "{why}; by fencing.mode = \"constraint\" it is treated as outdated, which nobody has checked. The \
         constraint {} keeps it from being promoted only on nodes that receive it. If {} still writes, its writes \
         will be lost",
        view.id(),
        s.subject.peer
    )
}

/// The deadline has passed without a decision.
pub fn undecided(s: &Situation<'_>, why: &str) -> String {
    let Subject { peer, mode, .. } = s.subject;
    let trouble = s
        .done
        .last_error
        .as_deref()
        .unwrap_or("no reason was given");
    let placing = match (s.done.removal, &s.done.last_error) {
        (Removal::Failed, _) => {
            let by_hand = s.done.tried.first().map_or_else(String::new, |tried| {
                format!(
                    "; by hand: `cibadmin --delete --xml-text '{}'`",
                    tried.name()
                )
            });
            format!(
                ". The constraint that this call has placed may still be there and keep {peer} from being promoted \
                 ({trouble}): the agent removes it once both copies are the same again{by_hand}"
            )
        }
        (Removal::NotTried | Removal::Settled, None) => String::new(),
        (Removal::NotTried | Removal::Settled, Some(trouble)) => {
            format!(" (the last change of the CIB: {trouble})")
        }
    };
    let look = match mode {
        FencingMode::Stonith => {
            format!(
                ". `stonith_admin --verbose --history {peer}` and `crm_mon -1` show how fencing went"
            )
        }
        FencingMode::Constraint | FencingMode::None => String::new(),
    };
    format!(
        "after {:.0} s {why}{placing}. {}{look}",
        s.elapsed.as_secs_f64(),
        consequence(s.subject)
    )
}

fn maintenance(view: &View) -> &'static str {
    if view.maintenance {
        "; the cluster is in maintenance mode, and promotes nobody before that is over"
    } else {
        ""
    }
}
