//! What a restore makes of objects. The lab has those of a real API server.

use proptest::prelude::*;
use prost::encoding::bytes;
use serde_json::json;
use two_node_ha_backup::namespace::{self, Cluster, Fate};
use two_node_ha_backup::{Error, objects, restore};

use super::restored::{Store, Values, backup};

fn field(number: u32, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut all = Vec::new();
    bytes::encode(number, &content.as_ref().to_vec(), &mut all);
    all
}

/// Its uid is its `kind` with a suffix, and so is that of its controller.
fn object(uid: &str, owner: Option<&str>, spec: &[Vec<u8>]) -> Vec<u8> {
    let kind = |uid: &str| uid.split('-').next().unwrap().to_owned();
    let owner = owner.map(|uid| {
        field(
            13,
            [field(1, kind(uid)), field(4, uid), vec![6 << 3, 1]].concat(),
        )
    });
    let metadata = [field(5, uid), owner.unwrap_or_default()].concat();
    let ready = field(3, field(2, [field(1, "Ready"), field(2, "True")].concat()));
    let raw = [field(1, metadata), field(2, spec.concat()), ready].concat();
    [
        b"k8s\0".to_vec(),
        field(1, [field(1, "v1"), field(2, kind(uid))].concat()),
        field(2, raw),
    ]
    .concat()
}

fn volume(claim: &str, is_ours: bool) -> Vec<u8> {
    let affinity = field(
        9,
        if is_ours {
            "two-node-ha/storage"
        } else {
            "hostname"
        },
    );
    object(
        "PersistentVolume",
        None,
        &[field(4, field(4, claim)), field(5, "Delete"), affinity],
    )
}

fn keyed<const N: usize>(all: [(&str, Vec<u8>); N]) -> Values {
    all.into_iter()
        .map(|(key, value)| (format!("/registry/{key}").into(), value))
        .collect()
}

fn site() -> Values {
    let widget =
        json!({"apiVersion": "example.org/v1", "kind": "Widget", "metadata": {"uid": "Widget-1"}});
    keyed([
        (
            "namespaces/kube-system",
            object("Namespace-system", None, &[]),
        ),
        ("namespaces/docs", object("Namespace-1", None, &[])),
        ("namespaces/docs-2", object("Namespace-2", None, &[])),
        ("secrets/docs-2/other", object("Secret-2", None, &[])),
        ("example.org/docs/of-the-cluster", widget.to_string().into()),
        ("example.org/widgets/docs/db", widget.to_string().into()),
        ("deployments/docs/web", object("Deployment-1", None, &[])),
        (
            "replicasets/docs/web-1",
            object("ReplicaSet-1", Some("Deployment-1"), &[]),
        ),
        (
            "pods/docs/web-1-a",
            object("Pod-1", Some("ReplicaSet-1"), &[]),
        ),
        ("pods/docs/bare", object("Pod-2", None, &[])),
        (
            "services/specs/docs/web",
            object("Service-1", None, &[field(2, "app")]),
        ),
        (
            "services/endpoints/docs/web",
            object("Endpoints-1", None, &[]),
        ),
        (
            "endpointslices/docs/web-a",
            object("EndpointSlice-1", Some("Service-1"), &[]),
        ),
        ("secrets/docs/password", object("Secret-1", None, &[])),
        (
            "persistentvolumeclaims/docs/db",
            object("Claim-1", Some("Widget-1"), &[field(3, "own")]),
        ),
        ("persistentvolumes/own", volume("Claim-1", true)),
        ("persistentvolumes/other", volume("Claim-2", true)),
    ])
}

fn compare(then: &Values, now: &Values, directories: &[String]) -> Result<namespace::Plan, Error> {
    let cluster = Cluster {
        store: &Store::of(now),
        serves: &|_, kind| Ok(kind != "Unknown"),
        directories,
    };
    namespace::plan(&backup(&Store::of(then))?[..], "docs", cluster)
}

fn find_fate(then: &Values, now: &Values, resource: &str) -> Option<Fate> {
    let items = compare(then, now, &["imported".into()]).unwrap().items;
    items
        .into_iter()
        .find(|one| one.resource == resource)
        .map(|one| one.fate)
}

fn without(mut all: Values, parts: &[&str]) -> Values {
    all.retain(|key, _| {
        !parts
            .iter()
            .any(|part| String::from_utf8_lossy(key).contains(part))
    });
    all
}

fn deleted() -> Values {
    without(site(), &["docs", "/own"])
}

#[test]
fn owners_come_first_a_volume_after_its_claim_and_the_namespace_last() {
    let mut plan = compare(&site(), &deleted(), &[]).unwrap();
    plan.items.sort_by_key(|one| {
        if let Fate::Write(round) = one.fate {
            round
        } else {
            usize::MAX
        }
    });
    assert!(plan.items.iter().all(|one| one.is_added()));
    assert_eq!(
        Vec::from_iter(
            plan.items
                .iter()
                .map(|one| format!("{}/{}", one.resource, one.name))
        )
        .join(" "),
        "secrets/password deployments/web widgets.example.org/db persistentvolumeclaims/db replicasets/web-1 persistentvolumes/own namespaces/docs pods/bare services/web"
    );
    assert_eq!(
        Vec::from_iter(plan.pods),
        [("ReplicaSet-1".into(), vec!["web-1-a".to_owned()])]
    );
}

#[test]
fn nothing_is_added_to_a_whole_namespace_and_no_old_replica_set_to_a_living_deployment() {
    let now = without(site(), &["replicasets"]);
    assert!(
        compare(&site(), &now, &[])
            .unwrap()
            .items
            .iter()
            .all(|one| one.fate == Fate::Exists)
    );
    // A run that was cut before the namespace has written that Deployment.
    assert!(matches!(
        find_fate(&site(), &without(now, &["namespaces/docs"]), "replicasets"),
        Some(Fate::Write(_))
    ));
}

#[test]
fn what_would_be_collected_unreadable_or_without_its_data_is_left_out() {
    let encrypted = |key: &str| format!("k8s:enc:aescbc:v1:{key}:\x01").into_bytes();
    let mut now = deleted();
    now.extend(keyed([
        ("secrets/other/one", encrypted("new")),
        ("example.org/widgets/docs/db", object("Widget-2", None, &[])),
    ]));
    let with = |key, value| Values::from_iter(site().into_iter().chain(keyed([(key, value)])));
    for (then, now, resource, words) in [
        (site(), &now, "persistentvolumeclaims", "its owner"),
        (
            with("secrets/docs/password", encrypted("old")),
            &now,
            "secrets",
            "encrypted",
        ),
        (
            with("secrets/docs/password", object("Unknown", None, &[])),
            &now,
            "secrets",
            "lacks its kind",
        ),
        (
            with("persistentvolumes/own", volume("Claim-1", false)),
            &deleted(),
            "persistentvolumes",
            "deleted with it",
        ),
        (
            with("persistentvolumes/imported", volume("Claim-1", false)),
            &deleted(),
            "persistentvolumes",
            "newer data",
        ),
    ] {
        assert!(
            matches!(find_fate(&then, now, resource), Some(Fate::LeftOut(why)) if why.contains(words)),
            "{words}"
        );
    }
    assert_eq!(find_fate(&site(), &now, "persistentvolumes"), None);
    assert!(matches!(
        find_fate(
            &with("secrets/docs/password", encrypted("new")),
            &now,
            "secrets"
        ),
        Some(Fate::Write(_))
    ));
}

#[test]
fn a_claim_that_is_new_or_is_being_deleted_does_not_pass_for_the_backups() {
    let ending = json!({"apiVersion": "v1", "kind": "Claim", "metadata": {"uid": "Claim-1", "deletionTimestamp": "now"}});
    for (value, words) in [
        (object("Claim-3", None, &[]), "created anew"),
        (ending.to_string().into(), "still deleting"),
    ] {
        let now = Values::from_iter(
            site()
                .into_iter()
                .chain(keyed([("persistentvolumeclaims/docs/db", value)])),
        );
        assert!(
            matches!(find_fate(&site(), &now, "persistentvolumeclaims"), Some(Fate::LeftOut(why)) if why.contains(words))
        );
    }
}

#[test]
fn a_namespace_that_is_being_deleted_or_is_not_in_the_backup_is_refused() {
    let ending = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"uid": "1", "deletionTimestamp": "now"}});
    let ending = Values::from_iter(
        site()
            .into_iter()
            .chain(keyed([("namespaces/docs", ending.to_string().into())])),
    );
    for (then, now) in [
        (&site(), &ending),
        (&ending, &deleted()),
        (&deleted(), &site()),
    ] {
        assert!(matches!(compare(then, now, &[]), Err(Error::Namespace(_))));
    }
}

#[test]
fn a_backup_from_before_an_import_never_gives_the_claim_its_old_volume() {
    let then = keyed([
        ("persistentvolumes/db", volume("Claim-1", false)),
        ("persistentvolumes/plain", volume("Claim-2", false)),
    ]);
    let imported = keyed([
        ("persistentvolumes/db", volume("Claim-1", true)),
        ("persistentvolumes/imported-1", volume("imported", false)),
    ]);
    for (mut now, directories) in [(imported, vec![]), (Values::new(), vec!["db".into()])] {
        let store = Store::of(&now);
        restore(
            &backup(&Store::of(&then)).unwrap()[..],
            &store,
            &directories,
            &mut |_| Ok(()),
        )
        .unwrap();
        now.extend(without(then.clone(), &["/db"]));
        assert_eq!(store.values(), now);
    }
}

#[test]
fn a_backup_from_before_an_export_leaves_the_claim_its_new_volume() {
    let [then, now] =
        [true, false].map(|is| keyed([("persistentvolumes/db", volume("Claim-1", is))]));
    let (store, file) = (Store::of(&now), backup(&Store::of(&then)).unwrap());
    restore(&file[..], &store, &[], &mut |_| Ok(())).unwrap();
    assert_eq!(store.values(), now);
}

#[test]
fn a_restore_ends_before_a_batch_that_has_no_room() {
    let then =
        Values::from_iter((0..1100).map(|number| (format!("/registry/{number}").into(), vec![1])));
    let store = Store::default();
    restore(
        &backup(&Store::of(&then)).unwrap()[..],
        &store,
        &[],
        &mut |_| Err("full".into()),
    )
    .unwrap_err();
    assert_eq!(store.values().len(), 1024);
}

proptest! {
    #[test]
    fn only_the_addresses_leave_a_service_and_no_bytes_panic(name: Vec<u8>, address: String, noise: Vec<u8>) {
        let port = field(1, [field(1, &name), vec![5 << 3, 77]].concat());
        let service = object("Service", None, &[port.clone(), field(3, &address), field(18, &address)]);
        prop_assert_eq!(objects::remove_addresses(&service), object("Service", None, &[port]));
        prop_assert_eq!(objects::remove_node_ports(&service), object("Service", None, &[field(1, field(1, &name)), field(3, &address), field(18, &address)]));
        let damaged = [b"k8s\0".to_vec(), field(2, &noise), noise].concat();
        prop_assert!(objects::remove_addresses(&damaged).len() <= damaged.len() && objects::read_uid(&damaged).is_none());
    }
}
