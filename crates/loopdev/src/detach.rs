//! Detaching a backing file from its loop device.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::OFlag;

use crate::attach::lock;
use crate::error::io as failed;
use crate::status::{Device, status};
use crate::{Error, Host, blocks, link, map, sys};

/// The result of [`detach`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Detached {
    /// The detached devices; empty if the file was not attached.
    pub devices: Vec<PathBuf>,
}

/// Detaches a file from its loop device and removes the stable name. Only the file's name is needed: the device is
/// found by the file's inode, or by the name if the file was deleted.
///
/// A device in use stays attached and keeps its name. The kernel could detach it lazily, but then the device would
/// disappear at an unpredictable moment.
///
/// # Errors
/// [`Error::InUse`] for a device in use, among others. All devices of the file are tried, and the first error is
/// returned.
pub fn detach(host: &Host, file: &Path) -> Result<Detached, Error> {
    let path = std::path::absolute(file).map_err(failed("find", file))?;
    let _lock = if path.is_file() {
        Some(lock(&path)?)
    } else {
        None
    };
    let path = path.canonicalize().unwrap_or(path);
    let id = fs::metadata(&path)
        .ok()
        .map(|meta| (meta.dev(), meta.ino()));
    let mut devices = Vec::new();
    let mut first_error = None;
    for device in status(host)? {
        let same = Some(device.id) == id || (device.deleted && device.backing_file == path);
        if !same {
            continue;
        }
        match detach_one(host, &device) {
            Ok(()) => devices.push(device.device),
            Err(e) => first_error = first_error.or(Some(e)),
        }
    }
    match first_error {
        Some(error) => Err(error),
        None => {
            map::remove(host, &path)?;
            Ok(Detached { devices })
        }
    }
}

fn detach_one(host: &Host, device: &Device) -> Result<(), Error> {
    let path = &device.device;
    let opened = match open_exclusively(path) {
        Err(e) if e.raw_os_error() == Some(Errno::EBUSY as i32) => {
            return Err(Error::InUse {
                path: device.backing_file.clone(),
                device: path.clone(),
                holders: holders(host, path),
            });
        }
        other => other.map_err(failed("open", path))?,
    };
    // Remove the name file first, or the udev rule would recreate the symlink on the detach event.
    map::remove(host, &device.backing_file)?;
    if let Some(name) = &device.link {
        link::remove(host, name, path)?;
    }
    match sys::clear(&opened) {
        // ENXIO: another process has detached the device meanwhile.
        Ok(()) | Err(Errno::ENXIO) => {}
        Err(e) => return Err(failed("detach", path)(e)),
    }
    // The kernel detaches the device once all users have closed it. udev may hold it open for a moment.
    drop(opened);
    for _ in 0..250 {
        let attribute = path.file_name().map(|name| {
            let block = host.sys.join("block").join(name);
            block.join("loop/backing_file")
        });
        match attribute {
            Some(attribute) if attribute.exists() => {
                std::thread::sleep(Duration::from_millis(20));
            }
            _ => {
                if let Some(number) = device.number() {
                    blocks::remove_device(host, number);
                }
                return Ok(());
            }
        }
    }
    Err(Error::StillOpen(path.clone()))
}

/// Opens the device exclusively; fails with `EBUSY` while DRBD or a mount uses it.
fn open_exclusively(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .custom_flags(OFlag::O_EXCL.bits())
        .open(path)
}

/// ` by NAME, NAME`: the devices on top of this one, as the kernel reports them.
fn holders(host: &Host, path: &Path) -> String {
    let Some(name) = path.file_name() else {
        return String::new();
    };
    let names: Vec<String> = fs::read_dir(host.sys.join("block").join(name).join("holders"))
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    if names.is_empty() {
        return String::new();
    }
    format!(" by {}", names.join(", "))
}
