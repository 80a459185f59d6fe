//! Removes the locks of dead processes, and waits for the others.
//!
//! `restic unlock` removes each lock that is 30 minutes old by this node's clock. If that clock or the holder's is wrong,
//! the lock may be alive, and a deletion would destroy what its holder is sending. A live restic replaces its lock every
//! five minutes, so one that this node has seen for longer is dead by any clock.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Deserialize;
use two_node_ha_disk::atomic;

use crate::error::Error;
use crate::program::{Ended, Output, Watch};
use crate::restic::Restic;

/// In seconds.
const UNREFRESHED: u64 = 600;
/// Of more locks, none is looked at.
const MOST: usize = 1000;

/// For the id of each lock, the boot and the uptime at which it was first seen.
type Sightings = BTreeMap<String, (String, u64)>;

#[derive(Deserialize)]
struct Lock {
    hostname: String,
    pid: u32,
}

/// Calls restic once more if only dead processes have locked the repository.
pub fn retry_unlocked<T>(
    restic: &Restic<'_>,
    call: impl Fn() -> Result<T, Error>,
) -> Result<T, Error> {
    match call() {
        Err(Error::Locked(_)) if are_all_dead(restic)? => {
            restic.ask(&["unlock"], Restic::PATIENCE)?;
            call()
        }
        done => done,
    }
}

fn are_all_dead(restic: &Restic<'_>) -> Result<bool, Error> {
    let listed = restic.ask(&["list", "--quiet", "--no-lock", "locks"], Restic::PATIENCE)?;
    let lines = BufReader::new(listed.out).lines().map_while(Result::ok);
    let ids = lines.filter(|id| id.len() == 64 && id.chars().all(|c| c.is_ascii_hexdigit()));
    let uptime = two_node_ha_node::boot::read_uptime(restic.paths).unwrap_or(0);
    let file = restic.scratch().join("locks");
    let mut before: Sightings =
        serde_json::from_slice(&fs::read(&file).unwrap_or_default()).unwrap_or_default();
    let now = Sightings::from_iter(ids.take(MOST + 1).map(|id| {
        let first = before.remove(&id).unwrap_or((restic.boot.clone(), uptime));
        (id, first)
    }));
    // Without the record, each lock only counts as new.
    let _ = serde_json::to_vec(&now).map(|text| atomic::replace(&file, &text));
    let is_dead = |(id, (boot, then)): (&String, &(String, u64))| {
        let seen_for = uptime.saturating_sub(if *boot == restic.boot { *then } else { 0 });
        seen_for > UNREFRESHED || is_orphan(restic, id)
    };
    Ok(now.len() <= MOST && now.iter().all(is_dead))
}

/// Whether the lock is of this boot of this node, and its process is gone.
fn is_orphan(restic: &Restic<'_>, id: &str) -> bool {
    let said = restic.ask(
        &["cat", "--quiet", "--no-lock", "lock", id],
        Restic::PATIENCE,
    );
    let lock = said
        .ok()
        .and_then(|said| serde_json::from_reader::<_, Lock>(said.out.take(4096)).ok());
    lock.is_some_and(|lock| {
        lock.hostname == restic.name_host() && !Path::new(&format!("/proc/{}", lock.pid)).exists()
    })
}

/// Tries again for so long as the repository is locked.
pub fn outwait<T>(
    restic: &Restic<'_>,
    (patience, watch): (Duration, Watch<'_>),
    mut work: impl FnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let (began, mut is_first) = (Instant::now(), true);
    loop {
        match work() {
            Err(why @ Error::Locked(_)) if began.elapsed() < patience => {
                if std::mem::take(&mut is_first) {
                    let minutes = patience.as_secs() / 60;
                    (restic.say)(&format!("waiting for up to {minutes} minutes, as {why}"));
                }
            }
            done => return done,
        }
        let pause = Instant::now();
        while pause.elapsed() < (patience / 100).min(Duration::from_secs(120)) {
            watch()?;
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

impl Restic<'_> {
    /// Runs a command that may take a lock, and shows what it prints.
    pub(crate) fn run(
        &self,
        words: &[impl AsRef<OsStr>],
        directory: &Path,
        watch: Watch<'_>,
    ) -> Result<Ended, Error> {
        let say = &|line: &str| (self.say)(&format!("  {}", self.show(line)));
        retry_unlocked(self, || {
            self.call(words, directory, watch, Output::Shown(say))
        })
    }

    /// Waits until the repository would take a backup.
    pub fn wait_until_open(&self, patience: Duration) -> Result<(), Error> {
        let probe = || self.ask(&["cat", "config"], Self::PATIENCE).map(drop);
        outwait(self, (patience, &|| Ok(())), || retry_unlocked(self, probe))
    }
}
