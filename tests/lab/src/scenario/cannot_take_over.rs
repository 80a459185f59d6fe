//! Faults that stop nothing today, and would stop a takeover. Every channel has to say so.

use super::administrator::configure;
use super::{COMMAND, SETTLE, Scenario, Stage, fencing, older_etcd};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::wait::{self, Seen};
use anyhow::{Context as _, Result, ensure};
use std::process::Command;

pub const SCENARIO: Scenario = Scenario {
    name: "cannot-take-over",
    proves: "status, its exit code, doctor, the alert and the notification say that the spare cannot take over: with a dead fence device, an older etcd, and DRBD's handlers off",
    run,
};

const SETTINGS: &str = r#"[metrics]
textfile = "/run/ha.prom"
[notify]
command = 'cat >/run/message'
after = "0s""#;
/// The scenario starts both services itself.
const STOP_TIMERS: &str = "systemctl stop two-node-ha-notify.timer two-node-ha-metrics.timer";
const HELPER: &str = "/sys/module/drbd/parameters/usermode_helper";

/// Something that is done to the spare.
struct Fault<'a> {
    /// The id of its condition.
    id: &'a str,
    /// Why the spare cannot take over, in the first line of `status`.
    why: &'a str,
    cause: &'a str,
    cure: &'a str,
}

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let (spare, before) = (voter.peer(), lab.status()?);
    configure(lab, Some(SETTINGS))?;
    crate::both(|node| lab.sh(node, STOP_TIMERS, COMMAND))?;
    let faults = [
        Fault {
            id: "cannot-fence",
            why: &format!("it cannot fence {voter}"),
            cause: fencing::BREAK,
            cure: &format!(
                "{}; {}",
                fencing::MEND,
                super::clean_up(&format!("-r fence_{voter}"))
            ),
        },
        Fault {
            id: "older-etcd",
            why: &format!("its etcd is older than {voter}'s"),
            cause: older_etcd::OLDER,
            cure: "umount --lazy /snap/k8s/current/bin/etcd; rm /root/etcd",
        },
        Fault {
            id: "handlers-off",
            why: "its DRBD calls no handler",
            cause: &format!("printf disabled >{HELPER}"),
            cure: &format!("printf /sbin/drbdadm >{HELPER}"),
        },
    ];
    for fault in &faults {
        lab.sh(spare, fault.cause, COMMAND)?;
        check_channels(lab, voter, fault)?;
        lab.sh(spare, fault.cure, COMMAND)?;
        wait_for_status(lab, voter, 0, "can take over")?;
    }
    configure(lab, None)?;
    let end =
        format!("{STOP_TIMERS}; rm -f /run/ha.prom /run/message /run/two-node-ha/notified.json");
    crate::both(|node| lab.sh(node, &end, COMMAND))?;
    super::whole_again(lab, voter, &before, 0)
}

fn check_channels(lab: &Lab, voter: Node, fault: &Fault<'_>) -> Result<()> {
    let verdict = format!("{} CANNOT TAKE OVER: {}.", voter.peer(), fault.why);
    eprint!("{}", wait_for_status(lab, voter, 4, &verdict)?);
    wait_for_status(lab, voter.peer(), 4, &verdict)?;

    let doctor = wait::until("Pacemaker to answer doctor", SETTLE, || {
        let doctor = lab.try_run(voter, &["two-node-ha", "doctor", "--json"], SETTLE)?;
        Ok(unless_silent(&doctor.out.clone(), doctor))
    })?;
    ensure!(
        doctor.code == 4 && doctor.out.contains(fault.id),
        "doctor says: {doctor:?}"
    );

    let units = "rm -f /run/message /run/two-node-ha/notified.json
        systemctl start two-node-ha-notify.service two-node-ha-metrics.service";
    let (message, metrics) = wait::until("Pacemaker to answer both units", SETTLE, || {
        lab.sh(voter, units, SETTLE)?;
        let message = lab.read(voter, "/run/message")?.unwrap_or_default();
        let metrics = lab.read(voter, "/run/ha.prom")?.unwrap_or_default();
        let both = format!("{message}{metrics}");
        Ok(unless_silent(&both, (message, metrics)))
    })?;
    ensure!(
        message.contains(&verdict),
        "the notification says: {message:?}"
    );
    check_alert(lab, &metrics, fault.id)
}

/// The result, unless the output says that Pacemaker has missed its time limit, as it can on a busy node.
fn unless_silent<T>(output: &str, result: T) -> Seen<T> {
    let signs = ["pacemaker-silent", "Pacemaker has not answered"];
    match signs.into_iter().find(|sign| output.contains(sign)) {
        Some(sign) => Seen::NotYet(sign.to_owned()),
        None => Seen::Ready(result),
    }
}

/// Waits until `status` has this exit code, and these words in its first line.
pub fn wait_for_status(lab: &Lab, node: Node, code: i32, words: &str) -> Result<String> {
    wait::until(
        &format!("status on {node} to say {words:?}"),
        SETTLE,
        || {
            let said = lab.try_run(node, &super::maintained::STATUS, SETTLE)?;
            let first = said.out.lines().next().unwrap_or_default();
            Ok(if said.code == code && first.contains(words) {
                Seen::Ready(said.out)
            } else {
                Seen::NotYet(first.to_owned())
            })
        },
    )
}

/// Has Prometheus evaluate the packaged alerts over ten minutes of these metrics.
fn check_alert(lab: &Lab, metrics: &str, id: &str) -> Result<()> {
    let samples = metrics.lines().filter(|line| !line.starts_with('#'));
    let series: Vec<_> = samples
        .filter_map(|line| line.rsplit_once(' '))
        .map(|(series, value)| serde_json::json!({"series": series, "values": format!("{value}x10")}))
        .collect();
    let labels = format!(r#"{{id="{id}"}}"#);
    let test = serde_json::json!({
        "rule_files": ["rules.yml"],
        "tests": [{
            "interval": "1m",
            "input_series": series,
            "promql_expr_test": [{
                "expr": r#"count by (id) (ALERTS{alertname="TwoNodeHaCannotTakeOver", alertstate="firing"})"#,
                "eval_time": "10m",
                "exp_samples": [{"labels": labels, "value": 1}],
            }],
        }],
    });
    let rules = lab.read(
        Node::One,
        "/usr/share/two-node-ha/prometheus/two-node-ha.rules.yml",
    )?;
    let directory = lab.places().node(Node::One.name());
    std::fs::write(
        directory.join("rules.yml"),
        rules.context("the package has no alerts")?,
    )?;
    std::fs::write(directory.join("alert.yml"), test.to_string())?;
    let said = Command::new("promtool")
        .args(["test", "rules", "alert.yml"])
        .current_dir(directory)
        .output()
        .context("run promtool, which `tests/install-deps test` installs")?;
    ensure!(
        said.status.success(),
        "the alert does not fire: {said:?}\n{metrics}"
    );
    Ok(())
}
