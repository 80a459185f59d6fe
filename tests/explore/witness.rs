//! The witness, the votes and sbd. No command may have a node reset, or leave one that counts on a watchdog that is not there.

use std::fs;
use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_procedures::pair::{Channel, Remote};
use two_node_ha_site::testing::witness::certificate;

use super::world::{Trouble, World};

pub const ADDRESS: &str = "192.0.2.99";

/// The login on the witness.
pub struct Login;

impl Remote for Login {
    fn host(&self) -> &str {
        "witness"
    }

    fn call(&self, words: &[&str], deadline: Duration) -> Call {
        Call::new("witness", deadline).args(words)
    }

    fn start_worker(&self) -> Result<Box<dyn Channel>, String> {
        Err("two-node-ha is not installed there".into())
    }
}

impl World {
    /// Whether the node has its peer's vote or the witness's, or needs neither.
    fn is_quorate(&self, node: usize) -> bool {
        let [own, peer] = [node, 1 - node].map(|node| self.machines[node].corosync);
        own.is_some_and(|own| !own.has_device || peer.is_some() || !self.has(Trouble::NoWitness))
    }

    /// The output of a program that knows of the witness; `None` for any other.
    pub fn answer_of_witness(&self, node: usize, words: &[&str]) -> Option<String> {
        Some(match words {
            ["witness", _, _, "look", ..] => {
                "QNetd address: *:5403\nTLS: Required (client certificate required)".into()
            }
            ["witness", _, _, "issue", ..] => certificate().0.join("\n"),
            ["corosync-qdevice-tool", ..] => "State: Connect failed".into(),
            ["corosync-quorumtool", "-s", ..] if self.machines[node].corosync.is_none() => {
                String::new()
            }
            ["corosync-quorumtool", "-s", ..] => {
                let quorate = if self.is_quorate(node) { "Yes" } else { "No" };
                let here = node;
                let member = |node: usize| {
                    let votes =
                        self.machines[node].corosync?.has_device && !self.has(Trouble::NoWitness);
                    let vote = if votes { "V" } else { "NV" };
                    let local = if node == here { " (local)" } else { "" };
                    Some(format!(
                        "{} 1 A,{vote},NMW{local}\n",
                        self.config.nodes[node].id
                    ))
                };
                let members: String = (0..2).filter_map(member).collect();
                format!("Quorate: {quorate}\nExpected votes: 3\nMembership information\n{members}")
            }
            _ => return None,
        })
    }

    pub fn check_watchdogs(&mut self) {
        for node in 0..2 {
            let m = &self.machines[node];
            let Some(corosync) = m.corosync.filter(|_| m.pacemaker) else {
                continue;
            };
            let settings = fs::read_to_string(m.at("/etc/default/sbd")).unwrap_or_default();
            let is_unset = corosync.has_sbd && !settings.contains("two-node-ha");
            self.forbid(is_unset, "sbd runs with Debian's settings");
            self.forbid(
                corosync.has_sbd && !self.is_quorate(node),
                "a node is reset",
            );
            self.forbid(
                self.fences_by_watchdog && !corosync.has_sbd,
                "a node without sbd would count as reset",
            );
        }
    }
}
