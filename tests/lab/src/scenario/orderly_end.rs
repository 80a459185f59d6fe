//! `reboot` and `poweroff`, of one node or of the whole site. Nobody types anything else.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::application::api::{Api, until};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::{application, witness};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const VOTER_OFF: Scenario = Scenario {
    name: "voter-poweroff",
    proves: "after `poweroff` of the voter its pods run on the other node, those with claims too",
    run: |stage| repeat(stage, true, "poweroff"),
};

pub const VOTER_REBOOTED: Scenario = Scenario {
    name: "voter-reboot",
    proves: "the same after `reboot`, and the node comes back as the spare and takes pods again",
    run: |stage| repeat(stage, true, "reboot"),
};

pub const SPARE_OFF: Scenario = Scenario {
    name: "spare-poweroff",
    proves: "after `poweroff` of the spare its pods run on the voter",
    run: |stage| repeat(stage, false, "poweroff"),
};

pub const SPARE_REBOOTED: Scenario = Scenario {
    name: "spare-reboot",
    proves: "the same after `reboot`",
    run: |stage| repeat(stage, false, "reboot"),
};

pub const UPS: Scenario = Scenario {
    name: "site-off",
    proves: "a UPS switches all three machines off, in three orders: none is reset, and the last voter comes back without the others",
    run: |stage| {
        let orders = [Order::VoterFirst, Order::AtOnce, Order::WitnessFirst];
        (0..stage.length.choose(1, 5))
            .flat_map(|_| orders)
            .try_for_each(|order| switch_site_off(stage, order))
    },
};

pub const UPS_IN_TAKEOVER: Scenario = Scenario {
    name: "off-in-takeover",
    proves: "a UPS switches the spare off while it takes over: no node is reset, and the pair comes back by itself",
    run: |stage| {
        (0..stage.length.choose(1, 5)).try_for_each(|_| switch_site_off(stage, Order::InTakeover))
    },
};

#[derive(Debug, Clone, Copy)]
enum Order {
    /// All three in the same second.
    AtOnce,
    /// The witness, the spare and the voter, each once the one before is off.
    WitnessFirst,
    /// The voter, and once the spare has taken over, the two others at once.
    VoterFirst,
    /// The same as soon as the voter is off. Nothing need prove yet whose data is the newest, so both nodes boot.
    InTakeover,
}

fn repeat(stage: &mut Stage, is_voter: bool, command: &str) -> Result<()> {
    (0..stage.length.choose(1, 5)).try_for_each(|_| end_node(stage, is_voter, command))
}

fn type_in(lab: &Lab, node: Node, command: &str) -> Result<()> {
    lab.sh(node, &format!("systemctl {command}"), COMMAND)
        .map(drop)
}

/// Fails unless the machine ends as it was told to. A reset would have it boot again.
pub fn wait_for_end(lab: &Lab, node: Node, command: &str) -> Result<()> {
    lab.wait_off(node, SETTLE)?;
    let console = std::fs::read(lab.places().node(node.name()).join("console.log"))?;
    let console = String::from_utf8_lossy(&console);
    let last = console.rsplit("=== boot ").next().unwrap_or_default();
    let is_reboot = last.contains("reboot: Restarting system");
    ensure!(
        !last.contains("sysrq: Resetting")
            && !last.contains("softdog: Initiating")
            && is_reboot == (command == "reboot"),
        "{node} has not ended by its `{command}`:\n{last}"
    );
    Ok(())
}

fn end_node(stage: &mut Stage, is_voter: bool, command: &str) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    let (node, before) = (if is_voter { voter } else { voter.peer() }, lab.status()?);
    wait_for_status(lab, voter, 0, "can take over")?;
    if lab.snap().workloads {
        application::gather(lab, node)?;
    }
    let (clients, began) = (Clients::start(stage)?, SystemTime::now());
    type_in(lab, node, command)?;
    wait_for_end(lab, node, command)?;
    eprintln!(
        "measured: {node} was off after {:.1} s",
        began.elapsed()?.as_secs_f64()
    );
    if command == "reboot" {
        lab.boot(node, &[])?;
    }
    clients.wait_for(node.peer())?;
    if lab.snap().workloads && command == "poweroff" {
        super::pods_move::have_moved(lab, node.peer())?;
    }
    if command == "reboot" {
        crate::up::hands(lab, node)?;
    }
    switch_on(lab, node)?;
    whole_again(lab, node.peer(), &before, 0)?;
    application::settle(lab)?;
    if lab.snap().workloads && is_voter {
        super::early_return::counted_as_off(lab, node, began)?;
        let said = format!("no Service leads to {node}");
        let records = crate::journal::journal(lab, node.peer(), began)?;
        ensure!(
            records.iter().any(|record| record.message.contains(&said)),
            "{node} has stayed in the Services through its `{command}`"
        );
    }
    clients.finish(
        stage,
        &format!(
            "`{command}` of the {}",
            if is_voter { "voter" } else { "spare" }
        ),
    )
}

fn switch_site_off(stage: &mut Stage, order: Order) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    if lab.snap().workloads {
        // These need the voter's API to end.
        application::gather(lab, voter.peer())?;
    }
    let (spare, before, clients) = (voter.peer(), lab.status()?, Clients::start(stage)?);
    let (groups, mut last): (&[&[Node]], _) = match order {
        Order::AtOnce => (&[&[Node::Witness, voter, spare]], voter),
        Order::WitnessFirst => (&[&[Node::Witness], &[spare], &[voter]], voter),
        Order::VoterFirst | Order::InTakeover => (&[&[voter], &[Node::Witness, spare]], spare),
    };
    for group in groups {
        let began = SystemTime::now();
        std::thread::scope(|scope| {
            let typed: Vec<_> = group
                .iter()
                .map(|node| scope.spawn(|| type_in(lab, *node, "poweroff")))
                .collect();
            typed.into_iter().try_for_each(|one| {
                one.join()
                    .unwrap_or_else(|_| anyhow::bail!("a thread panicked"))
            })
        })?;
        group
            .iter()
            .try_for_each(|node| wait_for_end(lab, *node, "poweroff"))?;
        eprintln!(
            "measured: {order:?}: {group:?} off after {:.1} s",
            began.elapsed()?.as_secs_f64()
        );
        if matches!(order, Order::VoterFirst) && *group == [voter] {
            clients.wait_for(spare)?;
        }
    }
    if let Order::WitnessFirst = order {
        // The node with the older data is the first, and waits although the witness is there.
        witness::switch_on(lab)?;
        switch_on(lab, last.peer())?;
        super::witness_stale::wait_without_quorum(lab, last.peer())?;
    }
    if let Order::InTakeover = order {
        crate::up::boot(lab, &NODES)?;
        last = crate::agent::voter(lab, SETTLE)?;
    }
    switch_on(lab, last)?;
    clients.wait_for(last)?;
    if lab.snap().workloads && !lab.status()?.node(last.peer()).on {
        let api = Api::of(lab, last)?;
        until("the pods of both nodes", || {
            application::serving_on(lab, api, &[last])
        })?;
    }
    switch_on(lab, last.peer())?;
    witness::switch_on(lab)?;
    whole_again(lab, last, &before, 0)?;
    application::settle(lab)?;
    let now = lab.status()?;
    ensure!(
        NODES
            .iter()
            .all(|node| now.node(*node).boots == before.node(*node).boots + 1),
        "a node was reset"
    );
    clients.finish(stage, &format!("the site's end, {order:?}"))
}
