//! Says of each place that has the cluster's data or keys whether it is encrypted. An unencrypted disk is no fault.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use two_node_ha_command::Call;
use two_node_ha_config::{STATE, VolumeKind};
use two_node_ha_network::encryption::{Encryption, Stage, read_stage};

use super::{Finding, Node};

const WIRE: &str = "on the wire";
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let config = node.config;
    let mut all = vec![check_wire(node)];
    for volume in config.volumes() {
        let check = match volume.kind() {
            VolumeKind::Datastore => "at rest: volume",
            VolumeKind::Storage => "at rest: storage",
        };
        all.push(check_places(node, check, &[volume.backing.path()]));
    }
    let directories = Vec::from_iter(config.per_volume().map(|one| one.hooks.copy_dir.clone()));
    let mut copies = vec![Path::new(STATE)];
    copies.extend(
        directories
            .iter()
            .map(|one| &**one)
            .filter(|one| !one.starts_with(STATE)),
    );
    all.push(check_places(node, "at rest: copies", &copies));
    all.push(check_backups(node));
    all.push(check_places(node, "at rest: keys", &[&config.k8s.pki_dir]));
    all
}

fn check_wire(node: &Node<'_>) -> Finding {
    let own = Encryption {
        config: node.config,
        paths: node.paths,
        runner: node.runner,
    };
    match (read_stage(node.paths), node.config.drbd.encrypt) {
        (Stage::Required, _) => {}
        (_, true) => return Finding::warning(WIRE, "NOT encrypted", "two-node-ha apply"),
        (_, false) => {
            return Finding::good(
                WIRE,
                "NOT encrypted by two-node-ha, as drbd.encrypt = false asks",
            );
        }
    }
    match own
        .inspect()
        .and_then(|protection| Ok((protection, own.find_link()?)))
    {
        Ok((protection, link)) if protection.has_policies => Finding::good(
            WIRE,
            format!(
                "encrypted: DRBD between {} and {} passes only as ESP",
                link.own, link.peer
            ),
        ),
        Ok(_) => Finding::bad(
            WIRE,
            "NOT encrypted: the kernel lacks the policies for DRBD's ports",
            "systemctl restart two-node-ha-k8s",
        ),
        Err(error) => Finding::unanswered(WIRE, &error.to_string()),
    }
}

/// No file of a backup is encrypted by itself.
fn check_backups(node: &Node<'_>) -> Finding {
    const CHECK: &str = "at rest: backups";
    let backup = &node.config.backup;
    let is_empty = two_node_ha_disk::list_if_there(&node.paths.at(&backup.directory))
        .is_ok_and(|files| files.is_empty());
    match is_empty && !backup.keep_files {
        true => Finding::good(
            CHECK,
            "none on this node; restic encrypts those in backup.repository",
        ),
        false => check_places(node, CHECK, &[&backup.directory]),
    }
}

/// The least protected place gives the first words.
fn check_places(node: &Node<'_>, check: &'static str, places: &[&Path]) -> Finding {
    let found = Vec::from_iter(
        places
            .iter()
            .map(|place| (judge(node, place), place.display())),
    );
    let worst = found
        .iter()
        .map(|(verdict, _)| *verdict)
        .min()
        .unwrap_or(Verdict::Unknown);
    let named = found
        .iter()
        .filter(|(verdict, _)| *verdict == worst)
        .map(|(_, place)| place.to_string());
    let named = Vec::from_iter(named).join(" and ");
    Finding::good(
        check,
        match worst {
            Verdict::Clear => format!("NOT encrypted: no dm-crypt is below {named}"),
            Verdict::Unknown => format!("not known: lsblk shows no disk below {named}"),
            Verdict::Encrypted => format!("encrypted: dm-crypt is below {named}"),
        },
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Clear,
    Unknown,
    Encrypted,
}

/// A device of `lsblk --inverse`, with those that it is made of.
#[derive(Debug, Deserialize)]
struct Device {
    #[serde(rename = "type", default)]
    kind: String,
    #[serde(alias = "blockdevices", default)]
    children: Vec<Self>,
}

impl Device {
    fn judge(&self) -> Verdict {
        match (&*self.kind, self.children.iter().map(Self::judge).min()) {
            ("crypt", _) => Verdict::Encrypted,
            (_, Some(below)) => below,
            ("loop" | "", None) => Verdict::Unknown,
            (_, None) => Verdict::Clear,
        }
    }
}

/// A directory that does not exist yet will be where its parent is.
fn judge(node: &Node<'_>, place: &Path) -> Verdict {
    let find_device = || {
        let there = place.ancestors().find(|one| node.paths.at(one).exists())?;
        let call = Call::new("findmnt", TIMEOUT).args([
            "--noheadings",
            "--nofsroot",
            "--output=SOURCE",
            "--target",
        ]);
        Some(node.output(&call.args([there]))?.lines().last()?.into())
    };
    let device = if place.starts_with("/dev") {
        Some(place.to_owned())
    } else {
        find_device()
    };
    let tree = device.and_then(|device| {
        let call =
            Call::new("lsblk", TIMEOUT).args(["--json", "--inverse", "--output=NAME,TYPE", "--"]);
        serde_json::from_str::<Device>(&node.output(&call.args([device]))?).ok()
    });
    tree.map_or(Verdict::Unknown, |tree| tree.judge())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::Runner;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Backing, Config};
    use two_node_ha_network::encryption::scripted_kernel::ScriptedKernel;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;

    use super::super::Grade;
    use super::*;

    fn with_node<T>(
        config: &Config,
        paths: &Paths,
        runner: &dyn Runner,
        work: fn(&Node<'_>) -> T,
    ) -> T {
        work(&Node {
            config,
            paths,
            runner,
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        })
    }

    #[test]
    fn a_place_is_encrypted_only_if_each_disk_below_it_is() {
        let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
        (config.storage, config.volume.backing) =
            (world::storage(), Backing::Device("/dev/vg/r0".into()));
        let crypt =
            r#"{"type": "crypt", "children": [{"type": "part", "children": [{"type": "disk"}]}]}"#;
        for (below, source, volume, keys) in [
            (crypt.to_owned(), "/dev/sda2", "encrypted", "NOT encrypted"),
            (
                format!(r#"{crypt}, {{"type": "disk"}}"#),
                "nas:/share",
                "NOT encrypted",
                "not known",
            ),
            (
                r#"{"type": "loop"}"#.into(),
                "/dev/vg/r0",
                "not known",
                "not known",
            ),
        ] {
            let lsblk = |device| format!("lsblk --json --inverse --output=NAME,TYPE -- {device}");
            let runner = Scripted::new()
                .answer("findmnt", 0, format!("{source}\n"))
                .answer(
                    &lsblk("/dev/vg/r0"),
                    0,
                    format!(r#"{{"blockdevices": [{{"type": "lvm", "children": [{below}]}}]}}"#),
                )
                .answer(
                    &lsblk("/dev/sda2"),
                    0,
                    r#"{"blockdevices": [{"type": "part", "children": [{"type": "disk"}]}]}"#,
                )
                .answer("lsblk", 32, "");
            let all = with_node(
                &config,
                &Paths::rooted(root.path().into()),
                &runner,
                examine,
            );
            let verdicts = Vec::from_iter(
                all[1..]
                    .iter()
                    .map(|one| (one.grade, one.found.split(':').next().unwrap())),
            );
            assert_eq!(
                verdicts,
                [volume, keys, keys, keys, keys].map(|verdict| (Grade::Good, verdict))
            );
        }
    }

    #[test]
    fn the_wire_is_encrypted_only_if_the_kernel_has_the_policies() {
        let (root, mut config, kernel) = (
            tempfile::tempdir().unwrap(),
            world::config(),
            ScriptedKernel::default(),
        );
        let paths = Paths::rooted(root.path().into());
        let check = |config: &Config| with_node(config, &paths, &kernel, check_wire);
        assert_eq!(check(&config).grade, Grade::Warning);
        config.drbd.encrypt = false;
        assert!(check(&config).grade == Grade::Good && check(&config).found.starts_with("NOT"));
        std::fs::create_dir_all(paths.state()).unwrap();
        std::fs::write(paths.encryption(), r#"{"format": 1, "stage": "required"}"#).unwrap();
        assert_eq!(check(&config).grade, Grade::Bad);
        Encryption {
            config: &config,
            paths: &paths,
            runner: &kernel,
        }
        .protect()
        .unwrap();
        assert!(
            check(&config)
                .found
                .starts_with("encrypted: DRBD between 10.0.0.1 and 10.0.0.2")
        );
    }
}
