//! Backups of a datastore in memory, each tested by restoring it. The lab does the same with real datastores.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};

use proptest::prelude::*;
use proptest::test_runner::Config;
use two_node_ha_backup::{
    Change, Counts, Entry, Error, KeyStore, Origin, Page, Summary, plan, read, restore, write,
};

pub type Values = BTreeMap<Vec<u8>, Vec<u8>>;
type Hook = Box<dyn Fn(&Store, &mut Page)>;

/// A datastore with all its revisions, and pages of three keys.
#[derive(Default)]
pub struct Store {
    /// Each write: an entry, and whether it is a deletion. Its revision is its position, from 1 on.
    log: RefCell<Vec<(Entry, bool)>>,
    /// So many writes succeed.
    writes_left: Cell<Option<usize>>,
    after_page: Option<Hook>,
}

impl Store {
    pub fn of(values: &Values) -> Self {
        let store = Self::default();
        for (key, value) in values {
            store.put(key, Some(value), 0);
        }
        store
    }

    fn put(&self, key: &[u8], value: Option<&[u8]>, lease: i64) {
        let mut log = self.log.borrow_mut();
        let entry = Entry {
            key: key.to_vec(),
            revision: log.len() as i64 + 1,
            value: value.unwrap_or_default().to_vec(),
            lease,
        };
        log.push((entry, value.is_none()));
    }

    fn at(&self, revision: i64) -> BTreeMap<Vec<u8>, Entry> {
        let mut all = BTreeMap::new();
        for (entry, deleted) in self.log.borrow().iter() {
            match deleted {
                _ if revision != 0 && entry.revision > revision => break,
                true => all.remove(&entry.key),
                false => all.insert(entry.key.clone(), entry.clone()),
            };
        }
        all
    }

    pub fn values(&self) -> Values {
        let all = self.at(0).into_iter();
        all.map(|(key, entry)| (key, entry.value)).collect()
    }
}

impl KeyStore for Store {
    fn revision(&self) -> Result<i64, String> {
        Ok(self.log.borrow().len() as i64)
    }

    fn page(&self, from: &[u8], revision: i64) -> Result<Page, String> {
        let rest = self.at(revision).split_off(from);
        let mut page = Page {
            count: rest.len() as i64,
            more: rest.len() > 3,
            entries: rest.into_values().take(3).collect(),
        };
        if let Some(hook) = &self.after_page {
            hook(self, &mut page);
        }
        Ok(page)
    }

    fn change(&self, changes: Vec<Change>) -> Result<(), String> {
        for change in changes.into_iter().rev() {
            if self.writes_left.get() == Some(0) {
                return Err("the power is cut".into());
            }
            self.writes_left.set(self.writes_left.get().map(|n| n - 1));
            let there = self.at(0).get(&change.key).map(|entry| entry.revision);
            assert_eq!(there.unwrap_or(0), change.revision);
            self.put(&change.key, change.value.as_deref(), 0);
        }
        Ok(())
    }
}

fn values(pairs: &[(&str, &str)]) -> Values {
    let pair = |(key, value): &(&str, &str)| (key.as_bytes().into(), value.as_bytes().into());
    pairs.iter().map(pair).collect()
}

fn sample() -> Values {
    values(&[
        ("/registry/cilium.io/ciliumnodes/haone", "{}"),
        ("/registry/minions/haone", "k8s\0node"),
        ("/registry/namespaces/shop", "k8s\0namespace"),
        ("/registry/pods/shop/web-0", "k8s\0pod 0"),
        ("/registry/pods/shop/web-1", "k8s\0pod 1"),
        ("/registry/secrets/shop/empty", ""),
        ("/registry/services/endpoints/shop/web", "k8s\0endpoints"),
    ])
}

pub fn backup(store: &Store) -> Result<Vec<u8>, Error> {
    let origin = Origin {
        cluster: "ha".into(),
        node: "haone".into(),
        time: 1_798_243_200,
        datastore: "etcd".into(),
        kubernetes: Some("v1.35.1".into()),
        token_keys: Vec::new(),
    };
    let mut file = Vec::new();
    let written = write(store, origin, b"# the configuration\n", &mut file)?;
    assert_eq!(read(&file[..], |_| Ok(())).unwrap(), written);
    Ok(file)
}

fn restored(file: &[u8]) -> Values {
    let empty = Store::default();
    restore(file, &empty, &[], &mut |_| Ok(())).unwrap();
    empty.values()
}

fn unpacked(file: &[u8]) -> Vec<u8> {
    let mut tar = Vec::new();
    let mut gzip = flate2::read::GzDecoder::new(file);
    gzip.read_to_end(&mut tar).unwrap();
    tar
}

fn packed(tar: &[u8]) -> Vec<u8> {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(tar).unwrap();
    gzip.finish().unwrap()
}

/// The sample's backup with one text in its archive replaced by another of the same length.
fn edited(from: &str, to: &str) -> Vec<u8> {
    let mut tar = unpacked(&backup(&Store::of(&sample())).unwrap());
    let mut places = tar.windows(from.len());
    let at = places.position(|text| text == from.as_bytes()).unwrap();
    tar[at..at + to.len()].copy_from_slice(to.as_bytes());
    packed(&tar)
}

fn refusal(file: &[u8]) -> String {
    read(file, |_| Ok(())).unwrap_err().to_string()
}

#[test]
fn a_backup_of_version_1_is_restored_and_is_what_this_program_writes() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/fixtures/v1/backup.tar.gz"
    );
    let now = backup(&Store::of(&sample())).unwrap();
    if std::env::var_os("UPDATE_GOLDEN").is_some() && !std::fs::exists(path).unwrap() {
        std::fs::write(path, &now).unwrap();
    }
    let fixture = std::fs::read(path).unwrap();
    assert_eq!(restored(&fixture), sample());
    assert_eq!(unpacked(&fixture), unpacked(&now));
}

#[test]
fn a_backup_says_which_cluster_it_is_from_and_what_its_largest_value_is() {
    let all = values(&[
        (
            "/registry/namespaces/kube-system",
            "k8s\0\n\0\x12\x08\n\x06\n\x01n\x2a\x017",
        ),
        (
            "/registry/services/specs/kube-system/coredns",
            "k8s\0\x12\x0c\x12\x0a\x1a\x0810.0.0.9",
        ),
        (
            "/registry/services/specs/default/kubernetes",
            "k8s\0\x12\x7fcut",
        ),
        (
            "/registry/secrets/shop/ci",
            "k8s\0\x12\x25\x1a\x23kubernetes.io/service-account-token",
        ),
        ("/registry/secrets/shop/large", &"k8s:enc:".repeat(100)),
        ("/registry/pods/shop/db-0", "k8s\0\x12\x05\n\x03\x2a\x018"),
    ]);
    let summary = read(&backup(&Store::of(&all)).unwrap()[..], |_| Ok(()))
        .unwrap()
        .summary;
    assert_eq!(
        serde_json::to_string(&summary).unwrap(),
        r#"{"uid":"7","dns_address":"10.0.0.9","api_address":null,"token_secrets":1,"encrypted":true}"#
    );
    assert_eq!(summary.weight.largest[0].1, b"/registry/secrets/shop/large");
    assert_eq!(summary.pods, [("shop/db-0".into(), "8".into())].into());
    assert_eq!(Summary::read(&Store::of(&all)).unwrap(), summary);
}

#[test]
fn a_file_that_takes_no_more_gives_no_backup() {
    let all: Values = (0..20).map(|n| (vec![b'/', n], vec![n; 1 << 20])).collect();
    let written = write(&Store::of(&all), Origin::default(), b"", &mut [0; 2000][..]);
    assert!(matches!(written, Err(Error::Writing(_))), "{written:?}");
}

#[test]
fn writes_during_a_backup_are_not_in_it() {
    let mut store = Store::of(&sample());
    store.after_page = Some(Box::new(|store, _| {
        store.put(b"/registry/pods/shop/web-0", None, 0);
        store.put(b"/registry/pods/shop/web-1", Some(b"later"), 0);
        store.put(b"/registry/zebras/new", Some(b"later"), 0);
    }));
    assert_eq!(restored(&backup(&store).unwrap()), sample());
}

#[test]
fn values_of_more_than_one_member_are_all_there() {
    let large = |n: u8| (vec![b'/', n], vec![n; 700 << 10]);
    let all: Values = (0..5).map(large).collect();
    assert!(restored(&backup(&Store::of(&all)).unwrap()) == all);
}

#[test]
fn keys_that_expire_are_neither_saved_nor_deleted() {
    let (old, new) = (Store::of(&sample()), Store::default());
    old.put(b"/registry/events/shop/old", Some(b"e"), 7);
    new.put(b"/registry/masterleases/192.0.2.1", Some(b"e"), 7);
    new.put(b"/registry/health", Some(b"e"), 0);
    let mut wanted = new.values();
    wanted.extend(sample());
    restore(&backup(&old).unwrap()[..], &new, &[], &mut |_| Ok(())).unwrap();
    assert_eq!(new.values(), wanted);
}

#[test]
fn a_datastore_that_pages_wrongly_gives_no_backup() {
    let faults: [(Hook, &str); 3] = [
        (Box::new(|_, page| page.more = false), "differ by 4"),
        (Box::new(|_, page| page.entries.reverse()), "order"),
        (Box::new(|_, page| page.entries.clear()), "lists none"),
    ];
    for (fault, words) in faults {
        let mut store = Store::of(&sample());
        store.after_page = Some(fault);
        let why = backup(&store).unwrap_err().to_string();
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn a_plan_counts_by_kind_and_writes_nothing() {
    let file = backup(&Store::of(&sample())).unwrap();
    let store = Store::of(&values(&[
        ("/registry/namespaces/shop", "k8s\0namespace"),
        ("/registry/pods/shop/web-1", "changed"),
        ("/registry/pods/shop/web-2", "new"),
    ]));
    let plan = plan(&file[..], &store, &[]).unwrap();
    assert_eq!((plan.backup.keys, store.revision()), (7, Ok(3)));
    let kinds: Vec<_> = plan.kinds.keys().collect();
    assert_eq!(
        kinds,
        [
            "ciliumnodes.cilium.io",
            "endpoints",
            "nodes",
            "pods",
            "secrets"
        ]
    );
    let each_once = Counts {
        add: 1,
        change: 1,
        delete: 1,
    };
    assert_eq!(plan.kinds["pods"], each_once);
}

#[test]
fn a_file_that_is_cut_off_or_has_a_bit_changed_is_refused_or_has_the_same_keys() {
    let file = backup(&Store::of(&sample())).unwrap();
    for length in 0..file.len() {
        assert!(read(&file[..length], |_| Ok(())).is_err(), "{length}");
    }
    for at in 0..file.len() {
        let mut changed = file.clone();
        changed[at] ^= 1 << (at % 8);
        // gzip's header has bytes without a meaning.
        if read(&changed[..], |_| Ok(())).is_ok() {
            assert_eq!(restored(&changed), sample(), "{at}");
        }
    }
}

#[test]
fn a_refusal_names_its_cause() {
    let mut huge = tar::Header::new_ustar();
    huge.set_size(1 << 32);
    huge.set_cksum();
    for (file, words) in [
        (edited("pod 1", "pod 2"), "its checksum is wrong"),
        (edited("shop/web-1", "shop/web-0"), "out of its place"),
        (
            edited("/registry/serv", "xregistry/serv"),
            "out of its place",
        ),
        (
            edited("\"format\": 1", "\"format\": 2"),
            "upgrade two-node-ha",
        ),
        (b"a snapshot of etcd".to_vec(), "it is not a file of"),
        (packed(&[0; 1024]), "does not begin with backup.json"),
        (packed(huge.as_bytes()), "more than 64 MiB"),
    ] {
        let why = refusal(&file);
        assert!(why.contains(words), "{words}: {why}");
    }
}

fn any_values() -> impl Strategy<Value = Values> {
    let key = "/[a\0/]{0,4}".prop_map(String::into_bytes);
    prop::collection::btree_map(key, prop::collection::vec(0..2_u8, 0..2), 0..70)
}

proptest! {
    #![proptest_config(Config { cases: 64, failure_persistence: None, ..Config::default() })]

    #[test]
    fn a_restore_that_is_cut_anywhere_is_finished_by_the_next_and_writes_only_what_differs(
        then in any_values(),
        now in any_values(),
        cut in 0..80_usize,
    ) {
        let (file, store) = (backup(&Store::of(&then)).unwrap(), Store::of(&now));
        let changed = then.iter().filter(|(key, value)| now.get(*key) != Some(value)).count();
        let differing = changed + now.keys().filter(|key| !then.contains_key(*key)).count();
        store.writes_left.set(Some(cut));
        prop_assert_eq!(restore(&file[..], &store, &[], &mut |_| Ok(())).is_ok(), cut >= differing);
        store.writes_left.set(None);
        restore(&file[..], &store, &[], &mut |_| Ok(())).unwrap();
        prop_assert_eq!(store.values(), then);
        prop_assert_eq!(store.log.borrow().len(), now.len() + differing);
        prop_assert!(plan(&file[..], &store, &[]).unwrap().kinds.is_empty());
    }
}

#[test]
fn what_the_snap_and_the_api_server_say_of_this_cluster_is_neither_changed_added_nor_deleted() {
    let settings = "/registry/configmaps/kube-system/k8sd-config";
    let (other, upgrade) = (
        "/registry/configmaps/kube-system/k8sd-config2",
        "/registry/k8sd.io/upgrades/then",
    );
    let file = backup(&Store::of(&values(&[
        (settings, "then"),
        (other, "then"),
        (upgrade, ""),
    ])))
    .unwrap();
    let mut now = values(&[
        (settings, "now"),
        (other, "now"),
        (
            "/registry/configmaps/kube-system/extension-apiserver-authentication",
            "",
        ),
        ("/registry/k8sd.io/upgrades/now", ""),
    ]);
    let store = Store::of(&now);
    restore(&file[..], &store, &[], &mut |_| Ok(())).unwrap();
    now.extend(values(&[(other, "then")]));
    assert_eq!(store.values(), now);
    assert!(plan(&file[..], &store, &[]).unwrap().kinds.is_empty());
}
