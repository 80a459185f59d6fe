//! The tasks of a machine that joins a pair that runs.

use std::net::{IpAddr, UdpSocket};

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_node::Paths;

use crate::setup::saved_cib;
use crate::systemd::JOB;

/// Those of the addresses that no interface has.
pub(super) fn lacking(all: &[IpAddr]) -> Vec<IpAddr> {
    let lacks = |address: &IpAddr| UdpSocket::bind((*address, 0)).is_err();
    all.iter().copied().filter(lacks).collect()
}

/// Ends the cluster of one node that Debian's packages start. Of two CIBs that meet, Pacemaker keeps the one with the
/// higher version, and this one would have no resources.
pub(super) fn leave_own_cluster(paths: &Paths, runner: &dyn Runner) -> Result<(), String> {
    let off = ["disable", "--now", "pacemaker.service", "corosync.service"];
    succeed(runner, &Call::new("systemctl", JOB).args(off))?;
    saved_cib::put_aside(paths).map(drop)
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
}
