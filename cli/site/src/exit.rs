//! Exit codes, the same for every command.

/// The command has failed. Standard error has the reason.
pub const FAILURE: u8 = 1;
/// `status`, `plan`: the agent is blocked and a person has to look.
pub const BLOCKED: u8 = 3;
/// `status`, `plan`: the agent has not reached a steady state yet.
pub const UNSETTLED: u8 = 4;
/// `split-brain show`: there is a split brain.
pub const SPLIT: u8 = 3;
/// `split-brain show`: the peer cannot be asked. `split-brain resolve`: the resolution has begun and not ended.
pub const UNFINISHED: u8 = 4;
/// `verify`: the two copies of the volume differ.
pub const DIFFERENT: u8 = 3;
/// `apply`, `init`: something is left to do.
pub const PENDING: u8 = 3;
/// `doctor`: there are warnings, but everything works.
pub const DOUBTFUL: u8 = 3;
/// `doctor`: something does not work, or a failover would not.
pub const BROKEN: u8 = 4;
/// `raft verify`, `raft repair --dry-run`: the directory is damaged, and can be repaired without
/// losing anything.
pub const REPAIRABLE: u8 = 1;
/// `raft verify`, `raft repair`: the directory is damaged, and something is lost.
pub const LOSSY: u8 = 2;
/// `raft compare`: one log is ahead of the other.
pub const AHEAD: u8 = 1;
/// `raft compare`: the logs have diverged, or their relation cannot be determined.
pub const DIVERGED: u8 = 2;
/// `raft`: the directory is no dqlite directory, or cannot be read.
pub const NOT_DQLITE: u8 = 3;
/// The configuration is not valid: EX_CONFIG of sysexits.h, on which systemd does not restart.
pub const CONFIG: u8 = 78;
