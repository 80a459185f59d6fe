//! Clones the claims by reflinks, while their pods are frozen. A frozen file system would make no reflink.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use two_node_ha_disk::{io_error, private_directory};
use two_node_ha_host::freezer::{self, Freeze};
use two_node_ha_kube::{Api, claim_user};
use two_node_ha_node::Paths;
use two_node_ha_planner::claims::backup::group;
use two_node_ha_trees::load_inodes;

use crate::cause;
use crate::descriptions::watched;
use crate::error::Error;
use crate::inventory::Inventory;
use crate::judging::{Judge, Judged, describe};
use crate::manifest::{Manifest, Saved};
use crate::program::{self, Output, Watch};

/// How often a group is tried whose pods start or end just then.
const ATTEMPTS: u32 = 3;

pub type Beside<'a> = &'a (dyn Fn(&Saved) -> Result<(), Error> + Sync);

pub struct Cloning<'a> {
    pub paths: &'a Paths,
    /// `None` if no pod has the sources.
    pub api: Option<&'a dyn Api>,
    /// Where a claim's files are.
    pub source: &'a dyn Fn(&Saved) -> PathBuf,
    /// The clones are made below this directory.
    pub top: &'a Path,
    /// Reads a clone, while that is compared with its description.
    pub beside: Beside<'a>,
    /// Whether claims that share no pod are of one moment, too.
    pub is_one_moment: bool,
    pub freeze_timeout: Duration,
    /// For the descriptions.
    pub spool: &'a File,
    pub last: &'a Inventory,
    pub watch: Watch<'a>,
}

#[derive(Default)]
pub struct Cloned {
    /// Whether a file has changed, and has kept its length and its time.
    pub hides_changes: bool,
    /// What no backup has, for each claim with such a thing.
    pub unkept: Vec<String>,
    pub longest_freeze: Duration,
}

#[derive(Default)]
struct Pod {
    name: String,
    is_running: bool,
    claims: Vec<String>,
}

/// By their uids.
type Pods = BTreeMap<String, Pod>;

impl Cloning<'_> {
    /// A claim that cannot be cloned becomes a missing one, and holds up no other.
    pub fn run(&self, manifest: &mut Manifest) -> Result<Cloned, Error> {
        let (wanted, mut pods, mut cloned) = (
            std::mem::take(&mut manifest.claims),
            self.list_pods()?,
            Cloned::default(),
        );
        let frozen: BTreeMap<_, _> = wanted
            .iter()
            .filter(|one| one.frozen)
            .map(|one| (&*one.claim, one))
            .collect();
        let all = Vec::from_iter(
            frozen
                .keys()
                .filter(|_| self.is_one_moment)
                .map(|name| (*name).to_owned()),
        );
        let together = group(
            frozen.keys().copied().collect(),
            &Vec::from_iter(pods.values().map(|pod| &pod.claims[..]).chain([&all[..]])),
        );
        let live = wanted.iter().filter(|one| !one.frozen).map(|one| vec![one]);
        for claims in together
            .iter()
            .map(|names| names.iter().map(|name| frozen[name]).collect())
            .chain(live)
        {
            match self.clone_group(&claims, &mut pods, &mut cloned) {
                Ok(all) => {
                    for Judged {
                        saved,
                        hides_changes,
                        unkept,
                    } in all
                    {
                        cloned.hides_changes |= hides_changes;
                        cloned
                            .unkept
                            .extend(unkept.map(|what| format!("{what} in {}", saved.claim)));
                        manifest.claims.push(saved);
                    }
                }
                Err(why) => {
                    (self.watch)()?;
                    manifest.missing.extend(
                        claims
                            .iter()
                            .map(|one| (one.claim.clone(), why.to_string())),
                    );
                }
            }
        }
        Ok(cloned)
    }

    /// A control group that was there before Kubernetes was asked, and that it does not know, is a static pod's or is ending.
    fn list_pods(&self) -> Result<Pods, Error> {
        let mut pods: Pods = freezer::list_pods(self.paths)
            .into_keys()
            .map(|uid| (uid, Pod::default()))
            .collect();
        for pod in self
            .api
            .map(claim_user::list)
            .transpose()?
            .unwrap_or_default()
        {
            pods.insert(
                pod.uid().into(),
                Pod {
                    name: pod.name(),
                    is_running: pod.is_running(),
                    claims: pod.list_claims().collect(),
                },
            );
        }
        Ok(pods)
    }

    fn clone_group(
        &self,
        claims: &[&Saved],
        pods: &mut Pods,
        cloned: &mut Cloned,
    ) -> Result<Vec<Judged>, Error> {
        let mut attempt = 1;
        loop {
            let described = self.clone_once(claims, pods, cloned);
            let why =
                match described.and_then(|all| all.iter().map(|one| self.judge(one)).collect()) {
                    Ok(judged) => return Ok(judged),
                    Err(why) => why,
                };
            claims.iter().try_for_each(|one| {
                self.call(
                    "rm",
                    &["-rf", "--one-file-system"],
                    &[&one.locate(self.top)],
                    self.watch,
                    |_| false,
                )
            })?;
            if attempt == ATTEMPTS || !matches!(why, Error::Disturbed | Error::NotFreezable(_)) {
                return Err(why);
            }
            (attempt, *pods) = (attempt + 1, self.list_pods()?);
        }
    }

    fn judge(&self, saved: &Saved) -> Result<Judged, Error> {
        let judge = Judge {
            source: &(self.source)(saved),
            clone: &saved.locate(self.top),
            spool: self.spool,
            last: self.last,
            watch: self.watch,
        };
        let beside = self.beside;
        std::thread::scope(|scope| {
            let other = std::thread::Builder::new().spawn_scoped(scope, || beside(saved));
            let (other, judged) = (
                other.map_err(io_error("start a thread to read", self.top))?,
                judge.run(saved),
            );
            other
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                .and(judged)
        })
    }

    /// Returns the claims with the descriptions of their own files.
    fn clone_once(
        &self,
        claims: &[&Saved],
        pods: &mut Pods,
        cloned: &mut Cloned,
    ) -> Result<Vec<Saved>, Error> {
        // The disk is waited for before the freeze.
        for one in claims {
            watched(self.watch, |go_on| {
                Ok(load_inodes(&(self.source)(one), go_on)?)
            })?;
            let target = one.locate(self.top);
            target
                .parent()
                .map_or(Ok(()), private_directory)
                .map_err(io_error("prepare", &target))?;
        }
        self.call("sync", &["--file-system"], &[self.top], self.watch, |_| {
            false
        })?;

        let names: BTreeSet<_> = claims
            .iter()
            .filter(|one| one.frozen)
            .map(|one| &one.claim)
            .collect();
        let is_writer = |pod: &Pod| pod.claims.iter().any(|claim| names.contains(claim));
        let mut groups = freezer::list_pods(self.paths);
        groups.retain(|uid, _| pods.get(uid).is_some_and(is_writer));
        if let Some((_, pod)) = pods
            .iter()
            .find(|(uid, pod)| is_writer(pod) && pod.is_running && !groups.contains_key(*uid))
        {
            return Err(Error::NotFreezable(pod.name.clone()));
        }
        let began = Instant::now();
        let described = self.copy_frozen(
            claims,
            &Vec::from_iter(groups.values().map(|group| &**group)),
        );
        if !groups.is_empty() {
            cloned.longest_freeze = cloned.longest_freeze.max(began.elapsed());
        }
        let (described, now) = (described?, freezer::list_pods(self.paths));
        if self.api.is_none() {
            return Ok(described);
        }
        if now.keys().any(|uid| !pods.contains_key(uid)) {
            pods.extend(self.list_pods()?);
        }
        if now
            .keys()
            .any(|uid| !groups.contains_key(uid) && pods.get(uid).is_none_or(is_writer))
        {
            return Err(Error::Disturbed);
        }
        Ok(described)
    }

    fn copy_frozen(&self, claims: &[&Saved], groups: &[&Path]) -> Result<Vec<Saved>, Error> {
        let (began, mut described) = (Instant::now(), Vec::new());
        let watch = &|| {
            if !groups.is_empty() && began.elapsed() > self.freeze_timeout {
                Err(Error::FrozenTooLong)
            } else {
                (self.watch)()
            }
        };
        let freeze = Freeze::begin(self.paths, groups)
            .map_err(io_error("freeze the pods noted in", &self.paths.frozen()))?;
        while !freeze.holds() {
            watch()?;
            std::thread::sleep(Duration::from_micros(200));
        }
        for one in claims {
            let source = (self.source)(one);
            described.push(Saved {
                description: Some(describe(&source, self.spool, watch)?),
                ..Saved::clone(one)
            });
            let has_vanished = |line: &str| {
                !one.frozen && source.exists() && line.ends_with("No such file or directory")
            };
            self.call(
                "cp",
                &["--archive", "--reflink=always", "--no-target-directory"],
                &[&source, &one.locate(self.top)],
                watch,
                has_vanished,
            )?;
        }
        freeze.holds().then_some(described).ok_or(Error::Disturbed)
    }

    fn call(
        &self,
        name: &str,
        options: &[&str],
        files: &[&Path],
        watch: Watch<'_>,
        is_harmless: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let ended = program::run(
            program::prepare(name).args(options).args(files),
            &self.paths.repository_cache(),
            watch,
            Output::Kept,
        )?;
        let (lines, status) = (ended.list_complaints(), ended.status?);
        let mut errors = BufReader::new(&ended.err).lines().peekable();
        if status.success()
            || status.code() == Some(1)
                && errors.peek().is_some()
                && errors.all(|line| line.is_ok_and(|line| is_harmless(&line)))
        {
            return Ok(());
        }
        if lines
            .iter()
            .any(|line| line.contains("replaced while being copied"))
        {
            return Err(Error::Disturbed);
        }
        let said = cause::list_last(&lines).into_iter().map(cause::shorten);
        Err(Error::Program {
            command: name.into(),
            said: Vec::from_iter(said.chain([status.to_string()])).join("; "),
            advice: None,
        })
    }
}
