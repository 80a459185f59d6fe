//! HTTP over a Unix socket, for snapd and k8sd. With version 1.0 a response is not chunked, and ends with the connection.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use socket2::{Domain, SockAddr, Socket, Type};

/// The longest response that is accepted, in bytes.
const LONGEST: usize = 16 << 20;

#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
}

impl Response {
    pub fn parse(bytes: &[u8]) -> io::Result<Self> {
        let parse = || {
            let end = bytes.windows(4).position(|four| four == b"\r\n\r\n")?;
            let head = std::str::from_utf8(&bytes[..end]).ok()?;
            let status = head.strip_prefix("HTTP/1.")?.split_whitespace().nth(1)?;
            Some(Self {
                status: status.parse().ok()?,
                body: bytes[end + 4..].to_vec(),
            })
        };
        parse().ok_or_else(|| io::Error::other("it has ended without an answer in HTTP"))
    }

    /// The body of a success.
    pub fn into_success(self) -> io::Result<Vec<u8>> {
        match self.status {
            200 => Ok(self.body),
            status => Err(io::Error::other(format!(
                "it answered with status {status}"
            ))),
        }
    }
}

/// A request that was sent. Its response can be collected later.
#[derive(Debug)]
pub struct Pending {
    stream: UnixStream,
    received: Vec<u8>,
}

/// Sends a request, which is the method and the path. Fails at once if the server's backlog is full: it is stuck.
pub fn send(socket: &Path, request: &str, json: &str, within: Duration) -> io::Result<Pending> {
    let connecting = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    connecting.set_nonblocking(true)?;
    connecting.connect(&SockAddr::unix(socket)?)?;
    connecting.set_nonblocking(false)?;
    let mut stream = UnixStream::from(connecting);
    stream.set_write_timeout(Some(within))?;
    let text = format!(
        "{request} HTTP/1.0\r\nHost: control.socket\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{json}",
        json.len()
    );
    stream.write_all(text.as_bytes())?;
    Ok(Pending {
        stream,
        received: Vec::new(),
    })
}

/// Sends a request, and waits for the whole response.
pub fn ask(socket: &Path, request: &str, json: &str, within: Duration) -> Result<Response, String> {
    let response = send(socket, request, json, within).and_then(|mut sent| sent.receive(within));
    response
        .map_err(|error| format!("asking on {}: {error}", socket.display()))?
        .ok_or_else(|| format!("nothing within {:.1} s", within.as_secs_f64()))
}

impl Pending {
    /// The response, if it is complete within this time. With zero, only what has arrived is read.
    pub fn receive(&mut self, within: Duration) -> io::Result<Option<Response>> {
        let (began, mut part) = (Instant::now(), [0; 16 << 10]);
        while self.received.len() <= LONGEST {
            let left = within.saturating_sub(began.elapsed());
            self.stream.set_nonblocking(left.is_zero())?;
            self.stream
                .set_read_timeout(Some(left).filter(|left| !left.is_zero()))?;
            match self.stream.read(&mut part) {
                Ok(0) => return Response::parse(&self.received).map(Some),
                Ok(length) => self.received.extend(&part[..length]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    // The kernel counts a socket's time-out in ticks, so it may end early.
                    if left.is_zero() {
                        return Ok(None);
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::other(format!(
            "its answer is longer than {LONGEST} bytes"
        )))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    const SOON: Duration = Duration::from_millis(20);

    #[test]
    fn a_response_that_comes_late_and_in_parts_is_collected_whole() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("s");
        let listener = UnixListener::bind(&socket).unwrap();
        let mut sent = send(&socket, "POST /x", "{}", SOON).unwrap();
        let (mut server, mut request) = (listener.accept().unwrap().0, [0; 1024]);
        let length = server.read(&mut request).unwrap();
        assert!(request.starts_with(b"POST /x HTTP/1.0\r\n"));
        assert!(request[..length].ends_with(b"Content-Length: 2\r\n\r\n{}"));
        server.write_all(b"HTTP/1.0 200 OK\r\n\r\nfirst").unwrap();
        assert_eq!(sent.receive(SOON).unwrap(), None);
        server.write_all(b" last").unwrap();
        drop(server);
        let response = sent.receive(Duration::from_secs(60)).unwrap().unwrap();
        assert_eq!(response.into_success().unwrap(), b"first last");
    }

    #[test]
    fn a_server_that_accepts_nobody_is_not_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("s");
        let stuck = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
        stuck.bind(&SockAddr::unix(&socket).unwrap()).unwrap();
        stuck.listen(0).unwrap();
        assert!(
            ask(&socket, "GET /", "", SOON)
                .unwrap_err()
                .starts_with("nothing within")
        );
        assert!(
            ask(&socket, "GET /", "", SOON)
                .unwrap_err()
                .starts_with("asking on")
        );
    }

    #[test]
    fn only_a_whole_head_with_status_200_is_a_success() {
        for bytes in [
            "",
            "+OK 200\r\n\r\n",
            "HTTP/1.0 200 OK\r\n",
            "HTTP/1.1 503 No\r\n\r\n{}",
        ] {
            let body = Response::parse(bytes.as_bytes()).and_then(Response::into_success);
            assert!(body.is_err(), "{bytes:?}");
        }
    }
}
