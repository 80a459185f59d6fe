//! Properties of every parser's result, whatever the input. For the tests and the fuzz targets.
#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    missing_docs,
    dead_code
)]

use two_node_ha_drbd::{Event, PeerVolume, Resource, State, parse_events2, parse_proc_drbd};

/// Parses bytes, and panics if the result contradicts itself.
pub type Check = fn(&[u8]);

/// The parsers by name. The fuzz targets and the folders of seeds have the same names.
pub const PARSERS: [(&str, Check); 2] = [("events2", events2), ("proc", proc)];

/// The live stream line by line, and the whole as a snapshot.
pub fn events2(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let mut state = State::default();
    for line in text.lines() {
        let Ok(event) = Event::parse(line) else {
            continue;
        };
        let before = state.clone();
        state.apply(&event);
        assert!(state.stale || !before.stale, "forgot that it is stale");
        match &event {
            Event::Exists(..) | Event::Create(..) | Event::Change(..) | Event::Destroy(_) => {
                // The same event changes nothing the second time.
                let once = state.clone();
                state.apply(&event);
                assert_eq!(state, once, "{line:?} twice");
            }
            Event::Skipped(_) => assert!(state.stale),
            Event::Rename { .. } | Event::InitialStateDone | Event::Unrecognised(_) => {}
        }
    }
    well_formed(&state);
    if let Ok(state) = parse_events2(&text) {
        well_formed(&state);
        // Half of the text is no state: the final line is required.
        let end = |line: &&str| Event::parse(line) != Ok(Event::InitialStateDone);
        let half: Vec<&str> = text.lines().take_while(end).collect();
        assert!(parse_events2(&half.join("\n")).is_err());
    }
}

pub fn proc(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let proc = parse_proc_drbd(&text);
    assert!(proc.minors.len() <= text.lines().count());
    let json = serde_json::to_string(&proc).unwrap();
    assert_eq!(serde_json::from_str(&json).ok().as_ref(), Some(&proc));
    // `/proc/drbd` adds the progress of a resync to the state of events2, and changes nothing else.
    let known = include_str!("../fixtures/8.4.11/resync.events2");
    let known = parse_events2(known).unwrap();
    let mut merged = known.clone();
    merged.merge_proc(&proc);
    well_formed(&merged);
    let bare = |mut state: State| {
        for volume in volumes(&mut state) {
            volume.resync_done = None;
            volume.out_of_sync_kib = None;
        }
        state
    };
    assert_eq!(bare(merged), bare(known));
}

fn volumes(state: &mut State) -> impl Iterator<Item = &mut PeerVolume> {
    let peers = state.resources.iter_mut().flat_map(|r| &mut r.peers);
    peers.flat_map(|peer| &mut peer.volumes)
}

/// Properties of every state.
pub fn well_formed(state: &State) {
    let json = serde_json::to_string(state).unwrap();
    assert_eq!(serde_json::from_str(&json).ok().as_ref(), Some(state));
    for resource in &state.resources {
        consistent(resource);
        assert!(state.resource(&resource.name).is_some());
    }
}

fn consistent(resource: &Resource) {
    assert!(resource.suspended || !resource.suspended_by.any());
    assert!(!resource.all_uptodate() || (resource.peer_connected() && resource.peer_uptodate()));
    assert!(!resource.is_resync_target() || resource.resyncing());
    assert!(resource.resync_done().is_none() || resource.resyncing());
    for volume in resource.peers.iter().flat_map(|peer| &peer.volumes) {
        // A percentage is between 0 and 100, and the value for "unknown" is no amount.
        assert!(
            volume
                .resync_done
                .is_none_or(|done| (0.0..=100.0).contains(&done)),
            "{volume:?}"
        );
        assert!(
            volume.out_of_sync_kib.is_none_or(|kib| kib < u64::MAX / 2),
            "{volume:?}"
        );
    }
}
