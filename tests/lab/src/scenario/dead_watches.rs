//! The watches of k8s-dqlite are dead, as after a query of theirs that has taken too long, and everything else works.

use super::{COMMAND, SETTLE, Scenario, Stage, link};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "dead-watches",
    proves: "a k8s-dqlite that answers reads and whose watches are dead is started anew, a voter's and a spare's, and the role stays",
    run,
};

/// The stand-in ends its watches when it is asked to; the original does when a query takes 20 s.
const KILL: &str = r#"perl -MIO::Socket::UNIX -e '
    my $front = IO::Socket::UNIX->new(Peer => (grep { -S } glob "$ARGV[0]/*")[0]) or die $!;
    print $front "DELETE /watches HTTP/1.0\r\n\r\n";
    <$front> =~ / 200 / or die "refused"'"#;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = lab.status()?;
    for node in [voter.peer(), voter] {
        started_anew(lab, node)?;
        if node == voter {
            agent::wait_for(lab, node, "the voter", SETTLE, agent::Status::is_voter)?;
        } else {
            agent::spare(lab, node, SETTLE)?;
        }
    }
    super::whole_again(lab, voter, &before, 0)?;
    stage.check_writes()
}

fn started_anew(lab: &Lab, node: Node) -> Result<()> {
    let end = link::end_of_journal(lab, node)?;
    let old = process(lab, node)?;
    lab.sh(
        node,
        &format!("{KILL} {}", lab.datastore().state_directory()),
        COMMAND,
    )?;
    wait::until(&format!("another k8s-dqlite on {node}"), SETTLE, || {
        let now = process(lab, node)?;
        Ok(if now != old && now != "0" {
            Seen::Ready(())
        } else {
            Seen::NotYet(format!("process {now}"))
        })
    })?;
    let said = format!("journalctl --after-cursor='{end}' -q -o cat --no-pager -t two-node-ha");
    let said = lab.sh(node, &said, COMMAND)?;
    ensure!(
        said.contains("its watches are dead"),
        "the agent on {node} does not say why it has started k8s-dqlite anew:\n{said}"
    );
    Ok(())
}

fn process(lab: &Lab, node: Node) -> Result<String> {
    let show = ["systemctl", "show", "-P", "MainPID", lab.datastore().unit()];
    Ok(lab.run(node, &show, COMMAND)?.trim().to_owned())
}
