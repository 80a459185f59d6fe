//! A connection to the agent of this node.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use two_node_ha_node::Paths;
use two_node_ha_protocol::control::{Request, Response};

use crate::wait;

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
    /// How long each answer may take.
    within: Option<Duration>,
}

impl Connection {
    /// Opens a connection on which each answer may take this long.
    pub fn open_within(
        paths: &Paths,
        request: &Request,
        within: Option<Duration>,
    ) -> Result<Self, Error> {
        Ok(Self {
            within,
            ..Self::open(paths, request)?
        })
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
            within: None,
        };
        connection.send(request).map_err(Error::Failed)?;
        Ok(connection)
    }

    /// Changes how long each answer may take.
    pub fn within(self, within: Duration) -> Self {
        Self {
            within: Some(within),
            ..self
        }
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
        let (mut line, deadline) = (Vec::new(), self.within.and_then(wait::deadline));
        // Not by `read_line`: the socket's time-out would begin anew with each signal, and with each part of the line.
        while !line.ends_with(b"\n") {
            let left = deadline.map(|_| wait::left(deadline));
            if left.is_some_and(|left| left.is_zero()) {
                return Err(
                    "the agent is running but does not answer; see `journalctl -u two-node-ha-k8s`"
                        .into(),
                );
            }
            let read = self
                .lines
                .get_ref()
                .set_read_timeout(left)
                .and_then(|()| self.lines.fill_buf()?.read_until(b'\n', &mut line));
            match read {
                Ok(0) if line.is_empty() => return Ok(None),
                Ok(0) => break,
                Ok(count) => self.lines.consume(count),
                Err(error)
                    if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
                Err(error) => return Err(format!("the agent's answer: {error}")),
            }
        }
        Response::read(&String::from_utf8_lossy(&line)).map(Some)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A signal ends a read as a part of a line does, and the next read begins.
    #[test]
    fn an_answer_that_never_ends_is_given_up_however_often_the_read_begins_anew() {
        let (here, mut agent) = UnixStream::pair().unwrap();
        let mut connection = Connection {
            lines: BufReader::new(here),
            within: Some(Duration::from_millis(300)),
        };
        agent.write_all(b"{\"response\":\"taken\"}\n").unwrap();
        assert_eq!(connection.next(), Ok(Some(Response::Taken)));
        std::thread::spawn(move || {
            for _ in 0..6000 {
                std::thread::sleep(Duration::from_millis(10));
                if agent.write_all(b" ").is_err() {
                    return;
                }
            }
            agent.write_all(b"\n").unwrap();
        });
        assert!(connection.next().unwrap_err().contains("does not answer"));
    }
}
