//! What has to be known of a backup's keys before anything is stopped for a restore.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Serialize;

use crate::keys::{Cursor, Entry, KeyStore};
use crate::{Error, objects};

/// So many of the largest writes are remembered.
const LARGEST: usize = 10;

/// What the keys of a cluster say of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// The uid of [`objects::SYSTEM`].
    pub uid: Option<String>,
    /// The address of [`objects::DNS`].
    pub dns_address: Option<IpAddr>,
    /// The address of [`objects::API`].
    pub api_address: Option<IpAddr>,
    /// How many Secrets have the token of a service account, of those that are not encrypted.
    pub token_secrets: u64,
    /// Whether the API server has encrypted a value.
    pub encrypted: bool,
    /// The uid of each pod, by `NAMESPACE/NAME`. That of an encrypted pod is empty.
    #[serde(skip)]
    pub pods: BTreeMap<String, String>,
    /// The size of all keys.
    #[serde(skip)]
    pub weight: Weight,
}

impl Summary {
    /// Reads all keys of a running datastore.
    pub fn read(store: &dyn KeyStore) -> Result<Self, Error> {
        let mut cursor = Cursor::new(store, store.revision().map_err(Error::Datastore)?);
        let mut summary = Self::default();
        while let Some(entry) = cursor.next_if(|_| true)? {
            summary.add(&entry);
        }
        Ok(summary)
    }

    /// Takes note of one more key.
    pub fn add(&mut self, Entry { key, value, .. }: &Entry) {
        match &key[..] {
            objects::SYSTEM => self.uid = objects::uid(value),
            objects::DNS => self.dns_address = objects::address(value),
            objects::API => self.api_address = objects::address(value),
            _ if key.starts_with(b"/registry/secrets/") => {
                self.token_secrets += u64::from(objects::is_token(value))
            }
            _ => {}
        }
        if let Some(name) = key.strip_prefix(b"/registry/pods/") {
            let uid = objects::uid(value).unwrap_or_default();
            self.pods.insert(String::from_utf8_lossy(name).into(), uid);
        }
        self.encrypted |= objects::is_encrypted(value);
        self.weight.add(key, value);
    }
}

/// The size of some writes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Weight {
    /// Their number.
    pub writes: u64,
    /// The bytes of their requests, which is about what they take in etcd's log.
    pub sent: u64,
    /// About what they take in a database.
    pub stored: u64,
    /// The largest requests with their keys, the largest first.
    pub largest: Vec<(u64, Vec<u8>)>,
}

impl Weight {
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) {
        // A request names its key twice.
        let request = (2 * key.len() + value.len()) as u64 + 48;
        // etcd fills a page of 4 KiB to nine tenths, and puts at least two keys into one leaf.
        let record = (key.len() + value.len()) as u64 + 56;
        let in_leaf = (3686 / record).max(2);
        self.writes += 1;
        self.sent += request;
        self.stored += (in_leaf * record).next_multiple_of(4096) / in_leaf;
        let place = self.largest.partition_point(|(other, _)| *other >= request);
        if place < LARGEST {
            self.largest.insert(place, (request, key.to_vec()));
            self.largest.truncate(LARGEST);
        }
    }
}
