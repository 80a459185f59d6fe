//! What one node does to move its copy of a volume to another disk.
//!
//! The node goes on with the configuration that it has accepted until it is switched. From the first step to the last, a copy of
//! that configuration says which disks it had.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::OFlag;
use serde::{Deserialize, Serialize};
use two_node_ha_command::{Call, succeed};
use two_node_ha_config::{Backing, Config, Host, PATH, Volume, decode, differences, facts, parse};
use two_node_ha_copies::{Copies, CopyReason, Generation, generation_on};
use two_node_ha_disk::{atomic, remove_file_if_there, space};
use two_node_ha_host::links::have_moved;
use two_node_ha_host::store::accepted;
use two_node_ha_host::{live, volume_size};
use two_node_ha_node::Paths;
use two_node_ha_site::setup::configuration;
use two_node_ha_site::setup::rendered::secret;

use super::backing_device::{Candidate, Demands, find_obstacle, find_sector_size, zero_both_ends};
use super::local::Node;
use super::{BackingDevice, Configuration, Content};

/// For overwriting a file of any size.
const SHRED_TIMEOUT: Duration = Duration::from_secs(23 * 3600);
/// The keys that may change with a volume's disk, apart from the table's name.
const OF_THE_DISK: [&str; 6] = [
    "backing_file",
    "backing_device",
    "loop_symlink",
    "direct_io",
    "size",
    "copy_dir",
];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Relocation {
    /// Return the node's [`Progress`], and change nothing. `overwrite` has the new disks whose data is not needed.
    Look { overwrite: Vec<PathBuf> },
    /// Record the disks in use, and make the new ones empty.
    Prepare { overwrite: Vec<PathBuf> },
    /// On standby: take the new configuration, and give the new disks DRBD's metadata.
    Switch,
    /// Once the new copies are whole: delete the former files, and the record.
    Finish,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The disks that the node leaves.
    pub former: Vec<FormerDisk>,
    pub is_begun: bool,
    /// Whether it has taken the new configuration.
    pub is_accepted: bool,
    /// Whether DRBD can start on the new disks.
    pub is_switched: bool,
    /// Each with its remedy.
    pub obstacles: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerDisk {
    pub is_storage: bool,
    pub path: PathBuf,
    pub is_file: bool,
}

fn read_config(file: &Path, like: &Config) -> Option<Config> {
    let (bytes, name) = (fs::read(file).ok()?, &like.this_node()?.name);
    parse(decode(&bytes, PATH).ok()?, PATH, Host::Node(name)).ok()
}

fn is_same_disk(paths: &Paths, one: &Path, other: &Path) -> bool {
    let identify = |path| {
        let found = paths.at(path).metadata().ok()?;
        Some(if found.rdev() == 0 {
            (found.dev(), found.ino())
        } else {
            (0, found.rdev())
        })
    };
    one == other || identify(one).is_some_and(|one| Some(one) == identify(other))
}

/// The volumes that have another disk in `new`, each as the old and the new configuration have it.
fn list_moves(paths: &Paths, old: &Config, new: &Config) -> Vec<(Config, Config)> {
    let both = old.per_volume().zip(new.per_volume());
    both.map(|(old, new)| (old.into_owned(), new.into_owned()))
        .filter(|(old, new)| {
            !is_same_disk(paths, old.volume.backing.path(), new.volume.backing.path())
        })
        .collect()
}

/// The configuration that this node goes on with until it is switched, or until the move is finished. `None` if `config` has
/// only other names for the disks, or replaces disks that are gone or were never used.
pub fn find_config_in_force(paths: &Paths, config: &Config) -> Option<Config> {
    let accepted = read_config(&paths.accepted(), config)?;
    // Also metadata that is new: DRBD may be writing the first copy there.
    let is_in_use =
        |(old, _): &(Config, Config)| generation_on(&paths.at(old.volume.backing.path())).is_some();
    let is_due =
        have_moved(paths, &accepted) && list_moves(paths, &accepted, config).iter().any(is_in_use);
    (is_due || paths.former_config().exists()).then_some(accepted)
}

/// Lets the generator and the agent take a configuration with other disks. DRBD's files have to follow at once.
pub fn accept_disks(paths: &Paths, config: &Config, toml: &[u8]) -> Result<(), String> {
    let file = paths.accepted();
    match read_config(&file, config)
        .is_some_and(|accepted| config.find_other_disk(&accepted).is_some())
    {
        true => accepted::keep(&file, toml)
            .map(drop)
            .map_err(|error| format!("writing {}: {error}", file.display())),
        false => Ok(()),
    }
}

impl Node<'_> {
    /// The accepted configuration, if it has other disks than the task's.
    fn find_unswitched(&self) -> Option<Config> {
        find_config_in_force(self.paths, self.config)
            .filter(|accepted| !list_moves(self.paths, accepted, self.config).is_empty())
    }

    fn list_recorded_moves(&self) -> Vec<(Config, Config)> {
        let former = read_config(&self.paths.former_config(), self.config);
        former.map_or_else(Vec::new, |former| {
            list_moves(self.paths, &former, self.config)
        })
    }

    pub(super) fn find_progress(&self, overwrite: &[PathBuf]) -> Result<Progress, String> {
        let (unswitched, recorded) = (self.find_unswitched(), self.list_recorded_moves());
        let mut obstacles = Vec::new();
        if configuration::compare(self.paths, self.toml)? != Configuration::Same {
            obstacles.push(format!(
                "has another {PATH}, and a volume moves on both nodes: copy the file there"
            ));
        }
        let moves = match &unswitched {
            Some(accepted) => {
                obstacles.extend(self.find_obstacles(accepted, overwrite)?);
                list_moves(self.paths, accepted, self.config)
            }
            None => recorded,
        };
        let has_metadata = |(_, new): &(Config, Config)| {
            generation_on(&self.paths.at(new.volume.backing.device())).is_some()
        };
        let secret = secret::wanted(self.config, self.paths)?;
        Ok(Progress {
            is_begun: self.paths.former_config().exists(),
            is_accepted: unswitched.is_none(),
            is_switched: unswitched.is_none()
                && moves.iter().all(has_metadata)
                && self.wrong_files(secret.as_deref())?.is_empty(),
            former: Vec::from_iter(moves.iter().map(|(old, _)| FormerDisk {
                is_storage: old.volume.is_storage(),
                path: old.volume.backing.path().into(),
                is_file: old.volume.backing.size().is_some(),
            })),
            obstacles,
        })
    }

    fn find_obstacles(
        &self,
        accepted: &Config,
        overwrite: &[PathBuf],
    ) -> Result<Vec<String>, String> {
        let paths = self.paths;
        let mut keys = Vec::from_iter(
            differences(&facts(accepted), &facts(self.config))
                .into_iter()
                .map(|one| one.key),
        );
        let moves = list_moves(paths, accepted, self.config);
        keys.retain(|key| {
            let (table, name) = key.split_once('.').unwrap_or_default();
            !OF_THE_DISK.contains(&name)
                || table != "hooks"
                    && !moves
                        .iter()
                        .any(|(old, _)| old.volume.kind().table() == table)
        });
        let mut all = Vec::from_iter((!keys.is_empty()).then(|| {
            format!(
                "{PATH} also changes {}. Apply that by itself, with the disks as they were",
                keys.join(", ")
            )
        }));
        // A node that was switched may go back to its former disks. On any others, nothing would remember those.
        let former = read_config(&paths.former_config(), self.config);
        if former.is_some_and(|former| {
            [accepted, self.config]
                .iter()
                .all(|other| !list_moves(paths, &former, other).is_empty())
        }) {
            all.push(format!(
                "is in the middle of another move. Finish that with {}, or go back with {}",
                paths.accepted().display(),
                paths.former_config().display()
            ));
        }
        let mut free = None;
        for (old, new) in &moves {
            let is_allowed = overwrite
                .iter()
                .any(|path| path == new.volume.backing.path());
            all.extend(self.check_new_disk(accepted, &new.volume, is_allowed, &mut free)?);
            let copies = Copies::open(old, paths.root())
                .list()
                .map_err(|error| error.to_string())?
                .copies;
            all.extend(copies.iter().filter(|copy| copy.record.why != CopyReason::BeforeResync).map(|copy| {
                let drop = old.volume.kind().command("copies drop");
                format!("has the protected copy {0}, which cannot move. If it is not needed: {drop} --yes {0}", copy.name)
            }));
        }
        Ok(all)
    }

    /// `taken` has the bytes that an earlier volume's new file needs.
    fn check_new_disk(
        &self,
        accepted: &Config,
        volume: &Volume,
        overwrite: bool,
        taken: &mut Option<u64>,
    ) -> Result<Option<String>, String> {
        let (paths, shown) = (self.paths, volume.backing.path().display());
        let path = paths.at(volume.backing.path());
        let others = self
            .config
            .volumes()
            .filter(|other| other.kind() != volume.kind());
        let mut in_use = accepted
            .volumes()
            .chain(others)
            .flat_map(|one| [one.backing.path(), one.backing.device()]);
        // The kernel refuses this for a device that is mounted, or has another on top of it.
        let exclusive = File::options()
            .read(true)
            .custom_flags(OFlag::O_EXCL.bits())
            .open(&path);
        if in_use.any(|other| is_same_disk(paths, other, volume.backing.path()))
            || exclusive.is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy)
        {
            return Ok(Some(format!(
                "{shown} is in use: see `lsblk`. For LUKS, name the opened device in /dev/mapper"
            )));
        }
        let failed = |error| format!("reading {shown}: {error}");
        let found = BackingDevice::look(&path).map_err(failed)?;
        let directory = path.parent().unwrap_or(Path::new("/"));
        let free = match volume.backing.size().filter(|_| found.is_none()) {
            Some(size) => space::free_for_received_data(directory)
                .map_err(failed)?
                .saturating_sub(taken.replace(size).unwrap_or(0)),
            None => 0,
        };
        let disk = Candidate {
            node: self.names()?.0,
            found: found.as_ref(),
            free,
            sector: find_sector_size(paths, &volume.backing),
        };
        let size = volume_size::device_size(paths, &volume.device).unwrap_or(0);
        let old = accepted
            .volumes()
            .find(|old| old.kind() == volume.kind())
            .unwrap_or(volume);
        let demands = Demands::read(&paths.at(old.backing.path()), size);
        Ok(find_obstacle(volume, disk, demands, false, overwrite))
    }

    pub(super) fn prepare_disks(&self, overwrite: &[PathBuf]) -> Result<(), String> {
        let Some(accepted) = self.find_unswitched() else {
            return Ok(());
        };
        if let Some(obstacle) = self.find_obstacles(&accepted, overwrite)?.pop() {
            return Err(obstacle);
        }
        let record = self.paths.former_config();
        fs::read(self.paths.accepted())
            .and_then(|bytes| atomic::replace(&record, &bytes))
            .map_err(|error| format!("writing {}: {error}", record.display()))?;
        for (_, new) in list_moves(self.paths, &accepted, self.config) {
            let path = self.paths.at(new.volume.backing.path());
            empty_disk(&path, &new.volume.backing)
                .map_err(|error| format!("emptying {}: {error}", path.display()))?;
        }
        Ok(())
    }

    pub(super) fn switch_disks(&self) -> Result<(), String> {
        let moves = self.list_recorded_moves();
        for (old, _) in &moves {
            if (Node {
                config: old,
                ..*self
            })
            .drbd()?
            .is_some()
            {
                return Err(format!(
                    "DRBD's resource {} is still up, so its disk is not changed",
                    old.volume.resource
                ));
            }
        }
        for (old, _) in &moves {
            if let Backing::File { path, .. } = &old.volume.backing {
                let words = ["--template=two-node-ha-loop@.service", "--path", "--"];
                let call = Call::new("systemd-escape", Duration::from_secs(60))
                    .args(words)
                    .args([path]);
                let unit =
                    String::from_utf8_lossy(&succeed(self.runner, &call)?.stdout).into_owned();
                self.run("systemctl", &["stop", unit.trim()])?;
            }
            let record = self.paths.backing_disk(&old.volume);
            remove_file_if_there(&record)
                .map_err(|error| format!("removing {}: {error}", record.display()))?;
        }
        self.write_files()?;
        moves
            .iter()
            .try_for_each(|(_, config)| Node { config, ..*self }.make_backing(false).map(drop))
    }

    pub(super) fn delete_former_files(&self) -> Result<(), String> {
        let moves = self.list_recorded_moves();
        if self.find_unswitched().is_some()
            || moves
                .iter()
                .any(|(_, new)| !live::drbd(self.runner, new).equal)
        {
            return Err("its former copy is kept, because DRBD does not have two whole copies on the new disks".into());
        }
        for (old, _) in &moves {
            let copies = Copies::open(old, self.paths.root());
            let mut all = copies.list().map_err(|error| error.to_string())?.copies;
            all.retain(|copy| copy.record.why == CopyReason::BeforeResync);
            all.iter()
                .try_for_each(|copy| copies.drop_copy(&copy.name))
                .map_err(|error| error.to_string())?;
            let file = self.paths.at(old.volume.backing.path());
            if old.volume.backing.size().is_none() || !file.exists() {
                continue;
            }
            let run = |program, words: &[&str]| {
                succeed(
                    self.runner,
                    &Call::new(program, SHRED_TIMEOUT).args(words).args([&file]),
                )
            };
            if !run("losetup", &["--associated"])?.stdout.is_empty() {
                return Err(format!(
                    "{0} is kept, because a loop device uses it: see `losetup --associated {0}`",
                    file.display()
                ));
            }
            run(
                "shred",
                &["--iterations=0", "--zero", "--remove=unlink", "--"],
            )?;
        }
        let record = self.paths.former_config();
        remove_file_if_there(&record)
            .map_err(|error| format!("removing {}: {error}", record.display()))
    }
}

/// Afterwards the disk shows neither data nor metadata of DRBD. A file is made when the node is switched.
fn empty_disk(path: &Path, backing: &Backing) -> io::Result<()> {
    let Some(found) = BackingDevice::look(path)? else {
        return Ok(());
    };
    match (backing, &found.content) {
        (Backing::File { .. }, _) => remove_file_if_there(path),
        (Backing::Device(_), Content::Zero | Content::Blank) if found.drbd.is_none() => Ok(()),
        (Backing::Device(_), _) => {
            let file = File::options()
                .read(true)
                .write(true)
                .custom_flags(OFlag::O_EXCL.bits())
                .open(path)?;
            file.write_all_at(&[0; 4096], Generation::offset(found.size).unwrap_or(0))?;
            zero_both_ends(&file)
        }
    }
}
