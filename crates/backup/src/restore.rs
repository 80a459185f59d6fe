//! The differences between a backup and a datastore, and the writes that remove them.

use std::collections::BTreeMap;
use std::io::Read;

use serde::Serialize;

use crate::Error;
use crate::file::{self, Contents};
use crate::keys::{Change, Cursor, Entry, KeyStore, VOLUMES, is_of_this_cluster};
use crate::objects::{is_on_storage, read_claim_uid};
use crate::summary::Weight;

/// The datastore gets so many writes at once, or so many bytes, so that it can sync them together.
const BATCH: (usize, usize) = (1024, 2 << 20);
/// A plan names at most so many kinds of objects. Further ones are counted together.
const KINDS: usize = 500;

/// Numbers of keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Only in the backup.
    pub add: u64,
    /// In both, with different values.
    pub change: u64,
    /// Only in the datastore.
    pub delete: u64,
}

/// What a restore would do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The backup, which was read to its end and is sound.
    pub backup: Contents,
    /// The differences by kind of object, such as `pods`. The names are text from elsewhere.
    pub kinds: BTreeMap<String, Counts>,
    /// What would be written.
    #[serde(skip)]
    pub weight: Weight,
}

/// Checks a backup, and compares it with the datastore. Nothing is written. `directories` are the names of the complete
/// directories on the storage, as far as they are known.
pub fn plan(
    backup: impl Read,
    store: &dyn KeyStore,
    directories: &[String],
) -> Result<Plan, Error> {
    let mut kinds = BTreeMap::<String, Counts>::new();
    let mut weight = Weight::default();
    let backup = differences(backup, store, directories, |change| {
        weight.add(&change.key, change.value.as_deref().unwrap_or_default());
        let kind = Some(kind(&change.key));
        let kind = kind.filter(|kind| kinds.len() < KINDS || kinds.contains_key(kind));
        let counts = kinds.entry(kind.unwrap_or("others".into())).or_default();
        match (&change.value, change.revision) {
            (None, _) => counts.delete += 1,
            (Some(_), 0) => counts.add += 1,
            (Some(_), _) => counts.change += 1,
        }
        Ok(())
    })?;
    Ok(Plan {
        backup,
        kinds,
        weight,
    })
}

/// Makes the datastore equal to a backup that [`plan`] has checked. Nobody else may write meanwhile. After an error,
/// another call does the rest. `progress` gets the number of writes so far before each further batch, which it may refuse.
pub fn restore(
    backup: impl Read,
    store: &dyn KeyStore,
    directories: &[String],
    progress: &mut dyn FnMut(u64) -> Result<(), String>,
) -> Result<(), Error> {
    let (mut batch, mut bytes, mut done) = (Vec::new(), 0, 0);
    let mut send = |batch: Vec<Change>| {
        if done > 0 && !batch.is_empty() {
            progress(done).map_err(Error::Datastore)?;
        }
        done += batch.len() as u64;
        store.change(batch).map_err(Error::Datastore)
    };
    differences(backup, store, directories, |change| {
        bytes += change.value.as_ref().map_or(0, Vec::len);
        batch.push(change);
        if batch.len() < BATCH.0 && bytes < BATCH.1 {
            return Ok(());
        }
        bytes = 0;
        send(std::mem::take(&mut batch))
    })?;
    send(batch)
}

/// Merges both lists of keys. A change concerns only keys that the cursor has passed, so it may be made at once.
fn differences(
    backup: impl Read,
    store: &dyn KeyStore,
    directories: &[String],
    mut each: impl FnMut(Change) -> Result<(), Error>,
) -> Result<Contents, Error> {
    let mut cursor = Cursor::new(store, 0);
    let contents = file::read(backup, |wanted| {
        delete(&mut cursor, |key| key < &wanted.key[..], &mut each)?;
        let there = cursor.next_if(|key| key == wanted.key)?;
        let is_right = |there: &Entry| there.value == wanted.value && there.lasts();
        let is_older = is_exchanged(&wanted.key, &wanted.value, there.as_ref(), directories);
        if there.as_ref().is_some_and(is_right) || is_of_this_cluster(&wanted.key) || is_older {
            return Ok(());
        }
        each(Change {
            key: wanted.key,
            revision: there.map_or(0, |there| there.revision),
            value: Some(wanted.value),
        })
    })?;
    delete(&mut cursor, |_| true, &mut each)?;
    Ok(contents)
}

/// Whether this is a PersistentVolume whose claim has since been imported or exported, and has another of the same name. Its
/// pods would start on the old data. So the present volume stays; if there is none, an imported claim waits for `claims import`.
pub(crate) fn is_exchanged(
    key: &[u8],
    value: &[u8],
    there: Option<&Entry>,
    directories: &[String],
) -> bool {
    let found = (key.strip_prefix(VOLUMES)).and_then(|name| Some((name, is_on_storage(value)?)));
    found.is_some_and(|(name, was_on_storage)| match there {
        Some(now) => {
            is_on_storage(&now.value) == Some(!was_on_storage)
                && read_claim_uid(&now.value) == read_claim_uid(value)
        }
        None => !was_on_storage && directories.iter().any(|one| one.as_bytes() == name),
    })
}

/// Deletes the next keys, as long as the backup `lacks` them.
fn delete(
    cursor: &mut Cursor<'_>,
    lacks: impl Fn(&[u8]) -> bool,
    each: &mut impl FnMut(Change) -> Result<(), Error>,
) -> Result<(), Error> {
    while let Some(there) = cursor.next_if(&lacks)? {
        // The volume that an import has saved is the only record of the old data.
        let is_saved =
            there.key.starts_with(VOLUMES) && read_claim_uid(&there.value) == Some("imported");
        if there.lasts() && !is_of_this_cluster(&there.key) && !is_saved {
            each(Change {
                key: there.key,
                revision: there.revision,
                value: None,
            })?;
        }
    }
    Ok(())
}

/// The kind of object in a key such as `/registry/pods/default/web`, or `/registry/GROUP/KIND/…`.
fn kind(key: &[u8]) -> String {
    let key = String::from_utf8_lossy(key);
    let rest = key.strip_prefix("/registry").unwrap_or(&key);
    let mut parts = rest.split('/').skip(1);
    match (parts.next().unwrap_or_default(), parts.next()) {
        ("minions", _) => "nodes".into(),
        ("services", Some("endpoints")) => "endpoints".into(),
        (group, Some(kind)) if group.contains('.') => format!("{kind}.{group}"),
        (kind, _) => kind.into(),
    }
}
