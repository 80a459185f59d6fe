//! A device that was extended while DRBD's metadata stayed at its old end. `drbdadm up` moves that, and drbd-utils 9.22
//! shifts the bitmap when it does, so that a resync would skip blocks that differ.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use nix::fcntl::OFlag;
use two_node_ha_disk::effects;

use crate::metadata::{BLOCK, Generation, ask_for_full_sync};

/// Has the next resync copy everything, if DRBD does not have the device and its metadata ends at `old_size`. Returns
/// whether that is so.
///
/// # Errors
/// If the device cannot be read or written.
pub fn distrust_bitmap(device: &Path, old_size: u64, peer: u32) -> io::Result<bool> {
    let opened = File::options()
        .read(true)
        .write(true)
        .custom_flags(OFlag::O_EXCL.bits())
        .open(device);
    let mut file = match opened {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return Ok(false),
        opened => opened?,
    };
    let ends = Generation::offset(old_size).zip(Generation::offset(file.seek(SeekFrom::End(0))?));
    let Some((old, new)) = ends else {
        return Ok(false);
    };
    let mut block = [0; BLOCK as usize];
    file.read_exact_at(&mut block, new)?;
    // Then the old place may have the file system's data.
    if Generation::parse(&block).is_some() {
        return Ok(false);
    }
    file.read_exact_at(&mut block, old)?;
    if ask_for_full_sync(&mut block, peer).is_none() {
        return Ok(false);
    }
    effects::write_at(&file, &block, old)?;
    effects::sync(&file).map(|()| true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drbdmeta_sees_the_flag_only_in_metadata_that_has_yet_to_move() {
        two_node_ha_sample::skip_without!(DRBD);
        for (format, create, show, field) in [
            ("v08", "create-md", "get-gi", 8),
            ("v09", "create-md 1", "get-gi --node-id=2", 14),
        ] {
            let (disk, old) = (tempfile::NamedTempFile::new().unwrap(), 8 << 20);
            let at_size = |size, words: &str| {
                disk.as_file().set_len(size).unwrap();
                let mut drbdmeta = std::process::Command::new("/usr/sbin/drbdmeta");
                drbdmeta
                    .args(["--force", "-", format])
                    .arg(disk.path())
                    .arg("internal")
                    .args(words.split(' '));
                String::from_utf8(drbdmeta.output().expect("install drbd-utils").stdout).unwrap()
            };
            at_size(old, create);
            for (words, flag) in [(create, "0"), (show, "1")] {
                at_size(2 * old, words);
                assert_eq!(distrust_bitmap(disk.path(), old, 2).unwrap(), flag == "1");
                assert_eq!(
                    at_size(old, show).split(':').nth(field),
                    Some(flag),
                    "{format}"
                );
            }
        }
    }
}
