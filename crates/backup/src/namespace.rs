//! What one namespace lacks of a backup, and the order in which it is written while Kubernetes runs.
//!
//! Most objects go straight into the datastore, and so keep their uids, by which owners and volumes know them, and their
//! status, by which a Job that has finished does not run again. Owners come before what they own, or the garbage collector
//! would delete that. The namespace itself comes last: until then the API server lets no controller create anything there,
//! such as an empty claim or a new password.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use crate::file::{self, Contents};
use crate::keys::{Cursor, Entry, KeyStore, VOLUMES, is_of_this_cluster};
use crate::objects::{self, Head, field, fields, find, text};
use crate::restore::is_exchanged;
use crate::{Error, Weight};

/// What becomes of an object of the backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    /// It is written into the datastore, after all with a smaller number.
    Write(usize),
    /// The API server creates it afterwards: it has to give a Service its addresses, and a pod a new life.
    Create,
    /// An object of its name is there, and stays as it is.
    Exists,
    /// It is not restored, for this reason.
    LeftOut(&'static str),
}

/// One object.
#[derive(Debug, Clone)]
pub struct Item {
    /// Such as `secrets` or `widgets.example.org`.
    pub resource: String,
    /// Its name.
    pub name: String,
    /// Its key.
    pub key: Vec<u8>,
    /// What is to be written.
    pub value: Vec<u8>,
    /// What becomes of it.
    pub fate: Fate,
    head: Option<Head>,
}

impl Item {
    /// Whether it is there afterwards as it is in the backup.
    #[must_use]
    pub fn is_added(&self) -> bool {
        matches!(self.fate, Fate::Write(_) | Fate::Create)
    }

    /// The PersistentVolume that a claim names.
    #[must_use]
    pub fn read_volume(&self) -> Option<&str> {
        text(&self.value, &[2, 3]).filter(|name| self.resource == CLAIMS && !name.is_empty())
    }
}

/// What a restore of one namespace would do.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The backup, which was read to its end and is sound.
    pub backup: Contents,
    /// The namespace, its objects but those that controllers make again, and the volumes of its claims.
    pub items: Vec<Item>,
    /// The names of the pods that were ready, by the uid of a controller that is added.
    pub pods: BTreeMap<String, Vec<String>>,
}

impl Plan {
    /// The size of what is added.
    #[must_use]
    pub fn weigh(&self) -> Weight {
        let mut weight = Weight::default();
        self.items
            .iter()
            .filter(|one| one.is_added())
            .for_each(|one| weight.add(&one.key, &one.value));
        weight
    }
}

/// What the caller knows of the running cluster.
#[derive(Clone, Copy)]
pub struct Cluster<'a> {
    /// Its datastore.
    pub store: &'a dyn KeyStore,
    /// Whether its API server has this kind in this `apiVersion`.
    pub serves: &'a dyn Fn(&str, &str) -> Result<bool, Error>,
    /// The names of the complete directories on the storage.
    pub directories: &'a [String],
}

const CLAIMS: &str = "persistentvolumeclaims";
const NAMESPACES: &str = "namespaces";
/// So many owners of owners are followed.
const DEPTH: usize = 16;

/// What the datastore has now.
#[derive(Default)]
struct Present {
    /// The namespace's own, and the volumes.
    keys: BTreeSet<Vec<u8>>,
    /// Those of them that are being deleted.
    ending: BTreeSet<Vec<u8>>,
    uids: BTreeSet<String>,
    /// The providers and keys with which values are encrypted.
    ciphers: BTreeSet<Vec<u8>>,
}

/// The resource and the name in the key of the namespace, of one of its objects, or of a volume.
fn locate(key: &[u8], namespace: &str) -> Option<(String, String)> {
    let parts = Vec::from_iter(
        std::str::from_utf8(key)
            .ok()?
            .strip_prefix("/registry/")?
            .split('/'),
    );
    let (resource, own, name) = match parts[..] {
        ["persistentvolumes", name] => ("persistentvolumes".into(), namespace, name),
        [NAMESPACES, name] => (NAMESPACES.into(), name, name),
        ["services", "specs", own, name] => ("services".into(), own, name),
        ["services", "endpoints", own, name] => ("endpoints".into(), own, name),
        [group, resource, own, name] if group.contains('.') => {
            (format!("{resource}.{group}"), own, name)
        }
        [resource, own, name] if !resource.contains('.') => (resource.into(), own, name),
        _ => return None,
    };
    (own == namespace).then(|| (resource, name.into()))
}

/// Such as `k8s:enc:aescbc:v1:key1`.
fn read_cipher(value: &[u8]) -> Option<Vec<u8>> {
    objects::is_encrypted(value)
        .then(|| Vec::from_iter(value.split(|byte| *byte == b':').take(5)).join(&b':'))
}

/// Checks a backup, and compares one namespace with the datastore. Nothing is written.
pub fn plan(backup: impl Read, namespace: &str, cluster: Cluster<'_>) -> Result<Plan, Error> {
    let mut items = Vec::new();
    let backup = file::read(backup, |Entry { key, value, .. }| {
        if let Some((resource, name)) =
            locate(&key, namespace).filter(|_| !is_of_this_cluster(&key))
        {
            items.push(Item {
                resource,
                name,
                key,
                head: Head::read(&value),
                value,
                fate: Fate::Create,
            });
        }
        Ok(())
    })?;
    items.retain(|one| one.head.as_ref().is_none_or(|head| !head.is_terminating));
    if items.iter().all(|one| one.resource != NAMESPACES) {
        return Err(Error::Namespace(
            "the backup does not have it, or has it as being deleted. `two-node-ha restore` lists the earlier ones",
        ));
    }
    let (present, is_same_cluster) = read_present(cluster.store, namespace, &backup)?;
    let has_namespace = items
        .iter()
        .any(|one| one.resource == NAMESPACES && present.keys.contains(&one.key));
    let ready = list_ready_pods(&items);
    let selecting = BTreeSet::from_iter(
        (items
            .iter()
            .filter(|one| one.resource == "services" && find(&one.value, &[2, 2]).is_some()))
        .map(|one| one.name.clone()),
    );
    items.retain(|one| !is_made_again(one, &selecting, has_namespace.then_some(&present.uids)));
    let (mut volumes, mut items): (Vec<_>, Vec<_>) = items
        .into_iter()
        .partition(|one| one.key.starts_with(VOLUMES));

    for one in &mut items {
        one.fate = match (&one.head, read_cipher(&one.value)) {
            _ if present.ending.contains(&one.key) => {
                Fate::LeftOut("Kubernetes is still deleting it: run this again once it is gone")
            }
            (Some(head), _)
                if one.resource == CLAIMS
                    && present.keys.contains(&one.key)
                    && !present.uids.contains(&head.uid) =>
            {
                Fate::LeftOut(
                    "it was created anew, with other data: `two-node-ha claims list` shows if the old is left, and --claim has the backup's",
                )
            }
            _ if present.keys.contains(&one.key) => Fate::Exists,
            // One value that the API server cannot read fails every list of its kind, in all namespaces.
            (_, Some(cipher))
                if is_same_cluster
                    && present.ciphers.contains(&cipher)
                    && one.resource != "pods" =>
            {
                Fate::Write(0)
            }
            (None, _) => Fate::LeftOut(
                "it is encrypted by a key that no present object has, or cannot be read",
            ),
            (Some(head), _) if !(cluster.serves)(&head.api_version, &head.kind)? => Fate::LeftOut(
                "the API server lacks its kind in that version: install its CustomResourceDefinition first",
            ),
            _ if ["services", "pods"].contains(&&*one.resource) => Fate::Create,
            _ => Fate::Write(0),
        };
    }
    order(&mut items, &present.uids);
    let claims = BTreeSet::from_iter(
        items
            .iter()
            .filter(|one| one.resource == CLAIMS)
            .filter_map(|one| {
                one.head
                    .as_ref()
                    .map(|head| &*head.uid)
                    .filter(|uid| one.is_added() || present.uids.contains(*uid))
            }),
    );
    volumes
        .retain(|one| objects::read_claim_uid(&one.value).is_some_and(|uid| claims.contains(uid)));
    for one in &mut volumes {
        let is_deleted = objects::is_on_storage(&one.value) == Some(false)
            && text(&one.value, &[2, 5]) == Some("Delete");
        one.fate = match present.keys.contains(&one.key) {
            true => Fate::Exists,
            false if is_exchanged(&one.key, &one.value, None, cluster.directories) => {
                Fate::LeftOut(
                    "the storage has newer data of its claim: `two-node-ha claims import`",
                )
            }
            false if is_deleted => Fate::LeftOut(
                "it was not on the storage, and its data was deleted with it: to begin empty, `kubectl delete pvc`",
            ),
            // After its claim, without which it would be released, and its data deleted.
            false => Fate::Write(DEPTH + 2),
        };
    }
    items.append(&mut volumes);
    let added = BTreeSet::from_iter(
        items
            .iter()
            .filter(|one| one.is_added() || !has_namespace)
            .filter_map(|one| Some(&one.head.as_ref()?.uid)),
    );
    let pods = ready
        .into_iter()
        .filter(|(uid, _)| added.contains(uid))
        .collect();
    for one in items.iter_mut().filter(|one| one.resource == "pods") {
        one.value = prepare_pod(&one.value);
    }
    Ok(Plan {
        backup,
        items,
        pods,
    })
}

/// Also returns whether it is the backup's cluster.
fn read_present(
    store: &dyn KeyStore,
    namespace: &str,
    backup: &Contents,
) -> Result<(Present, bool), Error> {
    let (mut cursor, mut present, mut is_same) = (Cursor::new(store, 0), Present::default(), false);
    while let Some(Entry { key, value, .. }) = cursor.next_if(|_| true)? {
        let head = Head::read(&value);
        is_same |= key == objects::SYSTEM && objects::uid(&value) == backup.summary.uid;
        present.ciphers.extend(read_cipher(&value));
        if let Some((resource, _)) = locate(&key, namespace) {
            if resource == NAMESPACES && head.as_ref().is_some_and(|head| head.is_terminating) {
                return Err(Error::Namespace(
                    "Kubernetes is still deleting it. Run this again once `kubectl get namespace` lacks it",
                ));
            }
            present.ending.extend(
                head.as_ref()
                    .filter(|head| head.is_terminating)
                    .map(|_| key.clone()),
            );
            present.keys.insert(key);
        }
        present.uids.extend(
            head.filter(|head| !head.is_terminating)
                .map(|head| head.uid),
        );
    }
    Ok((present, is_same))
}

/// Whether it says only how things ran then. `living` has the uids of what has stayed in service since.
fn is_made_again(
    one: &Item,
    selecting: &BTreeSet<String>,
    living: Option<&BTreeSet<String>>,
) -> bool {
    let owners = one.head.as_ref().map_or(&[][..], |head| &head.owners);
    let controller = owners.iter().find(|owner| owner.is_controller);
    match &*one.resource {
        "leases" | "events" => true,
        "endpoints" => selecting.contains(&one.name),
        "pods" => {
            controller.is_some()
                || matches!(text(&one.value, &[3, 1]), Some("Succeeded" | "Failed"))
        }
        // Their controller has deleted them as old.
        "replicasets" | "jobs" | "controllerrevisions" => controller
            .zip(living)
            .is_some_and(|(owner, living)| living.contains(&owner.uid)),
        _ => {
            !owners.is_empty()
                && owners
                    .iter()
                    .all(|owner| ["Pod", "Service", "Endpoints"].contains(&&*owner.kind))
        }
    }
}

/// Numbers the writes. What would have no owner is left out: the garbage collector would delete it, and a claim's data with it.
fn order(items: &mut [Item], present: &BTreeSet<String>) {
    let (mut known, mut open) = (
        BTreeSet::new(),
        Vec::from_iter(items.iter_mut().filter(|one| one.is_added())),
    );
    for depth in 1..=DEPTH {
        let is_owned = |one: &&mut Item| {
            let is_there =
                |owner: &objects::Owner| known.contains(&owner.uid) || present.contains(&owner.uid);
            // The owners of an encrypted object are not known.
            one.head.as_ref().map_or(depth == DEPTH, |head| {
                head.owners.is_empty() || head.owners.iter().any(is_there)
            })
        };
        let (now, later): (Vec<_>, Vec<_>) = open.into_iter().partition(is_owned);
        for one in now.into_iter().filter(|one| one.fate != Fate::Create) {
            known.extend(one.head.iter().map(|head| head.uid.clone()));
            // In a namespace that exists, a controller begins at once, and has to find what it would otherwise make anew.
            let is_data = depth == 1
                && [CLAIMS, "secrets", "configmaps", "serviceaccounts"].contains(&&*one.resource);
            one.fate = Fate::Write(if one.resource == NAMESPACES {
                DEPTH + 3
            } else if is_data {
                0
            } else {
                depth
            });
        }
        open = later;
    }
    for one in open {
        one.fate = Fate::LeftOut("its owner is gone, or was created anew");
    }
}

fn list_ready_pods(items: &[Item]) -> BTreeMap<String, Vec<String>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for pod in items.iter().filter(|one| one.resource == "pods") {
        let mut conditions = fields(find(&pod.value, &[3]).unwrap_or_default(), 2);
        let is_ready =
            conditions.any(|one| field(one, 1) == Some(b"Ready") && field(one, 2) == Some(b"True"));
        let mut owners = pod.head.iter().flat_map(|head| &head.owners);
        if let Some(owner) =
            owners.find(|owner| is_ready && owner.is_controller && owner.kind != "Job")
        {
            all.entry(owner.uid.clone())
                .or_default()
                .push(pod.name.clone());
        }
    }
    all
}

/// No new pod has ephemeral containers. One with a claim is scheduled anew, since the storage may have moved.
fn prepare_pod(pod: &[u8]) -> Vec<u8> {
    let mut volumes = fields(find(pod, &[2]).unwrap_or_default(), 1);
    let has_claim = volumes.any(|volume| {
        field(volume, 2)
            .and_then(|source| field(source, 10))
            .is_some()
    });
    let pod = objects::remove(pod, &[2, 34]);
    if has_claim {
        objects::remove(&pod, &[2, 10])
    } else {
        pod
    }
}
