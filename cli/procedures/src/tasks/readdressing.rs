//! The record of a change of addresses that has not finished. Both nodes have it, so either can go on.

use serde::{Deserialize, Serialize};
use two_node_ha_command::Interrupt;
use two_node_ha_config::Config;
use two_node_ha_disk::{effects, remove_file_if_there, tree};
use two_node_ha_host::snap::membership::JoinSettings;
use two_node_ha_host::snap::membership::k8s::join_options::put_files_back;
use two_node_ha_host::snap::membership::k8s::shield;
use two_node_ha_host::store::Record;
use two_node_ha_kube::node::Labelling;
use two_node_ha_node::Paths;
use two_node_ha_versioned::Versioned;

/// The node that is being moved, and what `k8s remove-node` deletes of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readdressing {
    format: u32,
    pub node: String,
    /// As they were read from the node. A version that does not know their files leaves those out of the join.
    #[serde(flatten)]
    pub settings: JoinSettings,
    /// `None` if Kubernetes had no Node for it.
    pub labelling: Option<Labelling>,
}

/// Where a node keeps the arguments of its services from before its last move.
pub const KEPT_SETTINGS: &str = "/var/lib/two-node-ha/args-before-readdress";

pub(super) fn keep_settings(paths: &Paths, config: &Config) -> Result<(), String> {
    let (from, to) = (
        paths.at(&config.k8s.arguments_file("")),
        paths.at(KEPT_SETTINGS.as_ref()),
    );
    tree::remove_if_there(&to).map_err(|error| format!("removing {KEPT_SETTINGS}: {error}"))?;
    let copied = tree::copy(&from, &to, &Interrupt::default(), &mut |_| {});
    copied.map(drop).map_err(|error| error.to_string())
}

/// Before the node that is being moved joins again.
pub(super) fn prepare_join(paths: &Paths, config: &Config) -> Result<(), String> {
    let is_moved =
        |record: Readdressing| config.this_node().is_some_and(|me| me.name == record.node);
    if !Readdressing::of(paths)?.is_some_and(is_moved) {
        return Ok(());
    }
    shield::raise(paths, config).map_err(|error| error.to_string())?;
    put_files_back(paths, config, KEPT_SETTINGS.as_ref()).map_err(|error| error.to_string())
}

impl Versioned for Readdressing {
    const VERSION: u32 = 1;
}

impl Record for Readdressing {}

impl Readdressing {
    pub fn new(node: &str, settings: JoinSettings, labelling: Option<Labelling>) -> Self {
        Self {
            format: Self::VERSION,
            node: node.to_owned(),
            settings,
            labelling,
        }
    }

    pub(super) fn of(paths: &Paths) -> Result<Option<Self>, String> {
        Self::read(&paths.readdressing()).map_err(|error| error.to_string())
    }

    pub(super) fn set(paths: &Paths, record: Option<&Self>) -> Result<(), String> {
        let file = paths.readdressing();
        match record {
            Some(record) => record.write(&file).map_err(|error| error.to_string()),
            None => remove_file_if_there(&file)
                .and_then(|()| effects::sync_directory(&paths.state()))
                .map_err(|error| format!("removing {}: {error}", file.display())),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn the_record_of_version_1_is_read_and_written_the_same_for_root_alone() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.state()).unwrap();
        let fixture = include_str!("../../tests/fixtures/v1/readdressing.json");
        let record = Readdressing::from_json(fixture.as_bytes()).unwrap();
        Readdressing::set(&paths, Some(&record)).unwrap();
        assert_eq!(
            std::fs::read_to_string(paths.readdressing()).unwrap(),
            fixture
        );
        assert_eq!(
            paths.readdressing().metadata().unwrap().mode() & 0o777,
            0o600
        );
        assert_eq!(
            paths.readdressing().extension(),
            None,
            "sos would collect it"
        );
        Readdressing::set(&paths, None).unwrap();
        assert_eq!(Readdressing::of(&paths), Ok(None));
    }
}
