//! Events that one machine would have served through. The voter keeps its role, and nobody types.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::witness_decides::{Fault, boots, suffer};
use super::{COMMAND, SETTLE, Scenario, Stage, link, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::{LINKS, NODES, Node};
use crate::{agent, unfit};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const WORKERS: Scenario = Scenario {
    name: "greedy-workers",
    proves: "workers that use up the voter's memory are killed, and none of the cluster's daemons; those that ran before an upgrade are protected, too",
    run: outlast_workers,
};

pub const HUNG_SPARE: Scenario = Scenario {
    name: "hung-spare",
    proves: "the voter keeps its vote when the spare's Corosync hangs just after the witness has restarted",
    run: |stage| {
        endure(stage, "a hung spare", AT_MOST, |lab, voter| {
            hang_after_witness_restart(lab, voter.peer())
        })
    },
};

pub const STARVED: Scenario = Scenario {
    name: "starved-voter",
    proves: "a voter with a tenth of its processor has two logins at most while `status` runs in a loop on the spare, is not reset, and then outlasts the spare's plug",
    run: outlast_starvation,
};

pub const LOSSY_LINK: Scenario = Scenario {
    name: "lossy-link",
    proves: "the voter goes on without a link that loses 30 % of the packets, and says why; afterwards the spare can take over",
    run: |stage| {
        endure(stage, "a lossy link", AT_MOST, |lab, voter| {
            lose_packets(lab, 0, || {
                let status = wait_for_status(lab, voter, 4, "is the voter")?;
                ensure!(status.contains("loses packets"), "{status}");
                Ok(())
            })
        })?;
        suffer(stage, Fault::PlugOfVoter).map(drop)
    },
};

pub const LOSSY_CABLE: Scenario = Scenario {
    name: "lossy-cable",
    proves: "with a second cable, the pair stays off the link that loses packets, and nobody is reset",
    run: |stage| {
        unfit::set_cable(&stage.lab, true)?;
        let before = boots(&stage.lab)?;
        endure(stage, "a lossy cable", AT_MOST, |lab, voter| {
            let end = link::end_of_journal(lab, voter)?;
            lose_packets(lab, 1, || {
                let read = format!("journalctl -u two-node-ha-k8s --after-cursor='{end}'");
                let said = lab.sh(voter, &read, COMMAND)?;
                ensure!(
                    said.contains("around the second cable") && !said.contains("use all links"),
                    "the cable was not bypassed throughout: {said}"
                );
                Ok(())
            })
        })?;
        ensure!(boots(&stage.lab)? == before, "a node was reset");
        unfit::set_cable(&stage.lab, false)
    },
};

pub const LOST_SCORE: Scenario = Scenario {
    name: "lost-score",
    proves: "a promotion score that the CIB has lost comes back",
    run: |stage| {
        endure(stage, "a lost score", UNNOTICED, |lab, voter| {
            lose_score(lab, voter.peer())
        })
    },
};

/// What a bad link or a hung spare may cost.
const AT_MOST: Duration = Duration::from_secs(30);
/// Below the time-outs of Kubernetes' clients, and below any takeover.
const UNNOTICED: Duration = Duration::from_secs(10);
const LOSS_LASTS: Duration = Duration::from_secs(120);
const STARVATION: Duration = Duration::from_secs(300);
const DAEMONS: &str =
    "pgrep -x -P 1 'corosync|corosync-qdevic|sbd|pacemakerd'; pgrep -x pacemaker-contr";

/// Brings the event about under writes, and makes the pair whole again.
fn endure(
    stage: &mut Stage,
    what: &str,
    longest_gap: Duration,
    event: impl FnOnce(&Lab, Node) -> Result<()>,
) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (before, epoch) = (lab.status()?, agent::status(lab, voter)?.epoch);
    let clients = Clients::start(stage)?;
    event(lab, voter)?;
    clients.wait_for(voter)?;
    clients.report(what);
    switch_on(lab, voter.peer())?;
    whole_again(lab, voter, &before, 0)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    ensure!(
        lab.status()?.node(voter).boots == before.node(voter).boots,
        "{voter} was reset"
    );
    ensure!(
        agent::status(lab, voter)?.epoch == epoch,
        "the voter was started again"
    );
    clients.expect_gaps_within(longest_gap)?;
    clients.finish(stage, what)
}

fn outlast_workers(stage: &mut Stage) -> Result<()> {
    endure(stage, "greedy workers", UNNOTICED, |lab, voter| {
        let as_after_upgrade = format!(
            "for pid in $({DAEMONS}); do grep -qx -- -1000 /proc/$pid/oom_score_adj; echo 0 >/proc/$pid/oom_score_adj; done
            systemctl restart two-node-ha-k8s
            for pid in $({DAEMONS}); do until grep -qx -- -1000 /proc/$pid/oom_score_adj; do sleep 1; done; done"
        );
        lab.sh(voter, &as_after_upgrade, SETTLE)?;
        let killed = exhaust_memory(lab, voter)?;
        eprintln!("the kernel has killed: {}", killed.join(", "));
        ensure!(!killed.is_empty(), "the memory has sufficed");
        ensure!(
            killed.iter().all(|name| name == "python3"),
            "not only workers were killed"
        );
        Ok(())
    })
}

fn outlast_starvation(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    wait_for_status(lab, voter.peer(), 0, "can take over")?;
    let (before, seconds) = (boots(lab)?, STARVATION.as_secs());
    // The deadline class goes before all others, also before Corosync and sbd, as an overloaded host does.
    let starve = format!(
        "systemd-run --quiet --collect --unit starve -p RuntimeMaxSec={} \
            chrt --deadline --sched-runtime 90000000 --sched-period 100000000 0 sh -c 'while :; do :; done'",
        seconds + SETTLE.as_secs()
    );
    lab.sh(voter, &starve, SETTLE)?;
    // The logins are counted on the spare, which has the time for it.
    let ask = format!(
        "timeout {seconds} sh -c 'while :; do two-node-ha status >/dev/null 2>&1; echo status; done' &
        timeout {seconds} sh -c 'while :; do ss -Htn state established dst {}:22 | wc -l; sleep 0.2; done' &
        wait",
        voter.address()
    );
    let said = lab.sh(voter.peer(), &ask, STARVATION + SETTLE)?;
    ensure!(boots(lab)? == before, "a node was reset");
    let feed = "ps -o pcpu= -p $(systemctl show -P MainPID starve); systemctl stop starve";
    let taken: f32 = lab.sh(voter, feed, SETTLE)?.trim().parse()?;
    let asked = said.lines().filter(|line| *line == "status").count();
    let logins = said.lines().filter_map(|line| line.parse().ok()).max();
    eprintln!("{taken} % were taken from {voter}; {asked} times `status`; logins: {logins:?}");
    ensure!(taken >= 85.0, "{voter} was not starved");
    ensure!(matches!(logins, Some(1_u32 | 2)), "not one or two logins");
    ensure!(agent::voter(lab, SETTLE)? == voter, "the voter has moved");
    suffer(stage, Fault::PlugOfSpare).map(drop)
}

/// Starts workers of 60 MB on the host, one for each 64 MB that it has, and ends them once all have grown. Returns the
/// names of the processes that the kernel has killed meanwhile.
pub fn exhaust_memory(lab: &Lab, node: Node) -> Result<Vec<String>> {
    let script = r#"cat >/run/grow.py <<'END'
import time
held = []
for _ in range(60):
    held.append(bytearray(b"x") * 2**20)
    time.sleep(0.02)
time.sleep(999)
END
        cat >/run/workers <<'END'
for _ in $(seq $(awk '/MemTotal/ { print int($2 / 65536) + 1 }' /proc/meminfo)); do python3 /run/grow.py & sleep 1.5; done
sleep 10
END
        kills() { dmesg | sed -n 's/.*Killed process [0-9]* (\([^)]*\)).*/\1/p'; }
        before=$(kills | wc -l)
        systemd-run --quiet --wait --collect -p OOMPolicy=continue sh /run/workers
        kills | tail -n +$((before + 1))"#;
    Ok(lab
        .sh(node, script, SETTLE)?
        .lines()
        .map(Into::into)
        .collect())
}

/// Restarts the witness's daemon, and stops the spare's Corosync once that node has connected again. Returns when the
/// spare's watchdog has switched it off.
pub fn hang_after_witness_restart(lab: &Lab, spare: Node) -> Result<()> {
    let script = "cat >/run/hang <<'END'
is_connected() { ss -Htn state established dport = :5403 | grep -q .; }
while is_connected; do sleep 0.05; done
until is_connected; do sleep 0.05; done
sleep 0.5
kill -STOP $(pidof corosync)
END
        systemd-run --quiet sh /run/hang";
    lab.sh(spare, script, COMMAND)?;
    let restart = "systemctl stop corosync-qnetd; sleep 5; systemctl start corosync-qnetd";
    lab.sh(Node::Witness, restart, SETTLE)?;
    lab.wait_off(spare, SETTLE)
}

/// Drops 30 % of the packets between the nodes on one of [`LINKS`], each way, for two minutes, and calls `meanwhile` at their end. A node that is
/// reset is switched on again, as its watchdog would have it.
pub fn lose_packets(lab: &Lab, link: usize, meanwhile: impl FnOnce() -> Result<()>) -> Result<()> {
    let spoil = |node: Node| {
        let script = format!(
            "tc qdisc add dev vec{link} root handle 1: prio bands 4
            tc qdisc add dev vec{link} parent 1:4 netem loss 30%
            tc filter add dev vec{link} parent 1: protocol ip u32 match ip dst {}.{}/32 flowid 1:4",
            LINKS[link],
            node.peer().number()
        );
        lab.sh(node, &script, COMMAND).map(drop)
    };
    NODES.into_iter().try_for_each(spoil)?;
    let (began, mut spoilt) = (std::time::Instant::now(), lab.status()?);
    while began.elapsed() < LOSS_LASTS {
        for node in NODES {
            if !lab.status()?.node(node).on {
                lab.boot(node, &[])?;
            }
            // In the campaign, a node that is reset boots by itself.
            if lab.status()?.node(node).boots != spoilt.node(node).boots {
                crate::up::hands(lab, node)?;
                lab.sh(
                    node,
                    "until ip -4 address show vec0 | grep -q inet; do sleep 0.2; done",
                    SETTLE,
                )?;
                spoil(node)?;
                spoilt = lab.status()?;
            }
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    let seen = meanwhile();
    for node in NODES {
        lab.sh(node, &format!("tc qdisc del dev vec{link} root"), COMMAND)?;
    }
    seen
}

/// Deletes the node's promotion scores from the CIB and not from the attribute manager, as a late controller does. Returns
/// once the agent has noticed. The attribute manager undoes a change by `cibadmin` at once, but trusts a client called `crm_node`.
pub fn lose_score(lab: &Lab, node: Node) -> Result<()> {
    let script = format!(
        r#"since=$(date +%s)
        # The score is lost just after the members have formed anew, which this file tells the agent.
        touch /var/lib/corosync/ringid_*
        sed s/cibadmin/crm_node/g /usr/sbin/cibadmin | install /dev/stdin /var/tmp/crm_node
        /var/tmp/crm_node --delete-all --force --xpath "//node_state[@uname='{node}']//nvpair[starts-with(@name,'master-')]"
        until journalctl -u two-node-ha-k8s --since @$since | grep -q 'no promotion score for'; do sleep 1; done"#
    );
    lab.sh(node, &script, SETTLE).map(drop)
}
