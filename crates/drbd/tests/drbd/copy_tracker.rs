//! Whether the two copies are the same, according to a stream of events.

use proptest::prelude::*;
use two_node_ha_drbd::{CopyEvent, CopySide, CopyTracker, Event};

fn observe(tracker: &mut CopyTracker, lines: &[&str]) -> Vec<CopyEvent> {
    let events = lines.iter().map(|line| Event::parse(line).unwrap());
    events.flat_map(|event| tracker.observe(&event)).collect()
}

/// The event of one volume, as DRBD 9 prints it.
fn volume(replication: &str, peer_disk: &str) -> String {
    format!(
        "change peer-device name:r0 peer-node-id:2 conn-name:hatwo volume:0 replication:{replication} \
         peer-disk:{peer_disk} peer-client:no resync-suspended:no"
    )
}

fn connection(state: &str) -> String {
    format!(
        "change connection name:r0 peer-node-id:2 conn-name:hatwo connection:{state} role:Secondary"
    )
}

const BEGIN: [&str; 5] = [
    "exists resource name:r0 role:Primary suspended:no",
    "exists connection name:r0 peer-node-id:2 conn-name:hatwo connection:Connected role:Secondary",
    "exists device name:r0 volume:0 minor:0 disk:UpToDate",
    "exists peer-device name:r0 peer-node-id:2 conn-name:hatwo volume:0 replication:Established peer-disk:UpToDate",
    "exists -",
];

/// The primary of a pair whose copies are the same.
fn primary() -> CopyTracker {
    let mut tracker = CopyTracker::new("r0");
    assert_eq!(observe(&mut tracker, &BEGIN), []);
    tracker
}

/// Each line is a state of the connection, or of the volume behind it.
fn told(tracker: &mut CopyTracker, steps: &[(&str, &str)]) -> Vec<CopyEvent> {
    let lines: Vec<String> = steps
        .iter()
        .map(|(what, disk)| match *disk {
            "" => connection(what),
            disk => volume(what, disk),
        })
        .collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    observe(tracker, &lines)
}

const LOST: [(&str, &str); 3] = [
    ("NetworkFailure", ""),
    ("Off", "DUnknown"),
    ("Connecting", ""),
];
const RESYNC: [(&str, &str); 3] = [
    ("Connected", ""),
    ("WFBitMapS", "Outdated"),
    ("SyncSource", "Inconsistent"),
];

#[test]
fn a_peer_that_was_inconsistent_and_is_up_to_date_without_a_resync_is_reported() {
    let mut tracker = primary();
    assert_eq!(told(&mut tracker, &LOST), []);
    assert_eq!(told(&mut tracker, &RESYNC), []);
    assert_eq!(told(&mut tracker, &LOST), []);
    let back = [("Connected", ""), ("Established", "UpToDate")];
    assert_eq!(
        told(&mut tracker, &back),
        [CopyEvent::Skipped(CopySide::Peer)]
    );
    // The change is reported only once.
    assert_eq!(told(&mut tracker, &LOST), []);
    assert_eq!(told(&mut tracker, &back), []);
}

#[test]
fn an_unfinished_resync_on_the_target_is_reported_for_the_local_copy() {
    let mut tracker = primary();
    told(&mut tracker, &LOST);
    told(
        &mut tracker,
        &[("Connected", ""), ("SyncTarget", "UpToDate")],
    );
    told(&mut tracker, &LOST);
    let back = [("Connected", ""), ("Established", "UpToDate")];
    assert_eq!(
        told(&mut tracker, &back),
        [CopyEvent::Skipped(CopySide::Here)]
    );
}

#[test]
fn a_resumed_resync_reports_only_its_end() {
    let mut tracker = primary();
    for _ in 0..3 {
        told(&mut tracker, &LOST);
        assert_eq!(told(&mut tracker, &RESYNC), []);
    }
    let end = [("Established", "UpToDate")];
    assert_eq!(told(&mut tracker, &end), [CopyEvent::Resynced]);
    // The result is the same if the disk's state is reported after the end of the resync.
    told(&mut tracker, &LOST);
    told(&mut tracker, &RESYNC);
    let end = [("Established", "Inconsistent"), ("Established", "UpToDate")];
    assert_eq!(told(&mut tracker, &end), [CopyEvent::Resynced]);
}

#[test]
fn a_resync_that_begins_after_the_copies_were_called_the_same_goes_on_after_all() {
    let mut tracker = primary();
    told(&mut tracker, &LOST);
    told(&mut tracker, &RESYNC);
    told(&mut tracker, &LOST);
    told(
        &mut tracker,
        &[("Connected", ""), ("Established", "UpToDate")],
    );
    let begins = [("SyncSource", "Inconsistent")];
    assert_eq!(told(&mut tracker, &begins), [CopyEvent::GoesOn]);
    // Over another connection it is another resync, which brings only its own blocks up to date.
    let mut tracker = primary();
    told(&mut tracker, &LOST);
    told(&mut tracker, &RESYNC);
    told(&mut tracker, &LOST);
    told(
        &mut tracker,
        &[("Connected", ""), ("Established", "UpToDate")],
    );
    told(&mut tracker, &LOST);
    assert_eq!(told(&mut tracker, &RESYNC), []);
}

#[test]
fn a_verification_has_an_end_or_is_broken_off() {
    for role in ["VerifyS", "VerifyT"] {
        let mut tracker = primary();
        assert_eq!(told(&mut tracker, &[(role, "UpToDate")]), []);
        let end = [("Established", "UpToDate")];
        assert_eq!(told(&mut tracker, &end), [CopyEvent::Verified]);
        told(&mut tracker, &[(role, "UpToDate")]);
        assert_eq!(told(&mut tracker, &LOST), [CopyEvent::VerifyBroken]);
        let back = [("Connected", ""), ("Established", "UpToDate")];
        assert_eq!(told(&mut tracker, &back), []);
        told(&mut tracker, &[(role, "UpToDate")]);
        let resync = [("SyncSource", "Inconsistent")];
        assert_eq!(told(&mut tracker, &resync), [CopyEvent::VerifyBroken]);
    }
}

#[test]
fn lost_events_cause_no_report() {
    let mut tracker = primary();
    told(&mut tracker, &LOST);
    told(&mut tracker, &RESYNC);
    told(&mut tracker, &LOST);
    // The rest of the resync may have been among these eight events.
    assert_eq!(observe(&mut tracker, &["- skipped 8"]), []);
    let back = [("Connected", ""), ("Established", "UpToDate")];
    assert_eq!(told(&mut tracker, &back), []);
}

#[test]
fn the_streams_initial_state_is_tracked_but_not_reported() {
    let mut tracker = CopyTracker::new("r0");
    let resyncing = BEGIN.map(|line| {
        line.replace("Established", "SyncSource")
            .replace("peer-disk:UpToDate", "peer-disk:Inconsistent")
    });
    let lines: Vec<&str> = resyncing.iter().map(String::as_str).collect();
    assert_eq!(observe(&mut tracker, &lines), []);
    told(&mut tracker, &LOST);
    let back = [("Connected", ""), ("Established", "UpToDate")];
    assert_eq!(
        told(&mut tracker, &back),
        [CopyEvent::Skipped(CopySide::Peer)]
    );
}

#[test]
fn the_real_drbd_8_4_goes_on_with_each_resync() {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    let live = std::fs::read_to_string(dir.join("8.4.11/live")).unwrap();
    for end in ["a", "b"] {
        let mut tracker = CopyTracker::new(end);
        let lines: Vec<&str> = live.lines().filter(|l| !l.starts_with('#')).collect();
        assert_eq!(
            observe(&mut tracker, &lines),
            [CopyEvent::Resynced; 2],
            "{end}"
        );
    }
}

/// Events of the link, of resyncs and of verifications, in an order that the kernel allows.
fn life() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(0u8..6, 0..60)
}

proptest! {
    /// If every resync is continued, none is ever reported as skipped. If one is not continued, it is.
    #[test]
    fn only_a_skipped_resync_is_reported(life in life()) {
        let mut tracker = primary();
        let (mut connected, mut behind, mut resyncing) = (true, false, false);
        for step in life {
            let (lines, expected): (&[(&str, &str)], &[CopyEvent]) = match step {
                0 | 1 if connected => {
                    connected = false;
                    resyncing = false;
                    (&LOST, &[])
                }
                0 | 2 if !connected => {
                    (connected, behind, resyncing) = (true, true, true);
                    (&RESYNC, &[])
                }
                3 if resyncing => {
                    (behind, resyncing) = (false, false);
                    (&[("Established", "UpToDate")], &[CopyEvent::Resynced])
                }
                4 if connected && !resyncing => {
                    let verified: &[(&str, &str)] =
                        &[("VerifyS", "UpToDate"), ("Established", "UpToDate")];
                    (verified, &[CopyEvent::Verified])
                }
                5 if !connected => {
                    connected = true;
                    let back: &[(&str, &str)] = &[("Connected", ""), ("Established", "UpToDate")];
                    let news: &[CopyEvent] = match std::mem::take(&mut behind) {
                        true => &[CopyEvent::Skipped(CopySide::Peer)],
                        false => &[],
                    };
                    (back, news)
                }
                _ => continue,
            };
            prop_assert_eq!(told(&mut tracker, lines), expected);
        }
    }
}
