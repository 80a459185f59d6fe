//! A person is told of a certificate that expires, and that it is over.

use super::administrator::{configure, warns};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "notified",
    proves: "a certificate of the spare that expires is in its status and doctor, and the voter sends one message about it and one about its end",
    run,
};

pub(super) const ENTRY: &str = "A certificate expires";
const SETTINGS: &str = r#"[notify]
command = '{ echo "SENT $SEVERITY"; cat; } >>/run/messages'
after = "0s"
interval = "1min""#;
const CERTIFICATE: &str = "/short.crt";
pub(super) const SHORT: &[u8] =
    include_bytes!("../../../../crates/host/tests/fixtures/certificates/until-2027.crt");

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let pki = match lab.datastore().snap() {
        "k8s" => "/etc/kubernetes/pki",
        _ => "/var/snap/microk8s/current/certs",
    };
    let file = format!("{pki}{CERTIFICATE}");
    lab.run(spare, &["mkdir", "-p", pki], COMMAND)?;
    lab.write(spare, &file, SHORT)?;
    warns(lab, spare, ENTRY, true)?;
    let doctor = lab.try_run(spare, &["two-node-ha", "doctor"], SETTLE)?.out;
    ensure!(doctor.contains(CERTIFICATE), "doctor says:\n{doctor}");

    configure(lab, Some(SETTINGS))?;
    let told = arrived(lab, voter, CERTIFICATE)?;
    eprint!("{told}");
    ensure!(told.contains(ENTRY), "the message names no entry");
    for node in [voter, spare] {
        lab.sh(node, "systemctl start two-node-ha-notify.service", SETTLE)?;
    }
    let all = messages(lab, voter)? + &messages(lab, spare)?;
    ensure!(
        all.matches(CERTIFICATE).count() == 1,
        "one message was due:\n{all}"
    );

    lab.run(spare, &["rm", &file], COMMAND)?;
    arrived(lab, voter, "SENT well")?;
    lab.run(spare, &["two-node-ha", "notify", "--test"], SETTLE)?;
    arrived(lab, spare, "SENT test")?;
    configure(lab, None)?;
    let end =
        "systemctl stop two-node-ha-notify.timer; rm /run/messages /run/two-node-ha/notified.json";
    crate::both(|node| lab.sh(node, end, COMMAND)).map(drop)
}

fn messages(lab: &Lab, node: Node) -> Result<String> {
    Ok(lab.read(node, "/run/messages")?.unwrap_or_default())
}

/// Waits for a message with these words, and returns all messages of the node.
fn arrived(lab: &Lab, node: Node, words: &str) -> Result<String> {
    wait::until(
        &format!("a message of {node} with {words:?}"),
        SETTLE,
        || {
            let all = messages(lab, node)?;
            Ok(match all.contains(words) {
                true => Seen::Ready(all),
                false => Seen::NotYet(all),
            })
        },
    )
}
