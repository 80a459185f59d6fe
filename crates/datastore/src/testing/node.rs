//! A node with both databases of dqlite.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use two_node_ha_command::Interrupt;
use two_node_ha_config::Config;
use two_node_ha_dqlite::{
    EntryType, NodeInfo, Role, Server, encode_batch, encode_configuration, write_cluster,
    write_info,
};
use two_node_ha_host::scripted_systemd::ScriptedSystemd;
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::UnitState;
use two_node_ha_node::Paths;
use two_node_ha_planner::machine::Outcome;
use two_node_ha_planner::record::Epoch;
use two_node_ha_planner::world::{config, first_epoch};
use two_node_ha_planner::{Database, Target};

use crate::effect::{Error, StepContext};

/// This node's ID in both databases.
pub const ID: u64 = 7_213_556_120_004_377_911;

pub const WRITABLE: &str = "40 21 147:0 / /mnt/drbd0 rw,relatime - ext4 /dev/drbd0 rw\n";
pub const READ_ONLY: &str = "40 21 147:0 / /mnt/drbd0 ro,relatime - ext4 /dev/drbd0 rw\n";
pub const FOREIGN: &str = "40 21 0:42 / /mnt/drbd0 rw,relatime - tmpfs tmpfs rw\n";
pub const NOTHING: &str = "";

/// haone, below a temporary directory.
pub struct Node {
    pub config: Arc<Config>,
    pub paths: Paths,
    pub systemd: ScriptedSystemd,
    pub interrupt: Interrupt,
    _dir: tempfile::TempDir,
}

impl Node {
    /// haone with these mounts; its state directories lead to the spare directories.
    pub fn new(mounts: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let node = Self {
            config: Arc::new(config()),
            paths: Paths::rooted(dir.path().to_path_buf()),
            systemd: ScriptedSystemd::default(),
            interrupt: Interrupt::default(),
            _dir: dir,
        };
        for path in [node.paths.run(), node.paths.mount_point(&node.config)] {
            fs::create_dir_all(path).unwrap();
        }
        for database in Database::DQLITE {
            for directory in [
                node.paths.spare(database),
                node.paths.on_volume(&node.config, database),
            ] {
                let raft = two_node_ha_node::database::raft_directory(database, &directory);
                fs::create_dir_all(&raft).unwrap();
                let member = NodeInfo {
                    id: ID,
                    address: "10.0.0.1:9000".into(),
                    role: Role::Spare,
                };
                write_info(&raft, &member).unwrap();
                write_cluster(&raft, &[member]).unwrap();
                // Raft's metadata of a database that has been started: format, version, term and vote.
                let metadata = [1_u64, 1, 1, 0].map(u64::to_le_bytes).concat();
                fs::write(raft.join("metadata1"), metadata).unwrap();
            }
            node.lead(database, Target::Spare);
        }
        node.mounted(mounts);
        node
    }

    pub fn context(&self) -> StepContext<'_> {
        StepContext {
            config: &self.config,
            paths: &self.paths,
            node: self.config.this_node().unwrap(),
            peer: self.config.peer_node().unwrap(),
            systemd: &self.systemd,
            interrupt: &self.interrupt,
        }
    }

    pub fn recover(&self, database: Database) -> Result<Outcome, Error> {
        self.context().recover(database, &mut |_| {})
    }

    pub fn mounted(&self, mounts: &str) {
        let list = self.paths.at(Path::new("/proc/self/mountinfo"));
        fs::create_dir_all(list.parent().unwrap()).unwrap();
        fs::write(list, mounts).unwrap();
    }

    pub fn lead(&self, database: Database, to: Target) {
        let Self { paths, config, .. } = self;
        let link = paths.state_directory(config, database);
        let directory = match to {
            Target::Volume => paths.on_volume(config, database),
            Target::Spare => paths.spare(database),
        };
        fs::create_dir_all(link.parent().unwrap()).unwrap();
        let _ = fs::remove_file(&link);
        std::os::unix::fs::symlink(directory, link).unwrap();
    }

    pub fn lead_all(&self, to: Target) {
        for database in Database::DQLITE {
            self.lead(database, to);
        }
    }

    /// haone while it takes over hatwo's volume.
    pub fn taking_over() -> Self {
        let node = Self::new(WRITABLE);
        node.lead_all(Target::Volume);
        node.record(&first_epoch("hatwo").taken_over_by("haone"));
        node
    }

    pub fn spare(&self, database: Database) -> PathBuf {
        self.paths.spare(database)
    }

    pub fn volume(&self, database: Database) -> PathBuf {
        self.paths.on_volume(&self.config, database)
    }

    pub fn recorded(&self) -> Epoch {
        let path = self.paths.epoch(&self.config);
        Epoch::read(&path).unwrap().unwrap()
    }

    pub fn record(&self, epoch: &Epoch) {
        epoch.write(&self.paths.epoch(&self.config)).unwrap();
    }

    pub fn give_token(&self) {
        fs::write(self.paths.token(), "").unwrap();
    }

    pub fn set(&self, service: &str, state: UnitState) {
        let unit = self.config.k8s.unit(service);
        self.systemd.states.borrow_mut().insert(unit, state);
    }

    /// Every file and link below the root but the journal.
    pub fn files(&self) -> Vec<String> {
        let mut all = Vec::new();
        let mut left = vec![self.paths.root().to_path_buf()];
        while let Some(directory) = left.pop() {
            for entry in fs::read_dir(directory).unwrap() {
                let path = entry.unwrap().path();
                let meta = fs::symlink_metadata(&path).unwrap();
                if meta.is_dir() {
                    left.push(path);
                } else if path != self.paths.journal() {
                    let to = fs::read_link(&path).ok();
                    all.push(format!("{} {to:?}", path.display()));
                }
            }
        }
        all.sort();
        all
    }
}

/// Every file below a directory, with its content.
pub fn contents(directory: &Path) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().unwrap().is_dir() {
            let below = contents(&entry.path()).into_iter();
            all.extend(below.map(|(path, text)| (format!("{name}/{path}"), text)));
        } else {
            let bytes = fs::read(entry.path()).unwrap();
            all.insert(name, String::from_utf8_lossy(&bytes).into_owned());
        }
    }
    all
}

/// The names in a directory, sorted.
pub fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

/// Writes a log of one entry, by which this member is the only voter.
pub fn write_log(raft: &Path, term: u64, id: u64) {
    let voter = Server {
        id,
        address: "10.0.0.1:9000".into(),
        role: Role::Voter,
    };
    let members = encode_configuration(&[voter]);
    let mut segment = 1_u64.to_le_bytes().to_vec();
    segment.extend(encode_batch(&[(term, EntryType::Change, &members)]));
    fs::write(raft.join("0000000000000001-0000000000000001"), segment).unwrap();
}

/// A bundle with these files.
pub fn tarball(dir: &Path, entries: &[(&str, &str)]) -> PathBuf {
    let path = dir.join("bundle.tar.gz");
    let gz = flate2::write::GzEncoder::new(
        fs::File::create(&path).unwrap(),
        flate2::Compression::fast(),
    );
    let mut builder = tar::Builder::new(gz);
    for (name, content) in entries {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        // set_path would refuse the names that are tested here.
        let raw = &mut header.as_old_mut().name;
        raw[..name.len()].copy_from_slice(name.as_bytes());
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap().finish().unwrap();
    path
}
