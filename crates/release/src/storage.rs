//! Unmounts the storage under a kubelet that runs, and starts killed containers again (V1, V5).
//!
//! Only the immutable directory beneath the mount keeps those from starting. So the host's mount goes in the middle of
//! the release, and whatever has started until then is killed afterwards.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use super::private_mounts::to_unmount;
use super::unmount::{Device, unmount_all};
use super::{LogThread, Obstacles, PATIENCE, holders};

/// The kubelet's directory for the bind mounts of `subPath`.
const SUB_PATHS: &str = "/volume-subpaths/";

/// How long those outlast the mount point, so that a container for which one was just made still gets its data.
const STARTING: Duration = Duration::from_secs(3);

/// Returns once the device is mounted nowhere and used by no process, however long that takes.
pub fn run(device: Device, point: &Path, log: &LogThread) {
    let mut release = Release {
        device,
        point,
        log,
        obstacles: Obstacles::default(),
        closed: Instant::now(),
    };
    let mut was_free = false;
    loop {
        let busy = release
            .take_turn()
            .unwrap_or_else(|error| vec![error.to_string()]);
        if !busy.is_empty() {
            release.obstacles.report(&busy, PATIENCE, log);
        } else if was_free {
            return;
        }
        was_free = busy.is_empty();
        thread::sleep(PATIENCE.between);
    }
}

struct Release<'a> {
    device: Device,
    point: &'a Path,
    log: &'a LogThread,
    obstacles: Obstacles,
    /// Since when the mount point is bare.
    closed: Instant,
}

impl Release<'_> {
    /// Returns what is still in the way.
    fn take_turn(&mut self) -> io::Result<Vec<String>> {
        let (devices, list) = (
            [self.device].into(),
            two_node_ha_host::proc_text::read("/proc/self/mountinfo")?,
        );
        let (holders, private) = holders::scan_device(Path::new("/proc"), &list, self.device)?;
        let mut busy = Vec::new();
        for one in private
            .iter()
            .filter(|one| one.binds_volume || holders.is_empty())
        {
            busy.push(self.obstacles.unmount(one, &devices, PATIENCE, self.log));
        }
        for one in &holders {
            self.obstacles.end_holder(one, PATIENCE, self.log);
            busy.push(one.to_string());
        }
        // Without the host's mount, a copy of it could no longer be told from a claim.
        if private.iter().any(|one| !one.binds_volume) {
            return Ok(busy);
        }
        let (own, others): (Vec<_>, Vec<_>) = to_unmount(&list, &devices)?
            .into_iter()
            .partition(|one| one.starts_with(self.point));
        if !own.is_empty() {
            unmount_all(&own)?;
            self.closed = Instant::now();
        }
        if busy.is_empty() && self.closed.elapsed() >= STARTING {
            others.iter().try_for_each(|one| unmount_other(one))?;
        }
        busy.extend(
            others
                .iter()
                .map(|one| format!("it is mounted at {}", one.display())),
        );
        Ok(busy)
    }
}

fn unmount_other(point: &Path) -> io::Result<()> {
    unmount_all(&[point.into()])?;
    if point.to_string_lossy().contains(SUB_PATHS) {
        block_sub_path(point)?;
    }
    Ok(())
}

/// A container that is yet to start would take what lies beneath a `subPath` for its data, and containerd makes a missing
/// source anew, as a directory. So a directory becomes a file, and a file goes: neither takes the container's writes.
/// The kubelet clears a file away by itself. It would pass over a dangling link, and then never finish the pod.
fn block_sub_path(point: &Path) -> io::Result<()> {
    if !point.is_dir() {
        return fs::remove_file(point);
    }
    loop {
        fs::remove_dir(point)?;
        match fs::File::create_new(point) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => return made.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_container_gets_no_directory_in_the_place_of_its_sub_path() {
        let pod = tempfile::tempdir().unwrap();
        let point = pod.path().join("0");
        fs::create_dir(&point).unwrap();
        block_sub_path(&point).unwrap();
        assert!(fs::create_dir_all(&point).is_err() && point.exists());
    }
}
