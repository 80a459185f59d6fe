//! The changes that `apply` makes to a cluster with another configuration, carried out by Pacemaker's own `cibadmin`.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use two_node_ha_pacemaker::{Change, change, swap};

use super::crm::elements;
use super::scheduler::{Cluster, runs};
use super::{case, cases, cib, installed, program, render, told};

/// A cluster that has these.
pub(crate) fn cluster(dir: &Path, configurations: &[&str]) -> PathBuf {
    let file = dir.join("cib.xml");
    cib::empty(&file);
    for configuration in configurations {
        let out = cib::apply(&file, configuration);
        assert!(out.status.success(), "{}", told(&out));
    }
    file
}

fn patched(file: &Path, change: &Change) -> Output {
    let mut child = installed("cibadmin")
        .args(["--patch", "--xml-pipe"])
        .env("CIB_file", file)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(change.patch.as_bytes()).unwrap();
    drop(stdin);
    child.wait_with_output().unwrap()
}

/// What it changed. Nothing is left to be changed afterwards, and Pacemaker finds no fault with it.
#[track_caller]
pub(crate) fn brought(file: &Path, wanted: &str) -> Change {
    let of = |file: &Path| change(&fs::read_to_string(file).unwrap(), wanted).unwrap();
    let made = of(file);
    assert_eq!(made.held, []);
    if !made.drifts.is_empty() {
        let out = patched(file, &made);
        assert!(out.status.success(), "{}\n{}", made.patch, told(&out));
    }
    assert_eq!(of(file).drifts, []);
    let out = program(
        installed("crm_verify").arg("-V").arg("-x").arg(file),
        "pacemaker-cli-utils",
    );
    assert!(out.status.success(), "{}", told(&out));
    made
}

#[test]
fn after_any_other_configuration_of_any_version_there_is_what_is_wanted_and_nothing_else() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let mut before: Vec<(String, String)> = cases()
        .iter()
        .map(|(name, config)| (name.clone(), render(config, &["pacemaker"])))
        .collect();
    let wanted = before.clone();
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/render/released");
    for entry in fs::read_dir(released).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        before.push((name, fs::read_to_string(path).unwrap()));
    }
    assert_eq!(before.len(), 6 + 8);
    for (to, wanted) in wanted {
        let dir = tempfile::tempdir().unwrap();
        let expected = elements(&cluster(dir.path(), &[&wanted]));
        for (from, before) in &before {
            let file = cluster(dir.path(), &[before]);
            brought(&file, &wanted);
            assert_eq!(elements(&file), expected, "from {from} to {to}");
        }
    }
}

#[test]
fn the_volume_gets_our_agent_without_a_restart_unless_its_mount_changes_too() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let wanted = render(&case("example"), &["pacemaker"]);
    let before = include_str!("released/3240fb3c-example.xml");
    let restarts = |made: &Change| made.drifts.iter().any(|drift| drift.restarts);
    let other_options = change(before, &wanted.replace("nosuid,", "")).unwrap();
    assert!(restarts(&other_options) && other_options.swaps == ["drbd_res"]);

    let suspension = swap::render_suspension("2999-01-01 00:00:00Z");
    let file = cluster(dir.path(), &[before, &suspension]);
    let find = || change(&fs::read_to_string(&file).unwrap(), &wanted).unwrap();
    // The second time, the command was interrupted after its patch.
    for _ in 0..2 {
        let made = find();
        assert_eq!(made.swaps, ["drbd_res", "fs_res"]);
        assert!(!made.drifts.is_empty() && !restarts(&made));
        assert!(patched(&file, &made).status.success());
    }
    let resumption = Change {
        patch: swap::render_resumption(),
        ..find()
    };
    assert!(patched(&file, &resumption).status.success());
    assert_eq!((find().swaps, find().drifts), (Vec::new(), Vec::new()));
}

/// pcs gives operations other ids. Pacemaker would see an operation with both ids as two.
#[test]
fn a_cib_made_by_pcs_converges_to_the_same_configuration() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let wanted = render(&case("two-supplies"), &["pacemaker"]);
    let expected = elements(&cluster(dir.path(), &[&wanted]));
    let by_pcs: String = wanted
        .lines()
        .map(|line| match line.trim_start().strip_prefix("<op id=\"") {
            Some(op) => {
                let (id, rest) = op.split_once('"').unwrap();
                let (start, interval) = id.rsplit_once('-').unwrap();
                format!("<op id=\"{start}-interval-{interval}\"{rest}\n")
            }
            None => format!("{line}\n"),
        })
        .collect();
    let file = cluster(dir.path(), &[&by_pcs]);
    let made = brought(&file, &wanted);
    assert!(!made.drifts.is_empty() && made.drifts.iter().all(|d| !d.restarts));
    assert_eq!(elements(&file), expected);
}

#[test]
fn a_head_start_that_was_moved_is_shown_and_is_no_longer_where_it_was() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let before = render(&case("example"), &["pacemaker"]);
    let file = cluster(dir.path(), &[&before]);
    let config = dir.path().join("x.toml");
    let text = fs::read_to_string(case("example")).unwrap();
    let delay = text
        .lines()
        .find(|line| line.starts_with("delay = "))
        .unwrap();
    let (start, end) = text.split_once(delay).unwrap();
    let moved = end.replacen("node = \"hatwo\"", &format!("node = \"hatwo\"\n{delay}"), 1);
    assert_ne!(moved, end, "{end}");
    fs::write(&config, format!("{start}{moved}")).unwrap();
    let made = brought(&file, &render(&config, &["pacemaker"]));
    let drifts: Vec<_> = made
        .drifts
        .iter()
        .map(|d| (d.owner.as_deref().unwrap(), d.now.as_deref(), d.surplus))
        .collect();
    assert_eq!(
        drifts,
        [
            ("fence_haone", Some("haone:5s"), true),
            ("fence_hatwo", None, false)
        ]
    );
    assert!(made.drifts.iter().all(|d| !d.restarts && !d.hidden));
}

/// Constraints of a handler, of an administrator and of Pacemaker's tools.
const OF_OTHERS: &str = "<configuration><crm_config><cluster_property_set id=\"cib-bootstrap-options\">\
    <nvpair id=\"cib-bootstrap-options-maintenance-mode\" name=\"maintenance-mode\" value=\"false\"/>\
    </cluster_property_set></crm_config><resources>\
    <clone id=\"drbd_master_slave\"><meta_attributes id=\"drbd_master_slave-meta_attributes\">\
    <nvpair id=\"drbd_master_slave-meta_attributes-target-role\" name=\"target-role\" value=\"Started\"/>\
    </meta_attributes></clone>\
    <primitive id=\"fs_res\" class=\"ocf\" provider=\"two-node-ha\" type=\"volume\"><operations>\
    <op id=\"fs_res-monitor-20s-deeper\" name=\"monitor\" interval=\"300s\" timeout=\"60s\"/>\
    <op id=\"fs_res-monitor-21s\" name=\"monitor\" interval=\"21s\" timeout=\"60s\">\
    <instance_attributes id=\"deeper\"><nvpair id=\"depth\" name=\"OCF_CHECK_LEVEL\" value=\"10\"/></instance_attributes>\
    </op></operations></primitive>\
    <primitive id=\"address\" class=\"ocf\" provider=\"heartbeat\" type=\"IPaddr2\"/>\
    <primitive id=\"outlet\" class=\"stonith\" type=\"fence_x\"/></resources>\
    <constraints><rsc_location id=\"drbd-fence-by-handler-r0-drbd_master_slave\" rsc=\"drbd_master_slave\">\
    <rule role=\"Promoted\" score=\"-INFINITY\" id=\"r\">\
    <expression attribute=\"#uname\" operation=\"ne\" value=\"haone\" id=\"e\"/></rule></rsc_location>\
    <rsc_colocation id=\"address-with-voter\" score=\"INFINITY\" rsc=\"address\" with-rsc=\"ha_k8s_failover_service\"/>\
    </constraints><fencing-topology>\
    <fencing-level id=\"l1\" target=\"hatwo\" index=\"1\" devices=\"fence_hatwo\"/>\
    <fencing-level id=\"l2\" target=\"hatwo\" index=\"2\" devices=\"outlet\"/></fencing-topology></configuration>";

#[test]
fn foreign_cib_entries_stay() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let example = render(&case("example"), &["pacemaker"]);
    let ours = elements(&cluster(dir.path(), &[&example]));
    let both = elements(&cluster(dir.path(), &[&example, OF_OTHERS]));
    let theirs: BTreeSet<_> = both.difference(&ours).cloned().collect();
    assert!(theirs.len() > 12, "{theirs:?}");

    // The same, beside another resource of this project.
    let before = render(&case("two-supplies"), &["pacemaker"]);
    let file = cluster(dir.path(), &[&before, OF_OTHERS]);
    brought(&file, &example);
    let left: BTreeSet<_> = elements(&file).difference(&ours).cloned().collect();
    // Our levels for a node stay if somebody else has a level for it: otherwise only the foreign one would be left.
    let levels = |e: &&String| !e.starts_with("fencing-level");
    let without = |all: &BTreeSet<String>| all.iter().filter(levels).cloned().collect::<Vec<_>>();
    assert_eq!(without(&left), without(&theirs));
    assert!(left.iter().any(|e| e.contains("devices=\"outlet\"")));
}

#[test]
fn a_renamed_file_system_stops_first_and_foreign_references_are_listed() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let before = render(&case("example"), &["pacemaker"]);
    let after = before.replace("fs_res", "data");
    let cib = |more| fs::read_to_string(cluster(dir.path(), &[&before, more])).unwrap();
    let rename = change(&cib("<configuration/>"), &after).unwrap();
    assert_eq!(
        (rename.stops.len(), rename.stops[0].as_str()),
        (1, "fs_res")
    );
    assert_eq!(rename.held, []);
    assert!(rename.drifts.iter().any(|d| d.restarts && d.surplus));

    let preference = "<configuration><constraints>\
        <rsc_location id=\"mine\" rsc=\"fs_res\" node=\"haone\" score=\"50\"/></constraints></configuration>";
    let held = change(&cib(preference), &after).unwrap().held;
    let [held] = <[_; 1]>::try_from(held).unwrap();
    assert_eq!(
        (held.constraint.as_str(), held.resource.as_str()),
        ("mine", "fs_res")
    );
}

/// Fencing would fail by a level that lacks a device.
#[test]
fn a_device_that_somebody_has_put_into_a_level_with_another_is_not_taken_away() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let level = "<configuration><resources><primitive id=\"outlet\" class=\"stonith\" type=\"fence_x\"/></resources>\
        <fencing-topology><fencing-level id=\"both\" target=\"haone\" index=\"3\" devices=\"fence_haone-2,outlet\"/>\
        </fencing-topology></configuration>";
    let before = render(&case("two-supplies"), &["pacemaker"]);
    let file = cluster(dir.path(), &[&before, level]);
    let after = render(&case("example"), &["pacemaker"]);
    let held = change(&fs::read_to_string(&file).unwrap(), &after)
        .unwrap()
        .held;
    let [held] = <[_; 1]>::try_from(held).unwrap();
    assert_eq!(
        (held.constraint.as_str(), held.resource.as_str()),
        ("both", "fence_haone-2")
    );
}

/// The steps of `apply --interrupt`, played by Pacemaker's scheduler.
#[test]
fn a_renamed_file_system_starts_under_its_new_name_once_the_old_one_has_stopped() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let mut cluster = Cluster::new(&case("example"), |c| c);
    let status = cluster.step(&[]);
    assert!(runs(&status, "fs_res", "haone"), "{status}");
    let bans = ["haone", "hatwo"].map(|node| {
        let id = format!("cli-ban-fs_res-on-{node}");
        format!(
            "<rsc_location id=\"{id}\" rsc=\"fs_res\" role=\"Started\"><rule id=\"{id}-rule\" score=\"-INFINITY\" \
             boolean-op=\"and\"><expression id=\"{id}-expr\" attribute=\"#uname\" operation=\"eq\" value=\"{node}\" \
             type=\"string\"/><date_expression id=\"{id}-lifetime\" operation=\"lt\" end=\"2999-01-01 00:00:00Z\"/>\
             </rule></rsc_location>"
        )
    });
    let bans = format!(
        "<configuration><constraints>{}</constraints></configuration>",
        bans.concat()
    );
    let out = cib::apply(&cluster.cib, &bans);
    assert!(out.status.success(), "{}", told(&out));
    let status = cluster.step(&[]);
    for resource in ["fs_res", "ha_k8s_failover_service"] {
        assert!(
            !runs(&status, resource, "haone") && !runs(&status, resource, "hatwo"),
            "{status}"
        );
    }
    let wanted = render(&case("example"), &["pacemaker"]).replace("fs_res", "data");
    brought(&cluster.cib, &wanted);
    let status = cluster.step(&[]);
    for resource in ["data", "ha_k8s_failover_service"] {
        assert!(runs(&status, resource, "haone"), "{status}");
    }
    assert!(!status.contains("fs_res"), "{status}");
}

/// An earlier version added the resource under its new name, and left the old one.
#[test]
fn a_second_file_system_on_the_volume_is_found_though_no_constraint_names_it() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let before = render(&case("example"), &["pacemaker"]);
    let after = before.replace("fs_res", "data");
    let file = cluster(dir.path(), &[&before, &after]);
    assert_eq!(brought(&file, &after).stops, ["fs_res"]);
}

#[test]
fn the_master_of_old_becomes_a_clone() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let file = cluster(
        dir.path(),
        &[
            "<configuration><resources><master id=\"drbd_master_slave\">\
           <meta_attributes id=\"drbd_master_slave-meta_attributes\">\
           <nvpair id=\"drbd_master_slave-meta_attributes-master-max\" name=\"master-max\" value=\"1\"/>\
           </meta_attributes><primitive id=\"drbd_res\" class=\"ocf\" provider=\"linbit\" type=\"drbd\"/></master>\
           </resources></configuration>",
        ],
    );
    let wanted = render(&case("example"), &["pacemaker"]);
    brought(&file, &wanted);
    assert!(!fs::read_to_string(&file).unwrap().contains("<master"));
}

#[test]
fn a_change_that_pacemaker_refuses_is_refused_as_a_whole() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let dir = tempfile::tempdir().unwrap();
    let before = render(&case("example"), &["pacemaker"]);
    let file = cluster(dir.path(), &[&before]);
    let after = before.replace("value=\"stop\"", "value=\"freeze\"");
    let made = change(&fs::read_to_string(&file).unwrap(), &after).unwrap();
    assert_eq!(made.drifts.len(), 1);
    // Somebody else has removed it meanwhile.
    let text = fs::read_to_string(&file).unwrap();
    let line = text
        .lines()
        .find(|l| l.contains("no-quorum-policy"))
        .unwrap();
    let without = text.replace(line, "");
    fs::write(&file, &without).unwrap();
    assert!(!patched(&file, &made).status.success());
    assert!(!fs::read_to_string(&file).unwrap().contains("freeze"));
}
