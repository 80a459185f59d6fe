//! The state of both nodes as text: the conditions first, with their remedies.

use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

use two_node_ha_config::VolumeKind;
use two_node_ha_config::{FloatingAddress, format_ago};
use two_node_ha_pacemaker::FenceStatus;
use two_node_ha_planner::condition::Severity;
use two_node_ha_planner::observation::{Drbd, Mount, Services};
use two_node_ha_protocol::control::Status;
use two_node_ha_protocol::history::Kind;
use two_node_ha_site::output::wrapped;

use super::causes;
use super::here::{compared, mounted};
use crate::Outlook;
use crate::picture::{Node, PairStatus};

/// The properties of the terminal.
#[derive(Debug, Clone, Copy)]
pub struct Look {
    /// Columns.
    pub width: usize,
    pub colour: bool,
}

const LABEL: usize = 11;

/// The whole screen.
pub fn screen(picture: &PairStatus, look: Look, now: SystemTime) -> String {
    let (outlook, words) = picture.outlook();
    let colour = match outlook {
        Outlook::Well => GREEN,
        Outlook::Unsettled => YELLOW,
        Outlook::Blocked | Outlook::NoAgent => RED,
    };
    let mut text = format!("{}\n", look.painted(&words, colour));
    let messages = causes::group(picture.conditions(), &picture.config);
    for message in &messages {
        let condition = &message.cause;
        let (label, colour) = match message.find_severity() {
            Severity::Blocked => ("BLOCKED", RED),
            Severity::Degraded => ("DEGRADED", YELLOW),
            Severity::Unknown => ("unknown", YELLOW),
            Severity::Warning => ("warning", YELLOW),
            Severity::Busy => ("busy", BOLD),
        };
        let first = look.painted(&format!("{label:<LABEL$}"), colour);
        text += &format!(
            "\n{first}{}",
            wrapped(&condition.describe(), look.width, LABEL)
        );
        for effect in &message.effects {
            let words = wrapped(&effect.describe(), look.width, LABEL);
            text += &format!("\n{:<LABEL$}{words}", "    also:");
        }
        // What passes by itself needs no reading.
        if condition.severity != Severity::Busy || condition.remedy.is_some() {
            let lines = condition
                .remedy
                .clone()
                .into_iter()
                .chain([condition.reference()]);
            for (label, line) in ["      do:", ""].into_iter().zip(lines) {
                text += &format!("\n{label:<LABEL$}{}", wrapped(&line, look.width, LABEL));
            }
        }
    }
    if !messages.is_empty() {
        text += "\n";
    }
    text += "\n";
    text += &table(picture, look);
    text += "\n";
    for (label, words) in cluster(picture, now) {
        let _ = writeln!(
            text,
            "{label:<LABEL$}{}",
            wrapped(&words, look.width, LABEL)
        );
    }
    text
}

/// Formats a table with one row per property and one column per node.
fn table(picture: &PairStatus, look: Look) -> String {
    let names = picture.nodes.each_ref().map(|node| match node.here {
        true => format!("{} (here)", node.name),
        false => node.name.clone(),
    });
    let given = |node: &Node| {
        let cluster = picture.cluster.as_ref().ok()?;
        let member = cluster.node(&node.name)?;
        Some(match (member.online, member.standby) {
            (false, _) => "offline",
            (true, true) => "online, on standby",
            (true, false) if picture.node_with_role() == Some(&node.name) => {
                "online, has the voter's role"
            }
            (true, false) => "online",
        })
    };
    let rows: [(&str, [String; 2]); 6] = [
        ("", names),
        ("state", picture.nodes.each_ref().map(state)),
        ("epoch", picture.nodes.each_ref().map(epoch)),
        (
            "services",
            picture.nodes.each_ref().map(|node| node.told(services)),
        ),
        ("volume", picture.nodes.each_ref().map(volume)),
        (
            "pacemaker",
            picture
                .nodes
                .each_ref()
                .map(|node| given(node).unwrap_or("-").to_owned()),
        ),
    ];
    let mut rows = Vec::from(rows);
    if picture.config.storage.is_some() {
        rows.insert(
            5,
            (
                "storage",
                picture.nodes.each_ref().map(|node| {
                    node.storage()
                        .map_or("-".into(), |own| describe_copy(&own.drbd, Some(&own.mount)))
                }),
            ),
        );
    }
    let first = rows.iter().map(|(_, cells)| cells[0].chars().count());
    let width = first.max().unwrap_or(0) + 3;
    let mut text = String::new();
    for (label, [one, two]) in rows {
        let line = format!("{label:<LABEL$}{one:<width$}{two}");
        let line = match label {
            "" => look.painted(line.trim_end(), BOLD),
            _ => line.trim_end().to_owned(),
        };
        let _ = writeln!(text, "{line}");
    }
    text
}

impl Node {
    fn told(&self, what: fn(&Status) -> String) -> String {
        self.status.as_ref().map_or_else(|_| "-".into(), what)
    }
}

fn state(node: &Node) -> String {
    let Some(state) = node.state() else {
        return "-".into();
    };
    match &node.status {
        Ok(status) if !status.settled => format!("{state}, not settled"),
        Ok(_) | Err(_) => state.to_string(),
    }
}

fn epoch(node: &Node) -> String {
    match node.status.as_ref().ok().map(|status| status.epoch) {
        None => "-".into(),
        Some(0) => "none yet".into(),
        Some(epoch) => epoch.to_string(),
    }
}

fn services(status: &Status) -> String {
    let words = match status.services {
        Services::Stopped => "stopped",
        Services::Others => "without the databases",
        Services::Partly => "without the datastore",
        Services::Running => "running",
    };
    words.into()
}

fn volume(node: &Node) -> String {
    let (drbd, mount) = match (&node.status, &node.seen) {
        (Ok(status), _) => (&status.drbd, Some(&status.mount)),
        (Err(_), Some(seen)) => (&seen.drbd, seen.mount.as_ref()),
        (Err(_), None) => return "-".into(),
    };
    describe_copy(drbd, mount)
}

fn describe_copy(drbd: &Drbd, mount: Option<&Mount>) -> String {
    // Keep only the role and disk state. The rest of the summary describes the connection, which both nodes share.
    let own = drbd.summary.split(',').next().unwrap_or_default();
    match mount {
        None | Some(Mount::None) => own.to_owned(),
        Some(mount) => format!("{own}, {}", mounted(mount).trim_end_matches(" here")),
    }
}

/// The lines that are the same for both nodes.
fn cluster(picture: &PairStatus, now: SystemTime) -> Vec<(&'static str, String)> {
    let told = || {
        picture
            .nodes
            .iter()
            .filter_map(|node| node.status.as_ref().ok())
    };
    let mut lines = Vec::new();
    if let Some(status) = told().next() {
        lines.push(("copies", copies(picture, status, now)));
    }
    if let Some((own, usage)) = told()
        .flat_map(|status| &status.storage)
        .find_map(|own| Some((own, own.usage?)))
    {
        let [claimed, capacity] = [usage.claimed, usage.capacity].map(|bytes| size(bytes >> 10));
        let released = match usage.released {
            0 => String::new(),
            bytes => format!(" ({} released)", size(bytes >> 10)),
        };
        let snapshots = match usage.snapshots {
            0 => String::new(),
            bytes => format!(", and {} for snapshots", size(bytes >> 10)),
        };
        lines.push((
            "claims",
            format!(
                "{}, with {claimed} of {capacity}{released}{snapshots}; {}",
                usage.claims,
                compared(VolumeKind::Storage, &own.trust, now)
            ),
        ));
    }
    if let Ok(cluster) = &picture.cluster {
        let fencing = match (cluster.stonith_enabled, cluster.fence_history.first()) {
            (Some(false), _) => "OFF: a lost node may continue writing".to_owned(),
            (_, None) => "on; nobody was fenced".to_owned(),
            (_, Some(last)) => {
                let how = match &last.status {
                    FenceStatus::Success => "done",
                    FenceStatus::Failed => "FAILED",
                    FenceStatus::Pending => "under way",
                    FenceStatus::Unrecognised(word) => word,
                };
                let when = last.completed.as_ref().map(|when| format!(", {when}"));
                format!(
                    "on; last: {} of {} {how}{}",
                    last.action,
                    last.target,
                    when.unwrap_or_default()
                )
            }
        };
        lines.push(("fencing", fencing));
        let addresses = cluster.resources.iter().filter_map(|resource| {
            let ip = FloatingAddress::of_resource(&resource.id)?;
            Some(
                match resource
                    .node
                    .as_ref()
                    .filter(|_| resource.active && !resource.failed)
                {
                    Some(node) => format!("{ip} on {node}"),
                    None => format!("{ip} IS DOWN (`crm_mon -1rf`)"),
                },
            )
        });
        lines.extend(addresses.map(|words| ("address", words)));
    }
    let newest = told().flat_map(|status| status.takeover.iter().map(move |t| (status, t)));
    if let Some((status, takeover)) = newest.max_by_key(|(_, takeover)| takeover.began) {
        let from = takeover.from.as_ref().map(|from| format!(" from {from}"));
        lines.push((
            "takeover",
            format!(
                "by {}{} in {}.{} s, {}{} (`two-node-ha timeline`, there)",
                status.node,
                from.unwrap_or_default(),
                takeover.took_ms / 1000,
                takeover.took_ms % 1000 / 100,
                format_ago(takeover.began, now),
                takeover
                    .reason
                    .as_ref()
                    .map(|why| format!(", by itself: {why}"))
                    .unwrap_or_default()
            ),
        ));
    }
    let pods = told().find_map(|status| Some(status.workloads.as_ref()?.describe(&status.peer)));
    lines.extend(pods.map(|words| ("pods", words)));
    lines.extend(describe_backups(picture, now).map(|words| ("backup", words)));
    lines.push(("drills", drills(told(), now)));
    lines
}

/// The age of the last good one.
fn describe_backups(picture: &PairStatus, now: SystemTime) -> Option<String> {
    let all = || {
        picture
            .nodes
            .iter()
            .filter_map(|node| node.status.as_ref().ok()?.backup)
    };
    let ago = |time: Option<u64>| time.map(|at| format_ago(at, now));
    let file = ago(all().filter_map(|one| one.file).max())
        .map(|when| format!("the datastore alone {when}"));
    if picture.config.backup.repository.is_none() {
        return file;
    }
    // The record is on the volume.
    let has_volume = |status: &Status| status.room.is_some();
    let none = match picture
        .nodes
        .iter()
        .any(|node| node.status.as_ref().is_ok_and(has_volume))
    {
        true => "NONE known in the repository",
        false => "to the repository: not known, because no agent answers from the volume",
    };
    Some(match ago(all().find_map(|one| one.repository)) {
        Some(when) => format!(
            "to the repository {when}; read back in part: {}",
            ago(all().find_map(|one| one.verified)).unwrap_or("never".into())
        ),
        None => format!(
            "{none}{}",
            file.map(|words| format!("; {words}")).unwrap_or_default()
        ),
    })
}

fn copies(picture: &PairStatus, status: &Status, now: SystemTime) -> String {
    if let Some(resync) = picture.resync {
        let speed = resync.speed.zip(resync.seconds());
        let speed = speed.map_or_else(String::new, |(speed, seconds)| {
            format!(" at {}/s, {} to go", size(speed), duration(seconds))
        });
        return format!("resyncing: {} left{speed}", size(resync.left));
    }
    let drbd = &status.drbd;
    let how = match (drbd.connected, drbd.equal) {
        _ if drbd.is_silent() => "NOT KNOWN: DRBD does not answer",
        (true, true) => "replicated",
        (true, false) => "NOT IN SYNC YET",
        (false, _) => "NOT CONNECTED: writes reach only one node",
    };
    // A node may have missed a DRBD verify run, so use the newest result from either node.
    let told = picture
        .nodes
        .iter()
        .filter_map(|node| node.status.as_ref().ok());
    let last = told.max_by_key(|status| status.trust.verified.as_ref().map(|last| last.ended));
    format!(
        "{how}; {}",
        compared(VolumeKind::Datastore, &last.unwrap_or(status).trust, now)
    )
}

fn drills<'a>(told: impl Iterator<Item = &'a Status>, now: SystemTime) -> String {
    let held: Vec<_> = told.flat_map(|status| &status.drills).collect();
    let last = |kind: Kind| {
        let of = held.iter().filter(|drill| drill.kind == kind);
        let last = of.max_by_key(|drill| drill.ended);
        match last {
            None => format!("{kind} never (`two-node-ha drill {kind}`)"),
            Some(drill) => {
                let how = if drill.failure.is_some() {
                    "FAILED "
                } else {
                    ""
                };
                format!("{kind} {how}{}", format_ago(drill.ended, now))
            }
        }
    };
    format!("{}; {}", last(Kind::Fencing), last(Kind::Failover))
}

fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3600),
    }
}

fn size(kib: u64) -> String {
    match kib {
        0..10_240 => format!("{kib} KiB"),
        10_240..10_485_760 => format!("{} MiB", kib >> 10),
        _ => format!("{} GiB", kib >> 20),
    }
}

const BOLD: &str = "1";
const RED: &str = "1;31";
const GREEN: &str = "32";
const YELLOW: &str = "33";

impl Look {
    /// Wraps the text in ANSI colour codes (ECMA-48 SGR), if colour is enabled.
    fn painted(self, words: &str, colour: &str) -> String {
        match self.colour {
            true => format!("\x1b[{colour}m{words}\x1b[m"),
            false => words.to_owned(),
        }
    }
}

/// How long `--watch` waits before it draws the screen again.
pub fn patience(picture: &PairStatus) -> Duration {
    match picture.outlook().0 {
        Outlook::Well => Duration::from_secs(10),
        Outlook::Unsettled | Outlook::Blocked | Outlook::NoAgent => Duration::from_secs(2),
    }
}

#[cfg(test)]
mod tests;
