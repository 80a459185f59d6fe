//! two-node-ha-runbook(7) against the messages that name its entries.

use std::collections::BTreeSet;

use two_node_ha_docs::{conditions, read, sources};

const PAGE: &str = "man/two-node-ha-runbook.7";
const CATALOG: &str = "packaging/two-node-ha.catalog";

/// What stands before the name of an entry, and that is in quotes.
const SEE: &str = "see two-node-ha-runbook(7), \"";

/// What the programs say, and `journalctl -x` for them: each file with its text.
fn messages() -> Vec<(String, String)> {
    let sources = sources().into_iter();
    // This file makes the reference from a condition's entry.
    let sources = sources.filter(|(file, _)| !file.ends_with("planner/src/condition.rs"));
    let mut all: Vec<_> = sources
        .map(|(file, text)| (file.display().to_string(), text))
        .collect();
    all.extend(
        conditions()
            .into_iter()
            .map(|kind| (kind.id, format!("{SEE}{}\"", kind.entry))),
    );
    all.push((CATALOG.to_owned(), read(CATALOG)));
    all
}

/// The entries that a text names, in order.
fn named(text: &str) -> Vec<&str> {
    text.split(SEE)
        .skip(1)
        .map(|rest| rest.split('"').next().unwrap_or_default())
        .collect()
}

/// The arguments of a macro in the section of the page with this heading.
fn arguments(heading: &str, of: &str) -> Vec<String> {
    let page = read(PAGE);
    let section = page
        .split("\n.Sh ")
        .find(|section| section.lines().next() == Some(heading))
        .unwrap_or_default();
    let names = section.lines().filter_map(|line| line.strip_prefix(of));
    names.map(str::to_owned).collect()
}

/// The entries of the page below a heading.
fn entries(heading: &str) -> Vec<String> {
    arguments(heading, ".Ss ")
}

#[test]
fn the_page_begins_with_a_list_of_all_entries() {
    let mut wanted = vec!["Where to begin .".to_owned()];
    for heading in ["MESSAGES", "PROCEDURES"] {
        wanted.push(format!("{heading} :"));
        wanted.extend(entries(heading));
    }
    assert_eq!(arguments("CONTENTS", ".Sx "), wanted);
}

#[test]
fn every_entry_that_a_message_names_is_in_the_page() {
    let all: BTreeSet<String> = ["MESSAGES", "PROCEDURES"]
        .into_iter()
        .flat_map(entries)
        .collect();
    let mut references = 0;
    for (file, text) in messages() {
        let named = named(&text);
        assert_eq!(
            named.len(),
            text.matches("two-node-ha-runbook(7)").count(),
            "{file}: names {PAGE} otherwise than by `{SEE}ENTRY\"`"
        );
        for entry in named {
            assert!(
                all.contains(entry),
                "{file}: refers to \"{entry}\", which {PAGE} does not have"
            );
            references += 1;
        }
    }
    assert!(references > 0, "no message names an entry any more");
}

#[test]
fn every_entry_about_a_message_is_named_by_one() {
    let messages = messages();
    let named: BTreeSet<&str> = messages.iter().flat_map(|(_, text)| named(text)).collect();
    let entries = entries("MESSAGES");
    assert!(!entries.is_empty(), "{PAGE} has no entry below MESSAGES");
    for entry in &entries {
        assert!(
            named.contains(entry.as_str()),
            "{PAGE}: no message leads to \"{entry}\""
        );
    }
}

#[test]
fn no_message_names_the_section_that_the_page_has_taken_over() {
    for (file, text) in messages() {
        assert!(!text.contains("WHAT TO TYPE WHEN"), "{file}");
    }
}
