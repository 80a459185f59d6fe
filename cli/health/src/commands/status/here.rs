//! The status of this node alone, as its agent tells it.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::SystemTime;

use two_node_ha_config::VolumeKind;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::{Mount, Request as Wanted, Services};
use two_node_ha_planner::record::Trust;
use two_node_ha_protocol::control::Status;
use two_node_ha_site::Agent;
use two_node_ha_site::config_file::warn_beside;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;

use crate::commands::plan::code;

/// Prints the agent's status. Exit 0 when settled, 3 when blocked, 4 in transition, 1 when there is no agent.
pub fn show(json: bool, watch: bool, paths: &Paths) -> Result<ExitCode, Failure> {
    let mut statuses = Agent::new(paths).statuses(watch)?;
    let mut looked = false;
    loop {
        let status = statuses.next()?;
        if !std::mem::replace(&mut looked, true) {
            warn_beside(paths, &status.warnings);
        }
        let text = match json {
            true => output::json(&status)?,
            false => describe(&status),
        };
        if !output::out(format_args!("{text}")) || !watch {
            return Ok(code(status.state, status.settled));
        }
        if !json {
            outln!();
        }
    }
}

/// Describes what is mounted on the volume's mount point.
pub fn mounted(mount: &Mount) -> &'static str {
    match mount {
        Mount::None => "not mounted here",
        Mount::ReadWrite => "mounted here",
        Mount::ReadOnly => "mounted here READ-ONLY",
        Mount::Foreign(_) => "SOMETHING ELSE is mounted in its place",
    }
}

/// When the two copies of the volume were compared last, and what came of it.
pub fn compared(volume: VolumeKind, trust: &Trust, now: SystemTime) -> String {
    let Some(last) = &trust.verified else {
        return format!("never compared (`{}`)", volume.command("verify"));
    };
    let now = now.duration_since(SystemTime::UNIX_EPOCH);
    let hours = now.unwrap_or_default().as_secs().saturating_sub(last.ended) / 3600;
    let when = match hours {
        0 => "within the last hour".to_owned(),
        1..48 => format!("{hours} h ago"),
        _ => format!("{} days ago", hours / 24),
    };
    let found = match last.out_of_sync_kib {
        Some(0) => "the same".to_owned(),
        Some(kib) => format!("{kib} KiB DIFFERED"),
        None => "DRBD did not say what it found".to_owned(),
    };
    format!("compared {when}: {found}")
}

fn describe(status: &Status) -> String {
    let mut text = String::new();
    let mut line = |label: &str, words: &str| {
        let _ = writeln!(text, "{label:<10}{words}");
    };
    line("node", &status.node);
    let epoch = match (&status.owner, status.epoch) {
        (_, 0) => "none yet".to_owned(),
        (Some(owner), epoch) => format!("{epoch}, of {owner}"),
        (None, epoch) => epoch.to_string(),
    };
    line(
        "state",
        &format!(
            "{}{}",
            status.state,
            if status.settled { "" } else { " (not settled)" }
        ),
    );
    for reason in &status.reasons {
        line("", reason);
    }
    if let Some(doing) = &status.doing {
        line("doing", doing);
    }
    for warning in &status.warnings {
        line("warning", warning);
    }
    if let Some(remedy) = &status.remedy {
        line("do", remedy);
    }
    line("epoch", &epoch);
    line("drbd", &status.drbd.summary);
    line(
        "copies",
        &compared(VolumeKind::Datastore, &status.trust, SystemTime::now()),
    );
    line("volume", mounted(&status.mount));
    line(
        "pacemaker",
        match status.request {
            Wanted::None => "asks nothing of this node",
            Wanted::Hold => "has given this node the voter role",
            Wanted::Release => "takes the voter role away",
        },
    );
    line(
        "services",
        match status.services {
            Services::Stopped => "stopped",
            Services::Others => "running, without the databases",
            Services::Partly => "the datastore does not run, others do",
            Services::Running => "running",
        },
    );
    line("peer", &format!("{}: {}", status.peer, status.peer_state));
    if let Some(pods) = &status.workloads {
        line("pods", &pods.describe(&status.peer));
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_last_comparison_is_reported_with_its_age_and_what_it_found() {
        let mut trust = Trust::default();
        let at = |hours: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(3600 * hours);
        assert!(compared(VolumeKind::Datastore, &trust, at(0)).starts_with("never compared"));
        assert!(compared(VolumeKind::Storage, &trust, at(0)).contains("verify --storage`"));
        trust.note_verification(Some(0), None, 10 * 3600 * 1_000_000);
        for (now, words) in [
            // A clock that was set back.
            (9, "compared within the last hour: the same"),
            (10, "compared within the last hour: the same"),
            (11, "compared 1 h ago: the same"),
            (58, "compared 2 days ago: the same"),
        ] {
            assert_eq!(compared(VolumeKind::Datastore, &trust, at(now)), words);
        }
        trust.note_verification(Some(12), None, 10 * 3600 * 1_000_000);
        assert!(compared(VolumeKind::Datastore, &trust, at(10)).ends_with("12 KiB DIFFERED"));
    }
}
