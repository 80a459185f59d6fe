//! The set-up drifts from the TOML file, by a manual change or by an edit of the file.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "applied",
    proves: "apply has nothing to do after a first start, mends what was changed by hand beside a voter that writes, takes away what the file no longer has, and leaves what would interrupt it; doctor finds each",
    run,
};

const CONFIG: &str = "/etc/two-node-ha.toml";
const COROSYNC: &str = "/etc/corosync/corosync.conf";
/// The time-out for transient conditions.
const SOON: Duration = Duration::from_secs(90);
/// The checks of `apply` query a fence device and the peer.
const APPLY: Duration = Duration::from_secs(180);

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    for node in NODES {
        let (code, said) = typed(lab, node, "two-node-ha apply --yes")?;
        ensure!(
            code == 0 && said.contains("nothing to do"),
            "apply on {node}, which was set up by it, ended with {code}: {said}"
        );
        finds(lab, node, &[])?;
    }

    let supervisor = lab.status()?.supervisor;
    let writer = Writer::start(supervisor, "applied");
    writer.wait_count(20, COMMAND)?;
    let began = |lab: &Lab| {
        let unit = "systemctl show -P ActiveEnterTimestampMonotonic two-node-ha-k8s-failover";
        lab.sh(voter, unit, COMMAND)
    };
    let since = began(lab)?;

    // A manual change.
    let by_hand = format!(
        "cp {COROSYNC} /run/right
        echo '# by hand' >{COROSYNC}
        cat /run/right >>{COROSYNC}
        crm_attribute -n no-quorum-policy -v ignore 2>&1
        cibadmin --query --scope resources | sed '/name=\"monitor\"/s/120s/30s/' >/run/shorter
        grep -q 30s /run/shorter
        cibadmin --replace --scope resources --xml-file /run/shorter"
    );
    lab.sh(voter, &by_hand, COMMAND)?;
    finds(lab, voter, &["written files", "resources"])?;
    let (code, said) = typed(lab, voter, "two-node-ha apply --dry-run")?;
    ensure!(
        code == 3
            && said.contains("-# by hand")
            && said.contains("no-quorum-policy is `ignore`")
            && said.contains("timeout of monitor is `30s`"),
        "a look at what was changed by hand ended with {code}: {said}"
    );
    let (code, said) = typed(lab, voter, "two-node-ha apply --yes")?;
    ensure!(code == 0, "apply ended with {code}: {said}");
    lab.sh(voter, &format!("cmp {COROSYNC} /run/right"), COMMAND)?;
    // The kept file is Debian's original, not a later version.
    let first = format!("grep -F 'cluster_name: debian' {COROSYNC}.orig");
    lab.sh(voter, &first, COMMAND)?;
    finds(lab, voter, &[])?;

    moved_head_start(lab, voter)?;

    // A change in the file: the agent accepts it at once, and Pacemaker would remount the volume for it.
    let whole = lab.read(voter, CONFIG)?.context("no configuration")?;
    let changed = whole.replace("[volume]", "[volume]\nmount_options = [\"nodev\"]");
    lab.write(voter, CONFIG, changed.as_bytes())?;
    let (code, said) = typed(lab, voter, "two-node-ha apply --yes")?;
    ensure!(
        code == 3 && said.contains("--interrupt") && said.contains("fs_res: options"),
        "apply of other mount options ended with {code}: {said}"
    );
    lab.write(voter, CONFIG, whole.as_bytes())?;
    let (code, said) = typed(lab, voter, "two-node-ha apply --yes")?;
    ensure!(
        code == 0,
        "apply of the file as it was ended with {code}: {said}"
    );

    ensure!(
        began(lab)? == since,
        "the voter's unit was started anew meanwhile"
    );
    stage.acks.extend(writer.stop());
    agent::spare(&stage.lab, voter.peer(), SETTLE)?;
    stage.check_writes()
}

/// If both devices had a delay, the nodes would fence each other at the same moment.
fn moved_head_start(lab: &Lab, node: Node) -> Result<()> {
    const DELAY: &str = "delay = \"1s\"\n";
    let delays = |wanted: &str| {
        let query = "cibadmin --query --scope resources | sed -n 's/.*pcmk_delay_base.* value=\"\\(.*\\)\".*/\\1/p'";
        let found = lab.sh(node, query, COMMAND)?;
        ensure!(
            found.trim() == wanted,
            "only {wanted:?} was to wait, and the cluster has {found:?}"
        );
        Ok(())
    };
    delays("haone:1s")?;
    let whole = super::fencing::last_in_configuration(lab, node)?;
    let without = whole.replacen(DELAY, "", 1);
    ensure!(without != whole, "the lab's configuration has no {DELAY}");
    // The device of hatwo is the last table of the file.
    lab.write(node, CONFIG, format!("{without}\n{DELAY}").as_bytes())?;
    let (code, said) = typed(lab, node, "two-node-ha apply --yes")?;
    ensure!(
        code == 0 && said.contains("`haone:1s`, and should not be there"),
        "apply of a moved head start ended with {code}: {said}"
    );
    delays("hatwo:1s")?;
    lab.write(node, CONFIG, whole.as_bytes())?;
    let (code, said) = typed(lab, node, "two-node-ha apply --yes")?;
    ensure!(
        code == 0,
        "apply of the head start as it was ended with {code}: {said}"
    );
    delays("haone:1s")
}

fn typed(lab: &Lab, node: Node, line: &str) -> Result<(i32, String)> {
    let output = lab.try_run(node, &["sh", "-c", line], APPLY)?;
    Ok((output.code, format!("{}{}", output.out, output.err)))
}

/// Waits until doctor flags exactly these checks. The nodes have no time server, and share the host's clock. On a busy
/// machine the other node may be late with an answer once.
fn finds(lab: &Lab, node: Node, wanted: &[&str]) -> Result<()> {
    let what = format!("doctor on {node} to find {wanted:?} wrong");
    wait::until(&what, SOON, || {
        let output = lab.try_run(node, &["two-node-ha", "doctor", "--json"], APPLY)?;
        let mut all: Vec<serde_json::Value> =
            serde_json::from_str(&output.out).with_context(|| format!("doctor said {output:?}"))?;
        all.retain(|finding| finding["grade"] != "good" && finding["check"] != "clock");
        Ok(if all.iter().map(|finding| &finding["check"]).eq(wanted) {
            Seen::Ready(())
        } else {
            Seen::NotYet(format!("{all:?}"))
        })
    })
}
