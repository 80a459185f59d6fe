//! `two-node-ha completions SHELL`: generates the shell completions that the package installs.

use std::process::ExitCode;

/// Arguments of `completions`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The shell
    shell: clap_complete::Shell,
}

/// Prints the completions of `command`.
pub fn run(args: &Args, command: &mut clap::Command) -> ExitCode {
    let mut text = Vec::new();
    clap_complete::generate(args.shell, command, "two-node-ha", &mut text);
    out!("{}", String::from_utf8_lossy(&text));
    ExitCode::SUCCESS
}
