//! The troubles that the keepers have to end, wherever they are cut.

use super::*;

#[test]
fn a_failed_corosync_is_started_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        let mut state = site.state.borrow_mut();
        (state.is_cluster_down, state.has_leftover_daemons) = (true, true);
    };
    cut_before_each_effect(SPARE, 2, trouble, |site| {
        !site.state.borrow().is_cluster_down
    });
}

#[test]
fn a_postponed_resync_gets_its_whole_copy_and_its_connection_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        site.state.borrow_mut().needs_resync = true;
        site.connect();
    };
    let is_over =
        |site: &Site| !site.state.borrow().needs_resync && !site.bench.nodes[SPARE].alone.get();
    cut_before_each_effect(SPARE, 6, trouble, is_over);
}

#[test]
fn a_disk_that_is_back_is_invalidated_and_attached_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        site.state.borrow_mut().is_diskless = true;
        site.state.borrow_mut().appearance += 1;
    };
    // An agent that has not recorded the loss leaves the disk to a person, and says so.
    let is_over = |site: &Site| {
        let condition = two_node_ha_host::backing_disk::check(site.paths(), &site.config.volume);
        !site.state.borrow().is_diskless
            || condition.is_some_and(|one| one.what.contains("while the agent did not run"))
    };
    cut_before_each_effect(VOTER, 5, trouble, is_over);
}

#[test]
fn the_copies_of_both_volumes_are_confirmed_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        for marks in site.list_marks() {
            marks.mark("resync").unwrap();
            marks.mark("start").unwrap();
        }
    };
    cut_before_each_effect(SPARE, 4, trouble, |site| {
        !site.list_marks().any(|marks| marks.is_marked())
    });
}

#[test]
fn the_storages_suspended_writes_go_on_and_it_is_connected_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        let mut state = site.state.borrow_mut();
        (state.is_storage_suspended, state.is_storage_lost) = (true, true);
    };
    let is_over = |site: &Site| {
        let state = site.state.borrow();
        !state.is_storage_suspended && !state.is_storage_alone
    };
    cut_before_each_effect(VOTER, 4, trouble, is_over);
}

#[test]
fn a_doubted_copy_of_the_storage_stays_excluded_and_all_else_goes_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        let (mut state, clone) = (site.state.borrow_mut(), two_node_ha_config::Storage::CLONE);
        state.trust.note_verification(Some(4), Some("hatwo"), 1);
        state.constraints = vec![
            FencingConstraint::new("r1", clone, "haone")
                .marked()
                .element("Promoted"),
            two_node_ha_pacemaker::ban(
                "two-node-ha-storage-of-haone-doubted-by-haone",
                clone,
                "haone",
            ),
        ];
        fs::write(site.paths().storage_split(), "").unwrap();
    };
    let is_over = |site: &Site| {
        matches!(&site.state.borrow().constraints[..], [ban] if ban.contains("of-hatwo"))
            && !site.paths().storage_split().exists()
    };
    cut_before_each_effect(VOTER, 4, trouble, is_over);
}

#[test]
fn a_lost_address_is_held_and_its_drbd_connected_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        site.state.borrow_mut().is_address_removed = true;
        site.state.borrow_mut().is_storage_alone = true;
        site.play(&|| false);
        assert!(
            !site.state.borrow().is_address_held,
            "it may be another machine's"
        );
        site.state.borrow_mut().is_cable_out = true;
    };
    cut_before_each_effect(SPARE, 2, trouble, |site| {
        let state = site.state.borrow();
        state.is_address_held && !state.is_storage_alone
    });
}

#[test]
fn a_persons_disconnect_outlasts_a_lost_address() {
    let site = Site::new(SPARE);
    site.state.borrow_mut().is_storage_alone = true;
    for is_removed in [false, true, false] {
        site.state.borrow_mut().is_address_removed = is_removed;
        site.play(&|| false);
    }
    assert!(site.state.borrow().is_storage_alone);
}

#[test]
fn what_a_backup_has_left_is_thawed_and_deleted_after_a_kill_anywhere() {
    for nth in 1..=4 {
        let site = Site::new(VOTER);
        let at = |path: &str| site.paths().at(path.as_ref());
        let (pod, clone) = (at("/pod"), at("/mnt/drbd1/.two-node-ha-clone"));
        [&pod, &clone]
            .iter()
            .for_each(|one| fs::create_dir_all(one).unwrap());
        fs::write(pod.join("cgroup.freeze"), "0").unwrap();
        let mounts = fs::read_to_string(at("/proc/self/mountinfo")).unwrap();
        fs::write(
            at("/proc/self/mountinfo"),
            mounts + "41 21 147:1 / /mnt/drbd1 rw - xfs /dev/drbd1 rw\n",
        )
        .unwrap();
        let freeze = || {
            std::mem::forget(
                two_node_ha_host::freezer::Freeze::begin(site.paths(), &[&pod]).unwrap(),
            )
        };
        let is_frozen = || fs::read(pod.join("cgroup.freeze")).unwrap() == b"1";

        let hanging =
            two_node_ha_host::lock::take(site.paths(), &site.paths().backup_lock()).unwrap();
        freeze();
        assert!(is_frozen());
        site.play(&|| false);
        assert!(!is_frozen());

        freeze();
        drop(hanging);
        plug_in(&site.bench, Loss::Nothing, power::flags());
        let changes = super::super::fence_peer::kill_before(nth);
        site.play(&|| changes.get() >= nth);
        power::before_each(None);
        site.start_keepers();
        site.play(&|| false);
        assert!(
            !is_frozen() && at("/mnt/drbd1").read_dir().unwrap().count() == 0,
            "{nth}"
        );
    }
}

#[test]
fn the_routing_rules_of_an_earlier_agent_are_removed_after_a_cut_anywhere() {
    let trouble = |site: &Site| {
        site.state.borrow_mut().rules = ["dport 7788", "sport 7788"].map(String::from).into();
        site.start_keepers();
    };
    cut_before_each_effect(SPARE, 2, trouble, |site| {
        site.state.borrow().rules.is_empty()
    });
}
