//! The work of a restore on the real file and the real datastore.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek as _;
use std::path::Path;
use std::time::{Duration, Instant};

use two_node_ha_backup as backup;
use two_node_ha_backup::{Error, Plan, bolt};
use two_node_ha_config::Database;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_datastore::room;
use two_node_ha_health::picture_of;
use two_node_ha_host::wait;
use two_node_ha_node::clock;
use two_node_ha_procedures::tasks::{HERE, Nodes, THERE, Task};
use two_node_ha_site::Site;
use two_node_ha_site::backup::file::open;
use two_node_ha_site::backup::whole::own_directory;
use two_node_ha_site::backup::{make, names, snapshot};
use two_node_ha_site::waiting::waiting_for;

use super::order::{Data, QUARANTINE};
use super::{anew, target};

/// The time between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(5);
/// How long a spare may take to reach a datastore that has just started.
const CONNECTING: Duration = Duration::from_secs(120);

/// Waits until this node reaches a datastore that has just started. If it never does, the next request says why.
pub fn wait_for_datastore(site: &Site) -> Result<(), String> {
    let answers = || {
        Ok(Keys::new(&site.paths, &site.config)
            .get(backup::HEALTH)
            .ok())
    };
    wait::until(wait::deadline(CONNECTING), Duration::from_secs(1), answers).map(drop)
}

/// The backup.
pub struct Source<'a> {
    /// Stays open, so that the file that was checked is the one that is restored.
    pub file: File,
    pub name: &'a Path,
}

impl<'a> Source<'a> {
    pub fn open(site: &Site, name: &'a Path) -> Result<Self, String> {
        let mut source = Self {
            file: open(name)?,
            name,
        };
        if bolt::is_database(&source.file) {
            let directory = own_directory(site)?;
            source.file = source.read(|file| snapshot::convert(file, &directory))?;
        }
        Ok(source)
    }

    pub fn read<T>(&self, with: impl FnOnce(&File) -> Result<T, Error>) -> Result<T, String> {
        let name = self.name.display();
        (&self.file).rewind().map_err(|error| {
            format!("{name} has to be a file, as it is read more than once: {error}")
        })?;
        with(&self.file).map_err(|error| match error {
            Error::Namespace(_) => error.to_string(),
            Error::Datastore(_) => format!("{error}. See `two-node-ha status`"),
            _ => format!("{name}: {error}"),
        })
    }

    pub fn compare(&self, site: &Site, directories: &[String]) -> Result<Plan, String> {
        self.read(|file| backup::plan(file, &Keys::new(&site.paths, &site.config), directories))
    }
}

/// What is done after the question, while the API is still on.
pub type First<'a> = &'a dyn Fn() -> Result<(), String>;

pub struct Work<'a> {
    pub first: Option<First<'a>>,
    pub site: &'a Site,
    pub source: Source<'a>,
    /// Whether all keys of the datastore could be read.
    pub is_readable: bool,
    /// Whether it has answered nothing at all.
    pub was_silent: bool,
    /// Whether an interrupted run may have replaced it.
    pub was_emptied: bool,
    /// Whether the other node is gone.
    pub is_alone: bool,
    /// The backup's revision, if the datastore is replaced by an empty one.
    pub anew: Option<i64>,
    /// The keys of another cluster whose tokens stay valid.
    pub token_keys: &'a [String],
    /// The uids of the backup's pods, by their names.
    pub pods: &'a BTreeMap<String, String>,
    /// The complete directories on the storage, once they are asked for.
    pub directories: OnceCell<Vec<String>>,
}

impl Work<'_> {
    fn keys(&self) -> Keys {
        Keys::new(&self.site.paths, &self.site.config)
    }

    /// The storage is mounted after the datastore has started.
    fn list_directories(&self, nodes: &Nodes<'_>) -> Vec<String> {
        let ask = || {
            let mut all = [HERE, THERE]
                .into_iter()
                .take(if self.is_alone { 1 } else { 2 });
            Ok::<_, ()>(all.find_map(|node| nodes.text(node, &Task::ListClaimDirectories).ok()))
        };
        let _waiting = waiting_for("the storage");
        let Ok(Some(names)) = wait::until(wait::deadline(CONNECTING), Duration::from_secs(2), ask)
        else {
            errln!(
                "warning: no node has the storage mounted, so it is NOT KNOWN whether a claim was imported after this backup. Its pods would start on the old data: see `two-node-ha claims list`"
            );
            return Vec::new();
        };
        names.lines().map(Into::into).collect()
    }

    /// The estimate for dqlite's log is rough, and a full volume would end the datastore.
    fn require_room(&self) -> Result<(), String> {
        if self.site.config.k8s.datastore() == Database::Etcd {
            return Ok(());
        }
        let pair = picture_of(self.site);
        let room = pair
            .nodes
            .iter()
            .flat_map(|node| &node.status)
            .find_map(|status| status.room);
        let shortage = room.and_then(|room| room::check(&room, &self.site.config));
        shortage.map_or(Ok(()), |one| {
            Err(format!("{}: {}", one.what, one.remedy.unwrap_or_default()))
        })
    }
}

impl Data for Work<'_> {
    fn empties(&self) -> bool {
        self.anew.is_some() || self.was_emptied
    }

    fn check(&self, nodes: &Nodes<'_>) -> Result<(), String> {
        if self.anew.is_some() {
            // The question may have waited long for its answer.
            anew::check_pair(&picture_of(self.site))?;
            if self.was_silent && target::read_summary(self.site).is_ok() {
                return Err(
                    "the datastore works again. If you still want the backup, run this again"
                        .into(),
                );
            }
            nodes.both(|_| Task::TryEmptyDatastore)?;
        }
        own_directory(self.site)?;
        self.first.map_or(Ok(()), |first| first())
    }

    fn keep(&self) -> Result<String, String> {
        if !self.is_readable {
            return Ok(QUARANTINE.into());
        }
        let path = names::before_restore(self.site, clock::now());
        make(self.site, &self.keys(), &own_directory(self.site)?)?.keep_as(&path)?;
        Ok(format!("{} on {}", path.display(), self.site.me.name))
    }

    fn prepare(&self, nodes: &Nodes<'_>) -> Result<(), String> {
        // Before the first write, after which the cluster passes for the backup's.
        if !self.token_keys.is_empty() {
            nodes.both(|_| Task::TrustTokenKeys(self.token_keys.to_vec()))?;
        }
        if let Some(revision) = self.anew {
            anew::replace(self.site, nodes, revision)?;
        }
        if self.empties() && !self.is_alone && anew::afterwards(&self.site.config).is_some() {
            anew::restart_watchers(self.site, nodes)?;
        }
        if self.empties() {
            wait_for_datastore(self.site)?;
        }
        if self.site.config.storage.is_some() {
            self.directories
                .get_or_init(|| self.list_directories(nodes));
        }
        Ok(())
    }

    fn write(&self) -> Result<(), String> {
        outln!("writing the differences");
        let mut said: Option<Instant> = None;
        let mut progress = |done| {
            if said.is_none_or(|said| said.elapsed() > PROGRESS) {
                said = Some(Instant::now());
                outln!("  {done} keys are written");
            }
            self.require_room()
        };
        let directories = self.directories.get_or_init(Vec::new);
        self.source
            .read(|file| backup::restore(file, &self.keys(), directories, &mut progress))?;
        match self
            .source
            .compare(self.site, directories)?
            .kinds
            .is_empty()
        {
            true => Ok(()),
            false => Err(
                "the datastore differs from the backup again: stop whatever else writes to it"
                    .into(),
            ),
        }
    }

    fn leaves_watchers_behind(&self) -> bool {
        self.empties() && anew::afterwards(&self.site.config).is_some()
    }

    fn end_replacements(&self, nodes: &Nodes<'_>) -> Result<(), String> {
        outln!("ending any pods that have replaced those of the backup");
        nodes
            .both(|_| Task::EndReplacements(self.pods.clone()))
            .map(drop)
    }
}
