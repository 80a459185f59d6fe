//! `render pacemaker --format pcs` prints a shell script, which runs here.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use super::{case, cases, cib, program, render, told};

/// A replacement for pcs, with an empty CIB. It keeps the CIB that is pushed, and writes its arguments to `pcs.calls`,
/// one a line.
const PCS: &str = r#"#!/bin/sh
{ for word; do printf '%s\n' "$word"; done; echo ----; } >> "$0.calls"
case "$1 $2" in
"cluster cib") cp "$0.empty" "$3" ;;
"cluster cib-push") cp "$3" "$0.pushed" ;;
esac
"#;

/// The real cibadmin, whose arguments go to the same file.
const CIBADMIN: &str = r#"#!/bin/sh
{ for word; do printf '%s\n' "$word"; done; echo ----; } >> "${0%/*}/pcs.calls"
exec /usr/sbin/cibadmin "$@"
"#;

/// A run of the script: the calls of `pcs` and `cibadmin`, and the directory with the final CIB.
struct Run {
    calls: Vec<Vec<String>>,
    dir: tempfile::TempDir,
}

impl Run {
    fn of(script: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for (name, text) in [("pcs", PCS), ("cibadmin", CIBADMIN)] {
            fs::write(at(name), text).unwrap();
            fs::set_permissions(at(name), fs::Permissions::from_mode(0o755)).unwrap();
        }
        cib::empty(&at("pcs.empty"));
        fs::write(at("script"), script).unwrap();
        let path = format!("{}:/usr/bin:/bin", dir.path().display());
        // On standard input, as if the output of `render` was piped into a shell.
        let input = fs::File::open(at("script")).unwrap();
        let out = program(Command::new("sh").stdin(input).env("PATH", path), "dash");
        assert!(out.status.success(), "{}", told(&out));
        assert!(out.stderr.is_empty(), "{}", told(&out));
        let text = fs::read_to_string(at("pcs.calls")).unwrap();
        let calls = text
            .split_terminator("----\n")
            .map(|call| call.lines().map(str::to_owned).collect())
            .collect();
        Self { calls, dir }
    }

    fn pushed(&self) -> std::path::PathBuf {
        self.dir.path().join("pcs.pushed")
    }

    fn says(&self, word: &str) -> bool {
        self.calls.iter().flatten().any(|said| said == word)
    }
}

fn run(config: &Path) -> Run {
    Run::of(&render(config, &["pacemaker", "--format", "pcs"]))
}

#[test]
fn the_script_runs_and_pushes_at_its_end() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (name, config) in cases() {
        let Run { calls, .. } = run(&config);
        assert_eq!(calls[0][..2], ["cluster", "cib"], "{name}");
        let last = calls.last().unwrap();
        assert_eq!(last[..2], ["cluster", "cib-push"], "{name}");
        assert!(calls.len() > 8, "{name}: {calls:?}");
    }
}

#[test]
fn pcs_gets_each_value_as_one_word() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let run = run(&case("ipv6-two-links-device"));
    assert!(run.says("directory=/srv/k8s data"));
}

#[test]
fn no_program_is_given_a_password_among_its_arguments_where_everybody_reads_it() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let password = "a b&<c>\"d'e\\$f=g|;#`%";
    let run = run(&case("ipv6-two-links-device"));
    let all = run.calls.concat().join("\n");
    assert!(
        !all.contains(password) && !all.contains("password="),
        "{all}"
    );
    let made = fs::read_to_string(run.pushed()).unwrap();
    let made = roxmltree::Document::parse(&made).unwrap();
    let has = |n: roxmltree::Node<'_, '_>| n.attribute("value") == Some(password);
    assert!(made.descendants().any(has));
}

#[test]
fn the_fence_devices_are_those_that_cibadmin_makes_of_the_whole() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    /// The fence devices in a CIB, each as its whole element.
    fn devices(file: &Path) -> Vec<String> {
        let text = fs::read_to_string(file).unwrap();
        let document = roxmltree::Document::parse(&text).unwrap();
        let devices = document.descendants();
        let devices = devices.filter(|n| n.attribute("class") == Some("stonith"));
        devices.map(|n| text[n.range()].to_owned()).collect()
    }
    for (name, config) in cases() {
        let dir = tempfile::tempdir().unwrap();
        let whole = dir.path().join("whole.xml");
        cib::empty(&whole);
        let out = cib::apply(&whole, &render(&config, &["pacemaker"]));
        assert!(out.status.success(), "{name}: {}", told(&out));
        assert_eq!(devices(&run(&config).pushed()), devices(&whole), "{name}");
    }
}
