//! The agent's view of its node, with a second cable: what it costs, and what happens without its sources.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage, link};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use crate::{agent, unfit};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const NO_PROGRAMS: Scenario = Scenario {
    name: "no-programs",
    proves: "with a second cable, neither agent starts a program in five idle minutes",
    run: count_programs,
};

pub const LOST_SOURCES: Scenario = Scenario {
    name: "lost-sources",
    proves: "the role moves while DRBD's events stand still, and a dead cable is bypassed while Corosync's reports are missing",
    run: lose_sources,
};

/// The measured span.
const SPAN: Duration = Duration::from_secs(300);
/// An agent counts as idle after this long without a program: longer than the pause of any keeper that has work.
const STILL: Duration = Duration::from_secs(35);
const AGENT: &str = "agent=$(systemctl show -P MainPID two-node-ha-k8s.service)";

/// The agent's process, its children, and the page faults of those that have ended (proc_pid_stat(5)). No program starts
/// without a page fault.
fn read_children(lab: &Lab, node: Node) -> Result<String> {
    let script = format!("{AGENT}; cut -d ' ' -f 1,11 /proc/$agent/stat; pgrep -l -P $agent");
    lab.sh(node, &script, COMMAND)
}

fn count_programs(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    unfit::set_cable(lab, true)?;
    wait_for_status(lab, agent::voter(lab, SETTLE)?, 0, "can take over")?;
    let read = || crate::both(|node| read_children(lab, node));
    let mut before = read()?;
    wait::until("both agents to start no more programs", SETTLE * 2, || {
        std::thread::sleep(STILL);
        let earlier = std::mem::replace(&mut before, read()?);
        Ok(match earlier == before {
            true => Seen::Ready(()),
            false => Seen::NotYet(format!("{earlier:?}, and then {before:?}")),
        })
    })?;
    crate::progress::step("leaving both agents alone for five minutes", || {
        std::thread::sleep(SPAN);
        Ok(())
    })?;
    let after = read()?;
    ensure!(
        after == before,
        "an agent has started programs: {before:?}, and then {after:?}"
    );
    for node in NODES {
        let memory = format!("{AGENT}; grep -E '^(VmRSS|RssAnon)' /proc/$agent/status | xargs");
        let memory = lab.sh(node, &memory, COMMAND)?;
        eprintln!("measured: the agent on {node}: {}", memory.trim());
    }
    unfit::set_cable(lab, false)
}

fn lose_sources(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    unfit::set_cable(lab, true)?;
    let voter = agent::voter(lab, SETTLE)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let clients = Clients::start(stage)?;
    let on_both = |script: &str| crate::both(|node| lab.sh(node, script, COMMAND));
    let signal = |signal| format!("{AGENT}; pkill -{signal} -P $agent -f '^drbdsetup events2$'");
    on_both(&signal("STOP"))?;
    let voter = voter.peer();
    lab.run(voter, &["two-node-ha", "move", voter.name()], SETTLE)?;
    clients.wait_for(voter)?;
    on_both(&signal("KILL"))?;
    wait_for_status(lab, voter, 0, "can take over")?;

    on_both(
        "systemd-run --quiet --unit no-reports sh -c \
        'while :; do pkill -KILL -f \"^corosync-cmapctl -m stats\"; sleep 0.3; done'",
    )?;
    let expect_in_journal = |change: &str, words: &str| {
        let end = link::end_of_journal(lab, voter)?;
        on_both(change)?;
        let said = format!("journalctl -u two-node-ha-k8s --after-cursor='{end}' | grep '{words}'");
        lab.sh(voter, &format!("until {said}; do sleep 1; done"), SETTLE)
    };
    let (cut, heal) = (
        "tc qdisc add dev vec1 root netem loss 100%",
        "tc qdisc del dev vec1 root",
    );
    expect_in_journal(cut, "around the second cable")?;
    // The reports are back, and tell of the cable's return.
    on_both(
        "systemctl stop no-reports
        until pgrep -f '^corosync-cmapctl -m stats'; do sleep 1; done",
    )?;
    expect_in_journal(heal, "over the second cable again")?;
    wait_for_status(lab, voter, 0, "can take over")?;
    unfit::set_cable(lab, false)?;
    clients.finish(stage, "lost sources")
}
