//! The tests themselves: where they lie, and how they skip.

use std::fs;
use std::path::{Path, PathBuf};

use two_node_ha_docs::{read, repository};

fn list(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// The root files of each crate's test programs, as cargo finds them.
fn find_programs() -> Vec<Vec<PathBuf>> {
    let manifest = read("Cargo.toml");
    let (_, members) = manifest.split_once("members = [").unwrap();
    let members = members
        .split(']')
        .next()
        .unwrap()
        .split('"')
        .skip(1)
        .step_by(2);
    let programs = members.map(|member| {
        let member = repository().join(member);
        // A bench is its crate's only program.
        let entries = list(&member.join("tests")).into_iter().chain([member]);
        let roots = entries.map(|path| {
            if path.is_dir() {
                path.join("main.rs")
            } else {
                path
            }
        });
        roots
            .filter(|root| root.is_file() && root.extension().is_some_and(|end| end == "rs"))
            .collect()
    });
    programs.collect()
}

/// Fails for a module beside this root, or below it, that nothing declares: its tests would never run.
fn expect_all_declared(root: &Path) {
    let text = fs::read_to_string(root).unwrap();
    for path in list(root.parent().unwrap()) {
        let is_file = path.extension().is_some_and(|end| end == "rs") && path != root;
        let below = Some(path.join("mod.rs")).filter(|below| below.exists());
        if is_file || below.is_some() {
            let declaration = format!("mod {};", path.file_stem().unwrap().to_string_lossy());
            assert!(
                text.contains(&declaration),
                "{} lacks `{declaration}`",
                root.display()
            );
        }
        if let Some(below) = below {
            expect_all_declared(&below);
        }
    }
}

/// Every Rust file at or below this path.
fn find_rust_files(path: &Path) -> Vec<PathBuf> {
    if path.extension().is_some_and(|end| end == "rs") {
        return vec![path.to_owned()];
    }
    let below = list(path)
        .into_iter()
        .filter(|path| !path.ends_with("target"));
    below.flat_map(|path| find_rust_files(&path)).collect()
}

#[test]
fn each_crate_has_one_test_program_with_all_of_its_files() {
    let programs = find_programs();
    assert!(programs.iter().flatten().count() >= 10, "{programs:?}");
    for roots in programs {
        assert!(
            roots.len() <= 1,
            "make these the modules of one main.rs: {roots:?}"
        );
        for root in roots.iter().filter(|root| root.ends_with("main.rs")) {
            expect_all_declared(root);
        }
    }
}

#[test]
fn no_test_prints_a_skip_which_cargo_would_hide() {
    let folders = [
        "agent",
        "cli",
        "crates",
        "generator",
        "hooks",
        "packaging",
        "tests/crash",
        "tests/explore",
        "tests/lab",
        "tests/model",
    ];
    let files = folders.map(|folder| find_rust_files(&repository().join(folder)));
    assert!(files.iter().all(|found| !found.is_empty()));
    for path in files.concat() {
        let text = fs::read_to_string(&path).unwrap().to_lowercase();
        let text = text.lines().map(str::trim).collect::<String>();
        for words in ["println!(\"skip", "println!(\"not tried"] {
            assert!(
                !text.contains(words),
                "{}: use two_node_ha_sample::skip",
                path.display()
            );
        }
    }
}
