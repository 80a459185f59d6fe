//! Attaching a backing file to a loop device.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use two_node_ha_disk::growing;
use two_node_ha_disk::lock::{Kind, Lock};

use crate::blocks::{self, Allocation};
use crate::error::io as failed;
use crate::status::{Device, device, status};
use crate::{Error, Host, Link, link, map, private, sys};

/// The file to attach, and the loop device's options.
#[derive(Debug, Clone)]
pub struct AttachRequest {
    /// The backing file.
    pub file: PathBuf,
    /// Stable name for the device below `/dev` (`lodrbd`, `ha/lodrbd`); `None` for no such name.
    pub link: Option<String>,
    /// Bypass the page cache if the file system supports that. Otherwise data that DRBD considers written stays in the
    /// page cache until the next flush, and occupies memory twice.
    pub direct_io: bool,
}

/// The result of [`attach`].
#[derive(Debug, Clone)]
pub struct Attached {
    /// The loop device.
    pub device: Device,
    /// Whether the file was already attached.
    pub existing: bool,
    /// Bytes of the file's holes that were allocated by this call.
    pub allocated: u64,
    /// Bytes of zeros that were written by this call into space that was allocated but never written.
    pub written: u64,
    /// How the stable name was created.
    pub link: Link,
    /// Warnings for the administrator, one sentence each.
    pub warnings: Vec<String>,
}

/// Maximum number of free devices to try, because another process may take each of them first.
const ATTEMPTS: u32 = 64;
/// How long to wait for another process that has locked the same file, in seconds.
const LOCK_SECONDS: u64 = 10;
/// Unit of a device's size in the kernel, in bytes.
const SECTOR: u64 = 512;

/// Attaches a file to a free loop device, unless it is already attached, and makes sure that the stable name exists.
///
/// Zeros are written first into all space that is allocated but was never written. This happens once for a file, and
/// takes as long as the disk needs for the whole file. `progress` receives the bytes written so far and their total.
///
/// # Errors
/// The file stays attached if it already was, or if the symlink to its device could not be created.
pub fn attach(
    host: &Host,
    request: &AttachRequest,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Attached, Error> {
    let path = std::path::absolute(&request.file).map_err(failed("find", &request.file))?;
    let file = open_backing(&path)?;
    let _lock = lock(&path)?;
    let mut warnings = Vec::new();
    if find(host, &file, &path, &mut Vec::new())?.is_none()
        && growing::take_back(&path, &file).map_err(failed("take back the growth of", &path))?
    {
        warnings.push(format!("the growth of {path:?} was interrupted, and it has its old size again; `two-node-ha apply` grows it"));
    }
    let (allocated, has_room) =
        match blocks::allocate(&path, &file).map_err(failed("allocate", &path))? {
            Allocation::Whole => (0, true),
            Allocation::Filled(bytes) => (bytes, true),
            Allocation::Sparse(why) => {
                warnings.push(why);
                (0, false)
            }
        };
    // The kernel reports the file's path with all links resolved, and the udev rule compares that path.
    let path = path.canonicalize().map_err(failed("find", &path))?;
    private::check_directories(&path)?;
    warnings.extend(private::restrict(&path, &file)?);
    let wanted = match &request.link {
        Some(name) => Some((link::path(host, name)?, name)),
        None => None,
    };

    let found = find(host, &file, &path, &mut warnings)?;
    let existing = found.is_some();
    let written = match existing || !has_room {
        true => 0,
        false => blocks::write_zeros(&file, progress).map_err(failed("write zeros into", &path))?,
    };
    if let Some((link, name)) = &wanted {
        link::check_free(link, found.as_ref().map(|found| found.device.as_path()))?;
        map::write(host, &path, name)?;
    }
    let device = match found {
        Some(found) => adopt(host, found, request.direct_io, &mut warnings)?,
        None => configure(host, &file, &path, request.direct_io)?,
    };
    if let Err(error) = blocks::disable_discards(host, &device.device) {
        warnings.push(format!(
            "{:?} still passes discards on ({error}): trimming the file system on it makes \
             {path:?} sparse",
            device.device
        ));
    }
    if request.direct_io && !device.direct_io {
        warnings.push(format!(
            "{:?} goes through the page cache: the file system of {path:?} does not allow direct \
             I/O with {SECTOR} byte sectors; it works, but uses memory twice",
            device.device
        ));
    }
    let link = match wanted {
        None => Link::None,
        Some((link, _)) => {
            if existing {
                // The device was already attached, perhaps before this symlink was configured. Make udev rerun its
                // rule.
                trigger_uevent(host, &device);
            }
            link::ensure(host, &link, &device.device)?
        }
    };
    if link == Link::OursUdevLate {
        warnings.push(
            "udev made no link in time, so it was made without udev; is \
             66-two-node-ha.rules installed?"
                .to_owned(),
        );
    }
    Ok(Attached {
        device,
        existing,
        allocated,
        written,
        link,
        warnings,
    })
}

/// Opens the backing file and checks its kind and size.
pub(crate) fn open_backing(path: &Path) -> Result<File, Error> {
    let meta = match path.metadata() {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(Error::Missing(path.into())),
        other => other.map_err(failed("look at", path))?,
    };
    if meta.file_type().is_block_device() {
        return Err(Error::BlockDevice(path.into()));
    }
    if !meta.is_file() {
        return Err(Error::NotRegular(path.into()));
    }
    let size = meta.len();
    if size == 0 || size % SECTOR != 0 {
        return Err(Error::Size {
            path: path.into(),
            size,
        });
    }
    OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .map_err(failed("open for writing", path))
}

/// Locks the file against other processes of this project, so that it is never attached twice.
///
/// The lock needs a separate descriptor: the loop driver keeps the attached one open, so a lock on that would outlive
/// this process.
pub(crate) fn lock(path: &Path) -> Result<Lock, Error> {
    let file = File::open(path).map_err(failed("open", path))?;
    let lock = Lock::take_open(file, Kind::Flock, Duration::from_secs(LOCK_SECONDS));
    lock.map_err(failed("lock", path))?
        .ok_or_else(|| Error::Locked {
            path: path.into(),
            seconds: LOCK_SECONDS,
        })
}

/// Finds the device that the file is attached to, by file system and inode.
pub(crate) fn find(
    host: &Host,
    file: &File,
    path: &Path,
    warnings: &mut Vec<String>,
) -> Result<Option<Device>, Error> {
    let meta = file.metadata().map_err(failed("look at", path))?;
    let mut found: Option<Device> = None;
    for device in status(host)? {
        if device.id != (meta.dev(), meta.ino()) {
            if device.backing_file == path {
                warnings.push(format!(
                    "{:?} holds an older file that was {path:?} before; detach it, if DRBD does \
                     not use it, with `losetup -d {:?}`",
                    device.device, device.device
                ));
            }
            continue;
        }
        let foreign = if device.offset != 0 || device.size_limit != 0 {
            Some("only a part of it")
        } else if device.read_only {
            Some("read-only")
        } else if found.is_some() {
            Some("and to another loop device as well")
        } else {
            None
        };
        if let Some(how) = foreign {
            return Err(Error::Foreign {
                path: path.into(),
                device: device.device,
                how,
            });
        }
        found = Some(device);
    }
    Ok(found)
}

/// Reuses an attached loop device: cancels a pending lazy detach, and enables direct I/O if requested.
fn adopt(
    host: &Host,
    mut found: Device,
    direct_io: bool,
    warnings: &mut Vec<String>,
) -> Result<Device, Error> {
    let opened = found.open()?;
    if found.autoclear {
        // Somebody detached the device while it was in use, which set autoclear. Clear the flag, or the device would
        // vanish on its last close.
        let mut info =
            sys::get_status(&opened).map_err(failed("read the status of", &found.device))?;
        info.flags &= !sys::AUTOCLEAR;
        sys::set_status(&opened, &info).map_err(failed("keep attached", &found.device))?;
        warnings.push(format!(
            "{:?} was about to be detached when closed; it stays attached",
            found.device
        ));
    }
    if direct_io && !found.direct_io {
        // The caller warns if direct I/O is not possible.
        let _ = sys::set_direct_io(&opened, true);
    }
    let number = found
        .number()
        .ok_or_else(|| failed("read the number of", &found.device)(Errno::EINVAL))?;
    if let Some(now) = device(host, number)? {
        found = now;
    }
    Ok(found)
}

/// Attaches the file to a free device.
fn configure(host: &Host, file: &File, path: &Path, direct_io: bool) -> Result<Device, Error> {
    let control_path = host.dev.join("loop-control");
    let control = match OpenOptions::new()
        .read(true)
        .write(true)
        .open(&control_path)
    {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(Error::NoLoop(control_path)),
        other => other.map_err(failed("open", &control_path))?,
    };
    let info = |flags| sys::Info::new(path.as_os_str().as_bytes(), flags);
    for _ in 0..ATTEMPTS {
        let number = sys::get_free(&control).map_err(failed("ask for a device", &control_path))?;
        let device_path = host.dev.join(format!("loop{number}"));
        let opened = open_device(&device_path)?;
        let flags = if direct_io { sys::DIRECT_IO } else { 0 };
        match sys::configure(&opened, file.as_fd(), info(flags)) {
            Ok(()) => {}
            Err(Errno::EBUSY) => continue,
            // LOOP_CONFIGURE is missing before Linux 5.8.
            Err(Errno::EINVAL | Errno::ENOTTY) => {
                match configure_in_steps(&opened, file, info(0), direct_io) {
                    Err(Errno::EBUSY) => continue,
                    other => other.map_err(failed("attach", path))?,
                }
            }
            Err(e) => return Err(failed("attach", path)(e)),
        }
        if let Some(attached) = device(host, number)? {
            return Ok(attached);
        }
        return Err(failed("find what was just attached to", &device_path)(
            Errno::ENXIO,
        ));
    }
    Err(Error::Races(ATTEMPTS))
}

/// Attaches the file on kernels before Linux 5.8: LOOP_SET_FD, then LOOP_SET_STATUS64. Detaches it if the second step
/// fails.
fn configure_in_steps(
    opened: &File,
    file: &File,
    info: sys::Info,
    direct_io: bool,
) -> nix::Result<()> {
    sys::set_fd(opened, file.as_fd())?;
    let mut result = sys::set_status(opened, &info);
    for _ in 0..ATTEMPTS {
        // EAGAIN means that the device's page cache is not empty yet.
        if result != Err(Errno::EAGAIN) {
            break;
        }
        std::thread::sleep(Duration::from_millis(20));
        result = sys::set_status(opened, &info);
    }
    if result.is_err() {
        let _ = sys::clear(opened);
        return result;
    }
    if direct_io {
        // The caller warns if direct I/O is not possible.
        let _ = sys::set_direct_io(opened, true);
    }
    Ok(())
}

/// Opens a device that the kernel has just created. The device node may appear a little later if `/dev` is not a
/// devtmpfs.
fn open_device(path: &Path) -> Result<File, Error> {
    let open = || OpenOptions::new().read(true).write(true).open(path);
    for _ in 0..50 {
        match open() {
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                std::thread::sleep(Duration::from_millis(20));
            }
            other => return other.map_err(failed("open", path)),
        }
    }
    open().map_err(failed("open", path))
}

/// Makes the kernel send udev another event for the device.
fn trigger_uevent(host: &Host, device: &Device) {
    let Some(name) = device.device.file_name() else {
        return;
    };
    // If this fails, the link is created without udev after a time-out.
    let _ = std::fs::write(host.sys.join("block").join(name).join("uevent"), "change");
}

#[cfg(test)]
#[path = "attach_tests.rs"]
mod tests;
