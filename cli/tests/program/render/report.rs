//! The output of `check` and `render` for a report has no secret.

use two_node_ha_sample::FENCED;

use super::{render, two_node_ha};

#[test]
fn for_a_report_everything_is_printed_and_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("two-node-ha.toml");
    let toml = format!(
        "{}[drbd]\nshared_secret_file = \"/S3CRET/that/nobody/can/read\"\n",
        FENCED.replace(
            "agent = \"fence_x\"\n",
            "agent = \"fence_x\"\nparams = { ip = \"10.1.0.1\", password = \"S3CRET\" } # S3CRET\n"
        )
    );
    std::fs::write(&file, toml).unwrap();
    for component in [
        "drbd --drbd 9",
        "corosync",
        "multipath",
        "pacemaker --format cib-xml",
        "pacemaker --format crm",
        "pacemaker --format pcs",
    ] {
        let args: Vec<&str> = component.split(' ').chain(["--without-secrets"]).collect();
        let text = render(&file, &args);
        assert!(!text.contains("S3CRET"), "{component}: {text}");
        let hides = component.starts_with("drbd") || component.starts_with("pacemaker");
        assert_eq!(text.contains("HIDDEN"), hides, "{component}: {text}");
    }
    let shown = two_node_ha(&["check", "--show", file.to_str().unwrap()]);
    let shown = String::from_utf8(shown.stdout).unwrap();
    assert!(!shown.contains("S3CRET"), "{shown}");
    assert!(shown.contains("backing_file = \"/srv/drbd0\""), "{shown}");
}
