//! Somebody listens on both links, and tries to speak.

use super::administrator::wait_for_condition;
use super::witness_decides::start_writer;
use super::{
    COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, orderly_end, replaced, switch_on,
};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::encryption::{self, PASSWORD, plant_password};
use crate::wiretap::{Heard, Wiretap};
use crate::{agent, application, both, progress, unfit, up, wait, witness};
use anyhow::{Context as _, Result, ensure};
use std::time::SystemTime;

pub const WIRETAP: Scenario = Scenario {
    name: "wiretap",
    proves: "no packet has a planted password or DRBD's ports: at rest, without agents, in a resync, a takeover, a boot, a detour and `rotate`",
    run: listen_to_a_life,
};

pub const REPLACEMENT: Scenario = Scenario {
    name: "wiretap-replace",
    proves: "the same in `replace`; without encryption some have, and a firewall keeps `apply` from switching it on",
    run: listen_to_a_replacement,
};

pub const IPV6: Scenario = Scenario {
    name: "wiretap-ipv6",
    proves: "the same when DRBD gets addresses of IPv6; and a clear packet from the peer's address is not taken, in either family",
    run: listen_to_ipv6,
};

pub const BOOTS: Scenario = Scenario {
    name: "keys-return",
    proves: "two encrypted copies are back with nobody typing after a flush of the kernel's IPsec, a power cut of both nodes, five reboots, and a firewall, which `status` names",
    run: lose_the_keys,
};

/// Does the work, and plants the password. Fails unless ESP has passed the link since, and nothing else of DRBD.
fn expect_silence(
    lab: &Lab,
    tap: &Wiretap,
    (what, link): (&str, usize),
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    progress::step(what, work)?;
    let (voter, before) = (copies_are_trusted(lab)?, tap.read());
    plant_password(lab, voter)?;
    let heard = wait_until_heard(tap, |heard| heard.esp[link] > before.esp[link] + 20)?;
    eprintln!("{what}: {heard:?}");
    ensure!(
        (heard.with_password, heard.in_clear_text) == (0, 0),
        "{what}, the replication was overheard"
    );
    Ok(())
}

fn wait_until_heard(tap: &Wiretap, is_enough: impl Fn(Heard) -> bool) -> Result<Heard> {
    wait::quietly("packets", SETTLE, || {
        let heard = tap.read();
        Ok(match is_enough(heard) {
            true => wait::Seen::Ready(heard),
            false => wait::Seen::NotYet(format!("{heard:?}")),
        })
    })
}

/// The numbers of the keys that a node has.
fn list_keys(lab: &Lab, node: Node) -> Result<Vec<String>> {
    let said = lab.sh(
        node,
        "ip xfrm state list nokeys reqid 7788 | grep -o 'spi 0x[0-9a-f]*'",
        COMMAND,
    )?;
    Ok(said.lines().map(Into::into).collect())
}

fn listen_to_a_life(stage: &mut Stage) -> Result<()> {
    let (lab, tap) = (&stage.lab, &Wiretap::start(&stage.lab, PASSWORD)?);
    let voter = agent::voter(lab, SETTLE)?;
    expect_silence(lab, tap, ("at rest", 0), || Ok(()))?;
    expect_silence(lab, tap, ("without the agents", 0), || {
        encryption::without_reconnection(lab, || {
            both(|node| lab.sh(node, "systemctl stop two-node-ha-k8s", SETTLE))?;
            plant_password(lab, voter)?;
            both(|node| lab.sh(node, "systemctl start two-node-ha-k8s", SETTLE))
        })
        .map(drop)
    })?;
    expect_silence(lab, tap, ("on the way to a second cable", 1), || {
        unfit::set_cable(lab, true)
    })?;
    expect_silence(lab, tap, ("in a resync", 1), || {
        let invalidate =
            "drbdadm invalidate all; until grep -q SyncTarget /proc/drbd; do sleep 0.1; done";
        lab.sh(voter.peer(), invalidate, SETTLE).map(drop)
    })?;
    expect_silence(lab, tap, ("on a detour", 0), || {
        both(|node| lab.sh(node, "tc qdisc add dev vec1 root netem loss 100%", COMMAND))?;
        // A condition of both nodes names none.
        wait_for_condition(lab, voter, "link-bypassed", r#""node":null"#).map(drop)
    })?;
    expect_silence(lab, tap, ("after the detour", 1), || {
        both(|node| lab.sh(node, "tc qdisc del dev vec1 root", COMMAND))?;
        unfit::wait_until_well(lab, voter)
    })?;
    expect_silence(lab, tap, ("in a rotation", 1), || {
        let old = list_keys(lab, voter)?;
        encryption::without_reconnection(lab, || {
            application::shop::type_for_both(lab, voter, "two-node-ha rotate --yes")
        })?;
        let new = list_keys(lab, voter)?;
        // The first two are those of DRBD's former addresses.
        ensure!(
            new.len() == old.len() && new.iter().filter(|key| !old.contains(key)).count() == 2,
            "{old:?} have become {new:?}"
        );
        Ok(())
    })?;
    expect_silence(lab, tap, ("in a takeover and a boot", 1), || {
        lab.cut(voter)?;
        agent::wait_for(
            lab,
            voter.peer(),
            "the voter",
            SETTLE,
            agent::Status::is_voter,
        )?;
        plant_password(lab, voter.peer())?;
        switch_on(lab, voter)
    })?;
    unfit::set_cable(lab, false)
}

fn listen_to_a_replacement(stage: &mut Stage) -> Result<()> {
    let tap = &Wiretap::start(&stage.lab, PASSWORD)?;
    unfit::set_cable(&stage.lab, true)?;
    plant_password(&stage.lab, copies_are_trusted(&stage.lab)?)?;
    (replaced::MACHINE.run)(stage)?;
    let lab = &stage.lab;
    expect_silence(lab, tap, ("in `replace`", 1), || Ok(()))?;

    let writer = start_writer(stage)?;
    encryption::switch(lab, false)?;
    plant_password(lab, agent::voter(lab, SETTLE)?)?;
    let heard = wait_until_heard(tap, |heard| {
        heard.with_password > 0 && heard.in_clear_text > 0
    })?;
    eprintln!("without encryption: {heard:?}");
    // The link that DRBD takes only on a detour.
    encryption::expect_refusal_behind_firewall(lab, || encryption::apply_key(lab, true))?;
    wait_for_condition(lab, Node::One, "clear-text", "")?;
    encryption::switch(lab, true)?;
    unfit::set_cable(lab, false)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

/// hatwo connects to DRBD's port of haone in clear text. Nothing but haone's own policy keeps haone from refusing that at once.
fn forge_a_packet(lab: &Lab, [one, two]: [String; 2]) -> Result<()> {
    let allow = |node, from: &str, to: &str, ports: &str, direction: &str| {
        let line = format!(
            "ip xfrm policy add src {from} dst {to} proto tcp {ports} dir {direction} priority 1"
        );
        lab.sh(node, &line, COMMAND).map(drop)
    };
    let (asking, answering) = ("sport 30000 dport 7788", "sport 7788 dport 30000");
    allow(Node::Two, &two, &one, asking, "out")?;
    allow(Node::Two, &one, &two, answering, "in")?;
    allow(Node::One, &one, &two, answering, "out")?;
    let connect = format!(
        "perl -MIO::Socket::IP -e 'IO::Socket::IP->new(LocalHost => \"{two}\", LocalPort => 30000, PeerHost => \"{one}\", PeerPort => 7788, \
         Timeout => 5); print $@'"
    );
    let forged = lab.sh(Node::Two, &connect, COMMAND)?;
    allow(Node::One, &two, &one, asking, "in")?;
    let admitted = lab.sh(Node::Two, &connect, COMMAND)?;
    both(|node| lab.sh(node, "ip xfrm policy deleteall priority 1", COMMAND))?;
    ensure!(
        forged.contains("timed out") && admitted.contains("refused"),
        "with the policy: {forged}; without: {admitted}"
    );
    Ok(())
}

fn listen_to_ipv6(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, address) = (copies_are_trusted(lab)?, |node: Node| {
        format!("fd00::{}", node.number())
    });
    forge_a_packet(lab, NODES.map(Node::address))?;
    let usual = lab
        .read(voter, witness::TOML)?
        .context("no configuration")?;
    let changed = NODES.into_iter().fold(usual.clone(), |toml, node| {
        let line = format!("address = \"{}\"", node.address());
        toml.replace(
            &line,
            &format!("{line}\ndrbd_address = \"{}\"", address(node)),
        )
    });
    let apply = |toml: &str| {
        witness::configure(lab, toml)?;
        for node in [voter.peer(), voter] {
            lab.sh(node, "two-node-ha apply --yes", SETTLE)?;
        }
        unfit::wait_until_well(lab, voter)
    };
    both(|node| {
        lab.sh(
            node,
            &format!("ip address add {}/64 dev vec1 nodad", address(node)),
            COMMAND,
        )
    })?;
    expect_silence(
        lab,
        &Wiretap::start(lab, PASSWORD)?,
        ("over IPv6", 1),
        || apply(&changed),
    )?;
    forge_a_packet(lab, NODES.map(address))?;
    apply(&usual)?;
    both(|node| {
        lab.sh(
            node,
            &format!("ip address del {}/64 dev vec1", address(node)),
            COMMAND,
        )
    })
    .map(drop)
}

fn lose_the_keys(stage: &mut Stage) -> Result<()> {
    let (lab, writer) = (&stage.lab, start_writer(stage)?);
    let voter = copies_are_trusted(lab)?;
    encryption::without_reconnection(lab, || {
        lab.sh(
            voter.peer(),
            "ip xfrm state flush; ip xfrm policy flush",
            COMMAND,
        )?;
        writer.wait_after(SystemTime::now(), SETTLE)
    })?;
    // Until the agent had put the policies back, that node could answer in clear text.
    let tap = &Wiretap::start(lab, PASSWORD)?;
    expect_silence(lab, tap, ("after a power cut of both nodes", 0), || {
        NODES
            .into_iter()
            .try_for_each(|node| lab.cut(node).map(drop))?;
        up::boot(lab, &NODES)
    })?;
    let voter = agent::voter(lab, SETTLE)?;
    let (spare, mut keys) = (voter.peer(), list_keys(lab, voter)?);
    for count in 1..=5 {
        expect_silence(lab, tap, (&format!("after reboot {count}"), 0), || {
            lab.sh(spare, "systemctl reboot --no-block", COMMAND)?;
            orderly_end::wait_for_end(lab, spare, "reboot")?;
            // The first time, Pacemaker starts DRBD where no agent has run.
            let mask = ["systemd.mask=two-node-ha-k8s.service"];
            up::boot_with(lab, &[spare], &mask[..usize::from(count == 1)])?;
            if count == 1 {
                lab.sh(spare, "until grep -qs WFConnection /proc/drbd; do sleep 1; done; systemctl reboot --no-block", SETTLE)?;
                orderly_end::wait_for_end(lab, spare, "reboot")?;
                up::boot(lab, &[spare])?;
            }
            Ok(())
        })?;
        let new = list_keys(lab, voter)?;
        ensure!(
            new.len() == 2 && new.iter().all(|key| !keys.contains(key)),
            "{keys:?} have become {new:?}"
        );
        keys.extend(new);
    }
    expect_silence(lab, tap, ("behind a firewall", 0), || {
        lab.sh(
            voter,
            &format!("two-node-ha maintenance on {spare}"),
            SETTLE,
        )?;
        lab.sh(spare, encryption::BLOCK_ESP, COMMAND)?;
        lab.sh(spare, "crm_standby --delete", COMMAND)?;
        wait_for_condition(
            lab,
            voter,
            "encryption-failed",
            &format!("On {spare}, with ufw"),
        )?;
        lab.sh(spare, encryption::ADMIT_ESP, COMMAND)?;
        lab.sh(
            voter,
            &format!("two-node-ha maintenance off {spare}"),
            SETTLE,
        )?;
        unfit::wait_until_well(lab, voter)
    })?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}
