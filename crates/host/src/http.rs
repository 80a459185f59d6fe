//! HTTP over a Unix socket, for snapd and k8sd.

use std::io;
use std::path::Path;
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper::Request;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::socket;

/// The longest response that is accepted, in bytes.
const LONGEST: usize = 16 << 20;

#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
}

impl Response {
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
    runtime: Runtime,
    response: JoinHandle<io::Result<Response>>,
}

/// Begins a request, which is the method and the path. Fails at once if the server's backlog is full: it is stuck.
pub fn send(socket: &Path, request: &str, json: &str) -> io::Result<Pending> {
    let (method, path) = request.split_once(' ').unwrap_or(("GET", request));
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "control.socket")
        .header("content-type", "application/json")
        .body(json.to_owned())
        .map_err(io::Error::other)?;
    let runtime = socket::runtime().map_err(io::Error::other)?;
    let stream = runtime.block_on(UnixStream::connect(socket))?;
    let response =
        runtime.spawn(async { exchange(stream, request).await.map_err(io::Error::other) });
    Ok(Pending { runtime, response })
}

async fn exchange(
    stream: UnixStream,
    request: Request<String>,
) -> Result<Response, Box<dyn std::error::Error + Send + Sync>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    Ok(Response {
        status: head.status.as_u16(),
        body: Limited::new(body, LONGEST)
            .collect()
            .await?
            .to_bytes()
            .into(),
    })
}

/// Sends a request, and waits for the whole response.
pub fn ask(socket: &Path, request: &str, json: &str, within: Duration) -> Result<Response, String> {
    let response = send(socket, request, json).and_then(|mut sent| sent.receive(within));
    response
        .map_err(|error| format!("asking on {}: {error}", socket.display()))?
        .ok_or_else(|| format!("nothing within {:.1} s", within.as_secs_f64()))
}

impl Pending {
    /// The response, if it is complete within this time. The exchange goes on only during these calls.
    pub fn receive(&mut self, within: Duration) -> io::Result<Option<Response>> {
        let ended = self.runtime.block_on(async {
            // What has arrived is read, however short the time is.
            let late = async {
                tokio::time::sleep(within).await;
                tokio::task::yield_now().await;
            };
            tokio::select! {
                biased;
                ended = &mut self.response => Some(ended),
                () = late => None,
            }
        });
        ended.transpose()?.transpose()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::os::unix::net::UnixListener;

    use socket2::{Domain, SockAddr, Socket, Type};

    use super::*;

    const SOON: Duration = Duration::from_millis(20);

    #[test]
    fn a_response_that_comes_late_and_in_parts_is_collected_whole() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("s");
        let listener = UnixListener::bind(&socket).unwrap();
        let mut sent = send(&socket, "POST /x", "{}").unwrap();
        assert_eq!(sent.receive(SOON).unwrap(), None);
        let (mut server, mut request) = (listener.accept().unwrap().0, [0; 1024]);
        let length = server.read(&mut request).unwrap();
        assert!(request.starts_with(b"POST /x HTTP/1.1\r\n"));
        assert!(request[..length].ends_with(b"content-length: 2\r\n\r\n{}"));
        server.write_all(b"HTTP/1.0 200 OK\r\n\r\nfirst").unwrap();
        assert_eq!(sent.receive(SOON).unwrap(), None);
        server.write_all(b" last").unwrap();
        drop(server);
        let response = sent.receive(Duration::ZERO).unwrap().unwrap();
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
}
