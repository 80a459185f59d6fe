//! The tasks by which a running Corosync and DRBD read the files that `apply` has written.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use two_node_ha_command::{Call, describe_error, succeed};
use two_node_ha_config::{Config, PATH};
use two_node_ha_drbd as drbd;
use two_node_ha_host::live;
use two_node_ha_quorum as quorum;
use two_node_ha_render::corosync;
use two_node_ha_render::drbd::Generation;
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::file::State;
use two_node_ha_site::setup::reader::Reader;
use two_node_ha_site::setup::rendered;
use two_node_ha_site::setup::rendered::secret;

use super::backing_device::has_disk;
use super::local::Node;

/// One task. Each is answered with the [`Readiness`] after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reload {
    /// Change nothing.
    Look,
    /// Corosync reads its file on both nodes, DRBD only on this one.
    Read(Reader),
    /// Record that both nodes have read the file.
    Finish(Reader),
}

/// The files of one node, and the programs that read them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readiness {
    /// A digest of the files, if they are as the configuration has them.
    pub files: Option<String>,
    pub unread: BTreeSet<Reader>,
    /// Why a program must not read its file now, and what to do.
    pub obstacles: BTreeMap<Reader, String>,
    pub is_primary: bool,
    /// Whether DRBD is connected, for each volume.
    pub is_connected: bool,
}

impl Node<'_> {
    pub(super) fn reload(&self, reload: Reload) -> Result<Readiness, String> {
        let before = self.read_readiness()?;
        match reload {
            Reload::Look => return Ok(before),
            _ if before.files.is_none() => {
                return Err(format!(
                    "its files no longer match {PATH}: type `two-node-ha apply` there"
                ));
            }
            Reload::Read(Reader::Corosync) => self.reload_corosync()?,
            Reload::Read(Reader::Drbd) => {
                for config in self.list_added_volumes() {
                    let node = Node {
                        config: &config,
                        paths: &self.paths.for_volume(&config.volume),
                        ..*self
                    };
                    // Otherwise DRBD reads the file at its start; and `adjust` would attach a disk that has failed.
                    if node.drbd()?.as_ref().is_some_and(has_disk) {
                        node.connect_by("adjust")?;
                    }
                }
            }
            Reload::Finish(reader) => reader.mark_read(self.paths)?,
        }
        self.read_readiness()
    }

    fn list_added_volumes(&self) -> impl Iterator<Item = Cow<'_, Config>> {
        let has_storage = self.paths.storage_added().exists();
        (self.config.per_volume()).filter(move |config| has_storage || !config.volume.is_storage())
    }

    fn read_readiness(&self) -> Result<Readiness, String> {
        let state = drbd::query::now(self.runner).map_err(|error| describe_error(&error))?;
        let resources: Vec<_> = (self.list_added_volumes())
            .filter_map(|config| state.resource(&config.volume.resource))
            .collect();
        let of_drbd = resources.iter().find_map(|one| find_drbd_obstacle(one));
        let obstacles = [
            (Reader::Corosync, self.check_corosync().err()),
            (Reader::Drbd, of_drbd),
        ];
        Ok(Readiness {
            files: self.digest_files()?,
            unread: Reader::list_unread(self.paths),
            obstacles: (obstacles.into_iter())
                .filter_map(|(reader, why)| Some((reader, why?)))
                .collect(),
            is_primary: resources.iter().any(|one| one.is_primary()),
            is_connected: resources.iter().all(|one| one.peer_connected()),
        })
    }

    fn digest_files(&self) -> Result<Option<String>, String> {
        let secret = secret::wanted(self.config, self.paths)?;
        for file in file::wanted_with(self.config, self.paths, secret.as_deref()) {
            if file.reader.is_some() && file.state(self.paths)? != State::Right {
                return Ok(None);
            }
        }
        let mut digest = Sha256::new_with_prefix(corosync::render(self.config));
        for config in self.list_added_volumes() {
            // The nodes may have different generations of DRBD.
            let text = rendered::drbd(&config, Some(Generation::V84), secret.as_deref());
            digest.update(text);
        }
        Ok(Some(format!("{:x}", digest.finalize())))
    }

    fn check_corosync(&self) -> Result<(), String> {
        let output = succeed(self.runner, &Call::new("corosync-cmapctl", quorum::COMMAND))?;
        if let Some(what) = find_fixed_change(self.config, &String::from_utf8_lossy(&output.stdout))
        {
            return Err(format!(
                "{what}. Corosync takes that only at its start, and a node that boots alone with it cannot join. Put the \
                 value back into {PATH} on both nodes, or switch both off, the spare first, and on again"
            ));
        }
        self.require_safe_reload()
    }
}

/// `adjust` would undo what a person or a handler has decided.
fn find_drbd_obstacle(resource: &drbd::Resource) -> Option<String> {
    let name = &resource.name;
    let what = match resource {
        _ if !has_disk(resource) => "has no disk",
        _ if resource.suspended => "is suspended",
        _ if live::summarise(resource).alone => "is StandAlone",
        _ if resource.verifying() => {
            return Some(format!(
                "DRBD is comparing the copies of {name}: wait for that"
            ));
        }
        _ => return None,
    };
    Some(format!(
        "{name} {what}: see `two-node-ha status`. If the new file is the remedy: `drbdadm adjust {name}`"
    ))
}

/// The first setting that a reload would ignore or refuse. `running` is the output of corosync-cmapctl.
fn find_fixed_change(config: &Config, running: &str) -> Option<String> {
    let mut wanted = vec![
        ("totem.cluster_name".to_owned(), config.cluster.name.clone()),
        (
            "totem.transport".into(),
            format!("{:?}", config.corosync.transport).to_lowercase(),
        ),
        (
            "totem.interface.0.mcastport".into(),
            config.corosync.port.to_string(),
        ),
    ];
    for (index, node) in config.nodes.iter().enumerate() {
        let prefix = format!("nodelist.node.{index}");
        wanted.push((format!("{prefix}.nodeid"), node.id.to_string()));
        for (link, address) in node.corosync_addresses.iter().enumerate() {
            wanted.push((format!("{prefix}.ring{link}_addr"), address.to_string()));
        }
    }
    running.lines().find_map(|line| {
        let (key, rest) = line.split_once(' ')?;
        let (now, (_, new)) = (
            rest.split_once(" = ")?.1,
            wanted.iter().find(|one| one.0 == key)?,
        );
        (now != new).then(|| format!("{key} is {now}, and is to become {new}"))
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world::{TOML, config};

    use super::*;

    fn describe_drbd(disk: &str, connection: &str) -> String {
        format!(
            "exists resource name:r0 role:Secondary suspended:no\n\
             exists connection name:r0 peer-node-id:0 conn-name:peer connection:{connection} role:Unknown\n\
             exists device name:r0 volume:0 minor:0 disk:{disk}\nexists -\n"
        )
    }

    /// Returns the answer and the programs that were run.
    fn reload(paths: &Paths, drbd: &str, task: Reload) -> (Result<Readiness, String>, String) {
        let runner = Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11")
            .answer("drbdsetup", 0, drbd)
            .answer("corosync-", 0, "")
            .answer("drbdadm", 0, "");
        let node = Node {
            config: &config(),
            toml: TOML,
            paths,
            runner: &runner,
        };
        (node.reload(task), runner.calls().join("\n"))
    }

    #[test]
    fn only_files_that_this_node_has_applied_are_read_and_no_failed_disk_is_attached() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let (well, read) = (
            describe_drbd("UpToDate", "Connected"),
            Reload::Read(Reader::Drbd),
        );
        let (answer, calls) = reload(&paths, &well, read);
        assert!(answer.is_err() && !calls.contains("adjust"), "{calls}");
        for file in file::wanted(&config(), &paths).unwrap() {
            file.write(&paths).unwrap();
        }
        let (answer, calls) = reload(&paths, &well, read);
        assert!(answer.unwrap().obstacles.is_empty() && calls.contains("drbdadm adjust r0"));
        let (answer, calls) = reload(&paths, &describe_drbd("Diskless", "Connected"), read);
        assert!(answer.unwrap().obstacles[&Reader::Drbd].contains("has no disk"));
        assert!(!calls.contains("adjust"), "{calls}");
        let (answer, _) = reload(
            &paths,
            &describe_drbd("UpToDate", "StandAlone"),
            Reload::Look,
        );
        assert!(answer.unwrap().obstacles[&Reader::Drbd].contains("StandAlone"));
    }

    #[test]
    fn a_link_may_be_added_or_removed_and_no_other_address_name_or_port_may_change() {
        let config = config();
        let address = config.nodes[1].corosync_addresses[0];
        let running = format!(
            "nodelist.node.1.ring0_addr (str) = {address}\nnodelist.node.1.ring1_addr (str) = 203.0.113.2\n\
             totem.cluster_name (str) = ha\ntotem.interface.0.mcastport (u16) = 5405\ntotem.token (u32) = 1\n\
             totem.transport (str) = knet\n"
        );
        assert_eq!(find_fixed_change(&config, &running), None);
        let address = address.to_string();
        for (old, new) in [
            ("= ha", "= shop"),
            ("5405", "5407"),
            ("knet", "udpu"),
            (&address, "::1"),
        ] {
            assert!(
                find_fixed_change(&config, &running.replace(old, new)).is_some(),
                "{new}"
            );
        }
    }
}
