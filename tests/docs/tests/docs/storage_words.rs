//! No message about the storage sends a person to the datastore's volume. Code that both volumes share makes such
//! words from a `VolumeKind`, so they stand in no text outside the places that are listed here.

use std::fs;
use std::path::Path;

use two_node_ha_docs::repository;

/// The keys that only the datastore's volume has.
const KEYS: [&str; 7] = [
    "volume.size",
    "volume.backing_",
    "volume.loop_symlink",
    "volume.mount_point",
    "[volume]",
    "drbd.port",
    "hooks.copy_dir",
];

/// The commands that mean the datastore's volume without `--storage`.
const COMMANDS: [&str; 4] = ["alone", "verify", "copies", "split-brain"];

/// The files and folders that are never about the storage, or name the datastore on purpose.
const OF_THE_DATASTORE: &[&str] = &[
    "agent/src/act/fence_node.rs",
    "agent/src/keepers/confirmation.rs",
    "agent/src/observe/evidence.rs",
    "agent/src/workloads/tracker.rs",
    "cli/procedures/src/commands/alone/mod.rs",
    "cli/data/src/commands/copies/both.rs",
    "cli/procedures/src/commands/drill.rs",
    "cli/procedures/src/commands/remove/guards.rs",
    "cli/procedures/src/commands/replace/mod.rs",
    "cli/health/src/doctor/cluster.rs",
    "cli/health/src/doctor/etcd.rs",
    "cli/health/src/doctor/secrets.rs",
    "cli/health/src/conditions/cluster.rs",
    "cli/health/src/conditions/fencing.rs",
    "cli/health/src/outlook.rs",
    "cli/site/src/setup/aliases.rs",
    "crates/config/",
    "crates/datastore/",
    "crates/planner/src/plan/",
    "crates/planner/src/world.rs",
    "crates/sample/",
];

/// Shared code, whose texts may not call a volume "the volume" either.
const SHARED: &[&str] = &[
    "agent/src/act/drbd_reconnect.rs",
    "agent/src/act/split_brain/",
    "agent/src/trust.rs",
    "agent/src/keepers/disk",
    "agent/src/keepers/storage.rs",
    "agent/src/storage/",
    "cli/procedures/src/commands/alone/carry_out.rs",
    "cli/procedures/src/commands/alone/steps.rs",
    "cli/procedures/src/commands/alone/storage.rs",
    "cli/procedures/src/commands/apply/growth.rs",
    "cli/procedures/src/commands/apply/storage.rs",
    "cli/data/src/commands/copies/drop.rs",
    "cli/data/src/commands/copies/restore.rs",
    "cli/data/src/commands/split_brain/",
    "cli/data/src/commands/verify.rs",
    "cli/procedures/src/tasks/growth.rs",
    "cli/procedures/src/tasks/nodes.rs",
    "crates/copies/",
    "crates/fence/",
    "crates/loopdev/",
    "crates/planner/src/keepers/",
    "crates/planner/src/split_brain/plan.rs",
    "hooks/",
];

/// Each file of the product, by its path, with the contents of its strings.
fn read_texts(directory: &Path, found: &mut Vec<(String, Vec<String>)>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.strip_prefix(repository()).unwrap().to_string_lossy();
        if name.contains("tests") || name.ends_with("target") {
            continue;
        } else if path.is_dir() {
            read_texts(&path, found);
        } else if name.ends_with(".rs") {
            found.push((
                name.into(),
                find_strings(&fs::read_to_string(&path).unwrap()),
            ));
        }
    }
}

fn find_strings(source: &str) -> Vec<String> {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = product
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("//"));
    let code: String = lines
        .map(|line| {
            line.strip_suffix('\\')
                .map_or_else(|| format!("{line}\n"), Into::into)
        })
        .collect();
    let code = code
        .replace("\\\\", "")
        .replace("\\\"", "")
        .replace("'\"'", "");
    code.split('"').skip(1).step_by(2).map(Into::into).collect()
}

fn names_the_datastore(text: &str) -> bool {
    let lacks_option = |typed: &str| {
        let typed = typed.split(['`', '\n']).next().unwrap();
        COMMANDS.iter().any(|command| typed.starts_with(command)) && !typed.contains("--storage")
    };
    KEYS.iter().any(|key| text.contains(key))
        || text.split("two-node-ha ").skip(1).any(lacks_option)
}

#[test]
fn no_text_that_can_be_about_the_storage_names_a_key_or_a_command_of_the_datastores_volume() {
    let mut files = Vec::new();
    for folder in ["agent", "cli", "crates", "generator", "hooks"] {
        read_texts(&repository().join(folder), &mut files);
    }
    let mut faults = Vec::new();
    for (file, texts) in &files {
        let is_in = |list: &[&str]| list.iter().any(|start| file.starts_with(start));
        for text in texts {
            // The storage follows the voter, and its pods the peer's fencing: both come first.
            let is_meant = text.contains("First: `two-node-ha alone`")
                || text.starts_with("if their node is off");
            if names_the_datastore(text) && !is_in(OF_THE_DATASTORE) && !is_meant
                || is_in(SHARED) && text.contains("the volume")
            {
                faults.push(format!("{file}: {text}"));
            }
        }
    }
    assert!(
        faults.is_empty(),
        "make these from a VolumeKind:\n{}",
        faults.join("\n")
    );
    for start in OF_THE_DATASTORE.iter().chain(SHARED) {
        assert!(
            files.iter().any(|(file, _)| file.starts_with(start)),
            "there is no {start}"
        );
    }
}

#[test]
fn what_journalctl_explains_of_a_handler_says_how_to_mean_the_storage() {
    let catalog = fs::read_to_string(repository().join("packaging/two-node-ha.catalog")).unwrap();
    // `alone` comes first also for the storage.
    let entries = catalog
        .split("\n-- ")
        .map(|entry| entry.replace("two-node-ha alone", ""));
    let typed: Vec<_> = entries.filter(|entry| names_the_datastore(entry)).collect();
    assert!(!typed.is_empty());
    for entry in typed {
        assert!(entry.contains("add --storage"), "{entry}");
    }
}

#[test]
fn a_command_is_found_across_lines_and_not_in_comments_or_tests() {
    let is_found = |source| {
        find_strings(source)
            .iter()
            .any(|text| names_the_datastore(text))
    };
    assert!(is_found(
        "f(\"see `two-node-ha \\\n    copies list`, or `two-node-ha alone --storage`\")"
    ));
    assert!(is_found("f('\"', \"raise \\\"volume.size\\\"\")"));
    assert!(!is_found(
        "// \"volume.size\"\nf(volume.size, \"`two-node-ha verify --storage --mend`\")"
    ));
    assert!(!is_found("#[cfg(test)]\nmod tests {\n\"drbd.port\"}"));
}
