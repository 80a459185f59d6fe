//! Sets up the log: structured into the journal under systemd, otherwise as plain text to standard error.

use std::io;
use std::os::fd::AsFd;

use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::prelude::*;
use two_node_ha_config::LogLevel;

/// Starts logging. Fields are named `TWO_NODE_HA_…` in the journal.
pub fn start(identifier: &str, level: LogLevel) {
    start_for(
        identifier,
        level,
        stderr_is_journal() || is_resource_agent(),
    );
}

/// The same for a child of the agent, which reads its standard error.
pub fn start_in_journal(identifier: &str, level: LogLevel) {
    start_for(identifier, level, true);
}

fn start_for(identifier: &str, level: LogLevel, wants_journal: bool) {
    let filter = match level {
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
    };
    let registry = tracing_subscriber::registry().with(filter);
    if wants_journal {
        if let Ok(journal) = tracing_journald::layer() {
            registry
                .with(
                    journal
                        .with_syslog_identifier(identifier.to_owned())
                        .with_field_prefix(Some("TWO_NODE_HA".to_owned())),
                )
                .init();
            return;
        }
    }
    registry
        .with(
            tracing_subscriber::fmt::layer()
                .with_writer(io::stderr)
                .with_target(false)
                .without_time(),
        )
        .init();
}

/// Whether standard error is systemd's journal stream, whose device and inode are in `JOURNAL_STREAM`
/// (systemd.exec(5)). A redirected standard error is not.
fn stderr_is_journal() -> bool {
    let Ok(stream) = std::env::var("JOURNAL_STREAM") else {
        return false;
    };
    nix::sys::stat::fstat(io::stderr().as_fd())
        .is_ok_and(|stat| stream == format!("{}:{}", stat.st_dev, stat.st_ino))
}

/// Whether Pacemaker's unit runs this program. It keeps an agent's standard error out of the journal.
fn is_resource_agent() -> bool {
    ["JOURNAL_STREAM", "OCF_RESOURCE_INSTANCE"]
        .iter()
        .all(|name| std::env::var_os(name).is_some())
}
