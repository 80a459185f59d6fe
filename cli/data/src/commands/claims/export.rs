//! The steps of an export. [`two_node_ha_planner::claims::export`] says why each may be interrupted.

use std::path::{Path, PathBuf};

use two_node_ha_command::System;
use two_node_ha_config::{Node, Storage, rounded_size};
use two_node_ha_kube::source::{self, Place, RETAIN, Source};
use two_node_ha_kube::staging::{self, Staging};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{ApiError, claim_user, class, node};
use two_node_ha_node::claims_root;
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::export::{View, Way, decide};
use two_node_ha_planner::claims::listing::State;
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::workloads::drain::retried;

use super::ExportArgs;
use super::copy::Copy;
use super::error::{Error, refuse};
use super::exchange::{Exchange, Situation, choose_size, measure};

pub struct Export<'a> {
    pub exchange: Exchange<'a>,
    pub voter: &'a Node,
    pub storage: &'a Storage,
    pub args: &'a ExportArgs,
    /// The path of two-node-ha on this node.
    pub program: PathBuf,
    /// The image of the pods' sandbox, which every node has.
    pub find_image: &'a dyn Fn() -> Result<String, Error>,
    pub find_mount: FindMount<'a>,
}

/// Where this node has a directory of the pod with this uid. The third argument is the path of a `hostPath`.
type FindMount<'a> = &'a dyn Fn(&str, &str, Option<&str>) -> Option<PathBuf>;

/// The volume of the staging claim.
struct Staged {
    name: String,
    volume: Source,
    /// The reclaim policy that it came with.
    policy: String,
    /// Where its files are, while the staging pod runs.
    path: PathBuf,
}

impl Export<'_> {
    fn staging<'a>(&'a self, claim: &'a Claim) -> Staging<'a> {
        let api = self.exchange.api;
        Staging { api, claim }
    }

    fn decide(&self) -> Result<(Situation, Way), Error> {
        let found = self.exchange.look()?;
        let Some(now) = found.filter(|now| self.args.cancel || !now.claim.is_terminating) else {
            return refuse(format!(
                "the claim {} does not exist, or is being deleted: see `two-node-ha claims list`",
                self.exchange.name_claim()
            ));
        };
        let find = |name: &str| now.survey.volumes.iter().find(|one| one.name == name);
        let way = decide(&View {
            claim: &now.claim,
            volume: find(&now.claim.volume),
            saved: find(&self.exchange.name_saved(&now.claim)),
            staging: now.survey.find_staging(&now.claim),
            root: &claims_root(&self.storage.volume.mount_point).to_string_lossy(),
            class: self.args.class.as_deref(),
            size: self.args.size.unwrap_or(0),
        });
        Ok((now, way.map_err(Error::Refused)?))
    }

    /// Both nodes are locked.
    pub fn run(&self, class: &str) -> Result<(), Error> {
        let (now, way) = self.decide()?;
        let name = now.claim.full_name();
        let before = match way {
            Way::Elsewhere if now.volume.as_ref().is_some_and(|own| own.class() == class) => {
                outln!("{name} has a volume of the class {class} already");
                None
            }
            Way::Elsewhere => {
                return refuse(format!(
                    "{name} is not on the storage: see `two-node-ha claims list`"
                ));
            }
            Way::CleanUp => {
                outln!("{name} has its new volume");
                (!self.exchange.dry_run).then_some(now)
            }
            Way::Copy(path) => self.copy(&now, path, class)?,
        };
        before.map_or(Ok(()), |before| self.finish(&before))
    }

    /// Returns what there was before the pods ended; `None` in a dry run.
    fn copy(
        &self,
        first: &Situation,
        path: String,
        class: &str,
    ) -> Result<Option<Situation>, Error> {
        let (exchange, claim) = (&self.exchange, &first.claim);
        let (place, runner) = (Place::Claim(path.clone()), System::new());
        let source = super::source::Source {
            runner: &runner,
            program: self.program.clone(),
            remote: None,
            node: &self.voter.name,
            place: &place,
            is_live: first.volume.is_some(),
        };
        let mut copy = Copy::new(source, PathBuf::new());
        let used = (self.check(first, class))
            .and_then(|()| measure(&mut copy))
            .map_err(|why| first.warn(why))?;
        let size = first.survey.find_staging(claim).map_or_else(
            || choose_size(claim, used, self.args.size.max(claim.granted)),
            |staging| staging.wanted,
        );
        let (bytes, files) = used.unwrap_or_default();
        if !exchange.approve(&format!(
            "{}, {} in {files} files, is copied to a new volume of the class {class}, of {}.\nIts pods restart once, whatever their disruption budgets say. The old data is kept.",
            claim.full_name(), rounded_size(bytes), rounded_size(size),
        ))? {
            return Ok(None);
        }
        let staged = (self.stage(first, class, size)).map_err(|why| exchange.undo(claim, why))?;
        copy.target.clone_from(&staged.path);
        let recheck = || match self.decide()? {
            (now, Way::Copy(still)) if still == path && now.claim.uid == claim.uid => {
                self.check(&now, class).map(|()| now)
            }
            _ => refuse("the claim has changed meanwhile. Run this again"),
        };
        let now = exchange.copy(claim, &mut copy, true, recheck, |_| Ok(()))?;
        (self.unmount(claim, &staged)).map_err(|why| exchange.undo(claim, why))?;
        let Staged { volume, policy, .. } = &staged;
        let host = self.name_node(&now);
        retried(|| volume.hand_over(exchange.api, claim, policy, &host))
            .map_err(|why| Error::Stopped(Box::new(why.into())))?;
        Ok(Some(now))
    }

    fn check(&self, now: &Situation, class: &str) -> Result<(), Error> {
        if now.volume.is_some() {
            now.require_restartable()?;
        }
        let others = retried(|| class::list_foreign(self.exchange.api))?;
        match others.iter().any(|one| one == class) {
            true => Ok(()),
            false => refuse(format!(
                "--class takes a StorageClass of another provisioner, and the cluster has {}",
                match others.is_empty() {
                    true => "none".into(),
                    false => printable(&others.join(", ")).into_owned(),
                }
            )),
        }
    }

    fn name_node(&self, now: &Situation) -> String {
        let object = node::find(&now.survey.nodes, self.voter);
        object.map_or(&*self.voter.name, |one| one.name()).into()
    }

    /// Has the class make a volume, and a pod mount that here. From then on no provisioner deletes it.
    fn stage(&self, now: &Situation, class: &str, size: u64) -> Result<Staged, Error> {
        let (api, staging) = (self.exchange.api, self.staging(&now.claim));
        outln!("mounting a volume of the class {class}");
        if now.survey.find_staging(&now.claim).is_none() {
            retried(|| staging.create_claim(class, size))?;
        }
        self.end_pod(&now.claim)?;
        let image = (self.find_image)()?;
        retried(|| staging.create_pod(&self.name_node(now), &image))?;
        let pods = self.exchange.pods();
        let mounted = pods.wait_for("the new volume", || self.find_copy(&now.claim))?;
        let Some(path) = mounted else {
            return refuse(format!(
                "the new volume was not mounted on {} within --timeout. See `kubectl describe pvc,pod -n {} {}`",
                self.voter.name,
                now.claim.namespace,
                staging.name()
            ));
        };
        let Some((name, volume)) = self.find_staged(&now.claim)? else {
            return refuse("the new volume has vanished. Run this again");
        };
        let noted = retried(|| staging.read_policy())?;
        let policy = noted.clone().unwrap_or_else(|| volume.policy());
        let foreign = noted.is_none().then(|| find_file(&path)).transpose()?;
        if foreign == Some(None) {
            retried(|| staging.note_policy(&policy))?;
        }
        retried(|| source::set_policy(api, &name, RETAIN))?;
        match foreign.flatten() {
            None => Ok(Staged {
                name,
                volume,
                policy,
                path,
            }),
            Some(file) => refuse(format!(
                "the PersistentVolume {name} has files already, such as {}, which the copy would delete. It now has the policy \
                 Retain. Run this with --cancel, and give the class an empty volume",
                printable(&file)
            )),
        }
    }

    /// Where the files of the staging claim are, if its pod runs.
    fn find_copy(&self, claim: &Claim) -> Result<Option<PathBuf>, ApiError> {
        let (staging, now) = (
            self.staging(claim),
            Survey::read_beside(self.exchange.api, Vec::new())?,
        );
        let name = now.find_staging(claim).map(|own| &own.volume);
        let volume = now.volumes.iter().find(|one| Some(&one.name) == name);
        let pod = now
            .pods
            .iter()
            .find(|pod| pod.name() == staging.full_name());
        Ok(pod.zip(volume).and_then(|(pod, volume)| {
            (self.find_mount)(pod.uid(), &staging.mount_path(), volume.path.as_deref())
        }))
    }

    /// The volume of the staging claim, with its name.
    fn find_staged(&self, claim: &Claim) -> Result<Option<(String, Source)>, Error> {
        let now = self.exchange.look()?;
        let staging = now.as_ref().and_then(|now| now.survey.find_staging(claim));
        let name = staging.map(|own| own.volume.clone()).unwrap_or_default();
        let volume = self.exchange.read_volume(&name)?;
        Ok(volume.map(|volume| (name, volume)))
    }

    fn end_pod(&self, claim: &Claim) -> Result<(), Error> {
        let (api, staging) = (self.exchange.api, self.staging(claim));
        retried(|| staging.delete_pod())?;
        Ok(self
            .exchange
            .pods()
            .wait("the end of the export's pod", || {
                Ok((claim_user::list(api)?.iter()).all(|pod| pod.name() != staging.full_name()))
            })?)
    }

    fn unmount(&self, claim: &Claim, staged: &Staged) -> Result<(), Error> {
        // Otherwise the files may have gone into the directory beneath the mount.
        if retried(|| self.find_copy(claim))?.as_ref() != Some(&staged.path) {
            return refuse("the export's pod has ended during the copy");
        }
        self.end_pod(claim)?;
        let is_detached = || Ok(!staging::is_attached(self.exchange.api, &staged.name)?);
        Ok((self.exchange.pods()).wait("the detaching of the new volume", is_detached)?)
    }

    /// The staging claim goes last: while it exists, `status` says that the export is unfinished.
    fn finish(&self, before: &Situation) -> Result<(), Error> {
        let (exchange, claim) = (&self.exchange, &before.claim);
        let (name, kept) = (claim.full_name(), exchange.name_saved(claim));
        outln!("starting the pods");
        let started = exchange.start(before);
        if let Some((staged, _)) = self.find_staged(claim)? {
            retried(|| source::remove(exchange.api, &staged))?;
        }
        retried(|| source::remove(exchange.api, &kept))?;
        // Under the volume's name, a restore would take the old data for that of a later import.
        let entries = (exchange.order)(ClaimsOrder::Look)?;
        if (entries.iter()).any(|one| one.volume == claim.volume && one.state == State::NoVolume) {
            (exchange.order)(ClaimsOrder::Adopt {
                from: claim.volume.clone(),
                to: kept,
                claim: name.clone(),
            })?;
        }
        retried(|| self.staging(claim).delete_claim())?;
        started?;
        let now = exchange.look()?;
        let volumes = now.iter().flat_map(|now| &now.survey.volumes);
        if let Some(host) =
            (volumes.filter(|one| one.name == claim.volume)).find_map(|one| one.host.as_ref())
        {
            errln!("warning: the new volume is on {} alone", printable(host));
        }
        outln!(
            "{name} has left the storage. two-node-ha no longer replicates it, and its backups lack its files.\n\
             Its old data is kept, as no-volume in `two-node-ha claims list`"
        );
        Ok(())
    }

    pub fn cancel(&self) -> Result<(), Error> {
        let (exchange, (now, way)) = (&self.exchange, self.decide()?);
        let (claim, name) = (&now.claim, now.claim.full_name());
        let has_staging = now.survey.find_staging(claim).is_some();
        if !matches!(way, Way::Copy(_)) || !has_staging && now.saved.is_none() {
            return refuse(format!(
                "{name} has no unfinished copy. If it has its new volume, run this with --class"
            ));
        }
        if !exchange.approve(&format!(
            "The unfinished copy of {name} is given back to its class, and the claim keeps its old volume."
        ))? {
            return Ok(());
        }
        retried(|| exchange.put_back(claim))?;
        self.end_pod(claim)?;
        let staging = self.staging(claim);
        if let Some((volume, _)) = self.find_staged(claim)? {
            if let Some(policy) = retried(|| staging.read_policy())? {
                retried(|| source::set_policy(exchange.api, &volume, &policy))?;
            }
        }
        retried(|| staging.delete_claim())?;
        if now.saved.is_some() {
            exchange.start(&now)?;
        }
        outln!("the export of {name} is given up");
        Ok(())
    }
}

/// The name of any file in a volume, but for what `mkfs` makes.
fn find_file(top: &Path) -> Result<Option<String>, Error> {
    let read = || {
        let names: std::io::Result<Vec<_>> = (top.read_dir()?.take(2))
            .map(|entry| entry.map(|entry| entry.file_name()))
            .collect();
        names
    };
    let names = read().map_err(|error: std::io::Error| Error::Program {
        doing: "reading the new volume".into(),
        why: error.to_string(),
    })?;
    let foreign = names.into_iter().find(|name| name != "lost+found");
    Ok(foreign.map(|name| name.to_string_lossy().into_owned()))
}
