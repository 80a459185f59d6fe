//! `two-node-ha check`.

use std::fs;
use std::process::{Command, Output};

use super::{case, cases, two_node_ha};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn json(out: &Output) -> serde_json::Value {
    serde_json::from_slice(&out.stdout).unwrap()
}

#[test]
fn a_valid_file_is_summarized_and_exits_with_0() {
    let example = case("example");
    let example = example.to_str().unwrap();
    let out = two_node_ha(&["check", example, "--node", "hatwo"]);
    assert_eq!(out.status.code(), Some(0));
    assert!(out.stderr.is_empty(), "{}", text(&out.stderr));
    let said = text(&out.stdout);
    for words in [
        "ok: cluster ha, haone 192.0.2.1 + hatwo 192.0.2.2, this host is hatwo",
        "file /opt/drbd0-backstore of 2000MiB",
        "fence_ipmilan for haone",
        "pulled plug: if a node loses its power, ALL WRITES STOP",
        "addresses: none follows the voter\n    backups: daily, the last 7 in /var/backups/two-node-ha, and nowhere else\n    notifications: off",
    ] {
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn a_second_cable_is_advised_where_a_witness_has_only_one_switch() {
    let advises = |toml: &str, more: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, [toml, more].join("\n")).unwrap();
        let out = two_node_ha(&["check", file.path().to_str().unwrap()]);
        assert_eq!(out.status.code(), Some(0), "{}", text(&out.stderr));
        text(&out.stdout).contains("switch: a restart of the only one resets both nodes")
    };
    let two_links = fs::read_to_string(case("ipv6-two-links-device")).unwrap();
    let witness = "[witness]\naddress = \"192.0.2.9\"\n";
    assert!(advises(two_node_ha_sample::FENCED, witness));
    assert!(!advises(two_node_ha_sample::FENCED, ""));
    assert!(!advises(&two_links, witness));
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, two_links).unwrap();
    let said = text(&two_node_ha(&["check", file.path().to_str().unwrap()]).stdout);
    assert!(
        said.contains("keeps its role") && said.contains("write cable_address = \"fd00:1::1\""),
        "{said}"
    );
}

#[test]
fn the_summary_has_the_levels_and_what_is_switched_on_without_its_secrets() {
    let device = |level| {
        format!("[[fencing.device]]\nnode = \"alpha\"\nagent = \"fence_wti\"\nlevel = {level}\n")
    };
    let more = "[[address]]\nip = \"192.0.2.100/24\"\nnic = \"eth1\"\n\
                [backup]\nschedule = \"daily\"\ncommand = \"put hunter2\"\n\
                [notify]\nwebhook = \"https://chat.example.org/hunter2\"\n";
    let file = tempfile::NamedTempFile::new().unwrap();
    let toml = [
        two_node_ha_sample::FENCED,
        "\n",
        &device(2),
        &device(2),
        more,
    ]
    .concat();
    fs::write(&file, toml).unwrap();
    let out = two_node_ha(&["check", file.path().to_str().unwrap()]);
    let said = text(&out.stdout);
    for words in [
        ", or else fence_wti AND fence_wti for alpha; ",
        "pulled plug: if beta loses its power, ",
        "addresses: 192.0.2.100/24 on eth1\n",
        "backups: daily, the last 7 in /var/backups/two-node-ha, and to backup.command\n",
        "notifications: by notify.webhook, after 5min\n",
    ] {
        assert!(said.contains(words), "{said}{}", text(&out.stderr));
    }
    assert!(!said.contains("hunter2"), "{said}");
}

#[test]
fn warnings_are_reported_and_do_not_change_the_exit_code() {
    let guide = case("guide");
    let out = two_node_ha(&["check", guide.to_str().unwrap()]);
    assert_eq!(out.status.code(), Some(0));
    let told = text(&out.stderr);
    assert_eq!(told.matches("warning: ").count(), 3, "{told}");
    assert!(!told.contains("error"), "{told}");
    assert!(text(&out.stdout).starts_with("ok: "));
}

#[test]
fn errors_go_to_standard_error_with_their_place_and_exit_with_1() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("x.toml");
    fs::write(&file, "[drbd]\nportt = 1\n").unwrap();
    let out = two_node_ha(&["check", file.to_str().unwrap()]);
    assert_eq!(out.status.code(), Some(1));
    assert!(out.stdout.is_empty());
    let told = text(&out.stderr);
    assert!(told.contains("x.toml:2:1\n"), "{told}");
    assert!(told.contains("did you mean `port`?"), "{told}");
    assert!(told.ends_with("x.toml: 3 errors\n"), "{told}");

    let absent = dir.path().join("absent.toml");
    let out = two_node_ha(&["check", absent.to_str().unwrap()]);
    assert_eq!(out.status.code(), Some(1));
    assert!(text(&out.stderr).contains("cannot read the configuration"));

    fs::write(&file, b"[cluster]\nname = \"\xff\"\n").unwrap();
    let out = two_node_ha(&["check", file.to_str().unwrap()]);
    assert_eq!(out.status.code(), Some(1));
    assert!(text(&out.stderr).contains("save the file as UTF-8"));
}

#[test]
fn wrong_usage_exits_with_2() {
    let out = two_node_ha(&["check", "--nodes", "x"]);
    assert_eq!(out.status.code(), Some(2));
}

#[test]
fn json_goes_to_standard_output_whatever_the_outcome() {
    let private = tempfile::NamedTempFile::new().unwrap();
    for (name, config) in cases() {
        // One of them has a password.
        fs::write(private.path(), fs::read(config).unwrap()).unwrap();
        let out = two_node_ha(&[
            "check",
            "--json",
            "--node",
            "haone",
            private.path().to_str().unwrap(),
        ]);
        assert!(out.stderr.is_empty(), "{name}: {}", text(&out.stderr));
        let report = json(&out);
        assert_eq!(report["ok"], true, "{name}");
        assert_eq!(report["this"], "haone", "{name}");
        let warnings = report["diagnostics"].as_array().unwrap();
        let sound = ["example", "two-supplies"].contains(&name.as_str());
        assert_eq!(warnings.is_empty(), sound, "{name}");
    }
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("x.toml");
    fs::write(&file, "[drbd]\nportt = 1\n").unwrap();
    let out = two_node_ha(&["check", "--json", file.to_str().unwrap()]);
    assert_eq!(out.status.code(), Some(1));
    let report = json(&out);
    assert_eq!(report["ok"], false);
    assert_eq!(report["diagnostics"].as_array().unwrap().len(), 3);

    let out = two_node_ha(&["check", "--json", "/does/not/exist"]);
    assert_eq!(out.status.code(), Some(1));
    assert_eq!(json(&out)["ok"], false);
}

/// The installed file must name this host; any other may be meant for other machines.
#[test]
fn only_the_installed_file_must_name_this_host() {
    let dir = tempfile::tempdir().unwrap();
    let at = |path: &str| dir.path().join(path);
    fs::create_dir_all(at("etc")).unwrap();
    fs::create_dir_all(at("proc/sys/kernel")).unwrap();
    fs::copy(case("example"), at("etc/two-node-ha.toml")).unwrap();
    let check = |hostname: &str, args: &[&str]| {
        fs::write(at("proc/sys/kernel/hostname"), format!("{hostname}\n")).unwrap();
        Command::new(env!("CARGO_BIN_EXE_two-node-ha"))
            .arg("check")
            .args(args)
            .env("TWO_NODE_HA_ROOT", dir.path())
            .env_remove("TWO_NODE_HA_NODE")
            .output()
            .unwrap()
    };
    let out = check("hatwo", &[]);
    assert_eq!(out.status.code(), Some(0), "{}", text(&out.stderr));
    assert!(text(&out.stdout).contains("this host is hatwo"));

    let out = check("elsewhere", &[]);
    assert_eq!(out.status.code(), Some(1));
    assert!(text(&out.stderr).contains("this host is called `elsewhere`"));

    let file = at("etc/two-node-ha.toml");
    let out = check("elsewhere", &[file.to_str().unwrap()]);
    assert_eq!(out.status.code(), Some(0), "{}", text(&out.stderr));
    assert!(text(&out.stdout).contains("this host, elsewhere, is neither"));
}

#[test]
fn only_a_node_set_up_without_a_drbd_secret_is_warned() {
    let dir = tempfile::tempdir().unwrap();
    let at = |path: &str| dir.path().join(path);
    for directory in ["etc", "proc/sys/kernel", "var/lib/two-node-ha"] {
        fs::create_dir_all(at(directory)).unwrap();
    }
    fs::copy(case("guide"), at("etc/two-node-ha.toml")).unwrap();
    let check = |hostname: &str, args: &[&str]| {
        fs::write(at("proc/sys/kernel/hostname"), format!("{hostname}\n")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
        command.arg("check").args(args);
        let command = command.env("TWO_NODE_HA_ROOT", dir.path());
        let out = command.env_remove("TWO_NODE_HA_NODE").output().unwrap();
        assert_eq!(out.status.code(), Some(0), "{}", text(&out.stderr));
        let warned =
            text(&out.stderr).contains("DRBD has no secret: any host that reaches port 7788");
        assert_eq!(
            warned,
            text(&out.stderr).contains("two-node-ha init, on one")
        );
        warned
    };
    assert!(!check("hatwo", &[]), "`init` makes it");
    fs::write(at("var/lib/two-node-ha/accepted.toml"), "").unwrap();
    assert!(check("hatwo", &[]));
    let file = at("etc/two-node-ha.toml");
    let file = file.to_str().unwrap();
    assert!(check("hatwo", &[file]));
    assert!(!check("elsewhere", &[file]));
    assert!(!check("elsewhere", &[file, "--node", "hatwo"]));
    fs::write(at("etc/two-node-ha.drbd-secret"), "secret\n").unwrap();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    fs::set_permissions(at("etc/two-node-ha.drbd-secret"), private).unwrap();
    assert!(!check("hatwo", &[]));
}

/// The hooks, the generator and the agent read none of these, so `check` must not call one good.
#[test]
fn check_and_render_refuse_files_that_no_other_program_reads() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let good = fs::read_to_string(case("example")).unwrap();
    let long = format!("{good}# {}\n", "x".repeat(1 << 20));
    fs::write(at("large"), long).unwrap();
    assert!(
        Command::new("mkfifo")
            .arg(at("fifo"))
            .status()
            .unwrap()
            .success()
    );
    std::os::unix::fs::symlink("/dev/zero", at("zero")).unwrap();
    std::os::unix::fs::symlink("/nowhere", at("dangling")).unwrap();
    fs::create_dir(at("directory")).unwrap();
    for (name, why) in [
        ("large", "larger than 1024 KiB"),
        ("fifo", "not a regular file"),
        ("zero", "not a regular file"),
        ("dangling", "it is a link"),
        ("directory", "directory"),
        ("missing", "it is not there"),
    ] {
        let file = at(name);
        let file = file.to_str().unwrap();
        for args in [
            vec!["check", file],
            vec!["render", "corosync", "--config", file],
        ] {
            let out = two_node_ha(&args);
            let said = text(&out.stderr);
            assert_eq!(out.status.code(), Some(1), "{args:?}: {said}");
            assert!(
                said.contains(why) && said.contains(file),
                "{args:?}: {said}"
            );
        }
    }
}
