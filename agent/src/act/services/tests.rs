//! Tests what is requested of systemd, and when nothing is.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::rc::Rc;
use std::time::Duration;

use two_node_ha_command::Interrupt;
use two_node_ha_config::Config;
use two_node_ha_datastore::dqlite::snap_files;
use two_node_ha_host::scripted_systemd::ScriptedSystemd;
use two_node_ha_host::systemd::{Error as SystemdError, UnitState, Units};
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::observation::Snap;
use two_node_ha_planner::world::first_epoch;
use two_node_ha_planner::{Database, Step, Target};

use super::start_all;
use crate::act::tests::{NOTHING, Node, WRITABLE, drbd};

#[test]
fn the_datastore_is_started_first_and_no_other_service_that_does_not_start_fails_the_voter() {
    let owned = |units: &[&str]| {
        units
            .iter()
            .map(|&unit| unit.to_owned())
            .collect::<Vec<_>>()
    };
    for (fails, matters) in [
        ("nothing", false),
        ("k8s-dqlite", true),
        ("k8sd", false),
        ("containerd", false),
        ("kubelet", false),
    ] {
        let systemd = ScriptedSystemd {
            slow: Some(fails),
            ..ScriptedSystemd::default()
        };
        let (datastore, rest) = (owned(&["k8s-dqlite"]), ["k8sd", "containerd", "kubelet"]);
        let units = (&*datastore, &*owned(&rest));
        let started = start_all(&systemd, units, &Interrupt::default(), &mut |_| {});
        assert_eq!(started.is_err(), matters, "{fails}");
        if !matters {
            let all = ["k8s-dqlite", "k8sd", "containerd", "kubelet"];
            assert_eq!(*systemd.started.borrow(), all);
            let waited = systemd.waited.borrow();
            assert!(!waited[0].is_zero(), "for the datastore");
            assert!(waited[1].is_zero(), "for nobody else");
        }
    }
}

/// A systemd whose units run until they are stopped, and which records the requests.
#[derive(Debug, Clone, Default)]
struct Runs {
    asked: Rc<RefCell<Vec<String>>>,
    stopped: Rc<RefCell<HashSet<String>>>,
    snap: Snap,
}

impl Units for Runs {
    fn states(&self, units: &[String]) -> Result<HashMap<String, UnitState>, SystemdError> {
        let stopped = self.stopped.borrow();
        let state = |unit: &String| match stopped.contains(unit) {
            true => UnitState::Stopped,
            false => UnitState::Active,
        };
        Ok(units.iter().map(|u| (u.clone(), state(u))).collect())
    }

    fn start(
        &self,
        units: &[String],
        _: Duration,
        _: &Interrupt,
        _: &mut dyn FnMut(),
    ) -> Result<(), SystemdError> {
        let starts = units.iter().map(|unit| format!("start {unit}"));
        self.asked.borrow_mut().extend(starts);
        self.stopped
            .borrow_mut()
            .retain(|unit| !units.contains(unit));
        Ok(())
    }

    fn snap(&self, _: &Config, _: bool) -> Snap {
        self.snap.clone()
    }

    fn stop(
        &self,
        units: &[String],
        within: Duration,
        _: &mut dyn FnMut(),
    ) -> Result<(), SystemdError> {
        let how = if within.is_zero() {
            "have stopped"
        } else {
            "stop"
        };
        let stops = units.iter().map(|unit| format!("{how} {unit}"));
        self.asked.borrow_mut().extend(stops);
        self.stopped.borrow_mut().extend(units.iter().cloned());
        Ok(())
    }

    fn kill(&self, unit: &str) {
        self.asked.borrow_mut().push(format!("kill {unit}"));
    }

    fn shutting_down(&self) -> bool {
        false
    }
}

#[test]
fn the_databases_are_stopped_whether_the_token_is_there_or_gone_or_cannot_be_taken_away() {
    for (token, removable) in [(true, true), (false, true), (true, false)] {
        let mut node = Node::new(WRITABLE);
        let path = node.actor.paths.token();
        match (token, removable) {
            (true, true) => node.give_token(),
            (false, _) => {}
            // A directory, which cannot be removed like a file.
            (true, false) => fs::create_dir(&path).unwrap(),
        }
        let runs = Runs::default();
        node.actor.systemd = Box::new(runs.clone());
        let stopped = node.actor.take(&Step::StopServices, &mut |_| {});
        assert_eq!(path.exists(), !removable);
        let k8s = &node.actor.config.k8s;
        let (dqlite, k8sd) = (k8s.unit("k8s-dqlite"), k8s.unit("k8sd"));
        let expected = [
            format!("kill {dqlite}"),
            format!("kill {k8sd}"),
            format!("stop {k8sd}"),
            format!("stop {dqlite}"),
        ];
        assert_eq!(
            *runs.asked.borrow(),
            expected,
            "and nothing else of a spare"
        );
        match stopped {
            Ok(_) => assert!(removable),
            Err(error) => {
                let why = error.to_string();
                assert!(!removable && why.contains("removing the token"), "{why}");
            }
        }
    }
}

/// The caches of these services may contain writes of a volume that are discarded later.
#[test]
fn leaving_the_volume_stops_the_other_services_without_waiting() {
    for databases_run in [true, false] {
        let mut node = Node::new(WRITABLE);
        node.lead_all(Target::Volume);
        node.give_token();
        let runs = Runs::default();
        let k8s = node.actor.config.k8s.clone();
        let writers = ["k8sd", "k8s-dqlite"].map(|service| k8s.unit(service));
        if !databases_run {
            runs.stopped.borrow_mut().extend(writers.clone());
        }
        let mut others: Vec<String> = k8s.services.iter().map(|s| k8s.unit(s)).collect();
        others.retain(|unit| !writers.contains(unit));
        others.reverse();
        node.actor.runner = Box::new(drbd("Primary", "no", "Connecting", "Off", "DUnknown"));
        node.actor.systemd = Box::new(runs.clone());
        node.actor.take(&Step::StopServices, &mut |_| {}).unwrap();
        // If no database runs, nobody waits for this node.
        let how = if databases_run {
            "have stopped"
        } else {
            "stop"
        };
        // The next start of the datastore would wait for the API server, so it is killed.
        let api = format!("kill {}", k8s.unit("kube-apiserver"));
        let stops = others.iter().map(|unit| format!("{how} {unit}"));
        let expected: Vec<_> = std::iter::once(api).chain(stops).collect();
        let asked = runs.asked.borrow();
        assert!(asked.ends_with(&expected), "{asked:?}");
    }
}

#[test]
fn only_an_orderly_release_of_equal_copies_leaves_the_other_services_running() {
    for case in [
        "orderly",
        "busy",
        "held",
        "repeated",
        "demoted",
        "resyncing",
        "pod",
    ] {
        let mut node = Node::new(WRITABLE);
        node.lead_all(Target::Volume);
        if case != "repeated" {
            node.give_token();
        }
        let _held = (case == "held").then(|| super::holder::take(&node.paths).unwrap().unwrap());
        let process = node.paths.root().join("proc/77");
        fs::create_dir(&process).unwrap();
        fs::copy("/proc/self/stat", process.join("stat")).unwrap();
        if case == "busy" {
            // The scan of /proc waits for this pipe.
            let maps = process.join("maps");
            nix::unistd::mkfifo(&maps, nix::sys::stat::Mode::S_IRWXU).unwrap();
            std::thread::spawn(move || {
                let _writer = fs::File::create(maps).unwrap();
                std::thread::sleep(Duration::from_millis(3200));
            });
        }
        if case == "pod" {
            fs::write(process.join("cgroup"), "0::/kubepods/besteffort").unwrap();
            std::os::unix::fs::symlink(node.paths.mount_point(&node.config), process.join("cwd"))
                .unwrap();
        }
        node.actor.runner = Box::new(match case {
            "demoted" => drbd("Secondary", "no", "Connected", "Established", "UpToDate"),
            "resyncing" => drbd("Primary", "no", "Connected", "SyncSource", "Inconsistent"),
            _ => drbd("Primary", "no", "Connected", "Established", "UpToDate"),
        });
        let runs = Runs::default();
        node.actor.systemd = Box::new(runs.clone());
        node.actor.take(&Step::StopServices, &mut |_| {}).unwrap();
        let asked = runs.asked.borrow().join(", ");
        assert!(
            asked.contains("kill snap.k8s.k8s-dqlite"),
            "{case}: {asked}"
        );
        for service in ["kube-apiserver", "kubelet", "containerd"] {
            assert_eq!(
                asked.contains(service),
                !["orderly", "busy"].contains(&case),
                "{case}: {asked}"
            );
        }
    }
}

#[test]
fn nothing_is_started_while_snapd_refreshes_the_snap() {
    for step in [Step::StartServices, Step::StartRest] {
        let mut node = Node::new(WRITABLE);
        node.record(&first_epoch("haone"));
        node.lead_all(Target::Volume);
        node.give_token();
        let runs = Runs {
            snap: Snap {
                refreshing: true,
                ..Snap::default()
            },
            ..Runs::default()
        };
        node.actor.systemd = Box::new(runs.clone());
        let why = node.refused(&step);
        assert!(why.contains("snapd is refreshing the snap"), "{why}");
        assert!(runs.asked.borrow().is_empty());
    }
}

#[test]
fn old_revision_services_are_restarted_on_a_spare_never_on_the_voter() {
    for target in [Target::Spare, Target::Volume] {
        let mounts = match target {
            Target::Volume => WRITABLE,
            Target::Spare => NOTHING,
        };
        let mut node = Node::new(mounts);
        node.record(&first_epoch("haone"));
        node.lead_all(target);
        node.give_token();
        let outdated = ["kubelet", "kube-apiserver"].map(str::to_owned).into();
        let runs = Runs {
            snap: Snap {
                outdated,
                ..Snap::default()
            },
            ..Runs::default()
        };
        node.actor.systemd = Box::new(runs.clone());
        node.actor.take(&Step::StartRest, &mut |_| {}).unwrap();
        let asked = runs.asked.borrow().join(", ");
        let unit = |name: &str| node.actor.config.k8s.unit(name);
        for name in ["kubelet", "kube-apiserver"] {
            for verb in ["stop", "start"] {
                let did = asked.contains(&format!("{verb} {}", unit(name)));
                assert_eq!(
                    did,
                    target == Target::Spare,
                    "{target:?} {verb} {name}: {asked}"
                );
            }
        }
    }
}

#[test]
fn a_node_that_is_in_no_cluster_has_its_k8sd_started_and_no_datastore() {
    let mut node = Node::new(NOTHING);
    let (paths, config) = (node.actor.paths.clone(), node.actor.config.clone());
    for database in Database::DQLITE {
        let state = paths.state_directory(&config, database);
        let _ = fs::remove_dir_all(&state);
        let _ = fs::remove_file(&state);
    }
    fs::create_dir_all(paths.state_directory(&config, Database::K8sd)).unwrap();
    node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
    assert!(paths.token().exists());
    assert_eq!(*node.systemd.started.borrow(), [config.k8s.unit("k8sd")]);
}

#[test]
fn only_services_that_are_down_are_restarted_beside_a_running_datastore() {
    let mut node = Node::new(WRITABLE);
    node.record(&first_epoch("haone"));
    node.lead_all(Target::Volume);
    for service in node.actor.config.k8s.services.clone() {
        node.set(&service, UnitState::Active);
    }
    let why = node.refused(&Step::StartRest);
    assert!(why.contains("not allowed to start any more"), "{why}");
    node.give_token();
    node.actor.take(&Step::StartRest, &mut |_| {}).unwrap();
    assert!(node.systemd.started.borrow().is_empty());
    node.set("k8sd", UnitState::Failed);
    node.set("kubelet", UnitState::Failed);
    // Stopped by somebody; and being restarted by systemd's own Restart=.
    node.set("kube-proxy", UnitState::Stopped);
    node.set("containerd", UnitState::Changing);
    node.actor.take(&Step::StartRest, &mut |_| {}).unwrap();
    let expected = ["k8sd", "kubelet"].map(|service| node.actor.config.k8s.unit(service));
    assert_eq!(*node.systemd.started.borrow(), expected);
    assert!(node.systemd.waited.borrow().iter().all(Duration::is_zero));
    // A k8sd whose state directory leads to the wrong place.
    node.lead(Database::K8sd, Target::Spare);
    node.systemd.started.borrow_mut().clear();
    let why = node.refused(&Step::StartRest);
    assert!(why.contains("leads to the spare directory"), "{why}");
}

#[test]
fn a_member_that_waits_for_its_first_log_is_started_as_the_spare_and_never_as_the_voter() {
    for target in [Target::Spare, Target::Volume] {
        let mounts = if target == Target::Volume {
            WRITABLE
        } else {
            NOTHING
        };
        let mut node = Node::new(mounts);
        node.record(&first_epoch("haone"));
        node.lead_all(target);
        for database in Database::DQLITE {
            for directory in [node.spare(database), node.volume(database)] {
                fs::remove_file(raft_directory(database, &directory).join("metadata1")).unwrap();
            }
        }
        match target {
            Target::Spare => {
                node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
                assert!(!node.systemd.started.borrow().is_empty());
            }
            Target::Volume => {
                let why = node.refused(&Step::StartServices);
                assert!(why.contains("there is no database of"), "{why}");
            }
        }
    }
}

#[test]
fn only_the_socket_of_a_stopped_datastore_is_linked_to_a_running_forwarder() {
    for (forwarder, may_run, linked) in [
        (true, false, true),
        (false, false, false),
        (true, true, false),
    ] {
        let node = Node::new(WRITABLE);
        node.lead_all(Target::Volume);
        let (paths, config) = (&node.actor.paths, &node.actor.config);
        let (holding, state) = (
            paths.holding_socket(),
            paths.on_volume(config, Database::K8sDqlite),
        );
        fs::create_dir_all(&state).unwrap();
        if forwarder {
            fs::create_dir_all(&holding).unwrap();
        }
        if may_run {
            node.give_token();
        }
        node.actor.hold_clients();
        assert_eq!(
            state.join("k8s-dqlite.sock").read_link().ok(),
            linked.then_some(holding)
        );
    }
}

#[test]
fn only_a_change_of_role_starts_services_beside_a_job_of_snapd_or_systemd() {
    let mut node = Node::new(WRITABLE);
    node.record(&first_epoch("haone"));
    node.lead_all(Target::Volume);
    let mut runs = Runs::default();
    runs.snap.busy = true;
    node.actor.systemd = Box::new(runs);
    // This creates the token.
    node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
    for step in [Step::StartServices, Step::StartRest] {
        let why = node.refused(&step);
        assert!(why.contains("at work on the services"), "{why}");
    }
}

#[test]
fn only_a_spares_k8sd_is_killed() {
    for target in [Target::Spare, Target::Volume] {
        let mut node = Node::new(WRITABLE);
        node.lead_all(target);
        let runs = Runs::default();
        node.actor.systemd = Box::new(runs.clone());
        node.actor.take(&Step::StopServices, &mut |_| {}).unwrap();
        let kill = format!("kill {}", node.actor.config.k8s.unit("k8sd"));
        assert_eq!(runs.asked.borrow().contains(&kill), target == Target::Spare);
    }
}

#[test]
fn a_removed_node_whose_services_snapd_has_not_stopped_keeps_only_k8sd() {
    let mut node = Node::new(NOTHING);
    let (paths, config) = (node.actor.paths.clone(), node.actor.config.clone());
    for database in config.k8s.databases() {
        std::fs::remove_file(paths.state_directory(&config, database)).unwrap();
    }
    std::fs::create_dir(paths.state_directory(&config, two_node_ha_config::Database::K8sd))
        .unwrap();
    let runs = Runs::default();
    node.actor.systemd = Box::new(runs.clone());
    node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
    for service in &config.k8s.services {
        let is_stopped = runs.stopped.borrow().contains(&config.k8s.unit(service));
        assert_eq!(is_stopped, service != "k8sd", "{service}");
    }
}

#[test]
fn a_spare_whose_k8sd_was_cut_off_in_its_daemon_yaml_starts_with_a_whole_one() {
    let mut node = Node::new(NOTHING);
    node.lead_all(Target::Spare);
    let path = node.spare(Database::K8sd).join("daemon.yaml");
    fs::write(&path, "name: hao").unwrap();
    node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
    assert_eq!(
        snap_files::daemon(&fs::read(&path).unwrap())
            .unwrap()
            .address,
        "10.0.0.1:9000"
    );
    fs::write(&path, "").unwrap();
    node.set("k8s-dqlite", UnitState::Active);
    node.actor.take(&Step::StartRest, &mut |_| {}).unwrap();
    snap_files::daemon(&fs::read(&path).unwrap()).unwrap();
    // A file of a running k8sd is not changed.
    fs::write(&path, "name: hao").unwrap();
    node.set("k8sd", UnitState::Active);
    node.actor.take(&Step::StartRest, &mut |_| {}).unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "name: hao");
}

#[test]
fn a_kube_proxy_that_k8sd_has_switched_off_is_not_started() {
    for (enabled, starts) in [
        (&[][..], true),
        (&["kubelet"], false),
        (&["kubelet", "kube-proxy"], true),
    ] {
        let node = Node::new(WRITABLE);
        let (k8s, wants) = (
            &node.actor.config.k8s,
            node.actor
                .paths
                .root()
                .join("etc/systemd/system/multi-user.target.wants"),
        );
        fs::create_dir_all(&wants).unwrap();
        for service in enabled {
            std::os::unix::fs::symlink("/nowhere", wants.join(k8s.unit(service))).unwrap();
        }
        assert_eq!(
            node.actor
                .all_but_datastore()
                .contains(&k8s.unit("kube-proxy")),
            starts,
            "{enabled:?}"
        );
    }
}
