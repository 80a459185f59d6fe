//! Takes the planner's steps for the claims, and carries out the orders of an import, a restore or a snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use two_node_ha_command::Runner;
use two_node_ha_config::Storage;
use two_node_ha_disk::space::free_and_total;
use two_node_ha_host::claim_snapshots::{Listed, Snapshots};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, claim, class};
use two_node_ha_planner::claims::listing::{self, Entry, KEPT, State};
use two_node_ha_planner::claims::snapshots;
use two_node_ha_planner::claims::{
    Chore, ClaimStep, View, choose_group, explain_shortage, plan, volume_name,
};
use two_node_ha_planner::condition::Kind;
use two_node_ha_protocol::storage::{ClaimsOrder, Usage};

use super::directories::{Directories, data, root};
use super::quota::{Quota, capacity};
use super::snapshots::Keeping;
use super::{Report, conditions, locked, raise_for};

pub struct Provisioner<'a> {
    pub api: &'a dyn Api,
    pub storage: &'a Storage,
    pub runner: &'a dyn Runner,
    pub quota: &'a dyn Quota,
    /// Asked before each step.
    pub is_served: &'a dyn Fn() -> bool,
    /// As they were at the last look.
    pub snapshots: &'a Mutex<Listed>,
    /// Whether a command has the lock for snapshots.
    pub is_cloning: &'a dyn Fn() -> bool,
}

impl Provisioner<'_> {
    fn keep<'a>(&'a self, view: &'a View) -> Keeping<'a> {
        Keeping {
            storage: self.storage,
            view,
        }
    }

    fn observe(&self, survey: &Survey) -> Result<(Directories<'_>, View, Report), String> {
        let point = &self.storage.volume.mount_point;
        let directories = Directories::read(point, self.quota)?;
        let (free, total) = free_and_total(point)
            .map_err(|error| format!("measuring {}: {error}", point.display()))?;
        let found = directories.describe();
        let claimed = found
            .values()
            .fold(0_u64, |sum, one| sum.saturating_add(one.size));
        let listed = Snapshots(point)
            .list(&locked(self.snapshots))
            .map_err(|why| why.to_string())?;
        locked(self.snapshots).clone_from(&listed);
        let (unpromised, held) = (
            capacity(total).saturating_sub(claimed),
            snapshots::sum(&listed.all),
        );
        let view = View {
            root: root(point).to_string_lossy().into(),
            volumes: survey.volumes.clone(),
            claims: survey.claims.clone(),
            directories: found,
            free: unpromised.saturating_sub(held).min(free),
            unpromised,
            snapshots: listed.all,
            is_cloning: (self.is_cloning)(),
            groups: survey.list_groups(),
        };
        let entries = list_entries(&view, &directories, survey);
        let mut conditions = conditions::check(&entries, &view.root);
        conditions.extend(raise_for(
            Kind::warning("claim-record-damaged", "A claim is refused, full or lost"),
            "claim.json cannot be read, so these volumes neither grow nor are deleted",
            &directories.damaged,
            "",
        ));
        conditions.extend(conditions::check_exports(survey));
        conditions.extend(conditions::check_unreplicated(survey, self.storage));
        conditions.extend(self.keep(&view).check(&listed.damaged));
        let usage = Usage {
            snapshots: held,
            claims: view.directories.len(),
            claimed,
            capacity: capacity(total),
            released: listing::sum_unclaimed(&entries),
        };
        Ok((
            directories,
            view,
            Report {
                usage: Some(usage),
                conditions,
                entries,
                ..Report::default()
            },
        ))
    }

    /// Returns the list as it is afterwards.
    pub fn carry_out(&self, order: &ClaimsOrder) -> Result<Vec<Entry>, String> {
        let survey = Survey::read_beside(self.api, Vec::new())?;
        if !(self.is_served)() {
            return Err("the storage is not mounted here: see `two-node-ha status`".into());
        }
        let (mut directories, view, Report { entries, .. }) = self.observe(&survey)?;
        match order {
            ClaimsOrder::Recall | ClaimsOrder::Look => return Ok(entries),
            ClaimsOrder::Reserve {
                volume,
                claim,
                size,
            } => {
                let more =
                    size.saturating_sub(view.directories.get(volume).map_or(0, |own| own.size));
                if more > view.free {
                    return Err(explain_shortage(
                        more,
                        view.free,
                        listing::sum_unclaimed(&entries),
                        &view.snapshots,
                    ));
                }
                directories.provide(volume, claim, *size, true)?;
            }
            ClaimsOrder::ReserveShared {
                volume,
                claim,
                size,
            } => directories.provide(volume, claim, *size, true)?,
            ClaimsOrder::MakeRoom { bytes, may_delete } => {
                self.keep(&view).make_room(*bytes, *may_delete)?
            }
            ClaimsOrder::KeepSnapshot(replaced) => {
                for name in replaced {
                    require_unused(&entries, name)?;
                    name.starts_with(KEPT)
                        .then_some(())
                        .ok_or_else(|| format!("{name} is not from before a rollback"))?;
                }
                self.keep(&view).keep_staged(!replaced.is_empty())?;
                replaced
                    .iter()
                    .try_for_each(|name| directories.discard(name))?;
            }
            ClaimsOrder::DeleteSnapshot(name) => self
                .keep(&view)
                .delete(name, "a person has asked for that")?,
            ClaimsOrder::NoteGroup(volume, group) => directories.note_group(volume, group)?,
            ClaimsOrder::Complete(volume) => directories.complete(volume)?,
            ClaimsOrder::Abandon(volume) => {
                let is_importing =
                    |one: &Entry| one.volume == *volume && one.state == State::Importing;
                if !entries.iter().any(is_importing) {
                    require_unused(&entries, volume)?;
                }
                directories.abandon(volume)?;
            }
            ClaimsOrder::Resize { volume, size } => {
                let own = require_unused(&entries, volume)?;
                directories.resize(
                    volume,
                    own.content
                        .as_ref()
                        .map_or(own.size, listing::Content::choose_size)
                        .min(own.size)
                        .max(*size),
                )?;
            }
            ClaimsOrder::Adopt { from, to, claim } => {
                require_unused(&entries, from)?;
                directories.rename(from, to, claim)?;
                tracing::info!("the claim {claim} has adopted {from}, as {to}");
            }
        }
        Ok(self.observe(&survey)?.2.entries)
    }

    /// A step that fails holds up no other one.
    pub fn take_turn(&self, survey: &Survey) -> Result<Report, String> {
        let (mut directories, view, mut report) = self.observe(survey)?;
        let steps = plan(&view);
        // The watches of claims and volumes keep no order between them (V4).
        if let Some(api) = self.api.find_unwatched().filter(|_| !steps.is_empty()) {
            return Provisioner { api, ..*self }.take_turn(&Survey::read_beside(api, Vec::new())?);
        }
        let class::Classes {
            deleting,
            replaced_for,
        } = class::ensure(self.api, self.storage)?;
        if let Some(key) = replaced_for {
            tracing::warn!(
                "the StorageClass {} is replaced: it differed from {key} in the configuration",
                self.storage.class
            );
        }
        let mut refused = Vec::new();
        for step in steps.iter().take_while(|_| (self.is_served)()) {
            let done = self.take(step, (&view, &mut directories), &deleting);
            match step {
                ClaimStep::Refuse(claim, _) => refused.push(claim.full_name()),
                // It would wait for the lock, and hold up the other chores.
                ClaimStep::Start(Chore::Clone(_)) if view.is_cloning => {}
                ClaimStep::Start(chore) => report.chores.push(chore.clone()),
                _ => report.is_busy |= done.is_ok(),
            }
            report.failure = report.failure.or(done.err());
        }
        if (self.is_served)() {
            report
                .chores
                .extend(self.keep(&view).tend(&report.entries)?);
        }
        let kind = Kind::warning("claim-refused", "A claim is refused, full or lost");
        report.conditions.extend(raise_for(
            kind,
            "claims cannot be served",
            &refused,
            "`kubectl describe pvc` says why",
        ));
        report.is_busy |= (self.is_served)() && directories.sweep(self.runner)?;
        Ok(report)
    }

    fn take(
        &self,
        step: &ClaimStep<'_>,
        (view, directories): (&View, &mut Directories<'_>),
        deleting: &BTreeSet<String>,
    ) -> Result<(), String> {
        let api = self.api;
        match step {
            ClaimStep::Provide(claim) => {
                let (name, whose) = (volume_name(&claim.uid), claim.full_name());
                directories.provide(&name, &whose, claim.wanted, false)?;
                directories.set_access(&name, claim.access.unwrap_or_default())?;
                if let Some(group) = choose_group(view, claim)
                    .filter(|_| view.directories.get(&name).is_none_or(|own| own.is_empty))
                {
                    directories.set_group(&name, group)?;
                }
                let path = data(&self.storage.volume.mount_point, &name);
                let deletes = claim.is_scratch || deleting.contains(&claim.class);
                claim::create_volume(api, claim, (&name, claim.wanted), &path, deletes)?;
                tracing::info!(
                    "the claim {whose} has {} bytes in {}",
                    claim.wanted,
                    path.display()
                );
            }
            ClaimStep::Enlarge(claim, volume, name, size) => {
                directories.enlarge(name, *size)?;
                claim::grant(api, claim, volume, *size)?;
                tracing::info!("{name} is enlarged to {size} bytes");
            }
            ClaimStep::SetAccess(name, access) => {
                directories.set_access(name, *access)?;
                tracing::info!("{name} has the owner and the mode that its claim asks for");
            }
            ClaimStep::SetGroup(name, group) => directories.set_group(name, group)?,
            ClaimStep::Start(_) => {}
            ClaimStep::AdoptClone(claim, name) => {
                directories.rename(name, &volume_name(&claim.uid), &claim.full_name())?
            }
            ClaimStep::DiscardClone(name) => directories.discard(name)?,
            ClaimStep::GiveWay(claim, victims) => self.keep(view).delete_all(
                victims,
                &format!("the claim {} needs its room", claim.full_name()),
            )?,
            ClaimStep::Refuse(claim, why) => claim::warn(api, claim, why)?,
            ClaimStep::Delete(volume) => {
                // Its policy may have changed since it was read.
                claim::delete_volume(api, volume, true)?;
                directories.discard(&volume.name)?;
                tracing::info!(
                    "the data of {} is deleted: it is released, with the policy Delete",
                    volume.name
                );
                claim::delete_volume(api, volume, false)?;
            }
        }
        Ok(())
    }
}

fn require_unused<'a>(entries: &'a [Entry], name: &str) -> Result<&'a Entry, String> {
    entries
        .iter()
        .find(|one| one.volume == name && one.state == State::NoVolume)
        .ok_or_else(|| {
            format!("{name} is no directory without a volume: see `two-node-ha claims list`")
        })
}

fn list_entries(view: &View, directories: &Directories<'_>, survey: &Survey) -> Vec<Entry> {
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for pod in &survey.pods {
        pod.list_claims()
            .for_each(|claim| users.entry(claim).or_default().push(pod.name()));
    }
    let mut entries = listing::list(view);
    for entry in &mut entries {
        entry.content = directories.measure(&entry.volume);
        // The pods need `data`, and not the record.
        if matches!(entry.state, State::Bound | State::NoData) {
            entry.state = if entry.content.is_some() {
                State::Bound
            } else {
                State::NoData
            };
        }
        if !matches!(entry.state, State::Released | State::NoVolume) {
            entry.pods = users.get(&entry.claim).cloned().unwrap_or_default();
        }
    }
    entries
}
