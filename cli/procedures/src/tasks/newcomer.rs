//! The tasks of a machine that joins a pair that runs.

use std::net::{IpAddr, UdpSocket};

use two_node_ha_command::Runner;
use two_node_ha_host::store::{Record as _, journal_or_new};
use two_node_ha_host::systemctl;
use two_node_ha_host::systemd::{JOB, RESTART_OF_THE_AGENT};
use two_node_ha_node::Paths;
use two_node_ha_site::setup::saved_cib;

/// Those of the addresses that no interface has.
pub(super) fn lacking(all: &[IpAddr]) -> Vec<IpAddr> {
    let lacks = |address: &IpAddr| UdpSocket::bind((*address, 0)).is_err();
    all.iter().copied().filter(lacks).collect()
}

/// Ends the cluster of one node that Debian's packages start. Of two CIBs that meet, Pacemaker keeps the one with the
/// higher version, and this one would have no resources.
pub(super) fn leave_own_cluster(paths: &Paths, runner: &dyn Runner) -> Result<(), String> {
    let off = ["disable", "--now", "pacemaker.service", "corosync.service"];
    systemctl::run(runner, off, JOB)?;
    saved_cib::put_aside(paths).map(drop)
}

/// Gives a new journal the voter's epoch. From the agents' channel a node accepts only the epoch after its own, so it
/// would know none until its first takeover. The agent owns the journal, and is stopped first.
pub(super) fn adopt_epoch(
    paths: &Paths,
    runner: &dyn Runner,
    node: &str,
    epoch: u64,
) -> Result<(), String> {
    let read = || journal_or_new(&paths.journal(), node).map_err(|error| error.to_string());
    if read()?.highest_epoch > 0 {
        return Ok(());
    }
    systemctl::run(runner, ["stop", "two-node-ha-k8s"], RESTART_OF_THE_AGENT)?;
    let mut journal = read()?;
    journal.remember_epoch(epoch);
    journal
        .write(&paths.journal())
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn the_cib_of_a_new_machine_is_out_of_the_way_before_it_meets_the_pairs() {
        let root = tempfile::tempdir().unwrap();
        let cib = root.path().join("var/lib/pacemaker/cib/cib.xml");
        std::fs::create_dir_all(cib.parent().unwrap()).unwrap();
        std::fs::write(&cib, "<cib epoch=\"999\"/>").unwrap();
        let runner = Scripted::new().answer("systemctl disable --now", 0, "");
        leave_own_cluster(&Paths::rooted(root.path().into()), &runner).unwrap();
        assert!(!cib.exists());
    }

    #[test]
    fn only_a_node_that_knows_no_epoch_adopts_the_voters() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.state()).unwrap();
        let runner = Scripted::new().answer("systemctl stop two-node-ha-k8s", 0, "");
        for epoch in [7, 9] {
            adopt_epoch(&paths, &runner, "hatwo", epoch).unwrap();
            let journal = journal_or_new(&paths.journal(), "nobody").unwrap();
            assert_eq!((&*journal.node, journal.highest_epoch), ("hatwo", 7));
            assert_eq!(runner.calls().len(), 1);
        }
    }
}
