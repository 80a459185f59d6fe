//! Marks a secondary's copy as [`Unconfirmed`] when its quorum device has connected anew.
//!
//! The witness closes the connection of a silent node, and the peer then writes on alone. A node that was only stalled may
//! connect again before it misses its peer, and would get the vote if that has died meanwhile. Its socket is another one
//! then, whether its clock has counted the stall or not.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use two_node_ha_command::Runner;
use two_node_ha_drbd::{DiskState, Resource, query};

use crate::unconfirmed::Unconfirmed;

/// The file with the sockets of the last connection.
const RECORD: &str = "witness-connection";
/// The state of a connection in `/proc/net/tcp`.
const ESTABLISHED: &str = "01";

/// Why it is not known whether the copy needs a mark.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read or written.
    #[error("following the connection to the witness: {}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    /// DRBD does not answer.
    #[error("following the connection to the witness: {0}")]
    Drbd(#[from] query::Error),
    /// The mark cannot be made.
    #[error("{0}")]
    Mark(String),
}

/// Compares the connection with the one of the last call. `run` is the volume's directory in `/run`.
///
/// # Errors
///
/// If a mark may be missing. The next call then tries again.
pub fn note(
    runner: &dyn Runner,
    witness: SocketAddr,
    resource: &str,
    run: &Path,
) -> Result<(), Error> {
    let (sockets, file) = (list_sockets(runner, witness)?, run.join(RECORD));
    let known = fs::read_to_string(&file).unwrap_or_default();
    if sockets
        .iter()
        .all(|socket| known.lines().any(|line| line == socket))
    {
        return Ok(());
    }
    if query::generation(runner).is_some()
        && query::now(runner)?
            .resource(resource)
            .is_some_and(may_be_overtaken)
    {
        Unconfirmed::new(run).mark("witness").map_err(Error::Mark)?;
    }
    // A reader that finds half of it only makes one more mark.
    fs::write(&file, sockets.join("\n")).map_err(|error| Error::File(file, error))
}

/// How long ago [`note`] has first seen the last connection.
#[must_use]
pub fn find_age(run: &Path) -> Option<Duration> {
    let record = fs::metadata(run.join(RECORD)).ok()?;
    record.modified().ok()?.elapsed().ok()
}

/// Whether DRBD calls the copy current, although the peer could have written without it.
fn may_be_overtaken(resource: &Resource) -> bool {
    let mut theirs = resource.peers.iter().flat_map(|peer| &peer.volumes);
    let is_ahead = theirs.any(|volume| {
        matches!(
            volume.peer_disk,
            DiskState::Outdated | DiskState::Inconsistent
        )
    });
    !resource.is_primary() && resource.is_uptodate() && !is_ahead
}

/// The inodes of the sockets that are connected to that endpoint.
fn list_sockets(runner: &dyn Runner, to: SocketAddr) -> Result<Vec<String>, Error> {
    let (table, bytes) = match to.ip() {
        IpAddr::V4(ip) => ("/proc/net/tcp", ip.octets().to_vec()),
        IpAddr::V6(ip) => ("/proc/net/tcp6", ip.octets().to_vec()),
    };
    let words = bytes.chunks_exact(4).map(|word| {
        format!(
            "{:08X}",
            u32::from_ne_bytes([word[0], word[1], word[2], word[3]])
        )
    });
    let wanted = format!("{}:{:04X}", words.collect::<String>(), to.port());
    let text = runner
        .read(Path::new(table))
        .map_err(|error| Error::File(table.into(), error))?;
    let read = |line: &str| {
        let mut fields = line.split_whitespace().skip(2);
        let is_wanted = fields.next()? == wanted && fields.next()? == ESTABLISHED;
        is_wanted.then(|| fields.nth(5))?.map(str::to_owned)
    };
    Ok(String::from_utf8_lossy(&text)
        .lines()
        .filter_map(read)
        .collect())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt as _;

    use two_node_ha_command::System;

    use super::*;

    #[test]
    fn the_kernels_table_shows_the_socket_that_is_connected_to_the_witness() {
        let witness = TcpListener::bind("127.0.0.1:0").unwrap();
        let list = || list_sockets(&System::new(), witness.local_addr().unwrap()).unwrap();
        let socket = fs::File::from(OwnedFd::from(
            TcpStream::connect(witness.local_addr().unwrap()).unwrap(),
        ));
        let inode = socket.metadata().unwrap().ino().to_string();
        // The table changes while it is read.
        assert!((0..100).any(|_| list() == [inode.clone()]));
    }
}
