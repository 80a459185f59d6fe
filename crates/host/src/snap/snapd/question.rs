//! One request for snapd's changes in progress, whose answer can be collected later.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// The largest answer that is accepted, in bytes.
const LONGEST: u64 = 16 << 20;

#[derive(Debug)]
pub(super) struct Question {
    stream: io::Take<UnixStream>,
    received: Vec<u8>,
}

impl Question {
    pub(super) fn send(socket: &Path, wait: Duration) -> io::Result<Self> {
        let mut stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(wait))?;
        stream.set_write_timeout(Some(wait))?;
        // With HTTP/1.0 the response is not chunked, and ends when the connection closes.
        stream
            .write_all(b"GET /v2/changes?select=in-progress HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
        Ok(Self {
            stream: stream.take(LONGEST),
            received: Vec::new(),
        })
    }

    /// The response, once it is complete. Only the first call waits.
    pub(super) fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        match self.stream.read_to_end(&mut self.received) {
            Ok(_) => Ok(Some(std::mem::take(&mut self.received))),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.stream.get_ref().set_nonblocking(true)?;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
