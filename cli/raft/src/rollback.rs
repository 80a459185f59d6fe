//! `two-node-ha raft rollback DIR --to SNAPSHOT`.

use std::path::PathBuf;
use std::process::ExitCode;

use two_node_ha_dqlite::repair::Plan;

use super::repair::{Order, carry_out};

/// Arguments of `raft rollback`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The state directory
    dir: PathBuf,
    /// The snapshot to go back to, as `raft inspect` names it
    #[arg(long, value_name = "SNAPSHOT")]
    to: PathBuf,
    /// Only say what would be done
    #[arg(long)]
    dry_run: bool,
    /// Do it
    #[arg(long)]
    yes: bool,
    /// Print one JSON object for a program
    #[arg(long)]
    json: bool,
}

/// Runs `raft rollback`. It needs no `--allow-loss`, because discarding entries is its purpose: the plan lists them,
/// and `--yes` confirms.
pub fn run(args: &Args) -> ExitCode {
    let order = Order {
        dir: &args.dir,
        dry_run: args.dry_run,
        allow_loss: true,
        yes: args.yes,
        json: args.json,
    };
    // Accept the snapshot file or its `.meta` file, with or without a directory, as shell completion produces them.
    let name = args.to.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(".meta").unwrap_or(&name);
    carry_out(&order, |dir| {
        Ok((Plan::to_snapshot(dir, name)?, Vec::new()))
    })
}
