//! Rules for times that must be shorter than others, and for minimum sizes.

use std::time::Duration;

use crate::reader::{Fault, Reader};
use crate::schema::{Backing, Config};
use crate::units::{format_duration, format_size};

/// `timeout` × `ko-count` of DRBD's defaults (drbd.conf(5): 6 s × 7). DRBD disconnects a peer that does not answer a
/// write for this long, and a peer does not answer while its resync handler runs.
const DRBD_KO: Duration = Duration::from_secs(42);

/// The shortest allowed watchdog timeout, after which systemd kills an unresponsive agent.
const MIN_WATCHDOG: Duration = Duration::from_secs(10);

/// The shortest allowed health check interval, which limits the load on the datastore.
const MIN_HEALTH: Duration = Duration::from_secs(1);

/// The minimum size for mkfs.xfs since xfsprogs 5.19.
const MIN_XFS: u64 = 300 << 20;

pub(crate) fn check(r: &mut Reader<'_>, c: &Config) {
    let p = &c.pacemaker;
    if p.monitor_promoted == p.monitor_unpromoted
        && r.usable(&["pacemaker.monitor_promoted", "pacemaker.monitor_unpromoted"])
    {
        let at = either(
            r,
            "pacemaker.monitor_unpromoted",
            "pacemaker.monitor_promoted",
        );
        let fault = Fault::from(format!(
            "`monitor_promoted` and `monitor_unpromoted` are both {}",
            format_duration(p.monitor_promoted)
        ))
        .help("Pacemaker tells the two monitors apart by their intervals");
        r.error_at(at, 0, fault);
    }

    if c.corosync.consensus > c.corosync.token
        && r.usable(&["corosync.consensus", "corosync.token"])
    {
        let at = either(r, "corosync.consensus", "corosync.token");
        let fault = Fault::from(format!(
            "`consensus` ({}) is longer than `token` ({})",
            format_duration(c.corosync.consensus),
            format_duration(c.corosync.token)
        ))
        .help("of two nodes, only one is left to agree: a longer one only makes a failover longer");
        r.error_at(at, 0, fault);
    }

    below(
        r,
        ("hooks.fence_peer_deadline", c.hooks.fence_peer_deadline),
        ("pacemaker.promote_timeout", p.promote_timeout),
        "the handler must answer before Pacemaker aborts the promotion",
    );

    if c.hooks.resync_deadline >= DRBD_KO && r.usable(&["hooks.resync_deadline"]) {
        let fault = Fault::from(format!(
            "`resync_deadline` ({}) is not below the {} after which DRBD drops the link",
            format_duration(c.hooks.resync_deadline),
            format_duration(DRBD_KO)
        ));
        r.error_at("hooks.resync_deadline", 0, fault);
    }

    let watchdog = c.agent.watchdog;
    if !watchdog.is_zero() && watchdog < MIN_WATCHDOG && r.usable(&["agent.watchdog"]) {
        let fault = Fault::from(format!(
            "`watchdog` ({}) is below {}",
            format_duration(watchdog),
            format_duration(MIN_WATCHDOG)
        ))
        .help("0 turns it off");
        r.error_at("agent.watchdog", 0, fault);
    }

    let health = c.agent.health_interval;
    if !health.is_zero() && health < MIN_HEALTH && r.usable(&["agent.health_interval"]) {
        let fault = Fault::from(format!(
            "`health_interval` ({}) is below {}",
            format_duration(health),
            format_duration(MIN_HEALTH)
        ))
        .help("0 turns it off");
        r.error_at("agent.health_interval", 0, fault);
    }

    if let Backing::File { size, .. } = c.volume.backing {
        let too_small = c.volume.fstype == "xfs" && size < MIN_XFS;
        if too_small && r.usable(&["volume.size", "volume.fstype"]) {
            let fault = Fault::from(format!(
                "xfs does not fit into {}; it needs {}",
                format_size(size),
                format_size(MIN_XFS)
            ));
            r.error_at("volume.size", 0, fault);
        }
    }
}

/// Returns whichever of the two keys is set in the file, preferring the first.
fn either(r: &Reader<'_>, a: &'static str, b: &'static str) -> &'static str {
    if r.given(a, 0) || !r.given(b, 0) {
        a
    } else {
        b
    }
}

fn below(
    r: &mut Reader<'_>,
    small: (&'static str, Duration),
    large: (&'static str, Duration),
    why: &str,
) {
    if small.1 >= large.1 && r.usable(&[small.0, large.0]) {
        let at = either(r, small.0, large.0);
        let fault = Fault::from(format!(
            "`{}` ({}) is not below `{}` ({})",
            small.0,
            format_duration(small.1),
            large.0,
            format_duration(large.1)
        ))
        .help(why);
        r.error_at(at, 0, fault);
    }
}
