//! What is wrong with the claims, and with their pods.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use two_node_ha_config::Storage;
use two_node_ha_kube::claim_user::ClaimUser;
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::claims::listing::{CLONING, Entry, RESTORING, State};
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;

use super::raise_for;

/// How long the scheduler has for a pod. After a takeover it may first wait for its lease.
const SCHEDULING: Duration = Duration::from_secs(45);

/// How long a pod may take until one of its containers is ready.
const STARTING: Duration = Duration::from_secs(180);

pub fn check(entries: &[Entry], root: &str) -> Vec<Condition> {
    let (restoring, entries): (Vec<_>, Vec<_>) = entries
        .iter()
        .filter(|one| !one.volume.starts_with(CLONING))
        .partition(|one| one.volume.starts_with(RESTORING));
    let having = |state| entries.iter().filter(move |one| one.state == state);
    let name = |state| {
        having(state)
            .map(|one| one.claim.clone())
            .collect::<Vec<_>>()
    };
    let full: Vec<_> = having(State::Bound)
        .filter(|one| one.is_full())
        .map(|one| one.claim.clone())
        .collect();
    let left: Vec<_> = having(State::NoVolume)
        .map(|one| format!("{} of {}", one.volume, one.claim))
        .collect();
    let import = |state| {
        format!(
            "`two-node-ha claims import {}`",
            having(state).next().map_or("", |one| &one.claim)
        )
    };
    let found = [
        raise_for(
            Kind::warning("claim-restore-unfinished", "A restore has not finished"),
            "claims are being restored, or that was interrupted",
            &Vec::from_iter(restoring.iter().map(|one| one.claim.clone())),
            "run the same `two-node-ha restore` or `two-node-ha snapshots rollback` again, on the voter; `two-node-ha restore --cancel` gives up",
        ),
        raise_for(
            Kind::warning("claim-full", "A claim is refused, full or lost"),
            "claims use over 95 % of their bytes or files",
            &full,
            "`two-node-ha claims list` shows which. Both grow with spec.resources.requests.storage: `kubectl edit pvc`",
        ),
        raise_for(
            Kind::warning("claim-without-data", "A claim is refused, full or lost"),
            "claims have no data, and their pods do not start",
            &name(State::NoData),
            &format!(
                "{} adopts a directory of that name, and `two-node-ha restore` lists the backups. To begin empty, delete the claim and make it again",
                import(State::NoData)
            ),
        ),
        raise_for(
            Kind::warning("data-without-claim", "A claim is refused, full or lost"),
            "the storage keeps data that has no PersistentVolume",
            &left,
            &format!(
                "{} gives it to the claim of that name. If it is not needed, delete its directory in {root}",
                import(State::NoVolume)
            ),
        ),
        raise_for(
            Kind::warning("import-unfinished", "The import has not finished"),
            "an import is under way, or was interrupted",
            &name(State::Importing),
            &format!(
                "{} goes on, and with --cancel gives it up",
                import(State::Importing)
            ),
        ),
    ];
    found.into_iter().flatten().collect()
}

pub fn check_exports(survey: &Survey) -> Option<Condition> {
    let all = survey.list_exporting();
    let (claim, staging) = all.first()?;
    let command = format!("two-node-ha claims export {}", claim.full_name());
    raise_for(
        Kind::warning("export-unfinished", "The export has not finished"),
        "an export is under way, or was interrupted",
        &Vec::from_iter(all.iter().map(|(claim, _)| claim.full_name())),
        &printable(&format!(
            "`{command} --class {}` goes on, and `{command} --cancel` gives it up",
            staging.class
        )),
    )
}

pub fn check_unreplicated(survey: &Survey, storage: &Storage) -> Option<Condition> {
    let claims = survey.list_unreplicated(Some(storage));
    let (namespace, name) = claims.first()?.split_once('/')?;
    raise_for(
        Kind::warning("claim-unreplicated", "A claim is not replicated"),
        "claims in use are on one node's own disk, and in no backup",
        &claims,
        &printable(&format!(
            "`two-node-ha claims import {namespace}/{name}` moves it onto the storage. If its data may be lost: \
             `kubectl annotate pvc -n {namespace} {name} two-node-ha/unreplicated=true`"
        )),
    )
}

/// Since when each pod with a claim has had a node and no ready container, by its uid.
#[derive(Debug, Default)]
pub struct Unready(BTreeMap<String, Instant>);

impl Unready {
    pub fn update(&mut self, pods: &[&ClaimUser], now: Instant) -> Option<Condition> {
        let (before, mut late) = (std::mem::take(&mut self.0), Vec::new());
        for pod in pods
            .iter()
            .filter(|pod| !pod.has_ready_container() && !pod.is_terminating())
        {
            let since = before.get(pod.uid()).copied().unwrap_or(now);
            self.0.insert(pod.uid().into(), since);
            late.extend((now >= since + STARTING).then(|| pod.explain()));
        }
        raise_for(
            Kind::warning("claim-pods-down", "Pods with claims are not ready"),
            "pods with claims have had no ready container for minutes",
            &late,
            "`kubectl describe pod` and `kubectl logs` say why",
        )
    }
}

/// Since when each pod with a claim has had no node, by its uid.
#[derive(Debug, Default)]
pub struct Unscheduled(BTreeMap<String, Instant>);

impl Unscheduled {
    /// Returns those that have waited too long.
    pub fn update(&mut self, survey: &Survey, entries: &[Entry], now: Instant) -> Vec<String> {
        let volumes: BTreeSet<_> = entries.iter().map(|one| &one.volume).collect();
        let claims = survey
            .claims
            .iter()
            .filter(|claim| claim.waits || volumes.contains(&claim.volume));
        let (before, mut late) = (std::mem::take(&mut self.0), Vec::new());
        for pod in survey
            .list_users(claims)
            .into_iter()
            .filter(|pod| pod.waits_for_node())
        {
            let since = before.get(pod.uid()).copied().unwrap_or(now);
            self.0.insert(pod.uid().into(), since);
            late.extend((now >= since + SCHEDULING).then(|| pod.name()));
        }
        late
    }
}
