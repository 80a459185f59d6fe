//! The state machine of the failover unit's process. It does no I/O; the caller passes in messages and the time.
//!
//! On a stop, the process first asks the agent to release the volume, because the agent does so cleanly. If the agent
//! hangs or misbehaves, the process releases the volume itself: after [`SILENT`] without a progress report, or after
//! [`RELEASE`] in total.

use std::time::{Duration, Instant};

use two_node_ha_config::times;
use two_node_ha_protocol::control::Response;

/// How long the agent may be unreachable before the unit of a working voter fails. The voter keeps running without the
/// agent, whereas failing the unit interrupts the datastore, so this exceeds the start timeout of the agent's unit. An
/// agent restart has taken 16 s on a busy node.
pub const AGENT_GRACE: Duration = Duration::from_secs(120);
/// Grace period for an absent agent during a start. Only the agent can make this node the voter, and the datastore is
/// down until then.
pub const AGENT_GRACE_AT_START: Duration = Duration::from_secs(15);
/// Grace period for an absent agent during a stop. A stop is cleaner with the agent, but also works without it.
pub const AGENT_GRACE_AT_STOP: Duration = times::AGENT_GONE_AT_STOP;
/// How often the process tries to connect to a missing agent.
pub const RECONNECT: Duration = Duration::from_millis(250);
/// How long a stop waits for a message of the agent.
pub const SILENT: Duration = times::AGENT_SILENT;
/// How long a stop waits for the agent altogether.
pub const RELEASE: Duration = times::AGENT_RELEASE;

/// A message for the process.
#[derive(Debug)]
pub enum Message {
    /// systemd asks for the stop.
    Stop,
    /// The agent is connected, and has been sent the request.
    Connected,
    /// The agent has answered.
    Answer(Response),
    /// The agent is unreachable, has closed the connection, or has sent an invalid message.
    Lost(String),
}

/// An action for the process.
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Connect to the agent, and send this request.
    Connect(Wanted),
    /// Send the release on the open connection.
    Release,
    /// Drop the lock on the voter role, so that no database can start any more.
    GiveUp,
    /// Report progress to systemd.
    Progress(String),
    /// Report to systemd that the voter works.
    Working,
    /// Log a warning.
    Warn(String),
    /// End the process.
    End(End),
}

/// What the agent is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// To be the voter.
    Hold,
    /// To leave the volume.
    Release,
}

/// The result of the process.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// The agent has left the volume, cleanly.
    Released,
    /// The agent has not left the volume in time.
    WithoutTheAgent(String),
    /// The voter does not work, or has no agent.
    Failed(String),
}

/// The state machine of the failover unit's process.
#[derive(Debug)]
pub struct Hold {
    connected: bool,
    /// Whether the voter has been confirmed as working. From then on the voter can run without an agent.
    working: bool,
    /// When to connect again, and since when the agent is away.
    again: Option<Instant>,
    away_since: Option<Instant>,
    /// When the stop has begun, and when the agent has last answered since.
    stopping: Option<(Instant, Instant)>,
}

impl Hold {
    /// Creates the disconnected state. The caller begins with an [`Action::Connect`] that requests a hold.
    pub fn new() -> Self {
        Self {
            connected: false,
            working: false,
            again: None,
            away_since: None,
            stopping: None,
        }
    }

    fn wanted(&self) -> Wanted {
        match self.stopping {
            None => Wanted::Hold,
            Some(_) => Wanted::Release,
        }
    }

    /// The actions after a message.
    pub fn receive(&mut self, message: Message, now: Instant) -> Vec<Action> {
        match message {
            Message::Stop if self.stopping.is_some() => Vec::new(),
            Message::Stop => {
                self.stopping = Some((now, now));
                // If the agent is already unreachable, restart its grace period now.
                self.away_since = self.away_since.map(|_| now);
                let mut then = vec![Action::GiveUp];
                if self.connected {
                    then.push(Action::Release);
                }
                then
            }
            Message::Connected => {
                self.connected = true;
                match self.stopping {
                    None => {
                        self.away_since = None;
                        Vec::new()
                    }
                    // The new connection may still have asked for a hold, so a release has to follow. The timer for a
                    // missing agent keeps running: an agent that accepts connections but never answers must time out.
                    Some(_) => vec![Action::Release],
                }
            }
            Message::Answer(response) => self.answer(response, now),
            Message::Lost(why) => {
                let was = std::mem::replace(&mut self.connected, false);
                let since = *self.away_since.get_or_insert(now);
                if let Some(end) = self.without(since, &why, now) {
                    return vec![Action::End(end)];
                }
                self.again = Some(now + RECONNECT);
                match (was, self.stopping) {
                    (false, _) => Vec::new(),
                    (true, None) if self.working => vec![Action::Warn(format!(
                        "{why}. The voter continues without it for {} s, then Pacemaker restarts it. If the agent \
                         is not back by itself: `systemctl status two-node-ha-k8s`; see two-node-ha-runbook(7), \
                         \"The agent does not answer\"",
                        AGENT_GRACE.as_secs()
                    ))],
                    (true, _) => vec![Action::Warn(format!(
                        "{why}; waiting for the agent to come back"
                    ))],
                }
            }
        }
    }

    fn answer(&mut self, response: Response, now: Instant) -> Vec<Action> {
        match (response, &mut self.stopping) {
            (Response::Progress { text }, stopping) => {
                if let Some((_, last)) = stopping {
                    *last = now;
                    self.away_since = None;
                }
                vec![Action::Progress(text)]
            }
            (Response::Working, None) => {
                self.working = true;
                vec![Action::Working]
            }
            (Response::Released, Some(_)) => vec![Action::End(End::Released)],
            (Response::Released, None) => vec![Action::End(End::Failed(
                "the agent has left the volume without being asked to".into(),
            ))],
            (Response::Unhealthy { reason } | Response::Refused { reason }, None) => {
                vec![Action::End(End::Failed(reason))]
            }
            // These answers do not matter during a stop.
            (Response::Working | Response::Unhealthy { .. }, Some(_)) => Vec::new(),
            (Response::Refused { reason }, Some(_)) => {
                vec![Action::End(End::WithoutTheAgent(format!(
                    "the agent refuses to leave the volume: {reason}"
                )))]
            }
            (
                Response::Status(_)
                | Response::Plan { .. }
                | Response::Side(_)
                | Response::Claims { .. }
                | Response::Taken
                | Response::PeerAnswered { .. }
                | Response::PeerSilent { .. },
                _,
            ) => Vec::new(),
        }
    }

    /// Returns the result to exit with if the agent has been absent for too long.
    fn without(&self, since: Instant, why: &str, now: Instant) -> Option<End> {
        let (grace, end): (_, fn(String) -> End) = match self.stopping {
            Some(_) => (AGENT_GRACE_AT_STOP, End::WithoutTheAgent),
            None if self.working => (AGENT_GRACE, End::Failed),
            None => (AGENT_GRACE_AT_START, End::Failed),
        };
        (now.duration_since(since) > grace).then(|| end(why.to_owned()))
    }

    /// When to call [`Hold::tick`], if no message comes until then.
    pub fn due(&self) -> Option<Instant> {
        let stop = self
            .stopping
            .map(|(since, last)| (since + RELEASE).min(last + SILENT));
        [self.again, stop].into_iter().flatten().min()
    }

    /// Returns the actions that are due at `now`.
    pub fn tick(&mut self, now: Instant) -> Vec<Action> {
        if let Some((since, last)) = self.stopping {
            let gave_up = if now >= since + RELEASE {
                Some(format!(
                    "the agent has not left the volume within {} s",
                    RELEASE.as_secs()
                ))
            } else if now >= last + SILENT {
                Some(format!(
                    "the agent has been silent for {} s",
                    SILENT.as_secs()
                ))
            } else {
                None
            };
            if let Some(why) = gave_up {
                return vec![Action::End(End::WithoutTheAgent(why))];
            }
        }
        if self.again.is_some_and(|at| at <= now) {
            self.again = None;
            return vec![Action::Connect(self.wanted())];
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets the time pass until the end. Returns the end, and how long it took.
    fn until_the_end(
        hold: &mut Hold,
        from: Instant,
        mut answer: impl FnMut(&Action, Instant) -> Vec<Message>,
    ) -> (End, Duration) {
        let mut now = from;
        for _ in 0..1000 {
            now = hold.due().expect("nothing would ever end it").max(now);
            let mut then = hold.tick(now);
            while !then.is_empty() {
                let next = then.remove(0);
                if let Action::End(end) = next {
                    return (end, now - from);
                }
                for message in answer(&next, now) {
                    then.extend(hold.receive(message, now));
                }
            }
        }
        panic!("it does not end");
    }

    fn connected() -> (Hold, Instant) {
        let now = Instant::now();
        let mut hold = Hold::new();
        assert_eq!(hold.receive(Message::Connected, now), []);
        assert_eq!(
            hold.receive(Message::Answer(Response::Working), now),
            [Action::Working]
        );
        assert_eq!(hold.due(), None);
        (hold, now)
    }

    fn progress() -> Message {
        Message::Answer(Response::Progress { text: "x".into() })
    }

    #[test]
    fn a_clean_release_ends_at_once() {
        let (mut hold, now) = connected();
        assert_eq!(
            hold.receive(Message::Stop, now),
            [Action::GiveUp, Action::Release]
        );
        assert_eq!(hold.receive(Message::Stop, now), []);
        assert_eq!(
            hold.receive(Message::Answer(Response::Released), now),
            [Action::End(End::Released)]
        );
    }

    #[test]
    fn an_agent_that_hangs_does_not_keep_the_stop() {
        let (mut hold, now) = connected();
        hold.receive(Message::Stop, now);
        let (end, took) = until_the_end(&mut hold, now, |_, _| Vec::new());
        assert!(matches!(end, End::WithoutTheAgent(_)), "{end:?}");
        assert_eq!(took, SILENT);
    }

    #[test]
    fn an_agent_that_is_at_work_for_ever_does_not_keep_the_stop() {
        let (mut hold, now) = connected();
        hold.receive(Message::Stop, now);
        let mut at = now;
        let end = loop {
            at += Duration::from_secs(2);
            if let [Action::End(end)] = &hold.tick(at)[..] {
                break format!("{end:?}");
            }
            hold.receive(progress(), at);
        };
        assert!(end.contains("WithoutTheAgent"), "{end}");
        assert!(at - now <= RELEASE + Duration::from_secs(2));
    }

    #[test]
    fn an_agent_that_fails_refuses_or_talks_nonsense_does_not_keep_the_stop() {
        let (mut hold, now) = connected();
        hold.receive(Message::Stop, now);
        let unhealthy = Response::Unhealthy { reason: "x".into() };
        assert_eq!(hold.receive(Message::Answer(unhealthy), now), []);
        let refused = Response::Refused { reason: "x".into() };
        let then = hold.receive(Message::Answer(refused), now);
        assert!(matches!(then[..], [Action::End(End::WithoutTheAgent(_))]));

        // Each connection ends with nonsense.
        let (mut hold, now) = connected();
        hold.receive(Message::Stop, now);
        hold.receive(Message::Lost("nonsense".into()), now);
        let (end, took) = until_the_end(&mut hold, now, |next, _| match next {
            Action::Connect(Wanted::Release) => {
                vec![Message::Connected, Message::Lost("nonsense".into())]
            }
            Action::Release | Action::Warn(_) => Vec::new(),
            other => panic!("{other:?}"),
        });
        assert!(matches!(end, End::WithoutTheAgent(_)), "{end:?}");
        assert!(took < AGENT_GRACE_AT_STOP * 2, "{took:?}");
    }

    #[test]
    fn a_stop_without_an_agent_waits_for_it_for_a_moment_only() {
        let now = Instant::now();
        let mut hold = Hold::new();
        hold.receive(Message::Lost("nobody there".into()), now);
        let later = now + Duration::from_secs(10);
        assert_eq!(hold.receive(Message::Stop, later), [Action::GiveUp]);
        let (end, took) = until_the_end(&mut hold, later, |next, _| {
            assert_eq!(*next, Action::Connect(Wanted::Release));
            vec![Message::Lost("nobody there".into())]
        });
        assert_eq!(end, End::WithoutTheAgent("nobody there".into()));
        assert!(took > AGENT_GRACE_AT_STOP && took < AGENT_GRACE_AT_STOP * 2);
    }

    #[test]
    fn a_hold_outlives_a_restart_of_the_agent_and_not_its_end() {
        let (mut hold, now) = connected();
        let then = hold.receive(Message::Lost("gone".into()), now);
        assert!(matches!(then[..], [Action::Warn(_)]), "{then:?}");
        let mut tries = 0;
        let (end, took) = until_the_end(&mut hold, now, |next, _| {
            assert_eq!(*next, Action::Connect(Wanted::Hold));
            tries += 1;
            vec![Message::Lost("gone".into())]
        });
        assert_eq!(end, End::Failed("gone".into()));
        assert!(took > AGENT_GRACE && tries > 10);

        let (mut hold, now) = connected();
        hold.receive(Message::Lost("gone".into()), now);
        assert_eq!(hold.tick(now + RECONNECT), [Action::Connect(Wanted::Hold)]);
        assert_eq!(hold.receive(Message::Connected, now + RECONNECT), []);
        assert_eq!(hold.due(), None);
    }

    #[test]
    fn a_voter_is_not_given_up_while_the_agents_unit_may_still_be_starting() {
        let unit = include_str!("../../../../units/two-node-ha-k8s.service");
        let seconds = |key: &str| -> u64 {
            let value = unit.lines().find_map(|line| line.strip_prefix(key));
            value.unwrap().trim_end_matches('s').parse().unwrap()
        };
        let starts = seconds("RestartSec=") + seconds("TimeoutStartSec=");
        let (mut hold, now) = connected();
        hold.receive(Message::Lost("gone".into()), now);
        let then = hold.receive(
            Message::Lost("not yet".into()),
            now + Duration::from_secs(starts),
        );
        assert_eq!(then, []);
    }

    #[test]
    fn a_start_without_an_agent_fails_soon() {
        let now = Instant::now();
        let mut hold = Hold::new();
        hold.receive(Message::Lost("nobody there".into()), now);
        let (end, took) = until_the_end(&mut hold, now, |_, _| {
            vec![Message::Lost("nobody there".into())]
        });
        assert_eq!(end, End::Failed("nobody there".into()));
        assert!(took > AGENT_GRACE_AT_START && took < AGENT_GRACE_AT_START * 2);
    }

    #[test]
    fn a_stop_that_comes_while_it_connects_is_sent_on() {
        let now = Instant::now();
        let mut hold = Hold::new();
        assert_eq!(hold.receive(Message::Stop, now), [Action::GiveUp]);
        assert_eq!(hold.receive(Message::Connected, now), [Action::Release]);
    }

    #[test]
    fn an_unhealthy_voter_is_a_failure() {
        let (mut hold, now) = connected();
        let unhealthy = Response::Unhealthy { reason: "x".into() };
        assert_eq!(
            hold.receive(Message::Answer(unhealthy), now),
            [Action::End(End::Failed("x".into()))]
        );
    }
}
