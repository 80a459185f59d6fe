//! The first daemon-reload after an upgrade whose generator does not understand the configuration, with the package's
//! real preinst.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::{Case, Entry, make_dirs, read_tree};

const PREINST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/debian/preinst");

fn preinst(root: &Path) {
    let status = Command::new("/bin/sh")
        .args([PREINST, "upgrade", "0.0.9"])
        .env("DPKG_ROOT", root)
        .status();
    assert!(status.unwrap().success());
}

#[test]
fn the_units_of_a_node_that_runs_stay_as_they_are_where_nothing_was_accepted_yet() {
    let root = tempfile::tempdir().unwrap();
    let systemd = root.path().join("run/systemd");
    // systemd names the three directories like this, and empties them before each run.
    let generate = |etc: Option<&str>| {
        if let Some(etc) = etc {
            fs::create_dir_all(root.path().join("etc")).unwrap();
            fs::write(root.path().join("etc/two-node-ha.toml"), etc).unwrap();
        }
        let _ = fs::remove_dir_all(&systemd);
        make_dirs(&systemd);
        let mut command = Case::named("01-example").command(&systemd);
        let output = command
            .env("TWO_NODE_HA_ROOT", root.path())
            .output()
            .unwrap();
        assert!(output.status.success());
        fs::rename(systemd.join("normal"), systemd.join("generator")).unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        (read_tree(&systemd.join("generator")), said)
    };
    let good = fs::read_to_string(
        Case::named("01-example")
            .dir
            .join("in/etc/two-node-ha.toml"),
    );
    let good = good.unwrap();
    let (before, _) = generate(Some(&good));
    fs::write(systemd.join("generator/other.service"), "[Unit]\n").unwrap();
    preinst(root.path());

    let (mut after, said) = generate(Some(&format!("{good}\nthis is nonsense\n")));
    assert!(said.contains("those from before the upgrade"), "{said}");
    let Some(Entry::File(_, error)) = after.remove("two-node-ha-config-error.service") else {
        panic!("no error unit")
    };
    assert!(error.contains("running services are unchanged"), "{error}");
    assert!(!error.contains("Kubernetes stays off"), "{error}");
    after.remove("multi-user.target.wants/two-node-ha-config-error.service");
    assert_eq!(before, after);

    // The next upgrade does not save the units of a configuration that could not be used.
    preinst(root.path());
    let (after, _) = generate(None);
    assert!(!after.contains_key("two-node-ha-k8s-failover.service.d"));

    let (after, said) = generate(Some(&good));
    assert_eq!((after, said.as_str()), (before, ""));
}
