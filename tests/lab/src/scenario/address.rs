//! An administrator adds a second address that follows the voter, and removes it again.

use super::{SETTLE, Scenario, Stage, service};
use crate::agent;
use crate::application::api::until;
use crate::application::{ADDRESS, has_address};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::snap::Datastore;
use anyhow::{Context, Result, ensure};
use std::net::Ipv4Addr;

pub const SCENARIO: Scenario = Scenario {
    name: "address",
    proves: "`apply` adds and removes an address beside a running datastore, and `doctor` finds the certificates that lack it",
    run,
};

const FILE: &str = "/etc/two-node-ha.toml";
const SECOND: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 101);

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let datastore = || service::pid(lab, voter, lab.datastore().unit());
    let (before, toml) = (
        datastore()?,
        lab.read(voter, FILE)?.context("no configuration")?,
    );

    apply(
        lab,
        voter,
        &format!("{toml}\n[[address]]\nip = \"{SECOND}/24\"\n"),
        true,
    )?;
    let said = lab
        .try_run(voter.peer(), &["two-node-ha", "doctor"], SETTLE)?
        .out;
    let flat = said.split_whitespace().collect::<Vec<_>>().join(" ");
    let certificates = NODES.iter().flat_map(|node| {
        [
            format!("on {node} is valid for {ADDRESS}"),
            format!("on {node} lacks {SECOND}"),
        ]
    });
    let command = [
        "k8s refresh-certs --expires-in 20y".to_owned(),
        format!("--extra-sans {ADDRESS}"),
        format!("--extra-sans {SECOND}"),
    ];
    let advice = command
        .into_iter()
        .filter(|_| lab.datastore() != Datastore::Microk8s);
    for words in certificates
        .chain(advice)
        .chain([format!("does not announce {SECOND}")])
    {
        ensure!(
            flat.contains(&words),
            "doctor does not say {words:?}:\n{said}"
        );
    }
    apply(lab, voter, &toml, false)?;
    ensure!(datastore()? == before, "the datastore was restarted");
    Ok(())
}

/// Applies a configuration on both nodes, and waits until the voter has the second address, or no longer.
fn apply(lab: &Lab, voter: Node, toml: &str, wanted: bool) -> Result<()> {
    for node in NODES {
        lab.write(node, FILE, toml.as_bytes())?;
    }
    for node in [voter, voter.peer()] {
        eprint!(
            "{}",
            lab.run(node, &["two-node-ha", "apply", "--yes"], SETTLE)?
        );
    }
    until("the second address", || {
        let has = has_address(lab, voter, SECOND)?;
        ensure!(has == wanted, "{SECOND} on {voter}: {has}");
        Ok(())
    })
}
