//! The answers of DRBD's handlers as exit codes. Each kind of handler has its own type, so that no handler can return a
//! code that means something else to DRBD: fence-peer cannot return 0.

use two_node_ha_config::LossAction;
use two_node_ha_drbd::Decision;

/// fence-peer's exit codes (`drbd_nl.c`, `conn_try_outdate_peer`).
///
/// Code 6 ("the peer is primary: outdate myself") is left out. The only evidence for it here would be the peer's
/// constraint, and a stale constraint would then cost this node its good data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FenceCode {
    /// The handler claims nothing about the peer, and I/O stays suspended under resource-and-stonith. DRBD treats every
    /// code that it does not know like this one ("broken").
    Broken = 1,
    /// The peer's data is unusable.
    Inconsistent = 3,
    /// The peer is outdated, or a constraint keeps it from being promoted, which is as good.
    Outdated = 4,
    /// The peer cannot be reached. DRBD treats it as outdated if this node is up to date.
    Unreachable = 5,
    /// The peer was powered off. Under resource-only, DRBD treats this code as an error.
    Fenced = 7,
}

/// Exit codes of the handlers that DRBD calls before a resync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResyncCode {
    /// The resync may begin.
    Proceed = 0,
    /// The resync may not begin. DRBD drops the connection and stays stand-alone until something connects it again.
    Refuse = 1,
}

/// The exit code of any handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// The exit code of fence-peer.
    Fence(FenceCode),
    /// The code of before-resync-target and before-resync-source.
    Resync(ResyncCode),
    /// The code of a handler whose answer DRBD ignores.
    Ignored,
}

impl Code {
    /// The exit code as a number.
    pub fn number(self) -> i32 {
        match self {
            Self::Fence(code) => code as i32,
            Self::Resync(code) => code as i32,
            Self::Ignored => 0,
        }
    }
}

/// The priority of a journal record, as in syslog(3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Data or availability is lost unless a person acts.
    Critical = 2,
    /// Something failed.
    Error = 3,
    /// Something may fail.
    Warning = 4,
    /// Normal, but rare.
    Notice = 5,
    /// Normal.
    Info = 6,
}

/// A handler's answer and its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The exit code.
    pub code: Code,
    /// The decision, for programs.
    pub decision: Decision,
    /// The reason, and what the operator can do.
    pub reason: String,
    /// The priority of the journal record.
    pub level: Level,
    /// Whether people are alerted.
    pub alert: bool,
    /// Whether DRBD's state is stored as evidence.
    pub evidence: bool,
}

impl Answer {
    /// An answer with the priority [`Level::Error`]; [`Answer::with_level`] changes it.
    pub fn new(code: Code, decision: Decision, reason: String) -> Self {
        Self {
            code,
            decision,
            reason,
            level: Level::Error,
            alert: false,
            evidence: false,
        }
    }

    /// The answer of a handler whose exit code DRBD ignores.
    pub fn ignored(level: Level, reason: impl Into<String>) -> Self {
        Self {
            level,
            ..Self::new(Code::Ignored, Decision::Recorded, reason.into())
        }
    }

    /// The answer of a handler that reports a loss (such as `local-io-error` or `pri-lost`), including the action
    /// configured for it.
    pub fn loss(level: Level, action: LossAction, what: &str) -> Self {
        let (decision, follows) = match action {
            LossAction::None => (Decision::Recorded, ""),
            LossAction::Demote => (
                Decision::Demote,
                ". The agent asks Pacemaker to demote this node",
            ),
            LossAction::Reboot => (Decision::Reboot, ". This node is being reset now"),
        };
        Self {
            level,
            ..Self::new(Code::Ignored, decision, format!("{what}{follows}"))
        }
    }

    /// Sets the answer's log priority.
    pub fn with_level(self, level: Level) -> Self {
        Self { level, ..self }
    }
}
