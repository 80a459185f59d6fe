//! The forwarder is killed under writes, on each node.

use super::{COMMAND, SETTLE, Scenario, Stage, service};
use crate::agent;
use crate::demo::writer::Writer;
use crate::etcd::FORWARDER;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "forwarder-killed",
    proves: "a forwarder that is killed comes back, on either node; that node takes writes again, and the datastore is not restarted",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = lab.status()?;
    let datastore = || service::pid(lab, voter, lab.datastore().unit());
    let running = datastore()?;
    for node in [voter.peer(), voter] {
        let writer = Writer::faithful(before.supervisor, &format!("forwarder-{node}"), node);
        writer.wait_count(20, SETTLE)?;
        let killed = service::pid(lab, node, FORWARDER)?;
        service::signal(lab, node, FORWARDER, "KILL")?;
        wait::until(&format!("another forwarder on {node}"), COMMAND, || {
            Ok(match service::pid(lab, node, FORWARDER) {
                Ok(pid) if pid != killed => Seen::Ready(()),
                Ok(_) => Seen::NotYet("the old one".to_owned()),
                Err(error) => Seen::NotYet(format!("{error:#}")),
            })
        })?;
        writer.wait_after(SystemTime::now(), COMMAND)?;
        stage.acks.extend(writer.stop());
        ensure!(
            datastore()? == running,
            "the datastore was restarted with the forwarder of {node}"
        );
    }
    super::whole_again(lab, voter, &before, 0)?;
    stage.check_writes()
}
