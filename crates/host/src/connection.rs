//! A connection to the agent of this node.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use two_node_ha_node::Paths;
use two_node_ha_protocol::control::{Request, Response};

/// Why there is no connection.
#[derive(Debug)]
pub enum Error {
    /// This user may not open the socket.
    Denied(String),
    Failed(String),
}

#[derive(Debug)]
pub struct Connection {
    lines: BufReader<UnixStream>,
}

impl Connection {
    /// Opens a connection on which each answer may take this long.
    pub fn open_within(
        paths: &Paths,
        request: &Request,
        within: Option<Duration>,
    ) -> Result<Self, Error> {
        let connection = Self::open(paths, request)?;
        if let Some(within) = within {
            connection.wait_at_most(within).map_err(Error::Failed)?;
        }
        Ok(connection)
    }

    /// Connects and sends the request.
    pub fn open(paths: &Paths, request: &Request) -> Result<Self, Error> {
        let path = paths.agent_socket();
        let stream = UnixStream::connect(&path).map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied => {
                Error::Denied(format!("{}: {error}; run this as root", path.display()))
            }
            _ => Error::Failed(format!(
                "the agent does not listen on {}: {error} (`systemctl status two-node-ha-k8s`); see \
                 two-node-ha-runbook(7), \"The agent does not answer\"",
                path.display()
            )),
        })?;
        let mut connection = Self {
            lines: BufReader::new(stream),
        };
        connection.send(request).map_err(Error::Failed)?;
        Ok(connection)
    }

    /// Limits the time that each answer may take from here on.
    pub fn wait_at_most(&self, within: Duration) -> Result<(), String> {
        let set = self.lines.get_ref().set_read_timeout(Some(within));
        set.map_err(|error| error.to_string())
    }

    /// Sends a further request.
    pub fn send(&mut self, request: &Request) -> Result<(), String> {
        let mut line = serde_json::to_vec(request).map_err(|error| error.to_string())?;
        line.push(b'\n');
        self.lines
            .get_mut()
            .write_all(&line)
            .map_err(|error| format!("asking the agent: {error}"))
    }

    /// The next answer; `None` when the agent has closed the connection.
    #[allow(clippy::should_implement_trait, reason = "it can fail")]
    pub fn next(&mut self) -> Result<Option<Response>, String> {
        let mut line = String::new();
        let read = self
            .lines
            .read_line(&mut line)
            .map_err(|error| match error.kind() {
                // A read timeout arrives as EAGAIN, whose text ("Resource temporarily unavailable") would mislead.
                ErrorKind::WouldBlock => {
                    "the agent is running but does not answer; see `journalctl -u two-node-ha-k8s`"
                        .into()
                }
                _ => format!("the agent's answer: {error}"),
            })?;
        if read == 0 {
            return Ok(None);
        }
        Response::read(&line).map(Some)
    }

    /// A second handle on the connection, on which another thread can send.
    pub fn writer(&self) -> Result<UnixStream, String> {
        self.lines
            .get_ref()
            .try_clone()
            .map_err(|error| error.to_string())
    }

    /// Reads the next answer. A closed connection or a refusal is an error.
    pub fn answer(&mut self) -> Result<Response, String> {
        match self.next()? {
            None => {
                Err("the agent ended without an answer; see `journalctl -u two-node-ha-k8s`".into())
            }
            Some(Response::Refused { reason }) => Err(reason),
            Some(response) => Ok(response),
        }
    }
}
