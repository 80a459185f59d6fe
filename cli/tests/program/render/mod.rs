//! `two-node-ha render`: its output, which the real programs read.

mod address;
mod change;
mod check;
mod cib;
mod corosync;
mod crm;
mod drbd;
mod fencing;
mod golden;
mod report;
mod scheduler;
mod shell;
mod storage;
mod witness;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The cases: their names and files. The example is one of them.
fn cases() -> Vec<(String, PathBuf)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut all = vec![(
        "example".to_owned(),
        root.join("../two-node-ha.toml.example"),
    )];
    for entry in std::fs::read_dir(root.join("tests/program/render/cases")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|e| e == "toml") {
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            all.push((name, path));
        }
    }
    all.sort();
    assert_eq!(all.len(), 6);
    all
}

fn case(name: &str) -> PathBuf {
    let found = cases().into_iter().find(|(n, _)| n == name);
    found.unwrap_or_else(|| panic!("no case {name}")).1
}

/// The program, without the variables of the environment in which the tests run.
fn two_node_ha(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_two-node-ha"))
        .args(args)
        .env_remove("TWO_NODE_HA_NODE")
        .env_remove("TWO_NODE_HA_ROOT")
        .output()
        .unwrap()
}

/// What `render ARGS` prints for a configuration.
fn render(config: &Path, args: &[&str]) -> String {
    let mut all = vec!["render"];
    all.extend(args);
    all.extend(["--config", config.to_str().unwrap()]);
    let out = two_node_ha(&all);
    let stderr = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success(), "{all:?}: {stderr}");
    String::from_utf8(out.stdout).unwrap()
}

/// A program of Debian's packages. Only root has /usr/sbin in its PATH.
fn installed(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", two_node_ha_command::SEARCH_PATH);
    command
}

/// Runs a program of the system that the tests need.
fn program(command: &mut Command, package: &str) -> Output {
    match command.output() {
        Ok(out) => out,
        Err(e) => panic!(
            "{} does not start ({e}): install the package {package}",
            command.get_program().to_string_lossy()
        ),
    }
}

/// Both outputs, for a message.
fn told(out: &Output) -> String {
    format!(
        "{}\n{}{}",
        out.status,
        String::from_utf8_lossy(&out.stdout),
        String::from_utf8_lossy(&out.stderr)
    )
}
