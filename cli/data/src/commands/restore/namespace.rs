//! `two-node-ha restore --namespace`: adds what one namespace lacks, while Kubernetes runs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use two_node_ha_backup::namespace::{self, Cluster, Fate, Item, Plan};
use two_node_ha_backup::{Change, KeyStore as _, objects};
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_host::snap::installed::Installed;
use two_node_ha_host::store::hold;
use two_node_ha_host::wait;
use two_node_ha_kube::claim_user::ClaimUser;
use two_node_ha_kube::{Api, ApiError, KubeClient, claim, list_kinds};
use two_node_ha_planner::claims::backup::Mode;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::printable::printable;
use two_node_ha_procedures::pair::lock_and_ask_peer;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::fill::Filling;
use two_node_ha_site::Site;
use two_node_ha_site::backup::file::describe;
use two_node_ha_site::backup::repository::is_mounted;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::table::table;
use two_node_ha_site::workloads::claim_pods::ClaimPods;
use two_node_ha_site::workloads::followers;
use two_node_ha_site::workloads::followers::Followers;

use super::args::Args;
use super::claims::{Error, Restore, Wanted};
use super::datastore::versions;
use super::work::Source;
use super::{target, way};

/// The bytes of one batch of writes.
const BATCH: usize = 2 << 20;

fn refuse(why: impl std::fmt::Display) -> String {
    format!("nothing was done: {why}")
}

/// `files` are the namespace's claims in a backup of the repository.
pub fn run(
    args: &Args,
    site: &Site,
    (name, source): (&str, &Source<'_>),
    files: Option<(Vec<Wanted<'_>>, &Filling<'_>)>,
) -> Result<(), Failure> {
    let storage = site.config.storage.as_ref();
    if storage.is_some_and(|own| !is_mounted(site, &own.volume)) {
        return Err(refuse("the storage is not mounted here. Run this on the voter").into());
    } else if hold::mark(&site.paths)?.is_some() {
        return Err(refuse(hold::WARNING).into());
    }
    let api = &KubeClient::new(&site.config, &site.paths)?;
    let order = &|order| {
        site.agent()
            .list_claims(order)
            .map_err(|why| Error::Refused(why.to_string()))
    };
    let look = || storage.map_or(Ok(Vec::new()), |_| order(ClaimsOrder::Look));
    let entries = look().map_err(refuse)?;
    let plan = compare(site, api, (name, source), &entries).map_err(refuse)?;
    outln!("{}: {}", source.name.display(), describe(&plan.backup));
    let snap = Installed::here(&site.runner, &site.config);
    if let Some(warning) = versions(
        plan.backup.manifest.origin.kubernetes.as_deref(),
        snap.as_ref().map(|snap| &*snap.version),
        &site.config,
    )? {
        errln!("warning: {warning}");
    }
    let (mut wanted, filling) =
        files.map_or((Vec::new(), None), |(all, filling)| (all, Some(filling)));
    let claims = claim::list(api).map_err(refuse)?;
    let has_data = |volume: &str| {
        entries
            .iter()
            .any(|one| one.volume == volume && one.content.is_some())
    };
    wanted.retain(|one| {
        let is_added = plan
            .items
            .iter()
            .any(|item| item.is_added() && item.read_volume() == Some(&one.saved.volume));
        (is_added || claims.iter().any(|own| own.volume == one.saved.volume))
            && !has_data(&one.saved.volume)
    });
    show(&plan, &wanted, &has_data);
    let target = target::look(site, false).map_err(refuse)?;
    if let Some(why) = target.sickness {
        return Err(refuse(format!("{why}. See `two-node-ha status`")).into());
    }
    way::require_fit(&plan.weigh(), &target.limits, &site.config).map_err(refuse)?;
    if storage.is_none() && !wanted.is_empty() {
        return Err(refuse("its claims need [storage]: see two-node-ha-storage(7)").into());
    } else if args.options.dry_run {
        return Ok(());
    }
    if plan.items.iter().any(Item::is_added) || !wanted.is_empty() {
        confirmed(args.options.yes, "Do this?", "nothing was done")?;
    }
    let _lock = lock_and_ask_peer(site)?;
    let pods = ClaimPods {
        api,
        within: Duration::from_secs(args.timeout),
    };
    let fill = &|saved: &_, data: &_| filling.map_or(Ok(()), |filling| filling.fill(saved, data));
    let restore = storage
        .filter(|_| !wanted.is_empty())
        .map(|storage| Restore {
            storage,
            pods,
            order,
            fill,
            wanted: &wanted,
            is_all: false,
        });
    let unfinished = |why: String| {
        format!(
            "{why}\nThe namespace is not restored yet. Nothing is lost: run the same command again"
        )
    };
    restore
        .iter()
        .try_for_each(Restore::fetch)
        .map_err(|why| unfinished(why.to_string()))?;
    // The question and the files may have taken long.
    let mut plan = compare(site, api, (name, source), &entries).map_err(unfinished)?;
    write(&Keys::new(&site.paths, &site.config), &mut plan).map_err(unfinished)?;
    let mut lacking = Vec::from_iter(plan.items.iter().filter_map(|one| match one.fate {
        Fate::LeftOut(why) => Some(format!("{} ({why})", name_item(one))),
        _ => None,
    }));
    for one in plan.items.iter().filter(|one| one.fate == Fate::Create) {
        let path = format!("/api/v1/namespaces/{name}/{}", one.resource);
        if let Err(why) = create(one, &|value| api.create_stored(&path, value)) {
            lacking.push(format!("{} ({why})", name_item(one)));
        }
    }
    restore
        .iter()
        .try_for_each(|restore| restore.replace().map(drop))
        .map_err(|why| unfinished(why.to_string()))?;
    let own = Vec::from_iter(
        claim::list(api)
            .map_err(|why| unfinished(why.to_string()))?
            .into_iter()
            .filter(|one| one.namespace == name),
    );
    for entry in look()
        .map_err(|why| unfinished(why.to_string()))?
        .into_iter()
        .filter(|one| one.state == State::NoData)
    {
        match own.iter().find(|one| one.full_name() == entry.claim) {
            Some(one) if one.backup == Some(Mode::Off) => super::claims::begin_empty(order, &entry)
                .map_err(|why| unfinished(why.to_string()))?,
            Some(_) => lacking.push(format!(
                "the data of {} (`two-node-ha status` says what to do)",
                entry.claim
            )),
            None => {}
        }
    }
    if !lacking.is_empty() {
        return Err(format!(
            "the namespace is restored, but NOT: {}",
            printable(&lacking.join(", "))
        )
        .into());
    }
    let late = |why: String| format!("the objects and the data are restored, but {why}");
    for one in own.iter().filter(|one| {
        plan.items
            .iter()
            .any(|item| item.is_added() && item.read_volume() == Some(&one.volume))
    }) {
        pods.start(one, Vec::new())
            .map_err(|why| late(why.to_string()))?;
    }
    match Followers::expect_named(plan.pods).wait(
        api,
        wait::deadline(pods.within),
        ClaimUser::is_ready,
    ) {
        Err(followers::Error::Down(which)) => {
            return Err(late(format!(
                "pods do NOT run: {which}. `kubectl describe pod` says more"
            ))
            .into());
        }
        done => done?,
    }
    outln!(
        "the namespace {name} has all objects of the backup, and the pods of the added controllers are ready"
    );
    Ok(())
}

fn compare(
    site: &Site,
    api: &dyn Api,
    (name, source): (&str, &Source<'_>),
    entries: &[Entry],
) -> Result<Plan, String> {
    let kinds = RefCell::new(BTreeMap::new());
    let serves = &|version: &str, kind: &str| {
        let mut kinds = kinds.borrow_mut();
        if !kinds.contains_key(version) {
            let listed = list_kinds(api, version)
                .map_err(|why| two_node_ha_backup::Error::Datastore(why.to_string()))?;
            kinds.insert(version.to_owned(), listed);
        }
        Ok(kinds[version].iter().any(|one| one == kind))
    };
    let complete = entries
        .iter()
        .filter(|one| one.content.is_some() && one.state != State::Importing);
    let directories = &Vec::from_iter(complete.map(|one| one.volume.clone()));
    let store = &Keys::new(&site.paths, &site.config);
    source.read(|file| {
        namespace::plan(
            file,
            name,
            Cluster {
                store,
                serves,
                directories,
            },
        )
    })
}

fn name_item(one: &Item) -> String {
    printable(&format!("{}/{}", one.resource, one.name)).into()
}

fn show(plan: &Plan, wanted: &[Wanted<'_>], has_data: &dyn Fn(&str) -> bool) {
    let rows = plan.items.iter().map(|one| {
        let data = match one.read_volume() {
            Some(volume) if wanted.iter().any(|own| own.saved.volume == volume) => {
                ", with the backup's files"
            }
            Some(volume) if has_data(volume) => ", with its data as it is on the storage",
            Some(_) => "; neither the storage nor this backup has its files",
            None => "",
        };
        let fate = match one.fate {
            Fate::Write(_) | Fate::Create => format!("is added{data}"),
            Fate::Exists => format!(
                "exists, and stays{}",
                if data.contains("backup's") { data } else { "" }
            ),
            Fate::LeftOut(why) => format!("is LEFT OUT: {why}"),
        };
        [name_item(one), fate]
    });
    out!("{}", table(["OBJECT", ""], rows));
    outln!(
        "Nothing is overwritten or deleted. To get an object as the backup has it, delete it first; for a claim's files, use --claim."
    );
}

/// Each write fails if its key has appeared meanwhile, as when a Deployment is quicker to make its ReplicaSet.
fn write(keys: &Keys, plan: &mut Plan) -> Result<(), String> {
    let mut rounds = BTreeMap::<_, Vec<_>>::new();
    for one in &plan.items {
        if let Fate::Write(round) = one.fate {
            rounds.entry(round).or_default().push(one);
        }
    }
    let add = |one: &&Item| Change {
        key: one.key.clone(),
        revision: 0,
        value: Some(one.value.clone()),
    };
    for round in rounds.into_values() {
        let largest = round.iter().map(|one| one.value.len()).max().unwrap_or(0);
        for batch in round.chunks(BATCH / (largest + 1) + 1) {
            if keys.change(batch.iter().map(add).collect()).is_ok() {
                continue;
            }
            for one in batch {
                let find = || {
                    keys.get(&one.key)
                        .map(|(there, _)| there.map(|there| there.value))
                };
                let written = keys.change(vec![add(one)]);
                let Some(there) = find()? else {
                    written?;
                    continue;
                };
                let [then, now] =
                    [&one.value, &there].map(|value| objects::read_uid(value).unwrap_or_default());
                match plan.pods.remove(&then) {
                    Some(pods) => drop(plan.pods.insert(now, pods)),
                    None if then == now => {}
                    None if one.read_volume().is_some() => {
                        return Err(format!("{} was created anew just now", name_item(one)));
                    }
                    None => errln!(
                        "warning: {} was created anew meanwhile, and stays so",
                        name_item(one)
                    ),
                }
            }
        }
    }
    Ok(())
}

/// A Service whose address or port another one has taken gets a new one.
fn create(one: &Item, send: &dyn Fn(&[u8]) -> Result<(), ApiError>) -> Result<(), ApiError> {
    let (mut value, mut changes) = (one.value.clone(), Vec::new());
    loop {
        let error = match send(&value) {
            Ok(()) => break,
            Err(error) if error.status == Some(409) => return Ok(()),
            Err(error) => error,
        };
        let (next, what) = match error.status.filter(|_| one.resource == "services") {
            Some(422) if error.why.contains("spec.clusterIP") => {
                (objects::remove_addresses(&value), "address")
            }
            Some(422) if error.why.contains("odePort") => {
                (objects::remove_node_ports(&value), "NodePort")
            }
            _ => return Err(error),
        };
        if std::mem::replace(&mut value, next) == value {
            return Err(error);
        }
        changes.push(what);
    }
    for what in changes {
        errln!(
            "warning: {} has a new {what}, since its old one is not free",
            name_item(one)
        );
    }
    Ok(())
}
