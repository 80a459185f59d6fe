//! A snapshot of etcd as people keep it: packed by gzip, xz, zstd or bzip2.

use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use flate2::read::MultiGzDecoder;
use two_node_ha_backup::{Error, bolt};

use super::make::Limited;

/// The first bytes of a file, and the program for it. Neither xz nor zstd may take more than 128 MiB.
const PACKERS: [(&[u8], &[&str]); 3] = [
    (b"\xfd7zXZ\0", &["xz", "--memlimit=128MiB"]),
    (b"\x28\xb5\x2f\xfd", &["zstd", "--memory=128MiB"]),
    (b"BZh", &["bzip2"]),
];

/// Unpacks a packed snapshot into a file without a name. Any other file is returned as it is.
pub fn unpack(mut file: File) -> Result<File, Error> {
    let mut start = [0; 6];
    if file.read_exact_at(&mut start, 0).is_err() {
        return Ok(file);
    }
    // A little more than gzip can reach.
    let largest = file
        .metadata()
        .map_err(Error::Writing)?
        .len()
        .saturating_mul(1100)
        .max(64 << 20);
    let mut unpacked = None;
    if start.starts_with(b"\x1f\x8b") {
        unpacked = keep_snapshot(MultiGzDecoder::new(&file), largest)?;
    } else if let Some((_, [program, options @ ..])) =
        PACKERS.iter().find(|(magic, _)| start.starts_with(magic))
    {
        let input = file.try_clone().map_err(Error::Writing)?;
        let child = Command::new(program)
            .args(options)
            .arg("-dc")
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        let mut child =
            child.map_err(|error| Error::Packed(format!("running {program}: {error}")))?;
        let kept = child
            .stdout
            .take()
            .map(|output| keep_snapshot(output, largest))
            .transpose();
        let is_whole = child.wait().is_ok_and(|status| status.success());
        unpacked =
            Some(kept?.flatten().filter(|_| is_whole).ok_or_else(|| {
                Error::Packed(format!("{program} finds no whole snapshot in it"))
            })?);
    }
    if let Some(new) = &unpacked {
        // A snapshot has no other date.
        file.metadata()
            .and_then(|old| new.set_modified(old.modified()?))
            .map_err(Error::Writing)?;
    }
    file.rewind().map_err(Error::Writing)?;
    Ok(unpacked.unwrap_or(file))
}

fn keep_snapshot(mut from: impl Read, largest: u64) -> Result<Option<File>, Error> {
    let mut start = [0; bolt::START];
    if from.read_exact(&mut start).is_err() || !bolt::begins_database(&start) {
        return Ok(None);
    }
    // /tmp may be memory.
    let directory: PathBuf = std::env::var_os("TMPDIR")
        .unwrap_or("/var/tmp".into())
        .into();
    let failed = |error| Error::Packed(format!("unpacking it in {}: {error}", directory.display()));
    let file = super::make::unnamed(&directory).map_err(failed)?.0;
    let copied = Limited::new(&file, &directory)
        .and_then(|mut to| io::copy(&mut start.chain(from).take(largest), &mut to));
    match copied.map_err(failed)? < largest {
        true => Ok(Some(file)),
        false => Err(Error::Packed(
            "it grows to over a thousand times its size".into(),
        )),
    }
}
