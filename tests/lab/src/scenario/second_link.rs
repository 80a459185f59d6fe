//! Corosync gets a second network, and one of the two breaks.

use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{LINKS, NODES, Node};
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "second-link",
    proves: "apply gives Corosync a second network beside a voter that writes; then either may break, and nobody is fenced or moved",
    run,
};

const CONFIG: &str = "/etc/two-node-ha.toml";
/// Longer than the lab's token and consensus: any effect of a broken network has begun by then.
const LONG_ENOUGH: Duration = Duration::from_secs(16);

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    let before = stage.lab.status()?;
    let writer = Writer::start(before.supervisor, "second-link");
    writer.wait_count(20, COMMAND)?;

    let whole = stage.lab.read(voter, CONFIG)?.context("no configuration")?;
    let mut both = whole.clone();
    for node in NODES {
        let address = format!("address = \"{}\"", node.address());
        ensure!(both.contains(&address), "{CONFIG} has no `{address}`");
        let all = LINKS.map(|net| format!("\"{net}.{}\"", node.number()));
        let links = format!("{address}\ncorosync_addresses = [{}]", all.join(", "));
        both = both.replace(&address, &links);
    }
    take(&stage.lab, &both)?;
    for node in NODES {
        linked(&stage.lab, node, &[true, true])?;
    }
    for broken in 0..LINKS.len() {
        let result = breaks(&stage.lab, broken);
        // Heal the network even if it was never cut.
        for node in NODES {
            let mend = format!("tc qdisc del dev vec{broken} clsact 2>/dev/null || true");
            stage.lab.sh(node, &mend, COMMAND)?;
        }
        result.with_context(|| format!("without network {broken}"))?;
        for node in NODES {
            linked(&stage.lab, node, &[true, true])?;
        }
    }
    take(&stage.lab, &whole)?;
    for node in NODES {
        linked(&stage.lab, node, &[true])?;
    }

    stage.acks.extend(writer.stop());
    whole_again(&stage.lab, voter, &before, 0)?;
    stage.check_writes()
}

/// Gives both nodes this configuration.
fn take(lab: &Lab, config: &str) -> Result<()> {
    for node in NODES {
        lab.write(node, CONFIG, config.as_bytes())?;
        lab.sh(node, "two-node-ha apply --yes", SETTLE)?;
    }
    Ok(())
}

/// Corosync's packets on one network are dropped by both nodes, which see it, and go on.
fn breaks(lab: &Lab, broken: usize) -> Result<()> {
    for node in NODES {
        let drop = format!(
            "tc qdisc add dev vec{broken} clsact
            for port in 5405 5406; do
                tc filter add dev vec{broken} ingress protocol ip u32 match ip dport $port 0xffff action drop
            done"
        );
        lab.sh(node, &drop, COMMAND)?;
    }
    let connected: Vec<bool> = (0..LINKS.len()).map(|link| link != broken).collect();
    for node in NODES {
        linked(lab, node, &connected)?;
    }
    // Only waiting can show that nothing happens.
    std::thread::sleep(LONG_ENOUGH);
    crate::members::united(lab, COMMAND)
}

/// Checks which of Corosync's links to the peer are connected.
fn linked(lab: &Lab, node: Node, wanted: &[bool]) -> Result<()> {
    let what = format!("Corosync's links on {node} to be {wanted:?}");
    wait::until(&what, COMMAND, || {
        let said = lab.sh(node, "corosync-cfgtool -s 2>&1", COMMAND)?;
        Ok(if links(&said, node.peer()) == wanted {
            Seen::Ready(())
        } else {
            Seen::NotYet(said)
        })
    })
}

/// Parses `corosync-cfgtool -s`: for each link, whether the peer is connected.
fn links(said: &str, peer: Node) -> Vec<bool> {
    let peer = format!("nodeid: {}:", peer.number());
    let lines = said.lines().map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        words.join(" ")
    });
    let of_peer = lines.filter(|line| line.starts_with(&peer));
    of_peer.map(|line| line.ends_with(" connected")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_link_is_connected_or_not() {
        let said = "Local node ID 1, transport knet\nLINK ID 0 udp\n\taddr\t= 10.77.0.1\n\tstatus:\n\
                    \t\tnodeid:          1:\tlocalhost\n\t\tnodeid:          2:\tdisconnected\n\
                    LINK ID 1 udp\n\taddr\t= 10.78.0.1\n\tstatus:\n\
                    \t\tnodeid:          1:\tlocalhost\n\t\tnodeid:          2:\tconnected\n";
        assert_eq!(links(said, NODES[1]), [false, true]);
        assert!(links("no Corosync", NODES[1]).is_empty());
    }
}
