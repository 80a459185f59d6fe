//! Recognises the log messages that mark the milestones of a takeover.

use serde::Serialize;

use crate::Record;

/// Begins the line with which a node says why it moves the voter to itself.
pub const AUTOMATIC_MOVE: &str = "the voter moves here by itself";

/// A component that takes part in a takeover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Component {
    /// The membership of the two nodes.
    Corosync,
    /// The placement of resources, and fencing.
    Pacemaker,
    /// The volume's two copies.
    Drbd,
    /// The volume's file system.
    FileSystem,
    /// The agent, with the databases.
    TwoNodeHa,
    /// The Kubernetes datastore, if it is k8s-dqlite.
    K8sDqlite,
    /// The Kubernetes datastore, if it is etcd.
    Etcd,
    /// The pods of the lost node.
    Kubernetes,
}

impl Component {
    /// The component's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Corosync => "Corosync",
            Self::Pacemaker => "Pacemaker",
            Self::Drbd => "DRBD",
            Self::FileSystem => "file system",
            Self::TwoNodeHa => "two-node-ha",
            Self::K8sDqlite => "k8s-dqlite",
            Self::Etcd => "etcd",
            Self::Kubernetes => "Kubernetes",
        }
    }
}

/// An event within a takeover.
#[derive(Debug, Clone, PartialEq)]
pub struct Milestone {
    /// Seconds since 1970, by the clock of the node.
    pub at: f64,
    /// The node.
    pub node: String,
    /// The component concerned.
    pub who: Component,
    /// The event, as text.
    pub what: String,
    /// The event's meaning for the takeover.
    pub meaning: Meaning,
}

/// How a milestone helps to find the start and the end of a takeover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// A possible trigger, such as a lost link. The earliest one starts the takeover.
    Begins,
    /// A node unmounts or demotes the volume. Counts as a trigger only on the peer of the node that takes over.
    GivesUp,
    /// An intermediate step.
    Within,
    /// The node became DRBD primary.
    Promoted,
    /// The cluster is healthy, so earlier triggers do not belong to a later takeover.
    Well,
    /// The voter is running, and the takeover has ended.
    Works,
    /// A step by which the pods of the lost node move, after the takeover.
    Pods,
}

/// A pattern for a milestone: matches a message from the syslog identifier `by` that contains all of `words`.
struct Sign {
    by: &'static str,
    words: &'static [&'static str],
    who: Component,
    what: &'static str,
    meaning: Meaning,
}

const fn sign(
    by: &'static str,
    words: &'static [&'static str],
    who: Component,
    what: &'static str,
    meaning: Meaning,
) -> Sign {
    Sign {
        by,
        words,
        who,
        what,
        meaning,
    }
}

/// Messages of Corosync 3, Pacemaker 2.1 and 3, DRBD 8.4 and 9, Linux, systemd, and k8s-dqlite 1.1 to 1.8. If a program
/// rewords a message, the timeline silently omits that milestone. The first matching pattern wins.
#[rustfmt::skip]
static SIGNS: [Sign; 38] = {
    use Meaning::{Begins, GivesUp, Pods, Promoted, Well, Within, Works};
    use Component::{Corosync, Drbd, Etcd, FileSystem, K8sDqlite, Kubernetes, Pacemaker, TwoNodeHa};
    [
        sign("corosync", &["] link: host:", " is down"], Corosync, "a link to the peer is down", Begins),
        sign("corosync", &["A processor failed"], Corosync, "the peer's token is lost", Begins),
        sign("corosync", &["membership", "Members left"], Corosync, "a membership without the peer", Begins),
        sign("corosync", &["membership", "Members joined"], Corosync, "the peer is a member", Well),
        sign("pacemaker-schedulerd", &["Actions: Move"], Pacemaker, "the takeover is planned", Begins),
        sign("pacemaker-fenced", &["Requesting peer fencing"], Pacemaker, "the peer is to be fenced", Begins),
        sign("pacemaker-fenced", &["Operation '", "targeting", ": OK"], Pacemaker, "the peer is fenced", Within),
        sign("pacemaker-fenced", &["Operation '", " targeting ", " by "], Pacemaker, "fencing the peer has failed", Begins),
        sign("pacemaker-controld", &["Requesting local execution of promote operation"], Pacemaker, "DRBD is to be promoted", Within),
        sign("pacemaker-controld", &["Result of start operation for address_", ": ok"], Pacemaker, "the address is here", Within),
        sign("pacemaker-controld", &["Result of start operation for address_", ": OK"], Pacemaker, "the address is here", Within),
        // Also require `-> Unknown`: an online verification leaves `Connected` too, but the peer's role stays known.
        sign("kernel", &["drbd", "conn( Connected -> ", " -> Unknown )"], Drbd, "the connection to the peer is lost", Begins),
        sign("kernel", &["drbd", "conn( WFConnection -> WFReportParams )"], Drbd, "the peer is connected", Well),
        sign("kernel", &["drbd", "peer( Primary -> Secondary )"], Drbd, "the peer has given the volume up", Begins),
        sign("kernel", &["drbd", "role( Primary -> Secondary )"], Drbd, "demoted", GivesUp),
        sign("kernel", &["drbd", "role( Secondary -> Primary )"], Drbd, "promoted", Promoted),
        sign("kernel", &["(drbd", "nmounting"], FileSystem, "the volume is unmounted", GivesUp),
        sign("kernel", &["(drbd", "mounted filesystem"], FileSystem, "the volume is mounted", Within),
        sign("kernel", &["(drbd", "Ending clean mount"], FileSystem, "the volume is mounted", Within),
        sign("kernel", &["(drbd", "Ending recovery"], FileSystem, "the volume is mounted", Within),
        sign("two-node-ha", &["the services that write the databases are stopped"], TwoNodeHa, "the services that write the databases are stopped", Within),
        sign("two-node-ha", &["the voter on ", " works"], TwoNodeHa, "the voter works", Works),
        sign("two-node-ha", &["released the lease "], Kubernetes, "a dead leader's lease is released", Pods),
        sign("two-node-ha", &["marked ", " out of service, after"], Kubernetes, "the peer is marked out of service", Pods),
        sign("two-node-ha", &["deleted the terminating pod "], Kubernetes, "its pods are evicted, and deleted", Pods),
        sign("two-node-ha", &["the first pod is ready"], Kubernetes, "the first pod is ready", Pods),
        sign("two-node-ha", &["the last pod is ready"], Kubernetes, "the last pod is ready", Pods),
        sign("systemd", &["Started snap.k8s.k8s-dqlite.service"], K8sDqlite, "started", Within),
        sign("k8s.k8s-dqlite", &["tarted dqlite", "id"], K8sDqlite, "has read its database", Within),
        sign("k8s.k8s-dqlite", &["tarted k8s-dqlite server"], K8sDqlite, "takes requests", Within),
        sign("k8s.k8s-dqlite", &["tarted kine"], K8sDqlite, "takes requests", Within),
        sign("systemd", &["Started snap.microk8s.daemon-k8s-dqlite.service"], K8sDqlite, "started", Within),
        sign("microk8s.daemon-k8s-dqlite", &["tarted dqlite", "id"], K8sDqlite, "has read its database", Within),
        sign("microk8s.daemon-k8s-dqlite", &["tarted k8s-dqlite server"], K8sDqlite, "takes requests", Within),
        sign("microk8s.daemon-k8s-dqlite", &["tarted kine"], K8sDqlite, "takes requests", Within),
        sign("systemd", &["Started snap.k8s.etcd.service"], Etcd, "started", Within),
        sign("k8s.etcd", &["\"starting etcd server\""], Etcd, "has read its database", Within),
        sign("k8s.etcd", &["\"ready to serve client requests\""], Etcd, "takes requests", Within),
    ]
};

impl Milestone {
    /// The milestone that a record reports, if any.
    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        let moment = |who, what: &str, meaning| Self {
            at: record.at,
            node: record.node.clone(),
            who,
            what: what.to_owned(),
            meaning,
        };
        // The agent logs a readable message at the start of each step. Use it as the milestone's text.
        if !record.step.is_empty() {
            // A spare learns the epoch only from a running voter, so this step shows that the cluster is healthy.
            let meaning = if record.step.starts_with("RememberEpoch") {
                Meaning::Well
            } else {
                Meaning::Within
            };
            return Some(moment(Component::TwoNodeHa, &record.message, meaning));
        }
        if record.by == "two-node-ha" && record.message.starts_with(AUTOMATIC_MOVE) {
            return Some(moment(
                Component::TwoNodeHa,
                &record.message,
                Meaning::Begins,
            ));
        }
        let fits = |sign: &&Sign| {
            record.by == sign.by
                && sign
                    .words
                    .iter()
                    .all(|words| record.message.contains(words))
        };
        let sign = SIGNS.iter().find(fits)?;
        Some(moment(sign.who, sign.what, sign.meaning))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::senders::is_listened_to;

    #[test]
    fn every_signs_sender_is_selected_by_unforgeable_fields() {
        for sign in &SIGNS {
            assert!(is_listened_to(sign.by), "{}", sign.by);
        }
    }
}
