//! A DRBD resource file, for the in-kernel DRBD 8.4 or LINBIT's DRBD 9.

use std::net::IpAddr;
use std::time::Duration;

use two_node_ha_config::{AfterSb, Config, Drbd, FencingMode};
use two_node_ha_drbd::Handler;

use super::header;

/// The configuration syntax, which must match the kernel module. With DRBD 8.4, drbdadm runs `drbdadm-84`, which
/// rejects `node-id`. With DRBD 9, it rejects `fencing` in the `disk` section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Generation {
    /// 8.4, in every mainline kernel.
    V84,
    /// 9, LINBIT's own module.
    V9,
}

/// The handlers of fencing, which DRBD never calls under `fencing dont-care`.
const FENCING: [Handler; 2] = [Handler::FencePeer, Handler::UnfencePeer];

/// The resync handlers. The two `before-resync-*` handlers can veto a resync.
const RESYNC: [Handler; 3] = [
    Handler::BeforeResyncTarget,
    Handler::AfterResyncTarget,
    Handler::BeforeResyncSource,
];

/// `c-fill-target`: the amount of resync data in flight. With DRBD's default of 50 KiB a resync waits for each
/// acknowledgement; 256 KiB cuts its duration by 40 % (`make bench-lab ORDER=resync`). It also limits how much resync
/// data can queue ahead of a database write on a slow network or disk.
const FILL_TARGET: &str = "256k";

/// The notification handlers, whose exit codes DRBD ignores.
const OBSERVED: [Handler; 7] = [
    Handler::SplitBrain,
    Handler::InitialSplitBrain,
    Handler::PriLost,
    Handler::PriOnInconDegr,
    Handler::LocalIoError,
    Handler::OutOfSync,
    Handler::PriLostAfterSb,
];

/// The notification handlers that only DRBD 9 has.
const OBSERVED_9: [Handler; 2] = [Handler::QuorumLost, Handler::Disconnected];

const HOOK: &str = "/usr/sbin/two-node-ha-hook";

/// `/etc/drbd.d/RESOURCE.res`, the same on both nodes. `secret` is the content of `drbd.shared_secret_file`.
#[must_use]
pub fn render(c: &Config, generation: Generation, secret: Option<&str>) -> String {
    let resource = &c.volume.resource;
    let mut out = header(
        if c.volume.is_storage() {
            "drbd --storage"
        } else {
            "drbd"
        },
        &format!("/etc/drbd.d/{resource}.res on both nodes."),
    );
    if secret.is_some() {
        out += "# mode 0600: it holds the shared secret.\n";
    }
    out += &format!("\nresource {resource} {{\n");
    net(&mut out, c, generation, secret);
    disk(&mut out, c, generation);
    handlers(&mut out, c, generation);
    for node in &c.nodes {
        let disk = c.volume.backing.device();
        out += &format!("\n    on {} {{\n", node.hostname);
        if generation == Generation::V9 {
            out += &format!("        node-id   {};\n", node.id);
        }
        out += &format!(
            "        device    {} minor {};\n        disk      {};\n        address   {};\n        meta-disk internal;\n    }}\n",
            c.volume.device.display(),
            c.volume.minor,
            quoted(&disk.to_string_lossy()),
            endpoint(node.drbd_address, c.drbd.port),
        );
    }
    out += "}\n";
    out
}

/// The address and port in DRBD's syntax: `10.0.0.1:7788`, `ipv6 [fd00::1]:7788`.
fn endpoint(address: IpAddr, port: u16) -> String {
    match address {
        IpAddr::V4(v4) => format!("{v4}:{port}"),
        IpAddr::V6(v6) => format!("ipv6 [{v6}]:{port}"),
    }
}

/// A quoted string. The validation refuses `"` and `\`, which drbd.conf cannot escape.
fn quoted(text: &str) -> String {
    format!("\"{text}\"")
}

fn fencing(c: &Config) -> &'static str {
    match c.fencing.mode {
        // The primary's I/O is suspended until the handler has answered, so that nothing is acknowledged that the
        // survivor does not have.
        FencingMode::Stonith => "fencing resource-and-stonith;",
        FencingMode::Constraint => "fencing resource-only;",
        FencingMode::None => "fencing dont-care;",
    }
}

fn net(out: &mut String, c: &Config, generation: Generation, secret: Option<&str>) {
    let Drbd {
        after_sb_0pri,
        after_sb_1pri,
        after_sb_2pri,
        verify_alg,
        cram_hmac_alg,
        ..
    } = &c.drbd;
    *out += "    net {\n        protocol C;\n        allow-two-primaries no;\n";
    if generation == Generation::V9 {
        *out += &format!("        {}\n", fencing(c));
    }
    // Without `socket-check-timeout`, each new connection would wait for `ping-timeout`.
    *out += &format!(
        "        ping-int 1;\n        ping-timeout {};\n        socket-check-timeout 5;\n",
        ping_timeout(c.corosync.token)
    );
    if let Some(secret) = secret {
        *out += &format!(
            "        cram-hmac-alg {cram_hmac_alg};\n        shared-secret {};\n",
            quoted(secret)
        );
    }
    *out += &format!(
        "        verify-alg {verify_alg};\n        after-sb-0pri {};\n        after-sb-1pri {};\n        after-sb-2pri {};\n    }}\n",
        policy(*after_sb_0pri),
        policy(*after_sb_1pri),
        policy(*after_sb_2pri),
    );
}

/// `ping-timeout` in tenths of a second: Corosync's token timeout minus 1 s, clamped between DRBD's default and
/// maximum. DRBD pings after 1 to 2 s of silence, so it detects a dead peer within a second of Corosync, and before
/// Pacemaker promotes. With DRBD's defaults, detection takes 10 to 20 s, and a dead spare stalls the voter's writes
/// that long.
fn ping_timeout(token: Duration) -> u128 {
    (token.as_millis().saturating_sub(1000) / 100).clamp(5, 300)
}

fn policy(policy: AfterSb) -> &'static str {
    match policy {
        AfterSb::Disconnect => "disconnect",
        AfterSb::DiscardZeroChanges => "discard-zero-changes",
        AfterSb::DiscardSecondary => "discard-secondary",
        AfterSb::Consensus => "consensus",
        AfterSb::CallPriLostAfterSb => "call-pri-lost-after-sb",
    }
}

fn disk(out: &mut String, c: &Config, generation: Generation) {
    // `call-local-io-error` runs the handler and then detaches the disk; `detach` would skip the handler.
    *out += "\n    disk {\n        on-io-error call-local-io-error;\n";
    if generation == Generation::V84 {
        *out += &format!("        {}\n", fencing(c));
    }
    // The storage must not have `resync-after`. If it is attached during the other resource's resync, DRBD 8.4 tells
    // the peer of the pause before it has read the metadata. The handshake then never ends, the stale disk is called
    // UpToDate, and the next promotion hangs with the lock that all of DRBD's commands need.
    if let Some(rate) = c.drbd.resync_max_rate {
        // KiB/s, the unit of c-max-rate.
        *out += &format!("        c-max-rate {}k;\n", rate >> 10);
    }
    *out += &format!("        c-min-rate {}k;\n", c.drbd.resync_min_rate >> 10);
    *out += &format!("        c-fill-target {FILL_TARGET};\n");
    *out += "    }\n";
}

fn handlers(out: &mut String, c: &Config, generation: Generation) {
    *out += "\n    handlers {\n";
    if c.fencing.mode != FencingMode::None {
        // Use our own fencing handlers instead of drbd-utils' scripts. With Pacemaker 2.1.7 and later, some releases of
        // those scripts always run into their timeout, and writes are suspended meanwhile.
        for name in FENCING {
            *out += &format!("        {name} \"{HOOK} {name}\";\n");
        }
    }
    for name in RESYNC {
        *out += &format!("        {name} \"{HOOK} {name}\";\n");
    }
    let more: &[Handler] = match generation {
        Generation::V84 => &[],
        Generation::V9 => &OBSERVED_9,
    };
    for name in OBSERVED.iter().chain(more) {
        *out += &format!("        {name} \"{HOOK} {name}\";\n");
    }
    // With `call-pri-lost-after-sb`, DRBD relies on the handler to take the node down. Ours does, since the
    // configuration is only valid with on_pri_lost_after_sb = "reboot".
    *out += "    }\n";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_handler_of_drbd_is_rendered() {
        let lists = [&FENCING[..], &RESYNC, &OBSERVED, &OBSERVED_9];
        let mut rendered: Vec<_> = lists.concat();
        rendered.sort_by_key(Handler::to_string);
        let mut known = Handler::KNOWN.to_vec();
        known.sort_by_key(Handler::to_string);
        assert_eq!(rendered, known);
    }

    #[test]
    fn the_ping_timeout_follows_the_token_within_drbds_range() {
        let tenths = [500, 3_000, 10_000, 60_000].map(|ms| ping_timeout(Duration::from_millis(ms)));
        assert_eq!(tenths, [5, 20, 90, 300]);
    }
}
