//! The versions of etcd on the two nodes. An only member writes its minor version into the database within seconds, and
//! an older etcd then refuses that database. Patch versions do not matter.

use std::os::unix::fs::MetadataExt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::{Config, Database};
use two_node_ha_node::Paths;
use two_node_ha_planner::State;
use two_node_ha_protocol::control::Status;

/// A status waits for `etcd --version` once after each refresh of the snap.
const LIMIT: Duration = Duration::from_secs(5);

/// A file's device, inode and time of change.
type FileId = (u64, u64, i64);

/// The version of the snap's etcd, remembered until the program is replaced.
#[derive(Debug, Default)]
pub struct InstalledVersion(Mutex<Option<(FileId, String)>>);

impl InstalledVersion {
    pub fn get(&self, runner: &dyn Runner, paths: &Paths, config: &Config) -> Option<String> {
        if config.k8s.datastore() != Database::Etcd {
            return None;
        }
        let program = super::snap::program(paths, config);
        let file = program.metadata().ok()?;
        let file = (file.dev(), file.ino(), file.ctime());
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.as_ref().is_none_or(|(of, _)| *of != file) {
            let output = succeed(runner, &Call::new(program, LIMIT).args(["--version"])).ok()?;
            let text = String::from_utf8_lossy(&output.stdout);
            let version = text
                .lines()
                .find_map(|line| line.strip_prefix("etcd Version: "))?;
            *known = Some((file, version.trim().to_owned()));
        }
        known.as_ref().map(|(_, version)| version.clone())
    }
}

/// Two nodes whose etcd differs in its minor version.
#[derive(Debug)]
pub struct Skew {
    /// The node with the older etcd, which has to be refreshed next.
    pub older: String,
    /// Whether the older etcd is the voter's, so that the newer one has not changed the database yet.
    pub older_is_voter: bool,
    pub what: String,
    pub remedy: String,
}

impl Skew {
    /// Returns `None` if the minor versions are equal, or one is not known.
    pub fn between(one: &Status, other: &Status) -> Option<Self> {
        let mut both = [(minor(one)?, one), (minor(other)?, other)];
        both.sort_by_key(|(version, _)| *version);
        let [(low, behind), (high, ahead)] = both;
        let (older, newer) = (&behind.node, &ahead.node);
        let older_is_voter = behind.state == State::PrimaryRunning;
        let first = if older_is_voter {
            format!("`two-node-ha move {newer}`, then ")
        } else {
            String::new()
        };
        (low != high).then(|| Self {
            older: older.clone(),
            older_is_voter,
            what: format!(
                "{older} has etcd {}.{}, and cannot open a database that etcd {}.{} on {newer} has run",
                low.0, low.1, high.0, high.1
            ),
            remedy: format!(
                "{older} is next: {first}on {older} `two-node-ha refresh --here --channel CHANNEL`, with the channel of \
                 {newer}; see two-node-ha-runbook(7), \"The nodes have different versions of etcd\""
            ),
        })
    }

    /// Whether this node may be unable to start the datastore.
    pub fn shuts_out(&self, node: &str) -> bool {
        self.older == node && !self.older_is_voter
    }
}

/// Whether this agent has said which etcd its node has.
pub fn is_known(status: &Status) -> bool {
    minor(status).is_some()
}

/// What to do on a node whose version is not known.
pub fn remedy_for_unknown(config: &Config) -> String {
    let snap = &config.k8s.snap;
    format!("see why `/snap/{snap}/current/bin/etcd --version` fails")
}

fn minor(status: &Status) -> Option<(u32, u32)> {
    let mut numbers = status.etcd_version.as_ref()?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::Distribution;
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn etcd_is_asked_for_its_version_once_for_each_installed_program() {
        let root = tempfile::tempdir().unwrap();
        let (paths, mut config) = (Paths::rooted(root.path().into()), world::config());
        let program = root.path().join("snap/k8s/current/bin/etcd");
        std::fs::create_dir_all(program.parent().unwrap()).unwrap();
        std::fs::write(&program, "").unwrap();
        let installed = InstalledVersion::default();
        let get = |config: &Config, version: &str| {
            let answer = format!("etcd Version: {version}\nGit SHA: 0\n");
            installed.get(
                &Scripted::new().answer(&format!("{} --version", program.display()), 0, answer),
                &paths,
                config,
            )
        };
        assert_eq!(get(&config, "3.6.13"), None);
        config.k8s.distribution = Distribution::K8S_ETCD;
        assert_eq!(get(&config, "3.6.13").unwrap(), "3.6.13");
        assert_eq!(get(&config, "3.7.1").unwrap(), "3.6.13");
        std::fs::rename(&program, root.path().join("old")).unwrap();
        std::fs::write(&program, "").unwrap();
        assert_eq!(get(&config, "3.7.1").unwrap(), "3.7.1");
    }
}
