//! An agent has left the volume, Pacemaker has not unmounted it yet, and somebody asks what is on it.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "volume-left",
    proves: "an agent that has left the volume does not touch it again, whoever asks for what is there: Pacemaker's unmount would kill it",
    run,
};

/// Records when the agent has which file of the volume open (DRBD's major number is 147), while two clients ask it for
/// its databases' logs, as `split-brain show` does.
const WATCH: &str = r#"cat >/run/watch.pl <<'PERL'
use IO::Socket::UNIX;
use Time::HiRes qw(time sleep);
for (1 .. 2) {
    next if fork;
    while (1) {
        my $agent = IO::Socket::UNIX->new(Peer => "/run/two-node-ha/agent.sock") or next;
        print $agent qq({"request":"side","logs":true}\n);
        $agent->flush;
        <$agent>;
    }
}
chomp(my $agent = `systemctl show -P MainPID two-node-ha-k8s`);
open my $touched, ">", "/run/touched";
$touched->autoflush;
while (1) {
    for (glob "/proc/$agent/fd/*") {
        my $device = (stat)[0] // 0;
        printf $touched "%.6f %s\n", time, readlink // "gone" if $device >> 8 == 147;
    }
    sleep 0.002;
}
PERL
rm -f /run/touched
systemd-run --quiet --collect --unit=lab-watch perl /run/watch.pl"#;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let from = agent::voter(lab, SETTLE)?;
    let to = from.peer();
    lab.sh(from, WATCH, COMMAND)?;
    let moved = while_watched(lab, from, to);
    lab.sh(from, "systemctl stop lab-watch", COMMAND)?;
    moved?;
    agent::spare(lab, from, SETTLE)?;
    let left =
        "journalctl -b -q -n 1 -o short-unix -u two-node-ha-k8s-failover -g 'has left the volume'";
    let left = time_of(&lab.sh(from, left, COMMAND)?)?;
    let touched = lab.sh(from, "cat /run/touched", COMMAND)?;
    let mut after = Vec::new();
    for line in touched.lines() {
        if time_of(line)? > left {
            after.push(line);
        }
    }
    ensure!(
        after.is_empty(),
        "the agent on {from} has left the volume at {left}, and had this open later:\n{}",
        after.join("\n")
    );
    stage.check_writes()
}

/// Moves the voter, after the watcher has seen its agent access the volume.
fn while_watched(lab: &Lab, from: Node, to: Node) -> Result<()> {
    wait::until("the agent to be seen on the volume", COMMAND, || {
        let seen = lab.sh(from, "cat /run/touched 2>/dev/null | wc -l", COMMAND)?;
        Ok(match seen.trim() {
            "0" => Seen::NotYet("it was not".into()),
            _ => Seen::Ready(()),
        })
    })?;
    crate::progress::step(&format!("moving the voter to {to}"), || {
        lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)
            .map(drop)
    })
}

/// The time at the beginning of a line, in seconds.
fn time_of(line: &str) -> Result<f64> {
    let first = line.split_whitespace().next();
    first
        .and_then(|first| first.parse().ok())
        .with_context(|| format!("no time at the beginning of {line:?}"))
}
