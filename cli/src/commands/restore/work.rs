//! The work of a restore on the real file and the real datastore.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek as _;
use std::path::Path;
use std::time::{Duration, Instant};

use two_node_ha_backup as backup;
use two_node_ha_backup::{Error, Plan, bolt};
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_host::wait;
use two_node_ha_node::clock;

use super::order::{Data, QUARANTINE};
use super::{anew, target};
use crate::backup::file::open;
use crate::backup::whole::own_directory;
use crate::backup::{make, names, snapshot};
use crate::health::picture_of;
use crate::site::Site;
use crate::tasks::{Nodes, Task};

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
            Error::Datastore(_) => format!("{error}. See `two-node-ha status`"),
            _ => format!("{name}: {error}"),
        })
    }

    pub fn compare(&self, site: &Site) -> Result<Plan, String> {
        self.read(|file| backup::plan(file, &Keys::new(&site.paths, &site.config)))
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
}

impl Work<'_> {
    fn keys(&self) -> Keys {
        Keys::new(&self.site.paths, &self.site.config)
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
        };
        self.source
            .read(|file| backup::restore(file, &self.keys(), &mut progress))?;
        match self.source.compare(self.site)?.kinds.is_empty() {
            true => Ok(()),
            false => Err(
                "the datastore differs from the backup again: stop whatever else writes to it"
                    .into(),
            ),
        }
    }

    fn end_replacements(&self, nodes: &Nodes<'_>) -> Result<(), String> {
        outln!("ending any pods that have replaced those of the backup");
        nodes
            .both(|_| Task::EndReplacements(self.pods.clone()))
            .map(drop)
    }
}
