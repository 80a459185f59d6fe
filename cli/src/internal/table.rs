//! The hidden commands, and where each may run.

use std::ffi::OsString;

use two_node_ha_node::{DRAIN_UNIT, FAILOVER_UNIT, HALT_UNIT, RETURN_UNIT, VOTE_UNIT};

use super::caller::Place::{self, Anywhere, Pipe, Units};

/// What somebody wants who types `failover` or `switchover`.
pub const TO_MOVE: &str =
    "To move the voter: `two-node-ha move NODE`. To test a takeover: `two-node-ha drill failover`";
/// The services of the snap, whose drop-ins the generator writes.
const SNAP: &str = "snap.*.service";

#[derive(Debug)]
pub struct Internal {
    /// The first words of its command lines.
    pub words: &'static str,
    pub place: Place,
    /// What it does; this follows "it".
    pub job: &'static str,
    pub instead: &'static str,
}

impl Internal {
    pub fn begins(&self, line: &[OsString]) -> bool {
        let mut wanted = self.words.split(' ').enumerate();
        wanted.all(|(at, word)| line.get(at).is_some_and(|typed| typed == word))
    }
}

/// A command that only answers a question.
const fn allow(words: &'static str) -> Internal {
    Internal {
        words,
        place: Anywhere,
        job: "",
        instead: "",
    }
}

/// The first entry that fits counts. The units of released versions stay listed.
pub const COMMANDS: &[Internal] = &[
    allow("completions"),
    allow("loop status"),
    allow("witness gate"),
    allow("witness prefer"),
    Internal {
        words: "failover",
        place: Units(&[FAILOVER_UNIT]),
        job: "holds the voter's role for Pacemaker, in two-node-ha-k8s-failover.service, and kills the databases when it ends",
        instead: TO_MOVE,
    },
    Internal {
        words: "agent",
        place: Units(&["two-node-ha-k8s.service"]),
        job: "is the process of two-node-ha-k8s.service",
        instead: "To start the agent: `systemctl start two-node-ha-k8s`. To see what it does: `two-node-ha plan`",
    },
    Internal {
        words: "relieve",
        place: Units(&["two-node-ha-k8s.service"]),
        job: "is how the agent moves the voter away from a node that cannot serve",
        instead: TO_MOVE,
    },
    Internal {
        words: "loop",
        place: Units(&["two-node-ha-loop@*.service"]),
        job: "attaches and detaches the volume's backing file, in two-node-ha-loop@.service",
        instead: "To find that unit: `systemctl list-units --all 'two-node-ha-loop@*'`. To list the devices: `losetup --list`",
    },
    Internal {
        words: "gate",
        place: Units(&[SNAP]),
        job: "prepares the start of a service of the snap, in that service's unit",
        instead: "To see why a service does not start: `two-node-ha status`",
    },
    Internal {
        words: "forwarder",
        place: Units(&["two-node-ha-forwarder.service", SNAP]),
        job: "passes the API server's connections on to the datastore, in two-node-ha-forwarder.service",
        instead: "To check the forwarder: `systemctl status two-node-ha-forwarder`",
    },
    Internal {
        words: "shutdown",
        place: Units(&[DRAIN_UNIT, HALT_UNIT]),
        job: "ends this node's pods while systemd shuts the machine down",
        instead: "To switch this node off: `systemctl poweroff`. To take it out of service: `two-node-ha maintenance on NODE`",
    },
    Internal {
        words: "witness watchdog",
        place: Units(&["sbd.service"]),
        job: "chooses the watchdog when sbd.service starts",
        instead: "To see which one sbd has: `two-node-ha doctor`",
    },
    Internal {
        words: "witness doubt",
        place: Units(&["pacemaker.service"]),
        job: "marks this node's copy as unconfirmed when pacemaker.service starts",
        instead: "To see whether the copies are confirmed: `two-node-ha status`",
    },
    Internal {
        words: "witness hand-over",
        place: Units(&[VOTE_UNIT]),
        job: "gives this node's vote away when Corosync stops, in two-node-ha-vote.service",
        instead: "To move the voter: `two-node-ha move NODE`. To take a node out of service: `two-node-ha maintenance on NODE`",
    },
    Internal {
        words: "witness",
        place: Units(&[]),
        job: "is what the units of sbd, Corosync and Pacemaker call",
        instead: "To add or change a witness: [witness] in the configuration, and `two-node-ha apply`. To see how it votes: `two-node-ha status`",
    },
    Internal {
        words: "init-node --for-peer",
        place: Units(&["two-node-ha-k8s.service"]),
        job: "is how the agent does its part of an `apply` on the other node",
        instead: "To apply the configuration: `two-node-ha apply`",
    },
    Internal {
        words: "init-node",
        place: Pipe,
        job: "takes the tasks of a command for both nodes, on its standard input",
        instead: "To set both nodes up: `two-node-ha init`",
    },
    Internal {
        words: "claims chore",
        place: Units(&["two-node-ha-k8s.service"]),
        job: "is how the agent clones a claim, applies an fsGroup, and takes the snapshots of the schedule",
        instead: "To take a snapshot: `two-node-ha snapshots take CLAIM`",
    },
    Internal {
        words: "claims describe",
        place: Pipe,
        job: "describes the files of a volume for an import, in a binary form",
        instead: "To see the claims: `two-node-ha claims list`",
    },
    Internal {
        words: "claims relay",
        place: Pipe,
        job: "is rsync's remote shell during an import",
        instead: "To move a claim onto the storage: `two-node-ha claims import NAME`",
    },
    Internal {
        words: "peer await-takeover",
        place: Units(&[RETURN_UNIT]),
        job: "holds Corosync and the agent back at a boot while the other node is taking over, in two-node-ha-return.service",
        instead: "To follow a takeover: `two-node-ha status` on the node that is taking over",
    },
    Internal {
        words: "peer protect",
        place: Units(&["pacemaker.service"]),
        job: "keeps an encrypted replication from beginning in clear text, when pacemaker.service starts",
        instead: "To see whether the replication is encrypted: `two-node-ha doctor`",
    },
    Internal {
        words: "peer serve",
        place: Pipe,
        job: "passes the requests of the other node's agent on, which arrive by ssh",
        instead: "To test that channel: `two-node-ha peer check`",
    },
];
