//! Configurations that the manual and the README show. The manual's list of keys is written from the table of keys
//! by a test of crates/config.

use two_node_ha_config::{Host, parse_with_warnings};
use two_node_ha_docs::{displays, fenced, read};

const PAGE: &str = "man/two-node-ha.toml.5";

/// What people copy has neither errors nor warnings.
fn assert_clean(text: &str, name: &str, host: Host<'_>) {
    match parse_with_warnings(text, name, host) {
        Ok(parsed) => assert!(parsed.warnings.items().is_empty(), "{}", parsed.warnings),
        Err(errors) => panic!("{errors}"),
    }
}

#[test]
fn the_page_s_examples_are_configurations_without_a_warning() {
    let examples = displays(&read(PAGE));
    assert!(examples.len() >= 2);
    for example in examples {
        assert_clean(&example, PAGE, Host::Any);
    }
}

#[test]
fn the_readme_s_first_configuration_is_clean_on_both_nodes() {
    let blocks = fenced(&read("README.md"), "toml");
    assert!(!blocks.is_empty(), "README.md has no ```toml block");
    for block in blocks {
        for node in ["haone", "hatwo"] {
            assert_clean(&block, "README.md", Host::Node(node));
        }
    }
}

/// A guide shows only the table that is to be added.
#[test]
fn the_tutorial_s_configuration_and_the_tables_of_the_guides_are_clean() {
    let first = fenced(&read("README.md"), "toml").concat();
    let guides = ["persistent-volumes", "virtual-ip", "backup", "monitoring"];
    let pages = guides.map(|name| (format!("docs/guides/{name}.md"), first.as_str()));
    for (page, before) in pages.into_iter().chain([("docs/tutorial.md".into(), "")]) {
        let blocks = fenced(&read(&page), "toml");
        assert!(!blocks.is_empty(), "{page} has no ```toml block");
        for block in blocks {
            assert_clean(&format!("{before}\n{block}"), &page, Host::Node("haone"));
        }
    }
}
