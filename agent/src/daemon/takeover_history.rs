//! How this node became the voter: rebuilt from systemd's journal once the voter works, and kept for
//! `two-node-ha status`.

use std::time::Duration;

use serde::Deserialize;
use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_host::store::Record;
use two_node_ha_host::store::history::LastTakeover;
use two_node_ha_node::Paths;
use two_node_ha_protocol::history::Takeover;

/// Delay after the takeover before its timeline is reconstructed. By then the services that start after it no longer
/// compete for the processor, and the journal is complete.
pub(super) const DELAY: Duration = Duration::from_secs(30);
/// Timeout for reading the journal.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Path of this program, valid even after a package upgrade has replaced the file.
const PROGRAM: &str = "/proc/self/exe";

/// The part of the output of `two-node-ha timeline --json` that is needed here.
#[derive(Deserialize)]
struct Timeline {
    takeovers: Vec<Rebuilt>,
}

#[derive(Deserialize)]
struct Rebuilt {
    from: Option<String>,
    epoch: Option<u64>,
    works: bool,
    began: f64,
    seconds: f64,
}

/// Whether the takeover of `epoch` is recorded already.
pub(super) fn is_recorded(paths: &Paths, epoch: u64) -> bool {
    let last = LastTakeover::read(&paths.takeover()).ok().flatten();
    last.is_some_and(|last| last.takeover.epoch == epoch)
}

/// Reconstructs the timeline of the takeover of `epoch` and records it. A separate process reads the journal, so that
/// the memory for it is freed at once. An error says why there is nothing to record.
pub(super) fn record(runner: &dyn Runner, paths: &Paths, epoch: u64) -> Result<(), String> {
    let call = Call::new(PROGRAM, TIMEOUT).args(["timeline", "--json"]);
    let output = succeed(runner, &call)?;
    let timeline: Timeline =
        serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())?;
    let last = timeline
        .takeovers
        .into_iter()
        .rfind(|one| one.works && one.epoch == Some(epoch))
        .ok_or_else(|| format!("the journal does not have the takeover of epoch {epoch}"))?;
    let takeover = Takeover {
        from: last.from,
        epoch,
        began: last.began as u64,
        took_ms: (last.seconds * 1e3) as u64,
        reason: None,
    };
    LastTakeover::new(takeover)
        .write(&paths.takeover())
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_command::scripted::Scripted;

    #[test]
    fn the_takeover_of_this_epoch_is_kept_and_one_that_failed_or_is_older_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(dir.path().to_path_buf());
        std::fs::create_dir_all(paths.state()).unwrap();
        let one = |epoch: u64, works: bool| {
            format!(
                r#"{{"node":"haone","from":"hatwo","epoch":{epoch},"works":{works},"began":1000.9,"seconds":32.1,"moments":[]}}"#
            )
        };
        let runner = Scripted::new().answer(
            "/proc/self/exe timeline --json",
            0,
            format!(
                r#"{{"format":1,"takeovers":[{},{}]}}"#,
                one(6, true),
                one(7, false)
            ),
        );
        record(&runner, &paths, 7).unwrap_err();
        assert!(!is_recorded(&paths, 7));
        record(&runner, &paths, 6).unwrap();
        assert!(is_recorded(&paths, 6) && !is_recorded(&paths, 7));
        let kept = LastTakeover::read(&paths.takeover()).unwrap().unwrap();
        assert_eq!((kept.takeover.began, kept.takeover.took_ms), (1000, 32_100));
    }
}
