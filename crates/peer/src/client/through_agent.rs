//! Passes a command's request to the agent of its node, which has the standing connection.

use std::time::{Duration, Instant};

use two_node_ha_host::connection::Connection;
use two_node_ha_host::wait;
use two_node_ha_node::Paths;
use two_node_ha_protocol::control::{self, PeerQuestion};
use two_node_ha_protocol::peer::{Request, Response};

use super::{Client, Error, Peer};

/// How long the agent may take to show that it runs.
const CONSENT_TIME: Duration = Duration::from_secs(1);

impl Client {
    /// What a command says first to its agent.
    pub fn offer(
        &self,
        (request, may_share): (&Request, bool),
        within: Duration,
    ) -> control::Request {
        control::Request::AskPeer(Box::new(PeerQuestion {
            ssh_arguments: self.arguments.clone(),
            request: request.clone(),
            may_share,
            within,
        }))
    }

    /// The command's end. `None` if the request needs a login of its own.
    pub(super) fn ask_through_agent(
        &self,
        paths: &Paths,
        (request, may_share): (&Request, bool),
        (deadline, within): (Instant, Duration),
    ) -> Result<Option<Response>, Error> {
        let offer = self.offer((request, may_share), within);
        let consent_time = Some(CONSENT_TIME.min(within / 3));
        let Ok(mut agent) = Connection::open_within(paths, &offer, consent_time) else {
            return Ok(None);
        };
        if agent.answer() != Ok(control::Response::Taken)
            || agent.send(&control::Request::Proceed).is_err()
        {
            return Ok(None);
        }
        let slow = Error::Slow {
            host: self.host.clone(),
            within,
        };
        match agent.within(wait::left(Some(deadline))).answer() {
            Ok(control::Response::PeerAnswered { answer }) => Ok(Some(*answer)),
            Ok(control::Response::PeerSilent { complaint }) => {
                Err(complaint.map_or(slow, |complaint| self.fail(complaint)))
            }
            _ if Instant::now() >= deadline => Err(slow),
            _ if matches!(request, Request::Status { .. }) => Ok(None),
            _ => Err(self.fail("this node's agent has ended before the answer came")),
        }
    }

    /// The agent's end. `consent` tells the command that the agent runs, and returns whether the command still waits: if
    /// not, it has logged in itself.
    pub fn ask_for_command(
        &self,
        question: &PeerQuestion,
        consent: impl FnOnce() -> bool,
    ) -> Result<control::Response, String> {
        if question.ssh_arguments != self.arguments {
            return Err("the agent reaches the peer with other settings".into());
        }
        if !consent() {
            return Err("the request was withdrawn".into());
        }
        let answer = match question.may_share {
            true => self.ask_or_share(&question.request, question.within),
            false => self.ask(&question.request, question.within),
        };
        let complaint = match answer {
            Ok(answer) => {
                let answer = Box::new(answer);
                return Ok(control::Response::PeerAnswered { answer });
            }
            Err(Error::Slow { .. }) => None,
            Err(Error::Ssh { complaint, .. }) => Some(complaint),
            Err(other) => Some(other.to_string()),
        };
        Ok(control::Response::PeerSilent { complaint })
    }
}
