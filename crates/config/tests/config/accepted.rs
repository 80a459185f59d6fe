//! The choice between the configuration and the accepted one.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use two_node_ha_config::{
    ACCEPTED_NODE, ConfigError, ConfigFile, FileContent, Host, Identity, choose, read,
};

const GOOD: &str = r#"
[[node]]
name = "haone"
address = "10.0.0.1"

[[node]]
name = "hatwo"
address = "10.0.0.2"

[volume]
backing_file = "/opt/drbd0-backstore"

[[fencing.device]]
node = "haone"
agent = "fence_ipmilan"
params = { ip = "10.1.0.1", password = "correct horse" }

[[fencing.device]]
node = "hatwo"
agent = "fence_ipmilan"
params = { ip = "10.1.0.2", password = "correct horse" }
"#;

const HERE: Host<'_> = Host::Hostname("haone");

fn found(name: &str, text: &str) -> ConfigFile {
    ConfigFile {
        name: name.to_owned(),
        content: FileContent::Read {
            bytes: text.as_bytes().to_vec(),
            modified: Some(UNIX_EPOCH + Duration::from_secs(1_795_552_215)),
        },
    }
}

fn etc(text: &str) -> ConfigFile {
    found("/etc/two-node-ha.toml", text)
}

fn accepted(text: &str) -> ConfigFile {
    found("/var/lib/two-node-ha/accepted.toml", text)
}

fn missing(name: &str) -> ConfigFile {
    ConfigFile {
        name: name.to_owned(),
        content: FileContent::Missing,
    }
}

#[test]
fn a_node_keeps_its_disks_until_it_has_accepted_others() {
    let named = format!(
        "{GOOD}[k8s]\ndatastore = \"etcd\"\n[storage]\nbacking_device = \"/dev/drbd1-backstore\"\n"
    )
    .replace("/dev/drbd1", "/dev/vg/1");
    for (old, words) in [
        (
            "/opt/drbd0-",
            "the volume from /opt/drbd0-backstore to /opt/new-backstore",
        ),
        ("vg/1-", "the storage from"),
    ] {
        let moved = named.replace(old, &old.replace("drbd0", "new").replace('1', "new"));
        let chosen = choose(&etc(&moved), || accepted(&named), HERE).unwrap();
        assert_eq!(chosen.bytes, named.as_bytes());
        let warning = chosen.fallback.unwrap().warning();
        assert!(
            warning.contains(words) && warning.contains("two-node-ha apply"),
            "{warning}"
        );
    }
}

#[test]
fn a_valid_file_is_taken() {
    let chosen = choose(&etc(GOOD), || accepted(GOOD), HERE).unwrap();
    assert_eq!(chosen.config.this_node().unwrap().name, "haone");
    assert_eq!(chosen.bytes, GOOD.as_bytes());
    assert_eq!(chosen.fallback, None);
}

#[test]
fn an_invalid_line_makes_the_voter_use_the_accepted_file_and_warn() {
    let broken = GOOD.replace("[volume]", "[volume]\nthis is nonsense");
    let chosen = choose(&etc(&broken), || accepted(GOOD), HERE).unwrap();
    assert_eq!(chosen.bytes, GOOD.as_bytes());
    let fallback = chosen.fallback.unwrap();
    assert!(matches!(fallback.broken, ConfigError::Invalid(_)));
    let warning = fallback.warning();
    for part in [
        "/etc/two-node-ha.toml is invalid: line 11, column ",
        "accepted on 2026-11-24 20:30:15 UTC",
        "two-node-ha check",
        "systemctl restart two-node-ha-k8s",
    ] {
        assert!(warning.contains(part), "{part}: {warning}");
    }
    assert!(!warning.contains('\n'));
    assert_eq!(fallback.difference, ["+  11 | … (no key, not shown)"]);
}

#[test]
fn any_error_in_the_file_falls_back_to_the_accepted_one() {
    let unreadable = ConfigFile {
        name: "/etc/two-node-ha.toml".into(),
        content: FileContent::Unreadable("Input/output error".into()),
    };
    let not_text = ConfigFile {
        name: "/etc/two-node-ha.toml".into(),
        content: FileContent::Read {
            bytes: vec![0xff, 0xfe],
            modified: None,
        },
    };
    let other_host = GOOD.replace("haone", "elsewhere");
    for present in [
        missing("/etc/two-node-ha.toml"),
        unreadable,
        not_text,
        etc(""),
        etc(&other_host),
        etc(&GOOD.replace("address = \"10.0.0.2\"", "")),
    ] {
        let chosen = choose(&present, || accepted(GOOD), HERE).unwrap();
        assert_eq!(chosen.bytes, GOOD.as_bytes(), "{present:?}");
        let warning = chosen.fallback.unwrap().warning();
        assert!(warning.contains("/etc/two-node-ha.toml"), "{warning}");
        assert!(!warning.contains("correct horse"), "{warning}");
    }
}

#[test]
fn a_damaged_accepted_file_and_one_of_another_host_are_as_good_as_none() {
    let broken = etc("nonsense");
    let none = choose(&broken, || missing("a"), HERE).unwrap_err();
    assert_eq!(none.accepted, None);
    for (text, part) in [
        (&GOOD[..GOOD.len() / 2], "is invalid"),
        ("", "is invalid"),
        (&GOOD.replace("haone", "elsewhere"), "this host's name"),
    ] {
        let neither = choose(&broken, || accepted(text), HERE).unwrap_err();
        assert_eq!(neither.broken, none.broken);
        let why = neither.accepted.as_ref().unwrap();
        assert!(why.contains(part), "{why}");
        let text = neither.to_string();
        assert!(
            text.contains("not TOML") && text.contains("accepted.toml"),
            "{text}"
        );
    }
}

#[test]
fn neither_the_difference_nor_the_warning_tells_a_password() {
    let changed = GOOD.replace("correct horse", "battery staple");
    for broken in [
        changed.replace("[volume]", "[volume]\nnonsense"),
        GOOD.replace(
            "params = { ip = \"10.1.0.1\", password = \"correct horse\" }",
            "[fencing.device.params]\npassword = correct horse",
        ),
        String::new(),
    ] {
        let chosen = choose(&etc(&broken), || accepted(GOOD), HERE).unwrap();
        let fallback = chosen.fallback.unwrap();
        assert!(!fallback.difference.is_empty());
        let said = format!("{}\n{}", fallback.warning(), fallback.difference());
        for secret in ["correct horse", "horse", "battery", "staple"] {
            assert!(!said.contains(secret), "{said}");
        }
    }
}

#[test]
fn only_files_are_opened_and_missing_ones_differ_from_dangling_links() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let look = |path: &Path| read(path, "x.toml").content;
    fs::write(at("file"), "text").unwrap();
    let FileContent::Read { bytes, modified } = look(&at("file")) else {
        panic!()
    };
    assert_eq!(bytes, b"text");
    assert!(modified.is_some());
    assert_eq!(look(&at("none")), FileContent::Missing);
    symlink("/nowhere/at/all", at("link")).unwrap();
    // Opening a FIFO would hang, and the zeroes never end.
    mkfifo(&at("fifo"));
    symlink("/dev/zero", at("zero")).unwrap();
    fs::create_dir(at("dir")).unwrap();
    fs::write(at("large"), vec![b'#'; (1 << 20) + 1]).unwrap();
    for (name, part) in [
        ("link", "it is a link"),
        ("fifo", "not a regular file"),
        ("zero", "not a regular file"),
        ("dir", "directory"),
        ("large", "larger than 1024 KiB"),
    ] {
        match look(&at(name)) {
            FileContent::Unreadable(why) => assert!(why.contains(part), "{name}: {why}"),
            other => panic!("{name}: {other:?}"),
        }
    }
}

fn mkfifo(path: &Path) {
    let made = std::process::Command::new("mkfifo").arg(path).status();
    assert!(made.unwrap().success());
}

fn known(hostname: &'static str) -> Host<'static> {
    Host::Known {
        hostname,
        node: "haone",
    }
}

#[test]
fn a_host_whose_name_is_neither_node_s_goes_on_as_the_one_that_has_run_on_it() {
    let chosen = choose(&etc(GOOD), || accepted(GOOD), known("vm-17")).unwrap();
    assert_eq!(chosen.config.this_node().unwrap().name, "haone");
    let said = chosen.danger.unwrap();
    assert!(
        said.contains("`vm-17`") && said.contains("`haone`"),
        "{said}"
    );

    let broken = GOOD.replace("[volume]", "[volume]\nnonsense");
    let chosen = choose(&etc(&broken), || accepted(GOOD), known("vm-17")).unwrap();
    assert!(chosen.fallback.is_some() && chosen.danger.is_some());

    let chosen = choose(&etc(GOOD), || accepted(GOOD), known("haone")).unwrap();
    assert_eq!(chosen.danger, None);
}

#[test]
fn one_management_controller_for_both_nodes_is_accepted_and_every_status_says_what_to_type() {
    let one = GOOD.replace("10.1.0.2", "10.1.0.1");
    let chosen = choose(&etc(&one), || accepted(GOOD), HERE).unwrap();
    let said = chosen.danger.unwrap();
    for part in [
        "THE WRONG NODE",
        "`fence_haone` and `fence_hatwo`",
        "`two-node-ha apply`",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert!(!said.contains("10.1.0.1") && !said.contains("correct horse"));

    // Pacemaker uses no fence device with this mode.
    let unfenced = one.replace("[volume]", "[fencing]\nmode = \"constraint\"\n[volume]");
    let chosen = choose(&etc(&unfenced), || accepted(GOOD), HERE).unwrap();
    assert_eq!(chosen.danger, None);
}

#[test]
fn a_host_with_the_name_of_the_other_node_is_neither() {
    let neither = choose(&etc(GOOD), || accepted(GOOD), known("hatwo")).unwrap_err();
    let said = neither.to_string();
    assert!(said.contains("has run as `haone`"), "{said}");
    assert!(said.contains("set-hostname haone"), "{said}");
    assert!(!neither.public().contains("haone"), "{}", neither.public());
}

#[test]
fn where_the_nodes_have_other_names_now_the_host_name_tells() {
    let text = GOOD.replace("haone", "one");
    let chosen = choose(&etc(&text), || accepted(GOOD), known("one")).unwrap();
    assert_eq!(chosen.config.this_node().unwrap().name, "one");
}

#[test]
fn the_hosts_identity_comes_from_its_name_and_the_stored_record() {
    let kept = |text| found(ACCEPTED_NODE, text);
    let one = Identity::new("vm-17\n", &kept("haone\n"));
    assert_eq!(one.host(), known("vm-17"));
    for nothing in [missing(ACCEPTED_NODE), kept("\n")] {
        let one = Identity::new("vm-17", &nothing);
        assert_eq!(one.host(), Host::Hostname("vm-17"));
    }
}
