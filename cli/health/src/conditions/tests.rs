use two_node_ha_pacemaker::{FailedOperation, FenceEvent, FenceStatus, ResourceInstance};
use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::observation::{Drbd, Mount, Role, Suspended};
use two_node_ha_planner::record::Doubt;
use two_node_ha_planner::{State, world};
use two_node_ha_protocol::control::Status;

use super::*;
use crate::Outlook;
use crate::silence::{NoCluster, Silence};
use crate::situations::{healthy, late_spare, on, resyncing, silent, with_storage};

/// The healthy pair, as hatwo sees it, after a change.
fn changed(change: impl FnOnce(&mut PairStatus)) -> PairStatus {
    let mut pair = healthy();
    change(&mut pair);
    pair
}

fn with_agent(node: usize, change: impl FnOnce(&mut Status)) -> PairStatus {
    changed(|pair| change(pair.nodes[node].status.as_mut().unwrap()))
}

fn with_cluster(change: impl FnOnce(&mut two_node_ha_pacemaker::Status)) -> PairStatus {
    changed(|pair| change(pair.cluster.as_mut().unwrap()))
}

fn resource<'a>(
    cluster: &'a mut two_node_ha_pacemaker::Status,
    id: &str,
) -> &'a mut ResourceInstance {
    cluster
        .resources
        .iter_mut()
        .find(|one| one.id == id)
        .unwrap()
}

fn failure(operation: &str, node: &str) -> FailedOperation {
    FailedOperation {
        operation: operation.into(),
        node: node.into(),
        exit_reason: "no route".into(),
    }
}

fn fencing_of_haone(status: FenceStatus) -> FenceEvent {
    FenceEvent {
        target: "haone".into(),
        action: "reboot".into(),
        status,
        delegate: None,
        completed: None,
        reason: None,
    }
}

#[test]
fn status_begins_with_alone_only_once_the_fencing_of_a_lost_and_silent_node_has_failed() {
    use FenceStatus::{Failed, Pending, Success};
    let lost = |history: &[FenceStatus], unclean| {
        with_cluster(|cluster| {
            (cluster.nodes[0].online, cluster.nodes[0].unclean) = (false, unclean);
            cluster.fence_history = history.iter().cloned().map(fencing_of_haone).collect();
        })
    };
    let names_alone = |mut pair: PairStatus| {
        silent(&mut pair, "haone");
        pair.outlook().1.starts_with("`two-node-ha alone`")
    };
    assert!(names_alone(lost(&[Failed], true)) && names_alone(lost(&[Pending, Failed], true)));
    assert!(
        !names_alone(lost(&[Pending], true))
            && !names_alone(lost(&[Pending, Success, Failed], true))
    );
    assert!(!names_alone(lost(&[Failed], false)));
    let mut pair = lost(&[Failed], true);
    assert!(!pair.outlook().1.contains("alone"), "its agent answers");
    silent(&mut pair, "haone");
    let all = pair.conditions();
    assert_eq!(all[0], expect_raised("unfenced", &all));
    assert!(
        all.iter().all(|one| !one.advice().contains("--cleanup")),
        "{all:#?}"
    );
    assert_eq!(pair.outlook().0, Outlook::Blocked);
}

#[test]
fn a_healthy_pair_has_no_condition() {
    assert_eq!(healthy().conditions(), []);
}

#[test]
fn a_spare_that_cannot_fence_the_voter_cannot_take_over_but_the_role_can_be_moved() {
    let stopped = with_cluster(|cluster| resource(cluster, "fence_haone").active = false);
    let failed = with_cluster(|cluster| {
        resource(cluster, "fence_haone").failed = true;
        cluster
            .failures
            .push(failure("fence_haone_monitor_60000", "hatwo"));
    });
    let deleted = with_cluster(|cluster| cluster.resources.retain(|one| one.id != "fence_haone"));
    let renamed = with_cluster(|cluster| resource(cluster, "fence_haone").id = "bmc".into());
    assert!(renamed.is_well());
    for (pair, why) in [
        (stopped, "does not run"),
        (deleted, "does not run"),
        (failed, "no route"),
    ] {
        let all = pair.conditions();
        assert!(expect_raised("cannot-fence", &all).what.ends_with(why));
        assert_eq!(all.len(), 1, "{all:#?}");
        let words = "haone is the voter. hatwo CANNOT TAKE OVER: it cannot fence haone.";
        assert_eq!(pair.outlook(), (Outlook::Unsettled, words.into()));
        assert!(pair.has_spare());
    }
}

#[test]
fn a_voter_that_cannot_fence_the_spare_is_a_warning() {
    let pair = with_cluster(|cluster| resource(cluster, "fence_hatwo").active = false);
    let condition = expect_raised("cannot-fence", &pair.conditions());
    assert_eq!(condition.severity, Severity::Warning);
    assert!(pair.is_well());
}

#[test]
fn a_dead_device_is_made_up_for_by_another_level_and_not_by_its_own() {
    for (level, can_take_over) in [(2, true), (1, false)] {
        let mut pair = with_cluster(|cluster| {
            let mut second = resource(cluster, "fence_haone").clone();
            second.id = "outlet".into();
            cluster.resources.push(second);
            resource(cluster, "fence_haone").active = false;
        });
        let devices = &mut pair.config.fencing.devices;
        let mut second = devices[0].clone();
        (second.name, second.level) = ("outlet".into(), level);
        devices.push(second);
        assert_eq!(pair.is_well(), can_take_over);
        assert_eq!(pair.conditions().len(), 1);
    }
}

#[test]
fn a_device_that_runs_again_and_a_fencing_that_has_failed_are_warnings() {
    let pair = with_cluster(|cluster| {
        cluster
            .failures
            .push(failure("fence_haone_monitor_60000", "hatwo"));
        cluster
            .fence_history
            .push(fencing_of_haone(FenceStatus::Failed));
    });
    let all = pair.conditions();
    expect_raised("fence-device-failed", &all);
    expect_raised("fencing-failed", &all);
    assert!(pair.is_well() && all.len() == 2, "{all:#?}");
}

#[test]
fn fencing_that_is_off_counts_only_against_the_configuration() {
    let mut pair = with_cluster(|cluster| cluster.stonith_enabled = Some(false));
    expect_raised("fencing-off", &pair.conditions());
    assert!(!pair.is_well() && pair.has_spare());
    pair.config.fencing.mode = two_node_ha_config::FencingMode::Constraint;
    assert!(pair.is_well());
}

#[test]
fn a_node_that_is_out_of_service_has_one_condition_and_not_its_consequences() {
    let mut pair = with_cluster(|cluster| {
        cluster.nodes[1].standby = true;
        resource(cluster, "fence_haone").active = false;
    });
    pair.nodes[1].status.as_mut().unwrap().drbd.connected = false;
    let all = pair.conditions();
    assert_eq!(all, [expect_raised("standby", &all)]);
    let joining = &mut pair.cluster.as_mut().unwrap().nodes[1];
    (joining.standby, joining.pending) = (false, true);
    let all = pair.conditions();
    assert_eq!(all, [expect_raised("node-away", &all)]);

    let mut pair = on(
        "haone",
        with_cluster(|cluster| cluster.nodes[1].online = false),
    );
    silent(&mut pair, "hatwo");
    let all = pair.conditions();
    assert_eq!(all, [expect_raised("node-away", &all)]);
    assert!(!pair.has_spare());
    pair.cluster.as_mut().unwrap().with_quorum = Some(false);
    expect_raised("started-alone", &pair.conditions());

    let pair = with_cluster(|cluster| cluster.maintenance_mode = true);
    expect_raised("maintenance", &pair.conditions());
}

#[test]
fn a_failed_operation_and_an_address_that_is_down_are_warnings() {
    let pair = with_cluster(|cluster| {
        cluster.failures.push(failure("fs_res_start_0", "hatwo"));
        let mut address = resource(cluster, "fence_haone").clone();
        (address.id, address.active) = ("address_192.0.2.100".into(), false);
        cluster.resources.push(address);
    });
    let all = pair.conditions();
    expect_raised("operation-failed", &all);
    assert!(
        expect_raised("address-down", &all)
            .what
            .contains("192.0.2.100")
    );
    assert!(pair.is_well());
}

#[test]
fn only_a_pacemaker_that_is_stopped_is_to_be_started() {
    let with = |why| changed(|pair| pair.cluster = Err(why)).conditions();
    let stopped = expect_raised(
        "pacemaker-stopped",
        &with(NoCluster::Stopped(String::new())),
    );
    assert_eq!(stopped.remedy.unwrap(), START);
    let silent = expect_raised(
        "pacemaker-silent",
        &with(NoCluster::Silent("not running".into())),
    );
    assert_ne!(silent.remedy.unwrap(), START);
}

#[test]
fn a_spare_is_ready_only_with_a_current_copy_that_is_trusted() {
    let apart = with_agent(1, |spare| spare.drbd.connected = false);
    expect_raised("copy-disconnected", &apart.conditions());
    expect_raised("copy-behind", &resyncing().conditions());
    let doubted = |copy: &str| {
        with_agent(1, |spare| {
            spare.trust.doubt = Some(Doubt {
                mark: 1,
                copy: Some(copy.into()),
                found_kib: None,
                by_verification: true,
            });
        })
    };
    expect_raised("copy-in-doubt", &doubted("hatwo").conditions());
    assert!(doubted("haone").is_well());
    let starting = with_agent(1, |spare| spare.settled = false);
    expect_raised("spare-not-ready", &starting.conditions());
    expect_raised("busy", &starting.conditions());
    for pair in [apart, resyncing(), doubted("hatwo"), starting] {
        assert!(!pair.has_spare_but_for_versions());
    }
}

#[test]
fn a_pair_without_a_voter_or_without_writes_is_never_well() {
    let none = with_agent(0, |voter| voter.state = State::SecondaryWait);
    expect_raised("no-voter", &none.conditions());
    let suspended = with_agent(0, |voter| voter.drbd.suspended = Some(Suspended::Fencing));
    expect_raised("writes-suspended", &suspended.conditions());
    assert!(!none.has_spare() && !suspended.has_spare());
}

#[test]
fn a_block_is_listed_once_whether_or_not_the_agent_names_it() {
    let mut pair = with_agent(1, |spare| spare.state = State::Blocked);
    let all = pair.conditions();
    assert_eq!(all, [expect_raised("blocked", &all)]);
    let ready = two_node_ha_planner::plan::READY_TO_JOIN.raise("no member");
    pair.nodes[1]
        .status
        .as_mut()
        .unwrap()
        .conditions
        .push(ready.clone());
    assert_eq!(pair.conditions(), [ready.on("hatwo")]);
}

#[test]
fn a_voter_whose_own_agent_is_busy_is_asked_again_and_never_called_missing() {
    let mut pair = on("haone", healthy());
    let drbd = pair.nodes[0].status.as_ref().unwrap().drbd.clone();
    pair.nodes[0].seen = Some(crate::picture::Seen {
        drbd,
        mount: None,
        conditions: Vec::new(),
    });
    for (silence, is_asked_again) in [
        (Silence::NotYet("late".into()), true),
        ("still late".into(), false),
    ] {
        pair.nodes[0].status = Err(silence);
        assert_eq!(pair.lacks_an_answer(), is_asked_again);
        assert!(pair.conditions().iter().all(|one| one.id != "no-voter") && !pair.is_well());
    }
}

#[test]
fn each_silence_of_an_agent_is_a_condition() {
    let mute = |name| changed(|pair| silent(pair, name)).conditions();
    expect_raised("agent-silent", &mute("hatwo"));
    expect_raised("peer-silent", &mute("haone"));
    let new = changed(|pair| pair.nodes[1].status = Err(Silence::NotSetUp)).conditions();
    assert_eq!(new, [expect_raised("not-set-up", &new)]);
    let back = changed(|pair| pair.nodes[1].status = Err(Silence::Returning)).conditions();
    assert_eq!(back, [expect_raised("returning", &back)]);
    expect_raised("spare-late", &late_spare().conditions());
    let mut pair = with_agent(1, |spare| spare.drbd.peer_role = Role::Primary);
    pair.nodes[0].status = Err(Silence::NotYet("late".into()));
    expect_raised("voter-late", &pair.conditions());
    assert!(!pair.is_well() && pair.lacks_an_answer());
    assert!(
        pair.outlook()
            .1
            .starts_with("haone has the volume. It is NOT KNOWN")
    );
}

#[test]
fn a_full_disk_of_the_spare_does_not_stop_the_command_that_cleans_it() {
    let full = two_node_ha_host::disk_health::DISK_FULL.raise("full");
    let pair = with_agent(1, |spare| spare.raise(full));
    assert!(!pair.is_well() && pair.has_spare());
}

#[test]
fn a_failed_drill_stays_a_warning() {
    let pair = with_agent(0, |voter| {
        voter.drills[0].failure = Some("it stayed on".into())
    });
    let drill = expect_raised("drill-failed", &pair.conditions());
    assert!(
        drill.advice().starts_with("two-node-ha drill fencing"),
        "{drill}"
    );
}

#[test]
fn what_both_nodes_have_is_one_condition_and_still_keeps_the_spare_from_taking_over() {
    let pair = changed(|pair| {
        for node in &mut pair.nodes {
            let off = two_node_ha_conditions::HANDLERS_OFF.raise("off");
            node.status.as_mut().unwrap().raise(off);
        }
    });
    let all = pair.conditions();
    assert!(
        all.len() == 1 && all[0].node.is_none() && !pair.is_well(),
        "{all:#?}"
    );
}

/// haone is off, and hatwo waits.
fn without_voter(change: impl FnOnce(&mut PairStatus)) -> PairStatus {
    let mut pair = with_agent(1, |spare| spare.state = State::SecondaryWait);
    silent(&mut pair, "haone");
    let cluster = pair.cluster.as_mut().unwrap();
    cluster.nodes[0].online = false;
    cluster
        .resources
        .iter_mut()
        .for_each(|one| one.active = false);
    resource(cluster, "fence_haone").active = true;
    change(&mut pair);
    pair
}

/// Has crm_mon report so many failures of the voter's role, of three that are allowed.
fn fail_on_hatwo(pair: &mut PairStatus, count: &str) {
    let role = &pair.config.pacemaker.failover_resource;
    let xml = format!(
        r#"<pacemaker-result><summary/>
        <nodes><node name="hatwo" id="2" online="true" unclean="false" expected_up="true"/></nodes>
        <node_history><node name="hatwo">
          <resource_history id="{role}" migration-threshold="3" fail-count="{count}"/>
          <resource_history id="theirs" migration-threshold="1" fail-count="1"/>
        </node></node_history></pacemaker-result>"#
    );
    pair.cluster.as_mut().unwrap().nodes[1] = two_node_ha_pacemaker::parse_crm_mon(&xml)
        .unwrap()
        .nodes
        .remove(0);
}

#[test]
fn a_spare_on_which_the_role_has_failed_too_often_cannot_take_over() {
    assert!(changed(|pair| fail_on_hatwo(pair, "2")).is_well());
    let pair = changed(|pair| fail_on_hatwo(pair, "INFINITY"));
    expect_raised("failed-too-often", &pair.conditions());
    assert!(!pair.is_well() && pair.has_spare());
}

#[test]
fn an_outage_that_needs_a_person_is_blocked_and_begins_with_what_ends_it() {
    let unconfirmed = |pair: &mut PairStatus| {
        let condition = two_node_ha_conditions::COPY_UNCONFIRMED.raise("it is not confirmed");
        pair.nodes[1].status.as_mut().unwrap().raise(condition);
    };
    for (pair, id) in [
        (
            without_voter(|pair| pair.cluster.as_mut().unwrap().with_quorum = Some(false)),
            "started-alone",
        ),
        (
            without_voter(|pair| pair.cluster.as_mut().unwrap().maintenance_mode = true),
            "maintenance",
        ),
        (
            without_voter(|pair| pair.cluster.as_mut().unwrap().nodes[1].standby = true),
            "standby",
        ),
        (without_voter(unconfirmed), "copy-unconfirmed"),
        (
            without_voter(|pair| fail_on_hatwo(pair, "3")),
            "failed-too-often",
        ),
    ] {
        let (all, (outlook, words)) = (pair.conditions(), pair.outlook());
        assert_eq!((&*all[0].id, outlook), (id, Outlook::Blocked));
        assert_eq!(expect_raised("no-voter", &all).severity, Severity::Blocked);
        assert!(words.starts_with("NO NODE IS THE VOTER: "), "{words}");
    }
    // A takeover is about to begin, or both nodes are there and one of them can be the voter.
    let together = without_voter(|pair| {
        unconfirmed(pair);
        pair.cluster.as_mut().unwrap().nodes[0].online = true;
    });
    for pair in [without_voter(|_| {}), together] {
        assert_eq!(pair.outlook().0, Outlook::Unsettled);
    }
}

#[test]
fn a_spare_that_pacemaker_would_not_promote_cannot_take_over() {
    let with_scores = |count| {
        changed(|pair| {
            let nodes = pair.cluster.as_mut().unwrap().nodes.iter_mut().take(count);
            nodes.for_each(|node| {
                node.promotable
                    .push(pair.config.pacemaker.drbd_resource.clone())
            });
        })
    };
    expect_raised("no-promotion-score", &with_scores(1).conditions());
    assert!(!with_scores(1).is_well() && with_scores(2).is_well());
}

#[test]
fn a_voter_that_is_lost_during_a_maintenance_is_an_outage_for_the_stopped_spare() {
    use two_node_ha_planner::observation::Role;
    let judge = |peer_role| {
        let pair = without_voter(|pair| {
            pair.cluster = Err(NoCluster::Stopped(String::new()));
            let spare = pair.nodes[1].status.as_mut().unwrap();
            spare.raise(two_node_ha_quorum::pause::raise_maintenance());
            spare.drbd.peer_role = peer_role;
        });
        let advice = pair.conditions()[0].advice();
        assert_eq!(
            advice.starts_with("bring haone back"),
            peer_role == Role::Unknown,
            "{advice}"
        );
        pair.outlook()
    };
    let (outlook, words) = judge(Role::Unknown);
    assert_eq!(outlook, Outlook::Blocked);
    // It may only be out of reach.
    assert!(words.starts_with("No node is known to be"), "{words}");
    assert_eq!(judge(Role::Primary).0, Outlook::Unsettled);
}

#[test]
fn a_spare_that_a_maintenance_has_stopped_is_not_to_be_started() {
    let paused = |change: fn(&mut PairStatus)| {
        let mut pair = with_agent(1, |spare| {
            spare.raise(two_node_ha_quorum::pause::raise_maintenance())
        });
        change(&mut pair);
        pair.conditions()
    };
    for all in [
        paused(|pair| pair.cluster = Err(NoCluster::Stopped(String::new()))),
        paused(|pair| {
            let cluster = pair.cluster.as_mut().unwrap();
            (cluster.maintenance_mode, cluster.nodes[1].online) = (true, false);
        }),
    ] {
        assert_eq!(all, [expect_raised("maintenance", &all)]);
    }
}

fn fail_to_read_drbd() -> Drbd {
    let runner = two_node_ha_command::scripted::Scripted::new()
        .file("/sys/module/drbd/version", "8.4.11\n")
        .answer("drbdsetup", 20, "");
    two_node_ha_host::live::drbd(&runner, &world::config())
}

#[test]
fn a_drbd_that_does_not_answer_is_neither_a_bad_copy_nor_a_lost_voter_and_stops_planned_work() {
    for pair in [
        with_agent(0, |voter| {
            (voter.state, voter.drbd) = (State::PrimaryPrep, fail_to_read_drbd())
        }),
        with_agent(1, |spare| spare.drbd = fail_to_read_drbd()),
        with_storage(|[voter, _]| voter.drbd = fail_to_read_drbd()),
        with_storage(|[_, spare]| spare.drbd = fail_to_read_drbd()),
    ] {
        if pair.config.storage.is_some() {
            expect_raised("storage-silent", &pair.conditions());
        } else {
            expect_raised("drbd-silent", &pair.conditions());
        }
        assert_eq!(
            pair.has_spare_for_datastore(),
            pair.config.storage.is_some()
        );
        let said = pair.outlook().1;
        assert!(
            said.starts_with("haone is the voter. It is NOT KNOWN"),
            "{said}"
        );
        assert!(!pair.has_spare());
    }
}

#[test]
fn a_stopped_spare_that_cannot_read_drbd_reports_no_outage() {
    let pair = without_voter(|pair| {
        pair.cluster = Err(NoCluster::Stopped(String::new()));
        let spare = pair.nodes[1].status.as_mut().unwrap();
        spare.raise(two_node_ha_quorum::pause::raise_maintenance());
        spare.drbd = fail_to_read_drbd();
    });
    assert_eq!(pair.outlook().0, Outlook::Unsettled);
}

#[test]
fn a_storage_whose_state_is_not_known_is_not_moved_to_and_nobody_is_told_to_force_it() {
    let pair = with_storage(|[_, spare]| spare.drbd = fail_to_read_drbd());
    assert!(pair.may_move_storage("hatwo").is_err());
    let pair =
        with_storage(|[voter, _]| (voter.mount, voter.drbd) = (Mount::None, fail_to_read_drbd()));
    expect_raised("storage-down", &pair.conditions());
}

#[test]
fn a_storage_that_has_missed_writes_stays_an_outage_while_drbd_does_not_answer() {
    let pair = with_storage(|[voter, _]| {
        (voter.mount, voter.excluded, voter.drbd) = (Mount::None, true, fail_to_read_drbd())
    });
    expect_raised("storage-stale", &pair.conditions());
}
