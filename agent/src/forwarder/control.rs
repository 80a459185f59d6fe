//! The forwarder's control socket. A command is one byte, which the forwarder echoes once it has acted on it. The byte
//! values must never change, because the old forwarder keeps running after an upgrade.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use nix::unistd::Pid;

/// How long the start of etcd waits for the forwarder.
const PATIENCE: Duration = Duration::from_secs(3);

/// What the forwarder does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Mode {
    /// etcd does not run on this node: listen on its port, and forward to the peer.
    Listen = b'L',
    /// etcd runs on this node: leave the port to it, and pass the waiting connections on to it.
    GiveWay = b'G',
}

impl Mode {
    pub(super) fn of(byte: u8) -> Option<Self> {
        [Self::Listen, Self::GiveWay]
            .into_iter()
            .find(|mode| *mode as u8 == byte)
    }
}

/// Sets the mode of the forwarder, if one runs. A forwarder that hangs would keep etcd's port, and is killed; systemd
/// starts it again.
pub fn send(socket: &Path, mode: Mode) -> Result<(), String> {
    let failed =
        |error: io::Error| format!("asking the forwarder on {}: {error}", socket.display());
    let mut stream = match UnixStream::connect(socket) {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
            ) =>
        {
            return Ok(());
        }
        connected => connected.map_err(failed)?,
    };
    stream.set_read_timeout(Some(PATIENCE)).map_err(failed)?;
    stream.write_all(&[mode as u8]).map_err(failed)?;
    match stream.read_exact(&mut [0]) {
        // The read timed out. The connection is still open, so the forwarder is alive and its PID has not been reused.
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            let pid = getsockopt(&stream, PeerCredentials)
                .map_err(|error| failed(error.into()))?
                .pid();
            // The ID is 0 for a process in another namespace, and this process's own in tests.
            if pid <= 0 || pid == Pid::this().as_raw() {
                return Err(failed(error));
            }
            kill(Pid::from_raw(pid), Signal::SIGKILL).map_err(|error| failed(error.into()))?;
            Err(format!(
                "the forwarder did not answer within {} s, and was killed",
                PATIENCE.as_secs()
            ))
        }
        answer => answer.map_err(failed),
    }
}
