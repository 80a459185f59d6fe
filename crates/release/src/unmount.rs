//! Helpers for unmounting: mount propagation, the order of nested mounts, and a timeout.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

pub use two_node_ha_host::mounts::Line as Mount;
use two_node_ha_host::proc_text;

use super::sys;

/// Major and minor number of a block device.
pub type Device = (u32, u32);

/// Whether `mount`, which is one of `all`, is also unmounted when the host unmounts `unmounted`, which is one of
/// `host`. An unmount propagates to the same place in every mount that is a peer or slave of the parent
/// (mount_namespaces(7)).
pub fn goes_with(
    (mount, all): (&Mount<'_>, &[Mount<'_>]),
    (unmounted, host): (&Mount<'_>, &[Mount<'_>]),
) -> bool {
    let Some((its, place)) = mount.place(all) else {
        return false;
    };
    unmounted.place(host).is_some_and(|(parent, at)| {
        parent.shared.is_some()
            && (parent.shared == its.shared || parent.shared == its.master)
            && parent.mounted.device == its.mounted.device
            && at == place
    })
}

/// Sorts mount points into an order in which they can be unmounted. If there are several at one place, each unmount
/// takes the topmost.
pub fn deepest_first<'a>(mounts: impl Iterator<Item = &'a Mount<'a>>) -> Vec<PathBuf> {
    let mut points: Vec<_> = mounts.map(|it| proc_text::unescape(it.point)).collect();
    points.sort_by_key(|point| std::cmp::Reverse(point.components().count()));
    points
}

/// Unmounts these mount points, one after the other. Returns how many.
pub fn unmount_all(points: &[PathBuf]) -> io::Result<usize> {
    for point in points {
        sys::unmount(point).map_err(|error| {
            io::Error::new(error.kind(), format!("{}: {error}", point.display()))
        })?;
    }
    Ok(points.len())
}

/// Runs an unmount on a thread of its own, because one that hangs cannot be ended.
pub fn within(
    patience: Duration,
    unmount: impl FnOnce() -> io::Result<usize> + Send + 'static,
) -> Result<usize, Failed> {
    let (sender, receiver) = sync_channel(1);
    let work = move || {
        // Nobody receives a late result.
        let _ = sender.send(unmount());
    };
    let thread = thread::Builder::new().name("unmount".into()).spawn(work);
    thread.map_err(|error| Failed::Refused(format!("no thread: {error}")))?;
    match receiver.recv_timeout(patience) {
        Ok(done) => done.map_err(|error| Failed::Refused(error.to_string())),
        Err(RecvTimeoutError::Timeout) => Err(Failed::Hangs),
        Err(RecvTimeoutError::Disconnected) => Err(Failed::Refused("it ended early".into())),
    }
}

/// Why the volume is still mounted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failed {
    /// The kernel does not return from the unmount. There is no second attempt.
    Hangs,
    /// The unmount has failed with this error.
    Refused(String),
}
