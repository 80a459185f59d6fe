//! The names of DRBD's handlers and of their outcomes, shared by hooks, agent, evidence, configuration and tests.

use crate::string_enum::string_enum;

string_enum! {
    /// The handler that was called.
    Handler {
        /// Called before this node's data is overwritten; blocks DRBD's receiver thread. An exit code above 0 refuses
        /// the resync.
        BeforeResyncTarget = "before-resync-target",
        /// Called before the peer's data is overwritten. An exit code above 0 drops the connection.
        BeforeResyncSource = "before-resync-source",
        /// Called after this node's data was overwritten, also if that failed. The exit code is ignored.
        AfterResyncTarget = "after-resync-target",
        /// Each side has changes that the other side lacks, and DRBD could not resolve it.
        SplitBrain = "split-brain",
        /// A split brain was detected, and DRBD may still resolve it by its policies.
        InitialSplitBrain = "initial-split-brain",
        /// A primary lost its peer. I/O is suspended until the handler exits.
        FencePeer = "fence-peer",
        /// The peer is up to date again.
        UnfencePeer = "unfence-peer",
        /// The backing device failed.
        LocalIoError = "local-io-error",
        /// This primary must become secondary: the handshake decided for the peer's data.
        PriLost = "pri-lost",
        /// Like `PriLost`, after a split brain.
        PriLostAfterSb = "pri-lost-after-sb",
        /// This primary has no access to up-to-date data.
        PriOnInconDegr = "pri-on-incon-degr",
        /// An online verification found differences.
        OutOfSync = "out-of-sync",
        /// DRBD 9: the resource lost its quorum.
        QuorumLost = "quorum-lost",
        /// DRBD 9: a connection went down.
        Disconnected = "disconnected",
    }
}

impl Handler {
    /// The handler of that name, if it is known.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        match Self::parse(name) {
            Self::Unrecognised(_) => None,
            known => Some(known),
        }
    }

    /// Whether DRBD calls this handler for a split brain.
    #[must_use]
    pub fn is_of_a_split_brain(&self) -> bool {
        matches!(self, Self::SplitBrain | Self::InitialSplitBrain)
    }
}

string_enum! {
    /// The outcome of a handler call as a machine-readable keyword. A human-readable reason is recorded with it.
    #[derive(Default)]
    Decision {
        // Decisions of any handler.
        /// The call is recorded; nothing else follows.
        #[default]
        Recorded = "recorded",
        /// The handler reached its deadline and returned its fallback exit code.
        Deadline = "deadline",
        /// The handler had an internal error and returned its fallback exit code.
        Bug = "bug",

        // Decisions after DRBD reports a failure, such as a lost disk or lost quorum.
        /// The agent has to ask Pacemaker to move the primary away from this node.
        Demote = "demote",
        /// This node is being reset.
        Reboot = "reboot",

        // Decisions before a resync.
        /// The resync may begin.
        Proceed = "proceed",
        /// The resync may begin; a protected copy of the data that it overwrites was made.
        Copied = "copied",
        /// The resync may begin; a protected copy of the data that it overwrites exists already.
        CopyKept = "copy-kept",
        /// The resync is refused for now: the agent makes a protected copy, and connects again.
        Postponed = "postponed",
        /// The resync may begin; the data that it overwrites needs no protected copy.
        NoCopyNeeded = "no-copy-needed",
        /// The resync may begin, although no protected copy was made of the data that it overwrites.
        NoCopy = "no-copy",
        /// The resync may not begin.
        Refuse = "refuse",

        // Decisions by which fence-peer tells DRBD that the peer cannot write.
        /// The peer was powered off.
        Fenced = "fenced",
        /// A constraint keeps the peer from being promoted.
        Excluded = "excluded",
        /// The peer's state is not known; by the operator's policy it counts as down.
        Assumed = "assumed",
        /// DRBD knows the peer's disk as Outdated.
        Outdated = "outdated",
        /// DRBD knows the peer's disk as Inconsistent.
        Inconsistent = "inconsistent",

        // Decisions by which fence-peer gives DRBD no guarantee about the peer.
        /// The replication link is back, so fencing is unnecessary.
        NotNeeded = "not-needed",
        /// The fencing policy allows no guarantee about the peer.
        Policy = "policy",
        /// Neither DRBD nor the configuration names the resource or the peer.
        Unnamed = "unnamed",
        /// The resource is not up.
        NotUp = "not-up",
        /// This node's data cannot be used.
        Unusable = "unusable",
        /// This node's data may be older than the peer's.
        Stale = "stale",
        /// Pacemaker does not run.
        NoCluster = "no-cluster",
        /// Pacemaker has no clone of the resource.
        NoClone = "no-clone",
        /// Pacemaker has no node of that name.
        NoNode = "no-node",
        /// An existing constraint bans this node from promotion.
        Rejected = "rejected",
        /// A constraint exists, but bans neither node from promotion.
        Loose = "loose",
        /// The peer's state could not be determined in time.
        Undecided = "undecided",

        // Decisions of unfence-peer.
        /// The constraint was deleted.
        Unfenced = "unfenced",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handler_and_decision_names_round_trip() {
        assert_eq!(Handler::KNOWN.len(), 14);
        // Each has one name.
        assert_eq!(Handler::NAMES.len(), Handler::KNOWN.len());
        assert_eq!(Decision::NAMES.len(), Decision::KNOWN.len());
        for handler in Handler::KNOWN {
            assert_eq!(Handler::of(handler.as_str()).as_ref(), Some(handler));
        }
        for decision in Decision::KNOWN {
            assert_eq!(&Decision::parse(decision.as_str()), decision);
        }
    }

    #[test]
    fn a_decision_of_a_later_version_is_kept_as_it_is_and_is_no_other() {
        assert_eq!(Handler::of("split-brain-2"), None);
        let later: Decision = serde_json::from_str("\"demote-both\"").unwrap();
        assert_ne!(later, Decision::Demote);
        assert_eq!(serde_json::to_string(&later).unwrap(), "\"demote-both\"");
    }
}
