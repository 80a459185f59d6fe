//! Whether the cluster has recovered.

use super::scene::Story;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::scenario::SETTLE;
use crate::wait::{self, Seen};
use crate::{agent, application, drbd, members};
use anyhow::{Context, Result, ensure};
use std::time::{Duration, Instant};

/// A healthy cluster must still be healthy after this time, because a fault's effects may show late.
const AGAIN: Duration = Duration::from_secs(4);

/// The pause between two checks of an unhealthy cluster.
const LOOK: Duration = Duration::from_secs(1);

/// Waits until the cluster is healthy, and still is a little later.
pub fn whole_twice(lab: &Lab, story: &Story) -> Result<Node> {
    let mut since: Option<Instant> = None;
    let mut told = String::new();
    wait::quietly("the cluster to be whole without a person", SETTLE, || {
        // Each check costs the nodes a tenth of a second that they need to recover.
        std::thread::sleep(LOOK);
        let seen = whole(lab, story)?;
        let words = match &seen {
            Seen::Ready(voter) => {
                format!("whole: {voter} is the voter, {} the spare", voter.peer())
            }
            Seen::NotYet(words) => words.clone(),
        };
        // The reasons change with each step, so only a failed wait reports them.
        let states = words.split(": ").take(2).collect::<Vec<_>>().join(": ");
        if states != told {
            story.say(states.clone());
            told = states;
        }
        Ok(match seen {
            Seen::Ready(voter) if since.get_or_insert_with(Instant::now).elapsed() > AGAIN => {
                Seen::Ready(voter)
            }
            Seen::Ready(_) => Seen::NotYet(words),
            Seen::NotYet(words) => {
                since = None;
                Seen::NotYet(words)
            }
        })
    })
}

/// Checks the cluster's health once, and switches on nodes that are off.
fn whole(lab: &Lab, story: &Story) -> Result<Seen<Node>> {
    for node in lab.status()?.nodes {
        if !node.on {
            let why = node.off_because.unwrap_or_default();
            // A kernel panic fails the round: no fault asks for one.
            ensure!(!why.contains("its kernel ended"), "{}: {why}", node.name);
            story.say(format!("{} is off ({why}), and switched on", node.name));
            let _ = lab.boot(Node::parse(&node.name)?, &[]);
        }
    }
    if !story.settle_debts(lab) {
        return Ok(Seen::NotYet(
            "what was done to a node is to be taken back".to_owned(),
        ));
    }
    let mut states = Vec::new();
    for node in NODES {
        match agent::status(lab, node) {
            Ok(status) => states.push((node, status)),
            Err(_) => return Ok(Seen::NotYet(format!("{node} does not answer"))),
        }
    }
    let voter = states
        .iter()
        .find(|(_, status)| status.is_voter())
        .map(|(node, _)| *node);
    let Some(voter) = voter.filter(|_| states.iter().any(|(_, status)| status.is_spare())) else {
        let names = states
            .iter()
            .map(|(node, status)| format!("{node} is {}", status.state));
        let words = states.iter().map(|(_, status)| status.words());
        let (names, words): (Vec<_>, Vec<_>) = (names.collect(), words.collect());
        return Ok(Seen::NotYet(format!(
            "{}: {}",
            names.join(", "),
            words.join(" | ")
        )));
    };
    // A node may be fenced during the query. The check is then repeated.
    let apart = drbd::seen(lab, voter).and_then(|copies| match copies.is_equal() {
        true => members::apart_now(lab),
        false => Ok(Some(format!("the copies of the volume: {copies}"))),
    });
    let apart = apart.and_then(|apart| match apart {
        None if lab.snap().workloads => application::is_whole(lab, voter)
            .and_then(|()| {
                if lab.snap().storage {
                    application::shop::check(lab, voter)
                } else {
                    Ok(())
                }
            })
            .context("the application")
            .map(|()| None),
        apart => Ok(apart),
    });
    Ok(match apart {
        Ok(None) => Seen::Ready(voter),
        Ok(Some(why)) => Seen::NotYet(why),
        Err(error) => Seen::NotYet(format!("{error:#}")),
    })
}
