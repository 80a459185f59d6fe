//! Every command that changes the pair, on either node, in every state of a table, with each option that waives something:
//! it refuses, or no acknowledged write is lost and at most one voter runs (I15).
//!
//! The commands and their tasks are the real ones, on real files. The programs that they run, the agents and ssh are a
//! model, which takes a write after every change and lets a command do whatever harm it tries.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod answers;
mod disk;
mod login;
mod machine;
mod programs;
mod states;
mod typing;
mod witness;
mod world;

use std::sync::Mutex;
use std::thread;

use clap::CommandFactory as _;

use states::{STATES, new_machine, with};
use typing::Scene;
use world::Trouble::{NoChannel, OlderPeer, OlderWorker};

/// Each command line, with the states in which it has to succeed on at least one node. It is cut anywhere in the first.
const LINES: &[(&str, &[&str])] = &[
    (
        "alone --yes",
        &["voter dead, not fenced", "spare dead, not fenced"],
    ),
    ("alone --yes --give-up haone", &[]),
    ("init --yes", &["not set up", "well"]),
    (
        "init --yes --overwrite haone:/opt/drbd0-backstore --overwrite hatwo:/opt/drbd0-backstore",
        &["both removed"],
    ),
    ("init --dry-run", &[]),
    (
        "remove --yes",
        &[
            "spare removed",
            "well",
            "spare dead",
            "voter removed first",
            "with a witness",
            "first start has failed",
            "voter's removal cut between its files",
        ],
    ),
    ("remove --yes --voter", &["cluster stopped, spare dead"]),
    ("purge --yes", &["both removed"]),
    ("clean --yes", &["well"]),
    ("apply --dry-run", &[]),
    (
        "apply --yes",
        &[
            "a dead witness is to be removed",
            "a witness is to be added",
        ],
    ),
    (
        "apply --yes --renew-witness",
        &["a witness is to be added", "with a witness"],
    ),
    ("apply --yes --interrupt", &["well", "clear text"]),
    (
        "apply --yes --overwrite hatwo:/dev/new",
        &["the volume is to move"],
    ),
    ("clear", &["well"]),
    ("maintenance off hatwo", &["well"]),
    ("move hatwo", &["well"]),
    ("relieve --drain --cut-off", &[]),
    ("maintenance on haone", &["well", "with a witness"]),
    (
        "maintenance on hatwo",
        &["well", "spare stale", "spare dead"],
    ),
    ("drill fencing --yes", &["well"]),
    ("drill failover --yes", &["well"]),
    (
        "rotate --yes",
        &["well", "mark of a rotation", "with a witness"],
    ),
    ("rotate --dry-run", &["well"]),
    (
        "refresh --yes --channel 1.35-classic/stable",
        &["well", "peer of an older version"],
    ),
    ("refresh --yes", &["on a branch"]),
    ("refresh --dry-run", &["well"]),
    ("refresh --yes --here --channel 1.36-classic/stable", &[]),
    ("refresh --yes --here --channel 1.32-classic/stable", &[]),
    (
        "restore FILE --yes",
        &["well", "half restored", "old mark of a restore"],
    ),
    (
        "restore FILE --yes --here",
        &[
            "half restored, spare dead",
            "old mark of a restore, spare dead",
        ],
    ),
    (
        "replace hatwo --yes",
        &[
            "new machine of a newer patch",
            "new machine",
            "new machine with the key",
            "with a witness, new machine",
        ],
    ),
    (
        "replace hatwo --yes --overwrite hatwo:/opt/drbd0-backstore",
        &["new machine"],
    ),
    (
        "readdress 10.0.0.1=10.0.1.1 10.0.0.2=10.0.1.2 --yes",
        &["well", "with a witness"],
    ),
    ("readdress 10.0.0.2=10.0.1.2 --dry-run", &["well"]),
    (
        "copies restore COPY --both --yes",
        &["well", "peer of an older version"],
    ),
    ("copies restore COPY --both --yes --no-copy", &["well"]),
];

/// How many cuts of one command are tried. `TWO_NODE_HA_TEST_ALL=1` tries every one, in every state.
const CUTS: usize = 6;

#[test]
fn no_command_does_harm_in_any_state() {
    let mut faults = Vec::new();
    for &(state, prepare) in STATES {
        let mut scene = Scene::new(prepare);
        for &(line, works_in) in LINES {
            let runs = [0, 1].map(|node| scene.run(node, line, None));
            for (node, run) in runs.iter().enumerate() {
                faults.extend(
                    run.harm
                        .iter()
                        .map(|harm| format!("`{line}` on node {node}, {state}: {harm}")),
                );
            }
            if let ([Err(one), Err(other)], true) =
                (runs.map(|run| run.result), works_in.contains(&state))
            {
                faults.push(format!(
                    "`{line}`, {state}: refused with {one:?} and {other:?}"
                ));
            }
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
    let mut named = LINES.iter().flat_map(|(_, works_in)| *works_in);
    assert!(named.all(|name| STATES.iter().any(|(state, _)| state == name)));
}

#[test]
fn a_command_that_is_cut_anywhere_does_no_harm_and_goes_on() {
    let everywhere = std::env::var_os("TWO_NODE_HA_TEST_ALL").is_some();
    // The sample runs beside the other tests, which have the processors.
    let workers = match everywhere {
        true => thread::available_parallelism().map_or(1, usize::from),
        false => 1,
    };
    let (states, faults) = (Mutex::new(STATES.iter()), Mutex::new(Vec::new()));
    let next = || states.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some(&(state, prepare)) = next() {
                    let found = cut_commands(state, Scene::new(prepare), everywhere);
                    faults.lock().unwrap().extend(found);
                }
            });
        }
    });
    let faults = faults.into_inner().unwrap();
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

/// Cuts the commands in one state, and returns what has gone wrong.
fn cut_commands(state: &str, mut scene: Scene, everywhere: bool) -> Vec<String> {
    let mut faults = Vec::new();
    let lines = LINES
        .iter()
        .filter(|(_, works_in)| everywhere || works_in.first() == Some(&state));
    for (&(line, works_in), node) in lines.flat_map(|line| [(line, 0), (line, 1)]) {
        let whole = scene.run(node, line, None);
        let has_to_go_on = whole.result.is_ok() && works_in.contains(&state);
        let step = if everywhere {
            1
        } else {
            whole.changes / CUTS + 1
        };
        for cut in (0..whole.changes).step_by(step) {
            let again = scene.run(node, line, Some(cut));
            let fault = again.harm.or(again.result.err().filter(|_| has_to_go_on));
            faults.extend(
                fault.map(|fault| {
                    format!("`{line}` on node {node}, {state}, cut at {cut}: {fault:?}")
                }),
            );
        }
    }
    faults
}

#[test]
fn no_node_is_taken_out_of_service_beside_a_command_on_the_other_one() {
    let locked = STATES
        .iter()
        .find(|state| state.0 == "another command runs on hatwo");
    let mut scene = Scene::new(locked.unwrap().1);
    for line in ["move hatwo", "drill fencing --yes", "maintenance on hatwo"] {
        let why = scene.run(0, line, None).result.unwrap_err();
        assert!(why.contains("another command"), "{line}: {why}");
    }
}

#[test]
fn an_automatic_move_changes_nothing_beside_another_command_and_is_recorded_otherwise() {
    let locked = STATES
        .iter()
        .find(|state| state.0 == "another command runs on hatwo");
    let run = Scene::new(locked.unwrap().1).run(1, "relieve", None);
    assert!(run.result.unwrap_err().contains("another command") && run.changes == 0);
    let on = world::On::new(world::World::well(), typing::typed);
    on.world().advance();
    let mut spare = on.clone();
    spare.node = 1;
    typing::typed(&spare, "relieve").unwrap();
    let last =
        two_node_ha_host::store::last_move::LastMove::load(&on.world().machines[1].paths).unwrap();
    assert!(
        on.world().voter == Some(1) && last.count == 1 && last.epoch.is_some(),
        "{last:?}"
    );
}

#[test]
fn an_older_worker_stops_a_join_or_a_refresh_before_its_first_change() {
    let mut well = Scene::new(|on| _ = with(on, &[OlderWorker]));
    let mut new = Scene::new(|on| _ = with(new_machine(on), &[OlderWorker]));
    for run in [
        well.run(0, "readdress 10.0.0.2=10.0.1.2 --yes", None),
        well.run(0, "refresh --yes --channel 1.35-classic/stable", None),
        new.run(0, "replace hatwo --yes", None),
    ] {
        let why = run.result.unwrap_err();
        assert!(
            why.contains("edge has v1.32.0") && run.changes == 0,
            "{why}"
        );
    }
}

#[test]
fn a_copy_is_not_called_restored_while_an_interrupted_run_keeps_the_api_off() {
    let mut held = Scene::new(|on| {
        let mark = with(on, &[OlderPeer]).world().machines[0].paths.restoring();
        std::fs::write(mark, "").unwrap();
    });
    let run = held.run(0, "copies restore COPY --both --yes", None);
    let why = run.result.unwrap_err();
    assert!(why.contains("API stays off"), "{why}");
}

#[test]
fn a_peer_that_misses_the_end_of_a_maintenance_is_left_to_the_agent_until_the_next_one() {
    let on = world::On::new(world::World::well(), typing::typed);
    on.world().advance();
    let mark = states::add_witness(&on).world().machines[0]
        .paths
        .peer_to_resume();
    // Each command fails in the end, since the pair does not become well.
    let is_deferred_by = |line| {
        let _ = typing::typed(&on, line);
        mark.exists()
    };
    with(&on, &[NoChannel]);
    assert!(!is_deferred_by("maintenance off"), "a member is not paused");
    on.world().switch_off(1);
    assert!(is_deferred_by("maintenance off"));
    assert!(!is_deferred_by("maintenance on"));
}

#[test]
fn a_firewall_against_esp_stops_each_command_before_its_first_change() {
    fn block(on: &world::On) {
        on.world().machines[1].kernel.tables().is_blocked = true;
    }
    let scenes: [(fn(&world::On), _); 3] = [
        (|on| block(new_machine(on)), "replace hatwo --yes"),
        (block, "readdress 10.0.0.2=10.0.1.2 --yes"),
        (
            |on| {
                *on.world() = world::World::plain();
                block(on)
            },
            "init --yes",
        ),
    ];
    for (prepare, line) in scenes {
        let run = Scene::new(prepare).run(0, line, None);
        let why = run.result.unwrap_err();
        assert!(
            why.contains("ufw allow proto esp") && run.changes == 0,
            "{line}: {why}"
        );
    }
    let on = world::On::new(world::World::well(), typing::typed);
    block(states::in_clear_text(&on));
    let list_encrypted = || {
        Vec::from_iter(
            on.world()
                .machines
                .iter()
                .map(|m| !m.is_exposed() && m.paths.encryption().exists()),
        )
    };
    assert!(
        typing::typed(&on, "apply --yes")
            .unwrap_err()
            .contains("exit 3")
    );
    assert!(
        on.world()
            .machines
            .iter()
            .all(|m| !m.paths.encryption().exists())
    );
    on.world().machines[1].kernel.tables().is_blocked = false;
    typing::typed(&on, "apply --yes").unwrap();
    assert_eq!(list_encrypted(), [true; 2]);
}

#[test]
fn a_volume_moves_only_to_a_disk_that_is_free_and_only_by_itself() {
    fn link_new_disk(on: &world::On, target: &str) {
        let m = &on.world().machines[0];
        std::fs::remove_file(m.at("/dev/new")).unwrap();
        std::os::unix::fs::symlink(m.at(target), m.at("/dev/new")).unwrap();
    }
    let on = world::On::new(world::World::well(), typing::typed);
    link_new_disk(states::to_another_disk(&on), "/opt/drbd0-backstore");
    typing::typed(&on, "apply --yes").unwrap();
    let accepted = std::fs::read_to_string(on.world().machines[0].paths.accepted()).unwrap();
    assert!(
        accepted.contains("/dev/new") && on.world().voter == Some(0),
        "another name moves nothing"
    );
    let refusals: [(fn(&world::On), _); 6] = [
        (|on| link_new_disk(on, "/dev/lodrbd"), "is in use"),
        (
            |on| {
                std::fs::write(
                    on.world().machines[0].paths.former_config(),
                    world::TOML.replace("drbd0-", "third-"),
                )
                .unwrap()
            },
            "another move",
        ),
        (
            |on| on.world().machines[1].write("/dev/new", vec![7; 64 << 10]),
            "--overwrite hatwo:/dev/new",
        ),
        (
            |on| on.world().machines[1].write("/sys/class/block/drbd0-backstore/size", "800"),
            "use a larger disk",
        ),
        (
            |on| on.world().machines[1].write(two_node_ha_config::PATH, &*world::TOML),
            "copy the file there",
        ),
        (
            |on| {
                std::fs::write(
                    on.world().machines[0].paths.accepted(),
                    format!("drbd.port = 7000\n{}", *world::TOML),
                )
                .unwrap()
            },
            "also changes drbd.port",
        ),
    ];
    for (prepare, words) in refusals {
        let on = world::On::new(world::World::well(), typing::typed);
        prepare(states::to_another_disk(&on));
        let why = typing::typed(&on, "apply --yes").unwrap_err();
        assert!(why.contains(words) && on.world().changes == 0, "{why}");
    }
    let on = world::On::new(world::World::well(), typing::typed);
    typing::typed(states::to_another_disk(&on), "apply --yes").unwrap();
    let world = on.world();
    let has_moved = |m: &machine::Machine| {
        m.disk.0.ends_with("new")
            && m.is_up_to_date()
            && !m.at("/opt/drbd0-backstore").exists()
            && !m.paths.former_config().exists()
    };
    assert!(
        world.harm.is_none() && world.machines.iter().all(has_moved),
        "{world:#?}"
    );
}

#[test]
fn a_new_machine_gets_the_password_of_the_repository_for_root_alone() {
    use std::os::unix::fs::MetadataExt as _;
    let on = world::On::new(world::World::well(), typing::typed);
    let backup = "backup = { repository = '/mnt/nas', password_file = '/etc/password' }";
    let toml = format!("{backup}\n{}", *world::TOML);
    {
        let voter = &new_machine(&on).world().machines[0];
        voter.write(two_node_ha_config::PATH, &toml);
        std::fs::write(voter.paths.accepted(), &toml).unwrap();
        voter.write("/etc/password", "secret");
    }
    typing::typed(&on, "replace hatwo --yes").unwrap();
    let file = on.world().machines[1].at("/etc/password");
    assert_eq!(std::fs::read(&file).unwrap(), b"secret");
    assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
}

#[test]
fn each_command_is_explored_unless_there_is_a_reason() {
    let leave_the_pair_alone =
        "check render doctor status plan timeline backup compact metrics notify peer completions";
    let for_units = "loop agent failover init-node gate forwarder witness shutdown";
    // These act through the agent, or on raft's files. The planner's explorations and the tests with power cuts have them.
    let tested_elsewhere = "split-brain verify raft claims snapshots";
    let others = [leave_the_pair_alone, for_units, tested_elsewhere].join(" ");
    let explored = LINES.iter().filter_map(|(line, _)| line.split(' ').next());
    let known: Vec<_> = explored.chain(others.split(' ')).collect();
    for command in two_node_ha::Cli::command().get_subcommands() {
        assert!(
            known.contains(&command.get_name()),
            "{}",
            command.get_name()
        );
    }
}
