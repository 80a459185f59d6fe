//! Takes the planner's steps for the claims, and finds what is wrong with them.

use std::collections::BTreeSet;
use std::path::Path;

use two_node_ha_command::Runner;
use two_node_ha_config::Storage;
use two_node_ha_disk::space::free_and_total;
use two_node_ha_kube::{Api, claim, class};
use two_node_ha_planner::claims::{ClaimStep, View, Volume, plan, volume_name};
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_protocol::storage::Usage;

use super::directories::{Directories, data, root};
use super::quota::{Quota, capacity};
use super::{Report, raise_for};

pub struct Provisioner<'a> {
    pub api: &'a dyn Api,
    pub storage: &'a Storage,
    pub runner: &'a dyn Runner,
    pub quota: &'a dyn Quota,
    /// Asked before each step.
    pub is_served: &'a dyn Fn() -> bool,
}

impl Provisioner<'_> {
    /// A step that fails holds up no other one.
    pub fn take_turn(&self, volumes: Vec<Volume>) -> Result<Report, String> {
        let point = &self.storage.volume.mount_point;
        let (deleting, claims) = (
            class::ensure(self.api, self.storage)?,
            claim::list(self.api)?,
        );
        let mut directories = Directories::read(point, self.quota)?;
        let (free, total) = free_and_total(point)
            .map_err(|error| format!("measuring {}: {error}", point.display()))?;
        let usage = Usage {
            claims: directories.records.len(),
            claimed: directories
                .records
                .values()
                .fold(0, |sum, record| sum.saturating_add(record.size)),
            capacity: capacity(total),
        };
        let view = View {
            root: root(point).to_string_lossy().into(),
            volumes,
            claims,
            directories: directories
                .records
                .iter()
                .map(|(name, record)| (name.clone(), record.size))
                .collect(),
            free: usage.capacity.saturating_sub(usage.claimed).min(free),
        };
        let mut report = Report {
            usage: Some(usage),
            conditions: check(&view, &directories, point),
            ..Report::default()
        };
        let mut refused = Vec::new();
        for step in plan(&view).iter().take_while(|_| (self.is_served)()) {
            let done = self.take(step, &mut directories, &deleting);
            if let ClaimStep::Refuse(claim, _) = step {
                refused.push(format!("{}/{}", claim.namespace, claim.name));
            } else {
                report.is_busy |= done.is_ok();
            }
            report.failure = report.failure.or(done.err());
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
        directories: &mut Directories<'_>,
        deleting: &BTreeSet<String>,
    ) -> Result<(), String> {
        let api = self.api;
        match step {
            ClaimStep::Provide(claim) => {
                let (name, whose) = (
                    volume_name(&claim.uid),
                    format!("{}/{}", claim.namespace, claim.name),
                );
                directories.provide(&name, &whose, claim.wanted)?;
                let path = data(&self.storage.volume.mount_point, &name);
                claim::create_volume(api, claim, &path, deleting.contains(&claim.class))?;
                tracing::info!(
                    "the claim {whose} has {} bytes in {}",
                    claim.wanted,
                    path.display()
                );
            }
            ClaimStep::Enlarge(claim, volume, name) => {
                directories.enlarge(name, claim.wanted)?;
                claim::grant(api, claim, volume)?;
                tracing::info!("{name} is enlarged to {} bytes", claim.wanted);
            }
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

fn check(view: &View, directories: &Directories<'_>, point: &Path) -> Vec<Condition> {
    let (mut known, mut lost, mut full) = (BTreeSet::new(), Vec::new(), Vec::new());
    for volume in &view.volumes {
        let Some(name) = volume.directory(&view.root) else {
            continue;
        };
        known.insert(name);
        let claim = format!("{}/{}", volume.claim.0, volume.claim.1);
        match free_and_total(&data(point, name)) {
            _ if volume.is_given_up => {}
            Ok((free, total)) if is_full(free, total) => full.push(claim),
            Ok(_) => {}
            Err(_) => lost.push(claim),
        }
    }
    let left = directories
        .records
        .iter()
        .filter(|(name, _)| !known.contains(name.as_str()));
    let left: Vec<_> = left
        .map(|(name, record)| format!("{name} of {}", record.claim))
        .collect();
    let found = [
        warn_of_full(&full),
        raise_for(
            Kind::warning("claim-without-data", "A claim is refused, full or lost"),
            "claims have no data, and their pods do not start",
            &lost,
            "delete such a claim and make it again, to begin empty",
        ),
        raise_for(
            Kind::warning("data-without-claim", "A claim is refused, full or lost"),
            "the storage keeps data that has no PersistentVolume",
            &left,
            &format!(
                "take what is needed from {}, and delete that directory",
                view.root
            ),
        ),
    ];
    found.into_iter().flatten().collect()
}

fn is_full(free: u64, total: u64) -> bool {
    free < total / 20
}

pub(super) fn warn_of_full(claims: &[String]) -> Option<Condition> {
    raise_for(
        Kind::warning("claim-full", "A claim is refused, full or lost"),
        "claims are over 95 % full",
        claims,
        "raise spec.resources.requests.storage: `kubectl edit pvc`",
    )
}
