//! Growing a backing file that is in use: first the file, then its loop device.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::Path;

use two_node_ha_disk::lock::Lock;
use two_node_ha_disk::{effects, growing};

use crate::attach::{find, lock, open_backing};
use crate::error::io as failed;
use crate::{Error, Host, sys};

/// Bytes between two flushes. They are few, because the datastore's own flushes wait behind them.
const PIECE: usize = 4 << 20;

/// A backing file and its loop device.
struct InUse {
    file: File,
    device: File,
    _lock: Lock,
}

fn open(host: &Host, path: &Path) -> Result<InUse, Error> {
    let (file, lock) = (open_backing(path)?, lock(path)?);
    let device = find(host, &file, path, &mut Vec::new())?
        .ok_or_else(|| failed("find the loop device of", path)(io::ErrorKind::NotFound))?;
    Ok(InUse {
        file,
        device: device.open()?,
        _lock: lock,
    })
}

/// Extends the file to `size` with written zeros: `blocks::write_zeros` says why. The loop device keeps its size, and
/// nothing within that is touched.
///
/// # Errors
/// The file then has the size of its loop device again. That includes an end because `is_cancelled` has said so.
pub fn extend(
    host: &Host,
    path: &Path,
    size: u64,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<(), Error> {
    let mut open = open(host, path)?;
    let used = open.device.seek(SeekFrom::End(0));
    let used = used.map_err(failed("measure the loop device of", path))?;
    if size <= used {
        return Ok(());
    }
    growing::begin(path, used).map_err(failed("write a mark beside", path))?;
    let Err(error) = fill(&open.file, used..size, is_cancelled) else {
        return Ok(());
    };
    // If this fails too, the mark stays, and the next boot does it.
    let _ = growing::take_back(path, &open.file);
    Err(failed("extend", path)(error))
}

fn fill(file: &File, new: Range<u64>, is_cancelled: &dyn Fn() -> bool) -> io::Result<()> {
    effects::set_size(file, new.end)?;
    let zeros = vec![0; PIECE];
    for at in new.clone().step_by(PIECE) {
        if is_cancelled() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let length = usize::try_from(new.end - at).map_or(PIECE, |left| left.min(PIECE));
        effects::write_at(file, &zeros[..length], at)?;
        effects::sync(file)?;
    }
    Ok(())
}

/// Gives the loop device the size of its file, once [`extend`] has succeeded. There is no way back from this.
///
/// # Errors
/// If the file is not attached, or the kernel refuses.
pub fn use_whole_file(host: &Host, path: &Path) -> Result<(), Error> {
    let open = open(host, path)?;
    sys::set_capacity(&open.device).map_err(failed("resize the loop device of", path))?;
    growing::end(path).map_err(failed("remove the mark beside", path))
}
