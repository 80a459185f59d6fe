"""What somebody else needs to know to help with two-node-ha, for `sos report`.

Nothing is changed, and no secret is collected: the configuration is printed by two-node-ha itself, which
knows what of it may be shown.
"""

import re

from sos.report.plugins import DebianPlugin, Plugin, UbuntuPlugin


class TwoNodeHa(Plugin, DebianPlugin, UbuntuPlugin):
    """The state of this node: run it on both."""

    short_desc = "High availability for Canonical Kubernetes on two nodes"

    plugin_name = "two_node_ha"
    profiles = ("cluster", "storage")
    packages = ("two-node-ha",)
    commands = ("two-node-ha",)

    def setup(self):
        self.add_cmd_output([
            "two-node-ha --version",
            "two-node-ha check --show",
            "two-node-ha doctor",
            "two-node-ha status",
            "two-node-ha status --json",
            "two-node-ha plan",
            "two-node-ha plan --json",
            "two-node-ha metrics",
            "two-node-ha timeline --since -7d",
            "two-node-ha split-brain show",
            "two-node-ha copies list",
            "two-node-ha render --without-secrets drbd",
            "two-node-ha render --without-secrets corosync",
            "two-node-ha render --without-secrets multipath",
            "two-node-ha render --without-secrets pacemaker",
            # Each asks DRBD and Pacemaker without waiting for their locks.
            "crm_mon --one-shot --inactive --failcounts --fence-history=3",
            "drbdsetup events2 --now --statistics",
            "systemctl status two-node-ha-*",
        ])
        # Below /var/lib/two-node-ha are keys and databases as well: only what is named here.
        self.add_copy_spec([
            "/proc/drbd",
            "/var/lib/two-node-ha/*.json",
            "/var/lib/two-node-ha/events",
            "/var/lib/two-node-ha/evidence",
            self.mount_point() + "/epoch.json",
        ])
        self.add_journal(units=[
            "two-node-ha-k8s",
            "two-node-ha-k8s-failover",
            "two-node-ha-config-error",
            "two-node-ha-verify",
            "two-node-ha-metrics",
            "two-node-ha-backup",
            "two-node-ha-notify",
            "corosync",
            "pacemaker",
        ])
        # DRBD's handlers are started by the kernel, and have no unit.
        self.add_journal(identifier="two-node-ha-hook")

    def mount_point(self):
        """Where the volume is mounted on the voter's node."""
        shown = self.exec_cmd("two-node-ha check --show")["output"]
        if isinstance(shown, bytes):
            # Of a program that is not there, in sos 4.0.
            shown = shown.decode(errors="replace")
        named = re.search(r'^\s*mount_point\s*=\s*"([^"]+)"', shown, re.MULTILINE)
        return named.group(1) if named else "/mnt/drbd0"
