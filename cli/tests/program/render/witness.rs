//! Corosync and Pacemaker read what is rendered for a pair with a witness.

use std::fs;
use std::path::{Path, PathBuf};

use super::change::{brought, cluster};
use super::{corosync, crm, render, told};

/// What Pacemaker notes by itself when sbd runs.
const WITH_SBD: &str = r#"<configuration><crm_config><cluster_property_set id="cib-bootstrap-options">
    <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="true"/>
    </cluster_property_set></crm_config></configuration>"#;

/// A configuration with a witness, in which haone has a device of each of these levels.
fn with_levels(dir: &Path, levels: &[u32]) -> PathBuf {
    let mut text = String::from(
        r#"node = [{ name = "haone", address = "192.0.2.1" }, { name = "hatwo", address = "192.0.2.2" }]
        volume.backing_file = "/opt/drbd0-backstore"
        witness.address = "2001:db8::9"
        "#,
    );
    for level in levels {
        text += &format!(
            "[[fencing.device]]\nnode = \"haone\"\nagent = \"fence_x{level}\"\nlevel = {level}\n"
        );
    }
    let file = dir.join("two-node-ha.toml");
    fs::write(&file, text).unwrap();
    file
}

#[test]
fn corosync_takes_the_quorum_device_in_place_of_two_node() {
    two_node_ha_sample::skip_without!(COROSYNC);
    let dir = tempfile::tempdir().unwrap();
    let text = render(&with_levels(dir.path(), &[]), &["corosync"]);
    let out = corosync::test(&text, dir.path());
    assert!(out.status.success(), "{}", told(&out));
    assert!(
        !text.contains("two_node") && text.contains("tls: required"),
        "{text}"
    );
}

#[test]
fn the_watchdog_stays_the_last_level_as_devices_come_and_go() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let cib = cluster(dir.path(), &[WITH_SBD]);
    for (levels, expected) in [
        (
            &[1, 5][..],
            &["1 fence_haone", "2 fence_haone-2", "3 watchdog"][..],
        ),
        (&[1], &["1 fence_haone", "2 watchdog"]),
        (&[], &[]),
    ] {
        brought(
            &cib,
            &render(&with_levels(dir.path(), levels), &["pacemaker"]),
        );
        let text = fs::read_to_string(&cib).unwrap();
        let value = |level: &str, name: &str| {
            let rest = level.split_once(&format!(" {name}=\"")).unwrap().1;
            rest.split('"').next().unwrap().to_owned()
        };
        let all = text.split("<fencing-level").skip(1);
        let all: Vec<_> = all
            .map(|one| format!("{} {}", value(one, "index"), value(one, "devices")))
            .collect();
        assert_eq!(all, expected);
        for property in [
            "no-quorum-policy\" value=\"suicide",
            "stonith-watchdog-timeout\" value=\"13\"",
        ] {
            assert!(text.contains(property), "{property}");
        }
    }
}

#[test]
fn levels_that_crmsh_has_made_are_replaced_and_not_doubled() {
    two_node_ha_sample::skip_without!(ROOT, CRMSH, PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let (cib, config) = (
        cluster(dir.path(), &[WITH_SBD]),
        with_levels(dir.path(), &[1]),
    );
    let levels = || {
        let mut all = crm::elements(&cib);
        all.retain(|element| element.starts_with("fencing-level"));
        (
            fs::read_to_string(&cib)
                .unwrap()
                .matches("<fencing-level")
                .count(),
            all,
        )
    };
    crm::load(&cib, &config);
    let by_crm = levels();
    assert_eq!(by_crm.0, 2);
    brought(&cib, &render(&config, &["pacemaker"]));
    assert_eq!(levels(), by_crm);
}

#[test]
fn pcs_gets_no_id_for_a_level_and_no_unit_for_the_watchdog_since_it_refuses_both() {
    let dir = tempfile::tempdir().unwrap();
    let script = render(
        &with_levels(dir.path(), &[1]),
        &["pacemaker", "--format", "pcs"],
    );
    for words in [
        "level add 2 haone watchdog --force\n",
        " stonith-watchdog-timeout=13\n",
        "name=\"pcmk_reboot_retries\" value=\"1\"",
    ] {
        assert!(script.contains(words), "{script}");
    }
}
