//! Helpers for unmounting: mount propagation, the order of nested mounts, and a timeout.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

use super::sys;
use crate::mounts;

/// Major and minor number of a block device.
pub type Device = (u32, u32);

/// A line of `mountinfo` (proc(5)), with names as they are written there.
pub struct Mount<'a> {
    id: &'a str,
    parent: &'a str,
    /// The directory of the file system that forms the root of this mount.
    pub root: &'a str,
    point: &'a str,
    /// The mount's peer group: an unmount in one member of the group reaches all of them.
    shared: Option<&'a str>,
    /// The peer group from which this mount receives propagation.
    master: Option<&'a str>,
    pub mounted: mounts::Mounted,
}

impl<'a> Mount<'a> {
    pub fn read(line: &'a str) -> Option<Self> {
        let fields: Vec<&str> = line.split(' ').collect();
        let [id, parent, _, root, point, _, rest @ ..] = fields.as_slice() else {
            return None;
        };
        let group = |name| {
            let mut optional = rest.iter().take_while(|field| **field != "-");
            optional.find_map(|field| field.strip_prefix(name))
        };
        Some(Self {
            id,
            parent,
            root,
            point,
            shared: group("shared:"),
            master: group("master:"),
            mounted: mounts::all(line).pop()?,
        })
    }

    /// The parent mount, and this mount's path within the parent's file system.
    fn place<'b>(&self, all: &'b [Mount<'a>]) -> Option<(&'b Mount<'a>, PathBuf)> {
        let parent = all.iter().find(|other| other.id == self.parent)?;
        let below = Path::new(self.point).strip_prefix(parent.point).ok()?;
        Some((parent, Path::new(parent.root).join(below)))
    }

    /// The directory that this mount hides: its file system, and its path within that.
    pub fn covered(&self, all: &[Mount<'a>]) -> Option<(Device, PathBuf)> {
        let (parent, path) = self.place(all)?;
        Some((parent.mounted.device, path))
    }

    /// Whether this mount is `other` or one of its descendants in `all`. Follows parent IDs instead of comparing paths,
    /// because an older mount that `other` hides also has a path below it.
    pub fn is_on(&self, other: &Mount<'_>, all: &[Mount<'_>]) -> bool {
        let mut mount: &Mount<'_> = self;
        while mount.id != other.id {
            let parent = all.iter().find(|above| above.id == mount.parent);
            // The topmost mount may be its own parent.
            match parent.filter(|above| above.id != mount.id) {
                Some(above) => mount = above,
                None => return false,
            }
        }
        true
    }
}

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
pub fn deepest_first<'a>(points: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut points: Vec<String> = points.map(str::to_owned).collect();
    points.sort_by_key(|point| std::cmp::Reverse(Path::new(point).components().count()));
    points
}

/// Unmounts these mount points, one after the other. Returns how many.
pub fn unmount_all(points: &[String]) -> io::Result<usize> {
    for point in points {
        sys::unmount(Path::new(point))
            .map_err(|error| io::Error::new(error.kind(), format!("{point}: {error}")))?;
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
