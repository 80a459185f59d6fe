//! two-node-ha-hook(8) against the program itself.

use std::collections::BTreeSet;
use std::process::Command;

use two_node_ha_docs::{items, read};

use crate::machine::HOOK;

#[test]
fn the_handlers_in_the_page_are_those_of_the_hook() {
    let help = Command::new(HOOK).arg("--help").output().unwrap().stdout;
    let help = String::from_utf8(help).unwrap();
    let (_, list) = help.split_once("Handlers:\n").unwrap();
    let real: BTreeSet<&str> = list.split_whitespace().collect();
    assert!(real.contains("fence-peer"), "{help}");
    let page = items(&read("man/two-node-ha-hook.8"));
    let documented: BTreeSet<&str> = page
        .iter()
        .filter_map(|item| item.tag.strip_prefix("Cm "))
        .flat_map(|names| names.split(" , "))
        .collect();
    assert_eq!(documented, real);
}
