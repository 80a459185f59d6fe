//! A node's events, from its journal.

use crate::client::Lab;
use crate::cluster::Node;
use crate::snap::Datastore;
use anyhow::{Context, Result};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use two_node_ha_timeline::FIELDS;
pub use two_node_ha_timeline::Record;

/// The events that the lab recognizes in a record.
pub trait Said {
    /// Corosync has formed a membership without the peer.
    fn peer_left(&self) -> bool;
    /// The fence agent has answered with success.
    fn fenced(&self) -> bool;
    /// DRBD has become primary.
    fn promoted(&self) -> bool;
    /// A database on DRBD's volume can be reached from here on.
    fn mounted(&self) -> bool;
    /// The datastore's process has begun.
    fn datastore_started(&self) -> bool;
    /// systemd logs this state for the unit, such as `Started`.
    fn unit_is(&self, what: &str, unit: &str) -> bool;
    /// The datastore has loaded its database; it asks the members for their leader now.
    fn datastore_loaded(&self) -> bool;
    /// The datastore takes requests.
    fn datastore_listens(&self) -> bool;
}

fn says(record: &Record, by: &str, words: &[&str]) -> bool {
    record.by == by && words.iter().all(|word| record.message.contains(word))
}

impl Said for Record {
    fn peer_left(&self) -> bool {
        says(self, "corosync", &["membership", "Members left"])
    }

    fn fenced(&self) -> bool {
        says(
            self,
            "pacemaker-fenced",
            &["Operation '", " targeting ", " returned 0"],
        )
    }

    fn promoted(&self) -> bool {
        says(self, "kernel", &["drbd", "role( Secondary -> Primary )"])
    }

    fn mounted(&self) -> bool {
        self.by == "kernel"
            && self.message.contains("(drbd")
            && self.message.contains("mounted filesystem")
    }

    fn datastore_started(&self) -> bool {
        [Datastore::Etcd, Datastore::K8sDqlite, Datastore::Microk8s]
            .iter()
            .any(|datastore| self.unit_is("Started", datastore.unit()))
    }

    fn unit_is(&self, what: &str, unit: &str) -> bool {
        let words = self.message.strip_prefix(what);
        self.by == "systemd"
            && words.is_some_and(|words| words.trim_start().split(' ').next() == Some(unit))
    }

    fn datastore_loaded(&self) -> bool {
        self.message.contains("started dqlite engine")
            || self.message.contains("starting etcd server")
    }

    fn datastore_listens(&self) -> bool {
        self.message.contains("started k8s-dqlite server on")
            || self.message.contains("serving client traffic securely")
    }
}

/// Seconds since 1970.
#[must_use]
pub fn epoch(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs_f64()
}

/// The node's journal since `from`.
pub fn journal(lab: &Lab, node: Node, from: SystemTime) -> Result<Vec<Record>> {
    let since = format!("--since=@{:.6}", epoch(from));
    let fields = format!("--output-fields={FIELDS}");
    let argv = [
        "journalctl",
        "--no-pager",
        "-q",
        "-o",
        "json",
        &fields,
        &since,
    ];
    let text = lab
        .run(node, &argv, Duration::from_secs(60))
        .with_context(|| format!("read the journal of {node}"))?;
    Ok(text.lines().filter_map(Record::read).collect())
}

/// When the first such record after `from` was made, both in seconds since 1970.
#[must_use]
pub fn first(records: &[Record], from: f64, wanted: impl Fn(&Record) -> bool) -> Option<f64> {
    let found = records.iter().filter(|r| r.at >= from && wanted(r));
    // The records share one clock, but are not written in order.
    found.map(|r| r.at).min_by(f64::total_cmp)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(at: f64, by: &str, message: &str) -> Record {
        Record {
            at,
            by: by.to_owned(),
            message: message.to_owned(),
            ..Record::default()
        }
    }

    #[test]
    fn the_datastore_says_when_it_has_loaded_and_when_it_listens() {
        let started = said(
            1.0,
            "systemd",
            "Started snap.k8s.k8s-dqlite.service - Service for snap application k8s.k8s-dqlite.",
        );
        let listens = said(
            2.0,
            "k8s.k8s-dqlite",
            "k8s-dqlite: started k8s-dqlite server on unix:///run/k8s-dqlite.sock",
        );
        let engine = said(
            1.5,
            "k8s.k8s-dqlite",
            "k8s-dqlite: started dqlite engine, id=1",
        );
        let own_log = [listens, engine, started];
        assert_eq!(first(&own_log, 0.0, Record::datastore_started), Some(1.0));
        assert_eq!(first(&own_log, 0.0, Record::datastore_loaded), Some(1.5));
        assert_eq!(first(&own_log, 0.0, Record::datastore_listens), Some(2.0));
        assert_eq!(first(&own_log, 2.5, Record::datastore_listens), None);
    }
}
