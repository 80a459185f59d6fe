//! The keeper of a backing device that hangs or is very slow. It reads the kernel's counters, never the disk.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use nix::sys::stat::{major, minor};
use two_node_ha_command::{Call, describe_error, succeed};
use two_node_ha_config::{Backing, Volume};
use two_node_ha_drbd::{DiskState, query};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::stall::{
    ABANDONED, Drbd, INTERVAL, Sample, Step, View, decide, judge,
};

use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

const COMMAND: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub struct Stall {
    samples: Vec<Sample>,
    sampled: Option<Duration>,
}

/// Whether the volume has a disk of its own. A node whose system's disk hangs is reset by its watchdog, or fenced.
pub fn has_own_disk(paths: &Paths, volume: &Volume) -> bool {
    let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
    match &volume.backing {
        Backing::Device(_) => true,
        // The file's disk may not be mounted yet.
        Backing::File { .. } => device(&paths.at(volume.backing.path())) != device(paths.root()),
    }
}

impl Keeper for Stall {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Stall;
    const PAUSE: Duration = INTERVAL;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let volume = &cx.config.volume;
        if self.sampled.is_none_or(|at| cx.now >= at + INTERVAL) {
            self.sampled = Some(cx.now);
            match read_sample(cx) {
                Some(sample) => self.samples.push(sample),
                None => self.samples.clear(),
            }
            self.samples
                .drain(..self.samples.len().saturating_sub(ABANDONED + 1));
        }
        let stall = judge(&self.samples);
        cx.board.publish_stall(volume.kind(), stall);
        let state = stall.map(|_| query::now(cx.outside.runner)).transpose();
        let state = state.map_err(|error| Error::local(describe_error(&error)))?;
        let drbd = state
            .as_ref()
            .and_then(|all| all.resource(&volume.resource));
        Ok(View {
            samples: self.samples.clone(),
            drbd: drbd.map(|drbd| Drbd {
                can_do_without: drbd.peer_uptodate()
                    && (drbd.volumes.iter()).any(|one| {
                        matches!(one.disk, DiskState::UpToDate | DiskState::Inconsistent)
                    }),
                is_primary: drbd.is_primary(),
            }),
        })
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        if !matches!(decide(&self.observe(cx)?), Next::Take(due, _) if due == *step) {
            return Err(Error::guard("DRBD has lost the peer's copy"));
        }
        if *step == Step::Reset {
            return reset(cx);
        }
        let call =
            Call::new("drbdsetup", COMMAND).args(["detach", &cx.config.volume.minor.to_string()]);
        succeed(cx.outside.runner, &call)
            .map(drop)
            .map_err(Error::local)
    }
}

/// Acts like a power cut, since a shutdown would wait for the disk. Only the journal is flushed, which has the reason.
fn reset(cx: &Context<'_>) -> Result<(), Error> {
    let flush = Call::new("journalctl", INTERVAL).args(["--sync"]);
    let _ = succeed(cx.outside.runner, &flush);
    let trigger = cx.paths.at(Path::new("/proc/sysrq-trigger"));
    fs::write(&trigger, "b").map_err(Error::io("writing", &trigger))
}

/// The fields are those of the kernel's Documentation/block/stat.rst.
fn read_sample(cx: &Context<'_>) -> Option<Sample> {
    let (paths, volume) = (cx.paths, &cx.config.volume);
    let drbd = query::read_minor(cx.outside.runner, volume.minor);
    let device = paths.at(volume.backing.device()).metadata().ok()?.rdev();
    let read = |name: &str| {
        let file = format!("/sys/dev/block/{}:{}/{name}", major(device), minor(device));
        let text = fs::read_to_string(paths.at(Path::new(&file))).ok()?;
        text.split_whitespace()
            .map(|number| number.parse().ok())
            .collect::<Option<Vec<u64>>>()
    };
    let [reads, _, _, reading, writes, _, _, writing, ..] = read("stat")?[..] else {
        return None;
    };
    Some(Sample {
        completed: [reads, writes],
        in_flight: read("inflight")?.try_into().ok()?,
        is_awaited: drbd.is_some_and(|drbd| drbd.local_requests > Some(0)),
        milliseconds: reading.saturating_add(writing),
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::condition::expect_raised;
    use two_node_ha_planner::world;

    use super::*;
    use crate::act::tests::Nobody;
    use crate::keepers::lead::conditions;
    use crate::keepers::tests::{Place, play};

    #[test]
    fn a_primarys_disk_that_hangs_is_called_failed_and_then_its_node_is_reset() {
        let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
        let paths = Paths::rooted(root.path().into());
        fs::create_dir_all(root.path().join("opt")).unwrap();
        fs::write(paths.at(config.volume.backing.path()), "").unwrap();
        assert!(!has_own_disk(&paths, &config.volume));
        config.volume.backing = Backing::Device("/disk".into());
        assert!(has_own_disk(&paths, &config.volume));
        let counters = root.path().join("sys/dev/block/0:0");
        fs::create_dir_all(&counters).unwrap();
        fs::write(root.path().join("disk"), "").unwrap();
        fs::write(counters.join("stat"), "  9 0 72 4  31 0 248 90  2 80 94\n").unwrap();
        fs::write(counters.join("inflight"), "       0        2\n").unwrap();
        let runner = Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11\n")
            .answer("journalctl --sync", 0, "")
            .answer(
                "drbdsetup events2",
                0,
                crate::keepers::tests::describe_drbd("Primary UpToDate Connected UpToDate"),
            );
        let (place, mut keeper) = (Place::new(&config, &paths), Stall::default());
        let outside = place.outside(&runner, &Nobody);
        fs::create_dir_all(root.path().join("proc")).unwrap();
        let trigger = root.path().join("proc/sysrq-trigger");
        for turn in 0..=ABANDONED {
            assert!(!trigger.exists(), "{turn}");
            let now = INTERVAL * u32::try_from(turn).unwrap();
            play(
                &mut keeper,
                &Context {
                    now,
                    ..place.context(&outside)
                },
            );
        }
        assert_eq!(fs::read_to_string(trigger).unwrap(), "b");
        let all = conditions::find(&paths, &config, place.context(&outside).board);
        let found = expect_raised("disk-failed", &all);
        assert!(found.what.contains("/disk hangs"), "{found}");
    }
}
