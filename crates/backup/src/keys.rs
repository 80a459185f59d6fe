//! The interface to a datastore, and its keys one after the other.

use std::collections::VecDeque;

use crate::Error;

/// The first key of a backup: all keys of Kubernetes begin with a slash.
pub const FIRST: &[u8] = b"/";
/// The first key behind them.
pub const END: &[u8] = b"0";
/// k8s-dqlite's own key, which says nothing about the cluster. The agent's probe writes it.
pub const HEALTH: &[u8] = b"/registry/health";

/// How the key of a PersistentVolume begins.
pub(crate) const VOLUMES: &[u8] = b"/registry/persistentvolumes/";

/// Whether a restore leaves this key as it is. It says something of this cluster, whose source is outside the datastore.
pub(crate) fn is_of_this_cluster(key: &[u8]) -> bool {
    const KEYS: [&[u8]; 3] = [
        // k8sd signs it, and sets each kubelet's DNS address, domain and cloud provider by it.
        b"/registry/configmaps/kube-system/k8sd-config",
        // The API server adds its authorities to those that it finds there, and other servers trust them all.
        b"/registry/configmaps/kube-system/extension-apiserver-authentication",
        b"/registry/apiextensions.k8s.io/customresourcedefinitions/upgrades.k8sd.io",
    ];
    // An upgrade that seems to be under way lets no node join, and holds k8sd's features back.
    KEYS.contains(&key) || key.starts_with(b"/registry/k8sd.io/upgrades/")
}

/// A key with its value: etcd's `mvccpb.KeyValue`, with the fields that are used.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Entry {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The revision of its last change.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The value.
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    /// Not 0 if the key expires.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

impl Entry {
    /// Whether the key is backed up and restored. Those that expire (Events, the API servers' endpoints) are not: they
    /// would stay for ever.
    pub(crate) fn lasts(&self) -> bool {
        self.lease == 0 && self.key != HEALTH
    }
}

/// Some keys, in ascending order.
#[derive(Debug, Clone, Default)]
pub struct Page {
    /// The keys.
    pub entries: Vec<Entry>,
    /// In the page that begins at [`FIRST`]: how many keys there are altogether.
    pub count: i64,
    /// Whether there are keys after these.
    pub more: bool,
}

/// A write, which fails unless the key has this `revision`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Vec<u8>,
    /// 0 for a key that does not exist.
    pub revision: i64,
    /// `None` deletes the key.
    pub value: Option<Vec<u8>>,
}

/// A running datastore.
pub trait KeyStore {
    /// A revision that has every write that was acknowledged before the call.
    fn revision(&self) -> Result<i64, String>;

    /// The keys that begin at `from` and end before [`END`], as they were at a revision; at 0 as they are.
    fn page(&self, from: &[u8], revision: i64) -> Result<Page, String>;

    /// Makes these changes in any order. After an error some of them may be made.
    fn change(&self, changes: Vec<Change>) -> Result<(), String>;
}

/// Reads all keys of a datastore.
pub(crate) struct Cursor<'a> {
    store: &'a dyn KeyStore,
    revision: i64,
    page: VecDeque<Entry>,
    /// The least key that has not been read.
    from: Vec<u8>,
    more: bool,
    /// How many keys the first page has announced that have not come yet.
    due: Option<i64>,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(store: &'a dyn KeyStore, revision: i64) -> Self {
        Self {
            store,
            revision,
            page: VecDeque::new(),
            from: FIRST.to_vec(),
            more: true,
            due: None,
        }
    }

    /// The next key, if there is one and it is wanted.
    pub(crate) fn next_if(
        &mut self,
        wanted: impl FnOnce(&[u8]) -> bool,
    ) -> Result<Option<Entry>, Error> {
        if self.page.is_empty() && self.more {
            self.turn().map_err(Error::Datastore)?;
        }
        Ok(match self.page.front() {
            Some(next) if wanted(&next.key) => self.page.pop_front(),
            _ => None,
        })
    }

    /// Reads the next page. A datastore that pages wrongly must not cause a backup with a gap.
    fn turn(&mut self) -> Result<(), String> {
        let page = self.store.page(&self.from, self.revision)?;
        if page.more && page.entries.is_empty() {
            return Err("it announces more keys, and lists none".into());
        }
        let due = self.due.get_or_insert(page.count);
        for entry in &page.entries {
            if entry.key < self.from {
                return Err("it does not list its keys in their order".into());
            }
            self.from = [&entry.key[..], &[0]].concat();
            *due -= 1;
        }
        // At revision 0, others may write between two pages.
        if !page.more && self.revision != 0 && *due != 0 {
            return Err(format!("its list and its count of keys differ by {due}"));
        }
        (self.page, self.more) = (page.entries.into(), page.more);
        Ok(())
    }
}
