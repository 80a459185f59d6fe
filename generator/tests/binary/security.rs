//! `systemd-analyze security`: how much of the system one of our units could harm if its program were compromised.

use std::path::Path;
use std::process::Command;

/// The highest allowed exposure in tenths, as systemd 252 counts it, with a margin for checks of later versions. The
/// units say why it cannot be lower.
const MOST: [(&str, u32); 6] = [
    // No privileges, and only the network.
    ("two-node-ha-forwarder.service", 20),
    // No namespaces, because a release must not depend on them. It also unmounts the volume in the namespaces of pods.
    ("two-node-ha-k8s-failover.service", 43),
    // No mount namespace, because that would keep the backing file in use.
    ("two-node-ha-loop@.service", 38),
    // This service runs drbdsetup and crm_mon, which only read, and ssh.
    ("two-node-ha-metrics.service", 60),
    // This service runs drbdadm, as the agent does.
    ("two-node-ha-verify.service", 66),
    // This service runs the snap's programs, drbdadm, LVM and ssh, and watches mounts.
    ("two-node-ha-k8s.service", 64),
];

#[test]
fn no_unit_is_more_exposed_than_its_job_needs() {
    two_node_ha_sample::skip_without!(SYSTEMD);
    for (unit, most) in MOST {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../units")
            .join(unit);
        let output = Command::new("systemd-analyze")
            .args(["security", "--offline=true", "--no-pager"])
            .arg(format!("--threshold={most}"))
            .arg(&path)
            .output()
            .unwrap();
        let table = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(table.contains("Overall exposure"), "{table}");
        assert!(output.status.success(), "{unit} above {most}:\n{table}");
    }
}
