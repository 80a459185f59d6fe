//! A pair with a witness loses a node, a link, or the witness. Nobody types.

use super::{SETTLE, Scenario, Stage, cannot_take_over, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::journal::epoch;
use crate::scenario::administrator::expect_refusal;
use crate::{agent, witness};
use anyhow::{Context, Result, ensure};
use std::time::{Duration, SystemTime};

pub const VOTER: Scenario = Scenario {
    name: "plug-of-voter",
    proves: "with a witness and no fence device, the spare takes over from a voter whose plug is pulled",
    run: |stage| repeat(stage, Fault::PlugOfVoter),
};

pub const SPARE: Scenario = Scenario {
    name: "plug-of-spare",
    proves: "the voter goes on without a spare whose plug is pulled",
    run: |stage| repeat(stage, Fault::PlugOfSpare),
};

pub const CABLES: Scenario = Scenario {
    name: "cables-of-voter",
    proves: "a voter that loses its cables has reset itself before the spare writes",
    run: |stage| repeat(stage, Fault::CablesOfVoter),
};

pub const FLAP: Scenario = Scenario {
    name: "flap-of-voter",
    proves: "a voter that reaches the witness again between the loss of its quorum and its reset does not take the spare's vote",
    run: |stage| repeat(stage, Fault::FlapOfVoter),
};

pub const LINK: Scenario = Scenario {
    name: "link-alone",
    proves: "if only the link between the nodes fails, the voter survives, whichever node it is, also when the spare boots again",
    run: |stage| {
        for _ in 0..stage.length.choose(2, 5) {
            suffer(stage, Fault::Link)?;
            let voter = agent::voter(&stage.lab, SETTLE)?;
            stage
                .lab
                .run(voter, &["two-node-ha", "move", voter.peer().name()], SETTLE)?;
        }
        Ok(())
    },
};

pub const AWAY: Scenario = Scenario {
    name: "witness-away",
    proves: "without the witness nothing stops and nobody is reset; status says so, and no node is taken into maintenance",
    run: |stage| (0..stage.length.choose(1, 5)).try_for_each(|_| lose_witness(stage)),
};

pub const FAR: Scenario = Scenario {
    name: "witness-far",
    proves: "a witness that is 100 ms away, with 5 % loss, decides all the same",
    run: |stage| {
        let netem = "tc qdisc replace dev vec0 root netem delay 100ms loss 5%";
        stage.lab.sh(Node::Witness, netem, SETTLE)?;
        suffer(stage, Fault::PlugOfVoter)?;
        suffer(stage, Fault::Link)?;
        stage
            .lab
            .sh(Node::Witness, "tc qdisc del dev vec0 root", SETTLE)
            .map(drop)
    },
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    PlugOfVoter,
    PlugOfSpare,
    CablesOfVoter,
    FlapOfVoter,
    Link,
}

fn repeat(stage: &mut Stage, fault: Fault) -> Result<()> {
    (0..stage.length.choose(1, 5)).try_for_each(|_| suffer(stage, fault).map(drop))
}

/// Injects the fault under writes, and makes the pair whole again. Returns the time until the first write.
pub fn suffer(stage: &mut Stage, fault: Fault) -> Result<Duration> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    cannot_take_over::wait_for_status(lab, voter, 0, "can take over")?;
    let before = lab.status()?;
    let writer = start_writer(stage)?;
    let loser = match fault {
        Fault::PlugOfVoter | Fault::CablesOfVoter | Fault::FlapOfVoter => voter,
        Fault::PlugOfSpare | Fault::Link => voter.peer(),
    };
    match fault {
        Fault::PlugOfVoter | Fault::PlugOfSpare => drop(lab.cut(loser)?),
        Fault::CablesOfVoter => lab.partition(Some(loser))?,
        Fault::FlapOfVoter => return_too_late(lab, loser)?,
        Fault::Link => lab.partition(None)?,
    }
    let struck = SystemTime::now();
    let first = writer.wait_after(struck, SETTLE).with_context(|| {
        let is_on = lab.status().is_ok_and(|now| now.node(loser.peer()).on);
        format!(
            "{} is {}",
            loser.peer(),
            if is_on { "on" } else { "off, too" }
        )
    })?;
    let took = first.acked.duration_since(struck)?;
    if loser != voter {
        // The voter needs only the witness's vote.
        lab.wait_off(loser, SETTLE)?;
    }
    let now = lab.status()?;
    let ended = now.node(loser).ends.get(before.node(loser).ends.len());
    let ended = *ended.with_context(|| format!("{loser} runs on, and {} has written", first.by))?;
    eprintln!(
        "{fault:?}: {loser} was down after {:.1} s, and the first write came after {:.1} s",
        (ended - epoch(struck)).max(0.0),
        took.as_secs_f64()
    );
    ensure!(
        loser != voter || ended < epoch(first.acked),
        "a write was acknowledged while {loser} ran"
    );
    switch_on(lab, loser)?;
    if fault == Fault::Link {
        // It asks the witness only for `alone`, and must not get the vote.
        super::witness_stale::wait_without_quorum(lab, loser)?;
        let alone = format!("two-node-ha alone --yes --give-up {}", loser.peer());
        expect_refusal(lab, loser, &alone, "the witness votes for it")?;
        writer.wait_after(SystemTime::now(), SETTLE)?;
    }
    lab.heal()?;
    let acks = writer.stop();
    whole_again(lab, loser.peer(), &now, 0)?;
    let boots = lab.status()?.node(loser.peer()).boots;
    ensure!(
        boots == before.node(loser.peer()).boots,
        "{} was reset, too",
        loser.peer()
    );
    stage.acks.extend(acks);
    stage.check_writes()?;
    Ok(took)
}

/// The voter loses the witness and its peer, and reaches the witness again right before its reset. After a loss of the
/// carrier that is a matter of tenths of a second, which a stopped controller of Pacemaker makes seconds.
fn return_too_late(lab: &Lab, voter: Node) -> Result<()> {
    let witness = format!("{} dev vec0", Node::Witness.address());
    let is_connected = "corosync-qdevice-tool -s | grep -qw Connected";
    // The switch drops frames for the port that they come from.
    let lose_witness = format!(
        "ip neighbour replace {witness} lladdr $(cat /sys/class/net/vec0/address)
        while {is_connected}; do sleep 0.2; done"
    );
    lab.sh(voter, &lose_witness, SETTLE)?;
    let is_dropped =
        "until [ $(corosync-qnetd-tool -l | grep -c 'Node ID') = 1 ]; do sleep 0.2; done";
    lab.sh(Node::Witness, is_dropped, SETTLE)?;
    // The agent would stop the quorum device in that time.
    let stall = "kill -STOP $(systemctl show -P MainPID two-node-ha-k8s) $(pgrep pacemaker-contr)";
    lab.sh(voter, stall, SETTLE)?;
    lab.partition(None)?;
    let come_back = format!(
        "until corosync-quorumtool -s | grep -q 'Quorate: *No'; do sleep 0.1; done
        ip neighbour del {witness}
        until {is_connected}; do sleep 0.1; done"
    );
    lab.sh(voter, &come_back, SETTLE)
        .context("the voter was to reach the witness before its reset")?;
    // The answer may be lost with the node.
    let _ = lab.sh(voter, "pkill -CONT pacemaker-contr", SETTLE);
    lab.wait_off(voter, SETTLE)?;
    lab.heal()
}

/// A stream of writes that has begun, with keys of its own.
pub fn start_writer(stage: &Stage) -> Result<Writer> {
    let prefix = format!("witness{:.0}", epoch(SystemTime::now()) * 1000.0);
    let pace = Duration::from_millis(150) * stage.lab.snap().write_cost();
    let writer = Writer::paced(stage.lab.status()?.supervisor, &prefix, pace);
    writer.wait_count(10, SETTLE)?;
    Ok(writer)
}

/// How often each node has started.
pub fn boots(lab: &Lab) -> Result<[u32; 2]> {
    let status = lab.status()?;
    ensure!(status.nodes.iter().all(|node| node.on), "a node is off");
    Ok(NODES.map(|node| status.node(node).boots))
}

fn lose_witness(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, before) = (agent::voter(lab, SETTLE)?, boots(lab)?);
    let epoch = agent::status(lab, voter)?.epoch;
    let writer = start_writer(stage)?;
    lab.cut(Node::Witness)?;
    witness::wait_for_votes(lab, false)?;
    eprint!(
        "{}",
        cannot_take_over::wait_for_status(lab, voter, 4, "the witness does not vote")?
    );
    let command = format!("two-node-ha maintenance on {}", voter.peer());
    expect_refusal(lab, voter, &command, "could be reset")?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    witness::switch_on(lab)?;
    cannot_take_over::wait_for_status(lab, voter, 0, "can take over")?;
    ensure!(boots(lab)? == before, "a node was reset");
    ensure!(
        agent::status(lab, voter)?.epoch == epoch,
        "the voter was started again"
    );
    stage.acks.extend(writer.stop());
    stage.check_writes()
}
