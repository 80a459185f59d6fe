use std::fs;
use std::path::Path;

use clap::{Command, CommandFactory as _};

use super::*;

const LOGIN: &str = "0::/user.slice/user-1000.slice/session-3.scope\n";

fn split(line: &str) -> Vec<OsString> {
    line.split(' ').map(OsString::from).collect()
}

fn refuses(line: &str, groups: &str, reads_terminal: bool) -> bool {
    let caller = || Caller {
        groups: groups.into(),
        reads_terminal,
    };
    find_refusal(&split(line), caller).is_some()
}

/// The command lines of all hidden commands.
fn list_hidden(command: &Command, before: &str, is_hidden: bool) -> Vec<String> {
    let mut all = Vec::new();
    for inner in command.get_subcommands() {
        let line = format!("{before}{}", inner.get_name());
        let is_hidden = is_hidden || inner.is_hide_set();
        all.extend(list_hidden(inner, &format!("{line} "), is_hidden));
        all.extend((is_hidden && !inner.has_subcommands()).then_some(line));
    }
    all
}

#[test]
fn each_hidden_command_refuses_a_person_unless_it_only_answers() {
    let mut allowed = list_hidden(&crate::Cli::command(), "", false);
    allowed.retain(|line| !refuses(line, LOGIN, true));
    let answering = [
        "loop status",
        "witness prefer",
        "witness gate",
        "completions",
    ];
    assert_eq!(allowed, answering);
    for line in ["drill failover", "peer open-ports", "failover --help"] {
        assert!(!refuses(line, LOGIN, true), "{line}");
    }
    assert!(refuses("witness watchdog -- --help", LOGIN, true));
}

#[test]
fn only_a_caller_that_is_known_to_be_elsewhere_is_refused() {
    let unit = "/system.slice/two-node-ha-k8s-failover.service";
    for (groups, is_refused) in [
        (format!("0::{unit}\n"), false),
        (format!("0::{unit}/.control\n"), false),
        (format!("0::/machine.slice/a.scope/payload{unit}\n"), false),
        (format!("3:cpu:/\n1:name=systemd:{unit}\n0::/\n"), false),
        (format!("4:pids:/a.scope\n1:name=systemd:{unit}\n"), false),
        (String::new(), false),
        ("0::/\n".into(), false),
        ("0::/init.scope\n".into(), false),
        (LOGIN.into(), true),
        ("1:name=systemd:/user.slice/session-3.scope\n".into(), true),
        ("0::/system.slice/ssh.service\n".into(), true),
        ("0::/system.slice/two-node-ha-k8s.service\n".into(), true),
    ] {
        let refused = refuses("failover --release", &groups, false);
        assert_eq!(refused, is_refused, "{groups}");
    }
}

#[test]
fn what_ssh_starts_runs_in_a_session_behind_a_pipe() {
    for line in ["init-node --worker", "peer serve"] {
        assert!(!refuses(line, LOGIN, false), "{line}");
    }
}

/// The calls of this program in the text of a unit or of its drop-in.
fn list_calls(file: &str, text: &str) -> Vec<(String, String)> {
    let mut names = file.split('/').map(|name| name.trim_end_matches(".d"));
    let unit = names.find(|name| name.ends_with(".service"));
    let lines = text.lines().filter(|line| line.starts_with("Exec"));
    lines
        .filter_map(|line| line.split_once("/usr/bin/two-node-ha "))
        .map(|(_, call)| (unit.unwrap().to_owned(), call.to_owned()))
        .collect()
}

#[test]
fn no_unit_of_the_package_the_generator_or_apply_is_refused() {
    let list = |directory: &str| {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
        fs::read_dir(path).unwrap().map(|entry| entry.unwrap())
    };
    let mut calls = Vec::from(
        ["relieve --drain", "claims chore {}", "init-node --for-peer"]
            .map(|call| ("two-node-ha-k8s.service".to_owned(), call.to_owned())),
    );
    for unit in list("../units") {
        let text = fs::read_to_string(unit.path()).unwrap();
        calls.extend(list_calls(unit.file_name().to_str().unwrap(), &text));
    }
    for case in list("../generator/tests/cases") {
        let files = fs::read_to_string(case.path().join("expected")).unwrap_or_default();
        for (file, text) in files.split("=== ").filter_map(|one| one.split_once('\n')) {
            calls.extend(list_calls(file, text));
        }
    }
    let config = two_node_ha_planner::world::witness_config();
    let texts = two_node_ha_render::witness::render(&config, config.witness.as_ref().unwrap());
    for (file, text) in two_node_ha_render::witness::PATHS.iter().zip(texts) {
        calls.extend(list_calls(file, &text));
    }
    for (unit, call) in &calls {
        let groups = format!("0::/system.slice/{unit}\n");
        assert!(!refuses(call, &groups, false), "{unit}: {call}");
    }
    for command in COMMANDS {
        let is_called = calls.iter().any(|(_, call)| command.begins(&split(call)));
        let has_unit = matches!(command.place, caller::Place::Units(_));
        assert!(is_called || !has_unit, "{}", command.words);
    }
}
