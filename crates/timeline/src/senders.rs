//! The programs whose log records the timeline uses, and a check against forged records.

/// The programs whose records are used, each with its unit. journald sets `_SYSTEMD_UNIT` by the sender's control
/// group, whereas the sender can forge `SYSLOG_IDENTIFIER`.
const SENDERS: [(&str, &str); 9] = [
    ("corosync", "corosync.service"),
    ("pacemaker-controld", "pacemaker.service"),
    ("pacemaker-fenced", "pacemaker.service"),
    ("pacemaker-schedulerd", "pacemaker.service"),
    ("systemd", "init.scope"),
    ("two-node-ha", "two-node-ha-k8s.service"),
    ("k8s.k8s-dqlite", "snap.k8s.k8s-dqlite.service"),
    (
        "microk8s.daemon-k8s-dqlite",
        "snap.microk8s.daemon-k8s-dqlite.service",
    ),
    ("k8s.etcd", "snap.k8s.etcd.service"),
];

/// The kernel has no unit.
const KERNEL: &str = "kernel";

/// Whether the sender is the program that it claims to be, by the fields that journald sets.
pub(crate) fn is_sender(identifier: &str, transport: &str, unit: &str) -> bool {
    match transport {
        KERNEL => identifier == KERNEL,
        _ => SENDERS.contains(&(identifier, unit)),
    }
}

/// Whether records with this identifier are used at all.
#[cfg(test)]
pub(crate) fn is_listened_to(identifier: &str) -> bool {
    identifier == KERNEL || SENDERS.iter().any(|(by, _)| *by == identifier)
}

/// Matches for journalctl, which select the records of all these programs.
#[must_use]
pub fn senders() -> Vec<String> {
    let mut units: Vec<&str> = SENDERS.iter().map(|(_, unit)| *unit).collect();
    units.dedup();
    let units = units.iter().map(|unit| format!("_SYSTEMD_UNIT={unit}"));
    [format!("_TRANSPORT={KERNEL}"), "+".to_owned()]
        .into_iter()
        .chain(units)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_journal_is_asked_for_nothing_that_a_sender_chooses() {
        let matches = senders();
        assert_eq!(matches[..2], ["_TRANSPORT=kernel", "+"]);
        assert!(matches.iter().all(|one| one == "+" || one.starts_with('_')));
        for (_, unit) in SENDERS {
            assert!(matches.contains(&format!("_SYSTEMD_UNIT={unit}")), "{unit}");
        }
    }
}
