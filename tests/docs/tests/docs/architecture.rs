//! ARCHITECTURE.md says what stands.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use two_node_ha_docs::{read, repository};

const PAGE: &str = "ARCHITECTURE.md";
const TABLES: &str = "docs/internals.md";

/// The rows of the table below a heading, each as its cells.
fn table(file: &str, heading: &str) -> Vec<Vec<String>> {
    let page = read(file);
    let section = page
        .split("\n## ")
        .find(|section| section.starts_with(heading))
        .unwrap_or_else(|| panic!("{file} has no section {heading}"));
    let rows = section.lines().filter(|line| line.starts_with('|'));
    rows.skip(2)
        .map(|row| {
            let cells = row.trim_matches('|').split('|');
            cells.map(|cell| cell.trim().to_owned()).collect()
        })
        .collect()
}

/// All files of the programs and crates whose names have this end.
fn files(end: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for directory in ["agent", "cli", "crates", "generator", "hooks", "packaging"] {
        walk(&repository().join(directory), end, &mut found);
    }
    found
}

fn walk(directory: &Path, end: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).expect("a readable directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() && !path.ends_with("target") {
            walk(&path, end, found);
        } else if path.to_string_lossy().ends_with(end) {
            found.push(path);
        }
    }
}

/// What a room uses of the others, by its manifest, tests left out.
fn uses(room: &str) -> BTreeSet<String> {
    let manifest = read(&format!("{room}/Cargo.toml"));
    let dependencies = manifest
        .split("\n[")
        .find(|section| section.starts_with("dependencies]"))
        .unwrap_or_default();
    let names = dependencies.lines().filter_map(|line| {
        let name = line.strip_prefix("two-node-ha-")?;
        name.split(['.', ' ', '=']).next().map(str::to_owned)
    });
    names.collect()
}

/// The crates of the map from the top down, each with the text of its row.
fn read_map() -> Vec<(String, String)> {
    let rows = table(PAGE, "The map").into_iter();
    rows.filter(|row| row[0].starts_with('`'))
        .map(|row| (row[0].trim_matches('`').to_owned(), row[1].clone()))
        .collect()
}

#[test]
fn the_map_has_every_crate_above_those_that_it_uses() {
    let map = read_map();
    let mut below = BTreeSet::new();
    for (room, _) in map.iter().rev() {
        let upward = &uses(room) - &below;
        assert!(upward.is_empty(), "{room} uses {upward:?}");
        below.extend(room.rsplit('/').next().map(str::to_owned));
    }
    let mut real = BTreeSet::from_iter(files("Cargo.toml"));
    real.retain(|manifest| !manifest.ends_with("fuzz/Cargo.toml"));
    let told = map.iter().map(|(room, _)| format!("{room}/Cargo.toml"));
    assert_eq!(real, told.map(|path| repository().join(path)).collect());
}

#[test]
fn the_map_leads_to_every_command_and_every_keeper() {
    let list = |folder: &str| {
        let entries = std::fs::read_dir(repository().join(folder));
        let paths = entries.into_iter().flatten().map(|one| one.unwrap().path());
        let names = paths.map(|path| path.file_stem().unwrap().to_string_lossy().into_owned());
        BTreeSet::from_iter(names.filter(|name| name != "mod" && name != "tests"))
    };
    let mut count = 0;
    for (room, text) in read_map() {
        for command in list(&format!("{room}/src/commands")) {
            let name = format!("`{}`", command.replace('_', "-"));
            assert!(text.contains(&name), "the row of {room} lacks {name}");
            count += 1;
        }
    }
    assert!(count > 30, "{count}");
    let file_of = |row: &Vec<String>| Some(row[0].rsplit('`').nth(1)?.replace(".rs", ""));
    let keepers = BTreeSet::from_iter(table(PAGE, "Keepers").iter().filter_map(file_of));
    assert_eq!(keepers, list("crates/planner/src/keepers"));
    assert!(keepers.is_subset(&list("agent/src/keepers")));
}

#[test]
fn test_only_code_is_built_into_no_program() {
    let mut made = BTreeSet::new();
    let mut switched_on = 0;
    for manifest in files("Cargo.toml") {
        let text = std::fs::read_to_string(&manifest).expect("a readable manifest");
        for section in text.split("\n[") {
            if section.starts_with("features]") {
                let features = section.lines().filter_map(|line| line.split_once(" = "));
                made.extend(features.map(|(name, _)| name.to_owned()));
            }
            for line in section
                .lines()
                .filter(|line| line.starts_with("two-node-ha-"))
            {
                if line.contains("features") {
                    let tests = section.starts_with("dev-dependencies]")
                        || manifest.ends_with("fuzz/Cargo.toml");
                    assert!(tests, "{}: {line}", manifest.display());
                    switched_on += 1;
                }
            }
        }
    }
    assert_eq!(
        made,
        BTreeSet::from(["power", "testing", "world"].map(str::to_owned))
    );
    assert!(switched_on >= 3, "{switched_on}");
}

#[test]
fn every_invariant_has_its_tests_and_each_of_them_exists() {
    let mut sources = files(".rs");
    walk(&repository().join("tests"), ".rs", &mut sources);
    let sources: Vec<String> = sources
        .iter()
        .map(|path| std::fs::read_to_string(path).expect("a readable source"))
        .collect();
    let rows = table(TABLES, "Invariants");
    let names: Vec<&str> = rows.iter().map(|row| row[0].as_str()).collect();
    let all: Vec<String> = (1..=18).map(|number| format!("I{number}")).collect();
    assert_eq!(names, all);
    for row in &rows {
        assert!(read(PAGE).contains(&format!("\n- **{}** ", row[0])));
        let tests: Vec<&str> = row[1].split('`').skip(1).step_by(2).collect();
        assert!(!tests.is_empty(), "{} has no test", row[0]);
        for test in tests {
            let declared = format!("#[test]\nfn {test}()");
            let inside = format!("#[test]\n    fn {test}()");
            assert!(
                sources
                    .iter()
                    .any(|text| text.contains(&declared) || text.contains(&inside)),
                "{}: there is no test {test}",
                row[0]
            );
        }
    }
}

#[test]
fn every_invariant_that_the_code_names_is_in_the_page() {
    let known: BTreeSet<String> = table(TABLES, "Invariants")
        .iter()
        .map(|row| row[0].clone())
        .collect();
    let mut named = BTreeSet::new();
    let mut sources = files(".rs");
    walk(&repository().join("tests/crash"), ".rs", &mut sources);
    for path in sources {
        let text = std::fs::read_to_string(&path).expect("a readable source");
        for line in text.lines() {
            let line = line.trim_start();
            let Some(rest) = line.strip_prefix("// I").or(line.strip_prefix("/// I")) else {
                continue;
            };
            let number: String = rest.chars().take_while(char::is_ascii_digit).collect();
            if !number.is_empty() && rest[number.len()..].starts_with([':', ' ', ',']) {
                let name = format!("I{number}");
                assert!(known.contains(&name), "{}: {line}", path.display());
                named.insert(name);
            }
        }
    }
    assert!(
        named.len() >= 6,
        "only {named:?} are named where they are kept"
    );
}

#[test]
fn every_state_is_in_the_picture() {
    let source = read("crates/planner/src/decision.rs");
    let page = read(PAGE);
    let names: Vec<&str> = source
        .lines()
        .filter_map(|line| line.trim().strip_prefix("Self::")?.split('"').nth(1))
        .collect();
    assert_eq!(names.len(), 9, "{names:?}");
    for name in names {
        assert!(page.contains(name), "{PAGE} does not show {name}");
    }
}

#[test]
fn the_planner_has_no_thread_no_clock_no_process_and_no_file() {
    let room = repository().join("crates/planner/src");
    let mut sources = Vec::new();
    walk(&room, ".rs", &mut sources);
    assert!(sources.len() > 20);
    for path in sources {
        let text = std::fs::read_to_string(&path).expect("a readable source");
        for word in [
            "std::thread",
            "std::fs",
            "std::path",
            "std::net",
            "std::process",
            "std::env",
            "std::sync",
            "Instant::now",
            "SystemTime::now",
            "println!",
            "tracing::",
        ] {
            assert!(!text.contains(word), "{}: {word}", path.display());
        }
    }
}

#[test]
fn every_file_that_a_page_links_to_exists() {
    let mut pages = vec![repository().join(PAGE)];
    walk(&repository().join("docs"), ".md", &mut pages);
    for page in pages {
        let text = std::fs::read_to_string(&page).expect("a readable page");
        for link in text.split("](").skip(1) {
            let target = link.split([')', '#']).next().unwrap_or_default();
            assert!(
                target.contains("://") || page.with_file_name(target).exists(),
                "{}: {target}",
                page.display()
            );
        }
    }
}
