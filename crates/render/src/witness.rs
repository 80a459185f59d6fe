//! What a node needs for a witness, beside its part of `corosync.conf`: sbd's settings, and drop-ins for four units.

use two_node_ha_config::{Config, Witness};

/// The program that units and the quorum device call.
pub const PROGRAM: &str = "/usr/bin/two-node-ha";

/// The link to the watchdog that sbd uses. The numbers of the devices can change from one boot to the next.
pub const WATCHDOG_LINK: &str = "/run/two-node-ha-watchdog";

/// The paths of the files, in the order of [`render`].
pub const PATHS: [&str; 5] = [
    "/etc/default/sbd",
    "/etc/systemd/system/sbd.service.d/two-node-ha-witness.conf",
    "/etc/systemd/system/pacemaker.service.d/two-node-ha-witness.conf",
    "/etc/systemd/system/corosync.service.d/two-node-ha-witness.conf",
    "/etc/systemd/system/corosync-qdevice.service.d/two-node-ha-witness.conf",
];

/// The files, the same on both nodes. One of them changes with each setting that needs a restart of the cluster.
#[must_use]
pub fn render(c: &Config, witness: &Witness) -> [String; 5] {
    let (timeout, delay) = (witness.timeout.as_secs(), witness.start_delay().as_secs());
    let device = witness.watchdog.as_ref();
    let device = device.map_or(String::new(), |path| format!(" {}", path.display()));
    let (name, endpoint) = (&c.cluster.name, witness.endpoint());
    [
        format!(
            "SBD_PACEMAKER=yes
SBD_STARTMODE=always
SBD_SYNC_RESOURCE_STARTUP=yes
SBD_MOVE_TO_ROOT_CGROUP=auto
SBD_WATCHDOG_DEV={WATCHDOG_LINK}
SBD_WATCHDOG_TIMEOUT={timeout}
# A node that is back before its peer has counted it as fenced would be reset once more.
SBD_DELAY_START={delay}
# A flush would wait for the suspended volume.
SBD_TIMEOUT_ACTION=noflush,reboot
"
        ),
        format!("[Service]\nExecStartPre={PROGRAM} witness watchdog{device}\n"),
        format!("[Service]\nExecStartPre={PROGRAM} witness doubt\n"),
        "[Unit]\nWants=corosync-qdevice.service\n".to_owned(),
        format!(
            "# The witness at {endpoint} knows this pair as `{name}`.
[Unit]
# A last node that lost the vote while Pacemaker stops would be reset.
Before=pacemaker.service
StartLimitIntervalSec=0

[Service]
# Corosync first has to find a peer that runs. Else this node could take the vote from it, and have it reset.
ExecStartPre=/bin/sleep {timeout}
Restart=always
RestartSec=1
"
        ),
    ]
    .map(|text| {
        format!("# Written by `two-node-ha apply` from /etc/two-node-ha.toml. Change that file and apply again.\n{text}")
    })
}
