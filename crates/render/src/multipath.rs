//! Keeps multipathd away from the DRBD device: while multipathd holds the device, a demotion fails.

/// A file for `/etc/multipath/conf.d`.
#[must_use]
pub fn render() -> String {
    // The pattern is stricter than the "^drbd*" in Canonical's two-node HA guide, which matches every name that begins
    // with "drb".
    super::header(
        "multipath",
        "/etc/multipath/conf.d/two-node-ha.conf; then `systemctl reload multipathd`.",
    ) + "blacklist {\n    devnode \"^drbd[0-9]+\"\n}\n"
}
