//! The planner's output: this node's state, its next steps, and the reasons.

use serde::{Deserialize, Serialize};

use crate::condition::Condition;
use crate::step::Step;

/// The state of a node, as `status` shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// Nothing is known yet.
    Probing,
    /// This node is to be the voter, and has not changed its databases yet.
    PrimaryPrep,
    /// The databases are being moved or recovered, or their services are starting.
    Recovering,
    /// The voter runs here, and was confirmed to work.
    PrimaryRunning,
    /// This node is leaving the volume.
    Draining,
    /// This node waits for a voter on the peer.
    SecondaryWait,
    /// This node is becoming the spare of the peer's epoch.
    Syncing,
    /// The spare runs here.
    SecondaryRunning,
    /// Another step could lose data, or cannot work. A person has to act.
    Blocked,
}

impl State {
    /// All states.
    pub const ALL: [Self; 9] = [
        Self::Probing,
        Self::PrimaryPrep,
        Self::Recovering,
        Self::PrimaryRunning,
        Self::Draining,
        Self::SecondaryWait,
        Self::Syncing,
        Self::SecondaryRunning,
        Self::Blocked,
    ];

    /// The name of the state in logs and on the screen.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Probing => "probing",
            Self::PrimaryPrep => "primary-prep",
            Self::Recovering => "recovering",
            Self::PrimaryRunning => "primary-running",
            Self::Draining => "draining",
            Self::SecondaryWait => "secondary-wait",
            Self::Syncing => "syncing",
            Self::SecondaryRunning => "secondary-running",
            Self::Blocked => "blocked",
        }
    }
}

impl std::fmt::Display for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// The planner's decision for one observation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decision {
    /// The state of this node.
    pub state: State,
    /// The next steps, in this order. Without steps, the agent waits.
    pub steps: Vec<Step>,
    /// The reasons for the decision, as sentences.
    pub reasons: Vec<String>,
    /// The problems that do not stop this node, each as one line.
    pub warnings: Vec<String>,
    /// Those problems, and the reason of a block if commands have to recognise it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The remedy for the operator; set only in [`State::Blocked`].
    pub remedy: Option<String>,
    /// Whether the agent reports a [`State::Blocked`] to Pacemaker at once. The flag is set if the peer may be able to
    /// run the voter, or if the missing precondition can only be met after Pacemaker's start operation has ended.
    #[serde(default)]
    pub only_here: bool,
    /// Whether there is nothing to do and nothing to wait for. A settled agent sets no timer.
    pub settled: bool,
}

impl Decision {
    /// Takes these steps.
    pub(crate) fn act(state: State, steps: Vec<Step>, reason: impl Into<String>) -> Self {
        Self::new(state, steps, reason.into(), None, false)
    }

    /// Waits until something changes. The agent also observes the node again from time to time.
    pub(crate) fn wait(state: State, reason: impl Into<String>) -> Self {
        Self::new(state, Vec::new(), reason.into(), None, false)
    }

    /// This node is in the state that it should be in.
    pub(crate) fn settled(state: State, reason: impl Into<String>) -> Self {
        Self::new(state, Vec::new(), reason.into(), None, true)
    }

    /// A person has to act before this node can go on.
    pub(crate) fn blocked(reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(
            State::Blocked,
            Vec::new(),
            reason.into(),
            Some(remedy.into()),
            false,
        )
    }

    fn new(
        state: State,
        steps: Vec<Step>,
        reason: String,
        remedy: Option<String>,
        settled: bool,
    ) -> Self {
        Self {
            state,
            steps,
            reasons: vec![reason],
            warnings: Vec::new(),
            conditions: Vec::new(),
            remedy,
            only_here: false,
            settled,
        }
    }

    /// Marks a block whose reason may not apply to the peer, so that Pacemaker tries the peer.
    pub(crate) fn only_here(mut self) -> Self {
        self.only_here = true;
        self
    }

    pub(crate) fn warn(&mut self, condition: Condition) {
        self.warnings.push(condition.to_string());
        self.conditions.push(condition);
    }

    pub(crate) fn warning(mut self, condition: Condition) -> Self {
        self.warn(condition);
        self
    }

    pub(crate) fn because(mut self, reason: impl Into<String>) -> Self {
        self.reasons.push(reason.into());
        self
    }
}
