//! Takeovers of two real nodes, reconstructed from their journals.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::Path;

use two_node_ha_timeline::{Record, picture, rebuild, text};

/// Compares the text and the picture with the golden files beside the journal of this name.
fn shown(name: &str, began: &str) {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    let journal = fs::read_to_string(fixtures.join(format!("{name}.json"))).unwrap();
    let mut records: Vec<Record> = journal
        .lines()
        .map(|line| Record::read(line).unwrap())
        .collect();
    records.sort_by(|a, b| a.at.total_cmp(&b.at));
    let anchor = records
        .iter()
        .rfind(|record| record.step == "BeginEpoch")
        .unwrap();
    let takeover = rebuild(anchor, &records);
    for (end, made) in [
        ("txt", text(&takeover, began)),
        ("svg", picture(&takeover, began)),
    ] {
        let path = fixtures.join(format!("{name}.{end}"));
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(&path, &made).unwrap();
        }
        assert_eq!(
            made,
            fs::read_to_string(&path).unwrap_or_default(),
            "{}",
            path.display()
        );
    }
}

#[test]
fn a_takeover_after_a_power_cut_is_traced_from_the_loss_of_the_peer_to_a_voter_that_works() {
    shown("power-cut", "2026-12-20T04:00:00Z");
}

/// The journal is that of `make demo`.
#[test]
fn a_takeover_with_an_application_is_traced_until_its_last_pod_is_ready() {
    shown("application", "2026-12-25T19:41:03Z");
}
