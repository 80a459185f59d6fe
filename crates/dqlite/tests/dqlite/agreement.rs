//! The verdict and the repair must agree on the loss, whatever damage a directory has.
#![allow(clippy::unwrap_used)]

use crate::checks;
use crate::real::{Fixture, GENERATIONS, State, repairs};
use proptest::prelude::*;
use proptest::sample::Index;
use two_node_ha_dqlite::{Verdict, assess, scan};

/// A change of a directory.
#[derive(Debug, Clone)]
enum Deed {
    /// Adds a copy of a closed segment under a name with fewer digits.
    Spelled(Index),
    /// Changes the number of entries in a closed segment's name.
    Renamed(Index, i64),
    Flipped(Index, Index),
    Cut(Index, Index),
    Removed(Index),
}

fn deed() -> impl Strategy<Value = Deed> {
    let any = any::<Index>;
    prop_oneof![
        any().prop_map(Deed::Spelled),
        (any(), -3..4_i64).prop_map(|(which, by)| Deed::Renamed(which, by)),
        (any(), any()).prop_map(|(which, at)| Deed::Flipped(which, at)),
        (any(), any()).prop_map(|(which, at)| Deed::Cut(which, at)),
        any().prop_map(Deed::Removed),
    ]
}

fn done(state: &State, deed: &Deed) {
    let closed = state.scan().closed;
    let mut files: Vec<String> = closed.iter().map(|segment| segment.file.clone()).collect();
    let of_closed =
        |which: &Index| (!closed.is_empty()).then(|| &closed[which.index(closed.len())]);
    files.extend(state.scan().open.into_iter().map(|open| open.file));
    files.extend(state.scan().snapshots.iter().map(|s| s.name.to_string()));
    files.retain(|file| state.path(file).exists());
    let of_all = |which: &Index| (!files.is_empty()).then(|| &files[which.index(files.len())]);
    match deed {
        Deed::Spelled(which) => {
            if let Some(segment) = of_closed(which) {
                let content = state.read(&segment.file);
                state.write(
                    &format!("{:06}-{:06}", segment.first, segment.last),
                    &content,
                );
            }
        }
        Deed::Renamed(which, by) => {
            if let Some(segment) = of_closed(which) {
                let last = segment.last.saturating_add_signed(*by);
                state.rename(&segment.file, &format!("{:016}-{last:016}", segment.first));
            }
        }
        Deed::Flipped(which, at) | Deed::Cut(which, at) => {
            let Some(file) = of_all(which) else { return };
            let size = state.read(file).len();
            if size == 0 {
                return;
            }
            let at = at.index(size) as u64;
            match deed {
                Deed::Cut(..) => state.cut(file, at),
                _ => state.flip(file, at),
            }
        }
        Deed::Removed(which) => {
            if let Some(file) = of_all(which) {
                state.remove(file);
            }
        }
    }
}

#[test]
fn one_segment_under_two_names_loses_nothing_unless_a_name_promises_more() {
    let fixture = Fixture::unpack(GENERATIONS[0], "healthy");
    let state = fixture.dir("state");
    let own = state.scan().closed.pop().unwrap();
    let content = state.read(&own.file);
    state.remove(&own.file);
    let names: Vec<_> = (own.last - 2..own.last + 3)
        .flat_map(|last| [6, 16].map(|n| (last, format!("{:0n$}-{last:0n$}", own.first))))
        .collect();
    for (place, (_, one)) in names.iter().enumerate() {
        for (last, other) in &names[place + 1..] {
            state.write(one, &content);
            state.write(other, &content);
            let report = state.report();
            assert_eq!(
                matches!(report.verdict, Verdict::Lossy(_)),
                *last > own.last,
                "{one} and {other}: {report:#?}"
            );
            repairs(&state, &report);
            state.remove(one);
            state.remove(other);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    fn the_verdict_and_the_repair_agree_on_what_is_lost(
        generation in 0..GENERATIONS.len(),
        place in 0..3_usize,
        deeds in proptest::collection::vec(deed(), 1..4),
    ) {
        let name = ["healthy", "snapshots", "recovered"][place];
        let fixture = Fixture::unpack(GENERATIONS[generation], name);
        let state = fixture.dir("state");
        for deed in &deeds {
            // Format 2 is the only valid reason for an error.
            if scan(&state.0).is_err() {
                return Ok(());
            }
            done(&state, deed);
        }
        if let Ok(scan) = scan(&state.0) {
            let report = assess(&scan);
            checks::well_formed(&report);
            repairs(&state, &report);
        }
    }
}
