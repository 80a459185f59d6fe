//! Runs ip(8) for changes that may have been made already, such as those of routing rules.

use std::net::IpAddr;
use std::time::Duration;

use crate::{Call, Runner, describe_error, succeed};

/// `ip` could not be run, or has refused.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

/// The option that selects the family of this address.
#[must_use]
pub fn name_family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "-4" } else { "-6" }
}

/// Returns what `ip` prints. `is_done` is the complaint by which it says that there is nothing to do.
///
/// # Errors
///
/// At any other complaint, and if `ip` has not ended `within` that time.
pub fn run(
    runner: &dyn Runner,
    words: &[&str],
    is_done: &str,
    within: Duration,
) -> Result<String, Error> {
    let call = Call::new("ip", within).args(words);
    let output = runner
        .run(&call)
        .map_err(|error| Error(describe_error(&error)))?;
    match output.success() || output.first_error_line().contains(is_done) {
        true => Ok(String::from_utf8_lossy(&output.stdout).into()),
        false => Err(Error(output.failure(&call))),
    }
}

/// Runs lines of commands, up to the first that fails. They reach `ip` on its standard input, so they may have keys.
///
/// # Errors
///
/// If one fails, and if `ip` has not ended `within` that time.
pub fn run_batch(runner: &dyn Runner, lines: &str, within: Duration) -> Result<(), Error> {
    let call = Call::new("ip", within).args(["-batch", "-"]).input(lines);
    succeed(runner, &call).map(drop).map_err(Error)
}
