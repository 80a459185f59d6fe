//! The other end of the nodes' fence agent: ends and starts kernels, and switches outlets.

use super::machine::FenceRequest;
use super::protocol::Fencing;
use super::{Order, Shared};
use crate::cluster::{NODES, Node};
use crate::control::wire::ToGuest;
use anyhow::{Result, bail};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// The two outlets of a node: each feeds one of its power supplies, and one is enough. They are asked for as
/// `haone/a` and `haone/b`; `haone` is the node itself, as a management controller has it.
const OUTLETS: [&str; 2] = ["a", "b"];

/// Which outlets are off.
#[derive(Default)]
pub(super) struct Outlets(BTreeSet<(Node, String)>);

impl Outlets {
    /// Switches an outlet. Returns whether the node still has power.
    fn switch(&mut self, node: Node, outlet: &str, on: bool) -> bool {
        let key = (node, outlet.to_owned());
        if on {
            self.0.remove(&key);
        } else {
            self.0.insert(key);
        }
        OUTLETS.iter().any(|outlet| self.is_on(node, outlet))
    }

    fn is_on(&self, node: Node, outlet: &str) -> bool {
        !self.0.contains(&(node, outlet.to_owned()))
    }

    /// Switches the node's outlets on, as switching the node on does.
    pub(super) fn reset(&mut self, node: Node) {
        self.0.retain(|(other, _)| *other != node);
    }
}

/// A node, and one of its outlets if one is named.
fn parse(target: &str) -> Result<(Node, Option<&str>)> {
    match target.split_once('/') {
        None => Ok((Node::parse(target)?, None)),
        Some((node, outlet)) if OUTLETS.contains(&outlet) => Ok((Node::parse(node)?, Some(outlet))),
        Some(_) => bail!(
            "{target:?}: a node has the outlets {}",
            OUTLETS.join(" and ")
        ),
    }
}

/// Answers a fence agent in node `by`.
pub(super) fn answer(shared: &Arc<Shared>, by: Node, request: &FenceRequest) {
    let (code, words) = match request.action.as_str() {
        "list" => (0, NODES.map(Node::name).join(" ")),
        "monitor" => (0, String::new()),
        action => match obey(shared, by, action, &request.target) {
            Ok(code) => (code, String::new()),
            Err(error) => {
                eprintln!("{by} asks to {action} {:?}: {error:#}", request.target);
                (1, String::new())
            }
        },
    };
    let answer = ToGuest::Fenced(request.id, code, words);
    shared.machine(by).tell(&answer);
}

/// The exit code for the fence agent.
fn obey(shared: &Arc<Shared>, by: Node, action: &str, target: &str) -> Result<i32> {
    let (node, outlet) = parse(target)?;
    let boot = || drop(shared.orders.send(Order::Boot(node, Vec::new(), None)));
    match (action, outlet) {
        // The exit codes of fence agents: 0 on, 2 off.
        ("status", None) => {
            return Ok(if shared.machine(node).status().on {
                0
            } else {
                2
            });
        }
        ("status", Some(outlet)) => {
            return Ok(if shared.facts().outlets.is_on(node, outlet) {
                0
            } else {
                2
            });
        }
        ("powered", None) => return Ok(shared.facts().unplugged.contains(&node).into()),
        ("on", None) => boot(),
        ("on", Some(outlet)) => {
            let auto_boot = {
                let mut facts = shared.facts();
                facts.outlets.switch(node, outlet, true);
                facts.auto_boot
            };
            // Pacemaker switches all outlets on again after a fencing.
            if auto_boot && !shared.machine(node).status().on {
                boot();
            }
        }
        ("off" | "reboot", outlet) => {
            if let Some(outlet) = outlet {
                if shared.facts().outlets.switch(node, outlet, false) {
                    return Ok(0);
                }
            }
            let auto_boot = cut(shared, by, action, node)?;
            if action == "reboot" && auto_boot {
                boot();
            }
        }
        _ => bail!("not known"),
    }
    Ok(0)
}

/// Ends the node's kernel and records the fencing. Returns whether a fenced node is started again.
fn cut(shared: &Arc<Shared>, by: Node, action: &str, target: Node) -> Result<bool> {
    let at = SystemTime::now().duration_since(UNIX_EPOCH);
    let start = Instant::now();
    shared.machine(target).cut()?;
    let mut facts = shared.facts();
    facts.fencings.push(Fencing {
        at: at.unwrap_or_default().as_secs_f64(),
        by: by.name().to_owned(),
        target: target.name().to_owned(),
        action: action.to_owned(),
        took: start.elapsed().as_secs_f64(),
    });
    Ok(facts.auto_boot)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_power_until_both_of_its_outlets_are_off() {
        let mut outlets = Outlets::default();
        assert!(outlets.switch(Node::One, "a", false));
        assert!(outlets.switch(Node::Two, "b", false));
        assert!(outlets.switch(Node::One, "a", false));
        assert!(!outlets.switch(Node::One, "b", false));
        assert!(outlets.switch(Node::One, "a", true));
        outlets.reset(Node::One);
        assert!(outlets.is_on(Node::One, "b") && !outlets.is_on(Node::Two, "b"));
    }

    #[test]
    fn an_outlet_is_named_behind_its_node() {
        assert_eq!(parse("hatwo/b").unwrap(), (Node::Two, Some("b")));
        assert_eq!(parse("haone").unwrap(), (Node::One, None));
        assert!(parse("haone/c").is_err() && parse("-").is_err());
    }
}
