use two_node_ha_host::claim_snapshots::Snapshots;
use two_node_ha_planner::claims::snapshots::{ROOM_PER_FILE, Snapshot};

use super::*;

impl Site {
    fn order(&self, order: ClaimsOrder) -> Result<(), String> {
        self.provision(&self.api(), |provisioner| provisioner.carry_out(&order))
            .map(drop)
    }

    /// So many tenths of what no claim is promised.
    fn measure_tenths(&self, tenths: u64) -> u64 {
        super::super::quota::capacity(
            two_node_ha_disk::space::free_and_total(self.point())
                .unwrap()
                .1,
        ) / 10
            * tenths
            - 8192
    }

    /// It is of the schedule if its name begins with `s`, and lacks a claim if that ends with `-`.
    fn take(&self, name: &str, tenths: u64) -> Result<(), String> {
        let store = Snapshots(self.point());
        fs::create_dir_all(store.staged()).unwrap();
        let snapshot = Snapshot {
            name: name.into(),
            number: name[1..2].parse().unwrap(),
            scheduled: name.starts_with('s'),
            files: self.measure_tenths(tenths) / ROOM_PER_FILE,
            missing: Vec::from_iter(name.ends_with('-').then(|| "shop/db".into())),
            ..Snapshot::default()
        };
        store
            .describe_staged(snapshot, &Default::default())
            .unwrap();
        self.order(ClaimsOrder::KeepSnapshot(Vec::new()))
    }

    fn list_snapshots(&self) -> String {
        let all = Snapshots(self.point())
            .list(&Listed::default())
            .unwrap()
            .all;
        Vec::from_iter(all.iter().map(|one| &*one.name)).join(" ")
    }
}

#[test]
fn snapshots_never_have_more_than_is_unpromised_and_only_those_of_the_schedule_give_way() {
    let site = Site::new();
    for name in ["s1", "p2", "s3", "s4"] {
        site.take(name, 3).unwrap();
    }
    assert_eq!(site.list_snapshots(), "p2 s4 s3");
    for name in ["s5", "p5"] {
        assert!(site.take(name, 8).unwrap_err().contains("snapshots list"));
    }
    let make_room = |tenths, may_delete| {
        site.order(ClaimsOrder::MakeRoom {
            bytes: site.measure_tenths(tenths),
            may_delete,
        })
        .is_ok()
    };
    assert_eq!(
        [make_room(1, false), make_room(2, false), make_room(5, true)],
        [true, false, false]
    );
    assert_eq!(site.list_snapshots(), "p2 s4 s3");
    assert!(make_room(4, true) && !Snapshots(site.point()).staged().exists());
    assert_eq!(site.list_snapshots(), "p2 s4");
    let reserve = ClaimsOrder::Reserve {
        volume: "large".into(),
        claim: "shop/db".into(),
        size: site.measure_tenths(5),
    };
    assert!(
        site.order(reserve)
            .unwrap_err()
            .contains("kept for snapshots")
    );
}

#[test]
fn a_snapshot_that_lacks_a_claim_is_a_condition_and_pushes_none_out() {
    let mut site = Site::new();
    (
        site.state.storage.snapshot_keep,
        site.state.storage.snapshot_schedule,
    ) = (1, two_node_ha_config::Schedule::Hourly);
    for name in ["p1", "s2", "s3", "s4-"] {
        site.take(name, 1).unwrap();
    }
    assert_eq!(site.list_snapshots(), "p1 s3 s4-");
    fs::write(
        Snapshots(site.point()).locate("p1").join("snapshot.json"),
        "{",
    )
    .unwrap();
    let report = site.turn(&site.api()).unwrap();
    assert!(
        expect_raised("snapshot-failed", &report.conditions)
            .what
            .ends_with("shop/db")
    );
    expect_raised("snapshot-damaged", &report.conditions);
    assert_eq!(report.chores, [Chore::Snapshot]);
}

#[test]
fn no_order_for_a_snapshot_deletes_a_claim() {
    let site = Site::new();
    site.take("p1", 1).unwrap();
    fs::rename(
        Snapshots(site.point()).locate("p1"),
        Snapshots(site.point()).staged(),
    )
    .unwrap();
    for name in ["pvc-grows", "pvc-unknown"] {
        assert!(
            site.order(ClaimsOrder::KeepSnapshot(vec![name.into()]))
                .is_err()
        );
        assert!(
            site.order(ClaimsOrder::DeleteSnapshot(format!("../claims/{name}")))
                .is_err()
        );
        assert!(site.has_rows(name));
    }
}

#[test]
fn room_that_was_promised_twice_is_freed_or_is_a_condition_but_not_during_a_rollback() {
    let site = Site::new();
    site.take("p1", 3).unwrap();
    site.take("s2", 3).unwrap();
    let turn = || site.turn(&ScriptedApi::default()).unwrap().conditions;
    site.directories()
        .provide("restoring-1", "shop/db", site.measure_tenths(5), true)
        .unwrap();
    turn();
    assert!(site.take("p3", 1).is_err());
    assert_eq!(site.list_snapshots(), "p1 s2");
    site.directories()
        .rename("restoring-1", "pvc-large", "shop/db")
        .unwrap();
    turn();
    assert_eq!(site.list_snapshots(), "p1");
    site.directories()
        .enlarge("pvc-large", site.measure_tenths(8))
        .unwrap();
    expect_raised("storage-overpromised", &turn());
}
