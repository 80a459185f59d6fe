//! Alerts on a split brain: the terminals, the operator's command, Pacemaker. DRBD waits for the handler and the
//! handler for the alerts, so each alert has a deadline, all run at the same time, and none of them decides anything.

use std::ffi::OsString;
use std::path::Path;
use std::thread;
use std::time::Duration;

use two_node_ha_command::{Call, Error, Runner};
use two_node_ha_config::VolumeKind;
use two_node_ha_disk::access;
use two_node_ha_events::Event;

use crate::call::chain;
use crate::root::Root;
use crate::settings::Settings;

/// The deadline of `hooks.alert_command`.
const COMMAND: Duration = Duration::from_secs(5);
/// The deadline of the other alerts.
const OTHERS: Duration = Duration::from_secs(3);

/// The files that the handler has written, for the alert command.
pub struct Files<'a> {
    pub event: Option<&'a Path>,
    pub evidence: Option<&'a Path>,
}

/// Runs all alerts, and reports those that failed.
pub fn all(
    root: &Root,
    settings: &Settings,
    event: &Event,
    files: &Files<'_>,
    log_error: &mut dyn FnMut(String),
) {
    let program = settings.alert_command().filter(|program| {
        let open = changeable_by_others(program);
        if let Some(why) = &open {
            log_error(format!(
                "the alert of {} was not run, as another user could control what root runs: {why}",
                event.handler
            ));
        }
        open.is_none()
    });
    let calls: Vec<Call> = [
        Some(wall(event, settings.volume())),
        program.map(|program| command(program.into(), event, files)),
        settings
            .alert_attribute()
            .map(|name| attribute(name, event)),
    ]
    .into_iter()
    .flatten()
    .collect();
    let failed: Vec<String> = thread::scope(|scope| {
        let running: Vec<_> = calls
            .iter()
            .map(|call| thread::Builder::new().spawn_scoped(scope, || run(root, call)))
            .collect();
        running
            .into_iter()
            .filter_map(|thread| thread.ok()?.join().ok()?)
            .collect()
    });
    for complaint in failed {
        log_error(format!(
            "the alert of {} failed: {complaint}",
            event.handler
        ));
    }
}

/// Describes how non-root users could modify the program, with the remedy. A missing program is only detected when it
/// is run.
fn changeable_by_others(program: &Path) -> Option<String> {
    let doubt = access::find_write_exposure(program).ok()??;
    Some(format!("{doubt}; run: {}", doubt.remedy()))
}

/// Runs an alert; returns what went wrong, except for a program that is not installed.
fn run(root: &Root, call: &Call) -> Option<String> {
    match root.run(call) {
        Ok(output) if output.success() => None,
        Ok(output) => Some(output.failure(call)),
        // `wall` or `attrd_updater` is not installed, which is not an error.
        Err(Error::NotInstalled { .. }) if !Path::new(&call.program).is_absolute() => None,
        Err(error) => Some(chain(&error)),
    }
}

fn subject(event: &Event) -> String {
    event.resource.clone().unwrap_or_else(|| {
        event
            .minors
            .first()
            .map_or_else(|| "a resource".to_owned(), |minor| format!("minor {minor}"))
    })
}

/// With `-t 2`, wall(1) gives up on a terminal that does not read for two seconds.
fn wall(event: &Event, volume: VolumeKind) -> Call {
    let text = format!(
        "SPLIT BRAIN of DRBD {}: both nodes have written. Nothing is discarded. \
         What to do: {}",
        subject(event),
        volume.command("split-brain show")
    );
    Call::new("wall", OTHERS).args(["-t", "2", &text])
}

/// `hooks.alert_command RESOURCE`, with DRBD's variables and the files' paths.
fn command(program: OsString, event: &Event, files: &Files<'_>) -> Call {
    let mut call = Call::new(program, COMMAND).args([subject(event)]);
    call.env.extend(
        event
            .env
            .iter()
            .map(|(k, v)| (OsString::from(k), OsString::from(v))),
    );
    let path = |path: Option<&Path>| path.unwrap_or(Path::new("")).to_owned();
    call.env("TWO_NODE_HA_HANDLER", event.handler.as_str())
        .env("TWO_NODE_HA_EVENT", path(files.event))
        .env("TWO_NODE_HA_EVIDENCE", path(files.evidence))
}

/// Sets the node attribute. This fails at once if Pacemaker does not run.
fn attribute(name: &str, event: &Event) -> Call {
    Call::new("attrd_updater", OTHERS).args(["--name", name, "--update", event.handler.as_str()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn an_alert_that_others_can_write_to_is_not_for_root_to_run() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("alert");
        assert_eq!(
            changeable_by_others(&program),
            None,
            "running it says that it is not there"
        );
        fs::write(&program, "").unwrap();
        for (mode, open) in [(0o755, false), (0o777, true), (0o775, true), (0o700, false)] {
            fs::set_permissions(&program, Permissions::from_mode(mode)).unwrap();
            let why = changeable_by_others(&program);
            assert_eq!(why.is_some(), open, "{mode:o}: {why:?}");
            assert!(why.is_none_or(|why| why.contains("chmod go-w ")));
        }
    }
}
