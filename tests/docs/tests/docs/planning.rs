//! docs/planning.md against the lab's scenarios.

use std::fs;

use two_node_ha_docs::{read, repository};

#[test]
fn every_row_of_the_year_names_scenarios_that_exist() {
    let mut sources = String::new();
    for entry in fs::read_dir(repository().join("tests/lab/src/scenario")).unwrap() {
        sources.push_str(&fs::read_to_string(entry.unwrap().path()).unwrap_or_default());
    }
    let page = read("docs/planning.md");
    let (_, year) = page.split_once("\n## What happens in a year\n").unwrap();
    let mut rows = 0;
    for row in year.lines().filter(|line| line.starts_with("| ")) {
        let cell = row.rsplit('|').nth(1).unwrap().trim();
        if cell == "scenario" {
            continue;
        }
        for name in cell.split(", ") {
            let declared = format!("name: \"{}\",", name.trim_matches('`'));
            assert!(sources.contains(&declared), "no scenario {name}: {row}");
        }
        rows += 1;
    }
    assert!(rows > 10, "{rows}");
}
