//! What each check is given, and what it returns.

use std::time::Duration;

use serde::Serialize;
use two_node_ha_command::{Call, Error, Output, Runner, describe_error};
use two_node_ha_config::Config;
use two_node_ha_host::systemctl;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::report::Report;
use two_node_ha_protocol::control::Status;

/// The check of what a node needs for a witness.
pub const WITNESS: &str = "witness";

/// The result of a check, the worst last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grade {
    /// No problem.
    Good,
    /// The node works but is at risk, or the check could not run.
    Warning,
    /// The node does not work, or a failover would not.
    Bad,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the check, the same in every version.
    pub check: &'static str,
    pub grade: Grade,
    /// What was found.
    pub found: String,
    /// The remedy, if there is a problem.
    pub remedy: Option<String>,
    /// The condition that this finding shows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<Condition>,
}

impl Finding {
    pub fn good(check: &'static str, found: impl Into<String>) -> Self {
        Self {
            check,
            grade: Grade::Good,
            found: found.into(),
            remedy: None,
            condition: None,
        }
    }

    pub fn warning(
        check: &'static str,
        found: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self {
            grade: Grade::Warning,
            remedy: Some(remedy.into()),
            ..Self::good(check, found)
        }
    }

    /// A check whose question got no answer.
    pub fn unanswered(check: &'static str, why: &str) -> Self {
        Self::warning(
            check,
            format!("cannot be checked: {why}"),
            "two-node-ha doctor, once that command answers",
        )
    }

    pub fn bad(check: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            grade: Grade::Bad,
            ..Self::warning(check, found, remedy)
        }
    }
}

/// The node that is checked, with the interfaces to it.
pub struct Node<'a> {
    pub config: &'a Config,
    pub paths: &'a Paths,
    /// Runs programs on the node.
    pub runner: &'a dyn Runner,
    /// Warnings about settings that are valid but unsafe.
    pub unsafe_choices: &'a [String],
    /// The status from its agent, or the reason why there is none.
    pub agent: &'a Result<Box<Status>, String>,
    /// The report from the peer's agent, or the reason why there is none.
    pub peer: &'a Result<Box<Report>, String>,
}

impl Node<'_> {
    /// The output of a program; `None` if it is not installed, or fails with words that `means_no` recognises. Any other
    /// failure is no answer.
    pub fn ask(
        &self,
        call: &Call,
        means_no: impl Fn(&Output) -> bool,
    ) -> Result<Option<String>, String> {
        match self.runner.run(call) {
            Ok(output) if output.success() => {
                Ok(Some(String::from_utf8_lossy(&output.stdout).into_owned()))
            }
            Ok(output) if means_no(&output) => Ok(None),
            Ok(output) => Err(output.failure(call)),
            Err(Error::NotInstalled { .. }) => Ok(None),
            Err(error) => Err(describe_error(&error)),
        }
    }

    /// Asks `systemctl is-active` or `is-enabled`. With a "no" it fails too, but without an error message.
    pub fn ask_systemd(&self, question: &str, unit: &str) -> Result<Option<String>, String> {
        let call = systemctl::prepare([question, unit], Duration::from_secs(10));
        self.ask(&call, |output| output.stderr.is_empty())
    }

    /// The output of a program that is installed and succeeds.
    pub fn output(&self, call: &Call) -> Option<String> {
        self.ask(call, |_| false).ok().flatten()
    }
}
