//! The images in the snap's containerd. Every change goes through the snap's own `ctr`, of version 1.6 to 2.x.

mod content;
pub mod import;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_planner::images::{Digest, Name};
use two_node_ha_planner::keepers::images::{Pin, Store, Stored, is_transient};

use crate::snap::arguments::Arguments;
pub use settings::Settings;

const COMMAND: Duration = Duration::from_secs(60);
/// The label by which containerd tells the kubelet not to delete an image.
const PINNED: [&str; 2] = ["io.cri-containerd.pinned", "pinned"];
/// The label that says whose pin that is.
const OURS: [&str; 2] = ["two-node-ha/pinned", "true"];

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call of `ctr` has failed, or a file with the snap's arguments cannot be read.
    #[error("{0}")]
    Failed(String),
    #[error("{action} {}: {source}", path.display())]
    File {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error(
        "containerd has the image {0} without the parts for this machine. Pull or import it again"
    )]
    Incomplete(Digest),
    #[error(
        "containerd has the image {image} without its layer {layer}. It does not download a layer whose files another image has \
         unpacked, and deletes layers if `discard_unpacked_layers` is on. On that node, import the image again, or type `{pull}`"
    )]
    LayerAbsent {
        image: Digest,
        layer: Digest,
        pull: String,
    },
    #[error("the blob {0} is not a part of that image")]
    Unrelated(Digest),
}

fn failed_to(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::File {
        action,
        path,
        source,
    }
}

/// The snap's containerd on this node.
#[derive(Debug)]
pub struct Containerd<'a> {
    runner: &'a dyn Runner,
    config: &'a Config,
    paths: &'a Paths,
    socket: PathBuf,
    root: PathBuf,
    settings: PathBuf,
}

impl<'a> Containerd<'a> {
    /// Reads its paths from its arguments, where `containerd-base-dir` of the `k8s` snap ends up, too.
    pub fn find(
        runner: &'a dyn Runner,
        config: &'a Config,
        paths: &'a Paths,
    ) -> Result<Self, Error> {
        let arguments = Arguments::read(&paths.at(&config.k8s.arguments_file("containerd")))
            .map_err(Error::Failed)?;
        let read = |name, usual| paths.at(&config.k8s.expand(arguments.get(name).unwrap_or(usual)));
        Ok(Self {
            runner,
            config,
            paths,
            socket: read("address", "/run/containerd/containerd.sock"),
            root: read("root", "/var/lib/containerd"),
            settings: read("config", "/etc/containerd/config.toml"),
        })
    }

    /// The directory of its images.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// When an image or a container last came or went. `None` if containerd has never run.
    pub fn read_last_change(&self) -> Option<SystemTime> {
        let database = self.root.join("io.containerd.metadata.v1.bolt/meta.db");
        database.metadata().and_then(|file| file.modified()).ok()
    }

    fn call_program(&self, name: &str) -> Call {
        let snap = Path::new("/snap").join(&self.config.k8s.snap);
        Call::new(self.paths.at(&snap.join("current/bin").join(name)), COMMAND)
    }

    /// `ctr` with the options that each of its commands needs.
    pub fn call(&self) -> Call {
        self.call_program("ctr")
            .args([Path::new("--address"), &self.socket])
            .args(["--namespace", "k8s.io"])
    }

    fn run(&self, arguments: &[&str]) -> Result<String, Error> {
        let output = succeed(self.runner, &self.call().args(arguments)).map_err(Error::Failed)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The option without which ctr 2 has the daemon do the work. ctr 1.6 does not know it.
    fn choose_local(&self) -> Result<&'static [&'static str], Error> {
        let said = self.run(&["--version"])?;
        let is_first = |word: &str| word.trim_start_matches('v').starts_with("1.");
        Ok(match said.split_whitespace().any(is_first) {
            true => &[],
            false => &["--local"],
        })
    }

    pub fn list(&self) -> Result<Store, Error> {
        let mut store = read_list(&self.run(&["images", "list"])?);
        for one in store.values_mut() {
            one.arrived = self.read_arrival(&one.digest);
        }
        Ok(store)
    }

    /// What these names mean. An image that is not here is left out.
    pub fn find_digests(&self, names: &[Name]) -> Result<BTreeMap<Name, Digest>, Error> {
        let store = self.list()?;
        let find = |name: &Name| Some((name.clone(), store.get(name.as_str())?.digest.clone()));
        Ok(names.iter().filter_map(find).collect())
    }

    pub fn set_pin(&self, name: &str, is_pinned: bool) -> Result<(), Error> {
        // An empty value removes a label.
        let [pinned, ours] = [PINNED, OURS]
            .map(|[key, value]| format!("{key}={}", if is_pinned { value } else { "" }));
        self.run(&["images", "label", "--", name, &pinned, &ours])
            .map(drop)
    }

    /// Leaves all images to the kubelet again.
    pub fn unpin_all(&self) -> Result<(), Error> {
        let mut ours = self
            .list()?
            .into_iter()
            .filter(|(_, one)| one.pin == Pin::Ours);
        ours.try_for_each(|(name, _)| self.set_pin(&name, false))
    }

    /// Gives an image one more name. The image that has had the name stays, under its ID.
    pub fn tag(&self, from: &str, name: &Name) -> Result<(), Error> {
        let words = [
            &["images", "tag", "--force"],
            self.choose_local()?,
            &["--", from, name.as_str()],
        ];
        self.run(&words.concat()).map(drop)
    }

    /// The leases that expire. A client takes one for a pull or an import, and leaves it behind if it is killed.
    pub fn list_leases(&self) -> Result<BTreeSet<String>, Error> {
        let listed = self.run(&["leases", "list"])?;
        let expiring = listed
            .lines()
            .filter(|line| line.contains("containerd.io/gc.expire="));
        Ok(expiring
            .filter_map(|line| Some(line.split_whitespace().next()?.to_owned()))
            .collect())
    }

    /// Removes the names that a transfer of this image has made, and these leases. containerd then deletes the blobs
    /// and the snapshots that no other image has.
    pub fn clean_up(&self, image: &Digest, leases: &[&str]) -> Result<(), Error> {
        let mut store = self.list()?;
        store.retain(|_, one| one.digest == *image);
        let is_named = store.keys().any(|name| !is_transient(name));
        store.retain(|name, _| is_transient(name) && !(is_named && name.starts_with("sha256:")));
        let names = Vec::from_iter(store.keys().map(|name| &**name));
        for (command, objects) in [("leases", leases), ("images", &names)] {
            if !objects.is_empty() {
                self.run(&[&[command, "delete", "--sync", "--"], objects].concat())?;
            }
        }
        self.remove_nameless_ingests()
    }

    /// containerd keeps a blob that is arriving in a directory, and finds that again only by its file `ref`. A power cut
    /// can leave that file empty.
    fn remove_nameless_ingests(&self) -> Result<(), Error> {
        /// containerd writes the file right after it has made the directory.
        const NEW: Duration = Duration::from_secs(5);
        for ingest in list_files(&self.root().join("io.containerd.content.v1.content/ingest")) {
            let changed = ingest.metadata().and_then(|found| found.modified());
            let is_old = changed.is_ok_and(|at| !at.elapsed().is_ok_and(|age| age < NEW));
            let is_nameless = match std::fs::read(ingest.join("ref")) {
                Ok(name) => name.iter().all(|byte| *byte == 0),
                Err(error) => error.kind() == std::io::ErrorKind::NotFound,
            };
            if is_old && is_nameless {
                two_node_ha_disk::tree::remove_if_there(&ingest).map_err(|error| {
                    Error::Failed(format!("removing {}: {error}", ingest.display()))
                })?;
            }
        }
        Ok(())
    }
}

/// In the order of their names.
fn list_files(directory: &Path) -> Vec<PathBuf> {
    let entries = two_node_ha_disk::list_if_there(directory).unwrap_or_default();
    let mut files = Vec::from_iter(entries.iter().map(std::fs::DirEntry::path));
    files.sort();
    files
}

/// Reads the table of `ctr images list`: name, type, digest, size, platforms and labels.
fn read_list(table: &str) -> Store {
    let read = |line: &str| {
        let mut words = line.split_whitespace();
        let (name, digest) = (words.next()?, words.nth(1)?.to_owned().try_into().ok()?);
        let has = |[key, value]: [&str; 2]| {
            line.split([' ', ','])
                .any(|label| label.split_once('=') == Some((key, value)))
        };
        let pin = match (has(PINNED), has(OURS)) {
            (false, _) => Pin::Absent,
            (true, true) => Pin::Ours,
            (true, false) => Pin::Foreign,
        };
        Some((
            name.to_owned(),
            Stored {
                digest,
                arrived: None,
                pin,
            },
        ))
    };
    table.lines().filter_map(read).collect()
}
