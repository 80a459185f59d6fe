//! Divides the time from a power cut to the first write, by the survivor's journal.

use crate::journal::{Record, Said, first};

/// A name and its seconds, if the journal shows both ends.
pub type Row = (&'static str, Option<f64>);

/// The whole, its parts in their order, and what follows the fence agent's answer. Both times are seconds since 1970.
#[must_use]
pub fn rows(records: &[Record], cut: f64, written: f64) -> Vec<Row> {
    let left = first(records, cut, Said::peer_left);
    let fenced = first(records, cut, Said::fenced);
    let primary = first(records, cut, Said::promoted);
    let mounted = first(records, cut, Said::mounted);
    // A spare's k8s-dqlite may have been started anew before.
    let started = mounted.and_then(|from| first(records, from, Said::datastore_started));
    let listens = started.and_then(|from| first(records, from, Said::datastore_listens));
    let (cut, written) = (Some(cut), Some(written));
    let row =
        |name, from: Option<f64>, to: Option<f64>| (name, from.zip(to).map(|(from, to)| to - from));
    vec![
        row("power cut -> first write", cut, written),
        row("  detection: -> new membership", cut, left),
        row("  fencing: -> fence agent answered", left, fenced),
        row("  DRBD: -> primary", fenced, primary),
        row("  mount: -> mounted", primary, mounted),
        row("  takeover: -> datastore started", mounted, started),
        row("  load: -> datastore listens", started, listens),
        row("  reconnect: -> first write", listens, written),
        row("fence agent answered -> first write", fenced, written),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_add_up_and_a_missing_record_leaves_only_its_own_open() {
        let records = [
            (
                101.0,
                "corosync",
                "A new membership (2.e) was formed. Members left: 1",
            ),
            (
                102.0,
                "pacemaker-fenced",
                "Operation 'reboot' [4] targeting haone using f returned 1",
            ),
            (
                103.0,
                "pacemaker-fenced",
                "Operation 'reboot' [5] targeting haone using f returned 0",
            ),
            (
                104.0,
                "systemd",
                "Started snap.k8s.etcd.service - too early",
            ),
            (106.0, "kernel", "block drbd0: role( Secondary -> Primary )"),
            (110.0, "kernel", "EXT4-fs (drbd0): mounted filesystem"),
            (115.0, "systemd", "Started snap.k8s.etcd.service - etcd"),
            (121.0, "k8s.etcd", "serving client traffic securely"),
        ]
        .map(|(at, by, message)| Record {
            at,
            by: by.to_owned(),
            message: message.to_owned(),
            ..Record::default()
        });
        let seconds = |records| -> Vec<_> {
            rows(records, 100.0, 128.0)
                .iter()
                .map(|row| row.1)
                .collect()
        };
        let mut wanted = [28.0, 1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 25.0].map(Some);
        assert_eq!(seconds(&records), wanted);
        wanted[1..3].fill(None);
        assert_eq!(seconds(&records[1..]), wanted);
    }
}
