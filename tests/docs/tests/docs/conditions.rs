//! Every kind of condition against the runbook and the tests. `cli/health/src/channels.rs` follows each through the
//! channels.

use two_node_ha_docs::{conditions, read, sources};

#[test]
fn every_condition_has_an_id_of_its_own_and_an_entry_in_the_runbook() {
    let (all, page) = (conditions(), read("man/two-node-ha-runbook.7"));
    assert!(all.len() > 50, "{all:?}");
    for pair in all.windows(2) {
        assert_ne!(pair[0].id, pair[1].id, "declare it once, as a constant");
    }
    for kind in all {
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        assert!(kind.id.chars().all(is_plain), "{kind:?}");
        assert!(
            page.contains(&format!("\n.Ss {}\n", kind.entry)),
            "{kind:?}"
        );
    }
}

#[test]
fn every_condition_is_raised_by_a_test() {
    let text: String = sources()
        .into_iter()
        .map(|(_, text)| text.replace('\n', ""))
        .collect();
    let mut untested = conditions();
    untested.retain(|kind| !text.contains(&format!("expect_raised(\"{}\"", kind.id)));
    assert_eq!(untested, [], "no test calls `expect_raised` with these ids");
}
