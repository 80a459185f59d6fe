//! The rules between the witness and other tables.

use crate::reader::{Fault, Reader};
use crate::schema::{Config, FencingMode};
use crate::units::format_duration;

pub(super) fn check(r: &mut Reader<'_>, c: &Config) {
    let Some(witness) = &c.witness else { return };
    let ip = witness.address;
    let is_of_node = c.nodes.iter().any(|node| node.addresses().contains(&ip));
    let is_floating = c.addresses.iter().any(|floating| floating.ip == ip);
    if (is_of_node || is_floating) && !ip.is_unspecified() {
        let fault = Fault::from(format!("{ip} is an address of the pair itself"))
            .help("the witness has to be a third machine, with a power supply of its own");
        r.error_at("witness.address", 0, fault);
    }
    if let Some(device) = witness
        .watchdog
        .as_ref()
        .filter(|path| !path.to_string_lossy().contains("watchdog"))
    {
        let fault = Fault::from(format!(
            "`{}` does not look like a watchdog",
            device.display()
        ))
        .public("it does not look like a watchdog")
        .help("remove this line, so that one is chosen; `sbd query-watchdog` lists them");
        r.warning_at("witness.watchdog", 0, fault);
    }
    if c.fencing.mode != FencingMode::Stonith {
        let fault = Fault::from("a witness needs mode = \"stonith\"")
            .help("remove this line: the watchdog fences, also without a [[fencing.device]]");
        r.error_at("fencing.mode", 0, fault);
    }
    if c.pacemaker.no_quorum_policy == "ignore" {
        let fault = Fault::from("with a witness, a node without quorum must not go on");
        r.error_at(
            "pacemaker.no_quorum_policy",
            0,
            fault.help("remove this line"),
        );
    }
    let fencing = witness.vote_wait() + witness.fencing_wait();
    if c.hooks.fence_peer_deadline <= fencing {
        let fault = Fault::from(format!(
            "`fence_peer_deadline` ends before a fencing by the watchdog, which takes up to {}",
            format_duration(fencing)
        ));
        let at = ["hooks.fence_peer_deadline", "witness.timeout"]
            .into_iter()
            .find(|key| r.given(key, 0));
        r.warning_at(
            at.unwrap_or("witness.address"),
            0,
            fault.help("raise hooks.fence_peer_deadline"),
        );
    }
    for (index, device) in c.fencing.devices.iter().enumerate() {
        if device.agent == "fence_sbd" {
            let fault = Fault::from("a witness runs sbd without a disk, and fence_sbd needs one");
            r.error_at(
                "fencing.device.agent",
                index,
                fault.help("remove one of the two"),
            );
        }
        if device.name == "watchdog" {
            let fault = Fault::from("`watchdog` is Pacemaker's name for the witness's fencing");
            r.error_at(
                "fencing.device.name",
                index,
                fault.help("choose another name"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Host, PulledPlug, parse, parse_with_warnings};

    const PAIR: &str = r#"
        node = [{ name = "haone", address = "192.0.2.1" }, { name = "hatwo", address = "192.0.2.2" }]
        volume.backing_file = "/opt/drbd0-backstore"
    "#;

    #[test]
    fn an_address_is_enough_for_a_pair_that_survives_a_pulled_plug() {
        let text = format!("{PAIR}witness.address = \"192.0.2.9\"");
        let parsed = parse_with_warnings(&text, "t", Host::Any).unwrap();
        assert_eq!(parsed.warnings.to_string(), "");
        assert_eq!(parsed.config.pulled_plug("haone"), PulledPlug::GoesOn);
        let witness = parsed.config.witness.unwrap();
        assert_eq!(witness.endpoint().to_string(), "192.0.2.9:5403");
        assert_eq!(witness.timeout.as_secs(), 8);
    }

    #[test]
    fn the_times_keep_their_order_for_every_token_and_time_out() {
        let tokens = ["1s", "2500ms", "10s", "1min"].map(|t| format!("corosync.token = \"{t}\""));
        let given = ["5s", "7300ms", "25s"].map(|t| format!("witness.timeout = \"{t}\""));
        for line in tokens.iter().chain(&given) {
            let text = format!("{PAIR}witness.address = \"192.0.2.9\"\n{line}");
            let w = parse(&text, "t", Host::Any).unwrap().witness.unwrap();
            assert_eq!(w.timeout.subsec_nanos(), 0, "{line}");
            assert!(w.silence() * 6 / 5 < w.vote_wait(), "{line}");
            assert!(w.heuristic_wait() < w.vote_wait(), "{line}");
            assert!(w.vote_wait() < w.timeout, "{line}");
            assert!(w.fencing_wait() <= w.start_delay(), "{line}");
            assert!(w.fencing_wait().as_secs() < 60, "{line}");
        }
    }

    /// In ms from the moment at which the nodes lose each other. The loser's own reset fails, so only its watchdog acts.
    #[test]
    fn the_watchdog_has_fired_when_the_wait_ends_whenever_the_loser_hangs_or_loses_the_witness() {
        for (token, seconds) in [
            (1000, 5),
            (1000, 25),
            (3000, 5),
            (3000, 8),
            (3000, 25),
            (10_000, 15),
        ] {
            let text = format!(
                "{PAIR}corosync.token = \"{token}ms\"\nwitness = {{ address = \"192.0.2.9\", timeout = \"{seconds}s\" }}"
            );
            let w = parse(&text, "t", Host::Any).unwrap().witness.unwrap();
            let [timeout, silence, wait] =
                [w.timeout, w.silence(), w.fencing_wait()].map(|time| time.as_millis() as i64);
            // Its quorum device hangs, and so does Corosync from the new membership on.
            let mut needed = 4000 + 1000 + timeout;
            for last_heartbeat in (-timeout..2 * timeout).step_by(100) {
                for is_alone in (token..=2 * token).step_by(100) {
                    let wait_begins = token.max(last_heartbeat + silence * 6 / 5);
                    let loses_quorum = is_alone.max(last_heartbeat + silence * 8 / 5);
                    needed = needed.max(loses_quorum + 1000 + timeout - wait_begins);
                }
            }
            assert!(
                (needed..=needed + 2000).contains(&wait),
                "{text}: {wait} for {needed}"
            );
        }
    }

    #[test]
    fn a_handler_that_gives_up_before_the_watchdog_has_fenced_is_warned_of() {
        let text =
            format!("{PAIR}witness.address = \"192.0.2.9\"\nhooks.fence_peer_deadline = \"18s\"");
        let said = parse_with_warnings(&text, "t", Host::Any)
            .unwrap()
            .warnings
            .to_string();
        assert!(said.contains("takes up to 19s"), "{said}");
    }

    #[test]
    fn what_would_defeat_the_witness_is_one_error() {
        let at = "witness.address = \"192.0.2.9\"\n";
        let device = |more| format!("{at}fencing.device = [{{ node = \"haone\", {more} }}]");
        for (lines, words) in [
            ("[witness]".to_owned(), "has no `address`"),
            ("witness.address = \"qnetd\"".into(), "qnetd"),
            (
                "witness.address = \"192.0.2.2\"".into(),
                "of the pair itself",
            ),
            (
                format!("{at}address = [{{ ip = \"192.0.2.9/24\" }}]"),
                "of the pair itself",
            ),
            (format!("{at}fencing.mode = \"constraint\""), "needs mode"),
            (
                format!("{at}pacemaker.no_quorum_policy = \"ignore\""),
                "must not go on",
            ),
            (
                format!("{at}witness.watchdog = \"/dev/null\""),
                "not a watchdog's",
            ),
            (
                format!("{at}witness.watchdog = \"/dev/$(x)\""),
                "not a watchdog's",
            ),
            (device("agent = \"fence_sbd\""), "needs one"),
            (
                device("agent = \"fence_x\", name = \"watchdog\""),
                "Pacemaker's name",
            ),
        ] {
            let errors = parse(&format!("{PAIR}{lines}"), "t", Host::Any).unwrap_err();
            assert!(errors.to_string().contains(words), "{lines}: {errors}");
            assert_eq!(errors.errors(), 1, "{lines}: {errors}");
        }
    }
}
