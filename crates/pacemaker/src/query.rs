//! The interface to the running cluster, which only reads.

use std::time::Duration;

use two_node_ha_command::{Call, Exit, Runner};

use crate::parse::NOT_CONNECTED;
use crate::{
    FencingConstraint, ManualConstraint, Status, parse_crm_mon, parse_fencing_constraints,
    parse_manual_constraints,
};

/// The time limit of [`status`]. On a busy small machine `crm_mon` takes almost a second, and during an election it has
/// to wait.
pub const DEADLINE: Duration = Duration::from_secs(10);

/// Why the cluster's status could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Pacemaker does not run on this node, or has not joined yet.
    #[error("cannot read the cluster's status: Pacemaker is not running here: {0}")]
    NotRunning(String),
    /// A tool of Pacemaker could not be run, or did not end in time.
    #[error("cannot read the cluster's status")]
    Call(#[from] two_node_ha_command::Error),
    /// The tool failed, or its output cannot be parsed.
    #[error("cannot read the cluster's status: {tool} ended with {exit}")]
    Answer {
        /// `crm_mon` or `cibadmin`.
        tool: &'static str,
        /// The tool's exit status.
        exit: Exit,
        /// The tool's error, or the reason why its output cannot be parsed.
        #[source]
        source: crate::Error,
    },
}

/// The cluster's current status.
///
/// # Errors
///
/// If Pacemaker does not run here ([`Error::NotRunning`]), or if crm_mon is missing, fails, prints anything else, or
/// has not ended after [`DEADLINE`].
pub fn status(runner: &dyn Runner) -> Result<Status, Error> {
    status_within(runner, DEADLINE)
}

/// Like [`status`], with a custom time limit.
pub fn status_within(runner: &dyn Runner, deadline: Duration) -> Result<Status, Error> {
    let call = Call::new("crm_mon", deadline).args(["--output-as=xml", "-1", "--fence-history=3"]);
    let output = runner.run(&call)?;
    match parse_crm_mon(&String::from_utf8_lossy(&output.stdout)) {
        Ok(status) if output.success() => Ok(status),
        Ok(_) => Err(Error::Answer {
            tool: "crm_mon",
            exit: output.exit,
            source: crate::Error::Schema(output.first_error_line()),
        }),
        Err(crate::Error::NotRunning(why)) => Err(Error::NotRunning(why)),
        Err(_) if output.exit == Exit::Code(NOT_CONNECTED) => {
            Err(Error::NotRunning(output.first_error_line()))
        }
        Err(source) => Err(Error::Answer {
            tool: "crm_mon",
            exit: output.exit,
            source,
        }),
    }
}

/// The constraints that the fence-peer handlers have placed for this DRBD resource.
pub fn fencing_constraints(
    runner: &dyn Runner,
    resource: &str,
) -> Result<Vec<FencingConstraint>, Error> {
    constraints(runner, |xml| parse_fencing_constraints(xml, resource))
}

/// The constraints that `crm_resource --move` and `--ban` have left.
pub fn manual_constraints(runner: &dyn Runner) -> Result<Vec<ManualConstraint>, Error> {
    constraints(runner, parse_manual_constraints)
}

/// The node that the ban with this id keeps from being promoted.
pub fn find_ban(runner: &dyn Runner, id: &str) -> Result<Option<String>, Error> {
    constraints(runner, |xml| crate::parse_ban(xml, id))
}

fn constraints<T>(
    runner: &dyn Runner,
    parse: impl FnOnce(&str) -> Result<T, crate::Error>,
) -> Result<T, Error> {
    read_cib(runner, &["--scope", "constraints"], DEADLINE, parse)
}

/// Reads the part of the CIB that these arguments of cibadmin select.
pub(crate) fn read_cib<T>(
    runner: &dyn Runner,
    part: &[&str],
    limit: Duration,
    parse: impl FnOnce(&str) -> Result<T, crate::Error>,
) -> Result<T, Error> {
    let call = Call::new("cibadmin", limit).args(["--query"]).args(part);
    let output = runner.run(&call)?;
    if output.exit == Exit::Code(NOT_CONNECTED) {
        return Err(Error::NotRunning(output.first_error_line()));
    }
    let answer = |source| Error::Answer {
        tool: "cibadmin",
        exit: output.exit,
        source,
    };
    if !output.success() {
        return Err(answer(crate::Error::Schema(output.first_error_line())));
    }
    parse(&String::from_utf8_lossy(&output.stdout)).map_err(answer)
}
