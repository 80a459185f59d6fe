//! The agent's standing connection to the peer: one login that carries many requests at a time.
//!
//! An open connection proves nothing, so a ping goes before each request. While that is unanswered, the request is not
//! sent, and may still take a new login. Once it is sent, it is never sent again.

use std::collections::BTreeMap;
use std::io::{BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use two_node_ha_protocol::peer::{Request, Response};

use super::{Client, Error, Ssh, complaint, read_answer};
use crate::keys::{KEY, KNOWN_HOSTS};
use crate::numbered;
use crate::numbered::{PING, locked};

/// After this part of `peer.connect_timeout` without an answer to a ping, a new login is tried beside the connection.
const PING_PART: u32 = 20;
/// The same for a peer that has been slow.
const SLOW_PING_PART: u32 = 2;
/// How long it is remembered that the peer was slow, or knew no numbered requests.
const MEMORY: Duration = Duration::from_secs(60);
/// A request that has been under way for longer may hang, so nobody else waits for its answer.
const LONGEST_SHARED: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Standing(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The one that has answered last, and a new one while that is silent.
    logins: Vec<Arc<Login>>,
    /// When a connection has last answered a ping late. A login would only slow such a peer further.
    slow_at: Option<Instant>,
    /// When something else than a numbered answer has last come, as from an agent of 0.5.0.
    unnumbered_at: Option<Instant>,
}

fn is_recent(moment: Option<Instant>) -> bool {
    moment.is_some_and(|moment| moment.elapsed() < MEMORY)
}

impl Standing {
    /// `None` if the request was not sent, and needs a login of its own.
    pub(super) fn ask(
        &self,
        client: &Client,
        (request, may_share): (&Request, bool),
        (deadline, within): (Instant, Duration),
    ) -> Result<Option<Response>, Error> {
        let Some(login) = self.reach_peer(client, deadline, within)? else {
            return Ok(None);
        };
        let line = serde_json::to_vec(request).map_err(|error| client.fail(error))?;
        let (listener, heard) = channel();
        login.send(line, may_share, (0, listener));
        let (_, heard) = client.wait(deadline, within, |left| heard.recv_timeout(left).ok())?;
        let (answer, why) = match heard {
            Heard::Answer(line) => (line, None),
            Heard::End(why) => (Vec::new(), why),
        };
        let answer = read_answer(&client.host, &client.user, &answer[..], |_, _| Ok(()))?;
        answer
            .map(Some)
            .ok_or_else(|| client.fail(why.as_deref().unwrap_or("the connection has ended")))
    }

    /// Returns the first connection that answers a ping, and gives up the other one.
    fn reach_peer(
        &self,
        client: &Client,
        deadline: Instant,
        within: Duration,
    ) -> Result<Option<Arc<Login>>, Error> {
        let (began, (listener, heard)) = (Instant::now(), channel());
        // Each with whether it had ever answered.
        let mut pinged: Vec<(Arc<Login>, bool)> = Vec::new();
        let mut failure = None;
        client.wait(deadline, within, |left| {
            let is_over = began.elapsed() >= client.connect_timeout;
            if let Some(why) = failure.take_if(|_| is_over) {
                return Some(Err(why));
            }
            let logins = match locked(&self.0).list_logins(client) {
                Ok(logins) if !logins.is_empty() => logins,
                none => return Some(none.map(|_| None)),
            };
            for login in logins {
                if !pinged.iter().any(|(known, _)| Arc::ptr_eq(known, &login)) {
                    let was_open = login.has_answered();
                    login.send(PING.into(), false, (pinged.len(), listener.clone()));
                    pinged.push((login, was_open));
                }
            }
            let (index, heard) = heard.recv_timeout(left).ok()?;
            let ((login, was_open), mut state) = (&pinged[index], locked(&self.0));
            match heard {
                Heard::Answer(_) => {
                    if *was_open && began.elapsed() > client.connect_timeout / PING_PART {
                        state.slow_at = Some(Instant::now());
                    }
                    state.logins = vec![Arc::clone(login)];
                    return Some(Ok(Some(Arc::clone(login))));
                }
                // The peer has booted, restarted its agent, or withdrawn the key.
                Heard::End(_) if *was_open => {}
                Heard::End(None) => state.unnumbered_at = Some(Instant::now()),
                Heard::End(Some(why)) if login.began >= began => {
                    return Some(Err(client.fail(why)));
                }
                // That login is older than this request, which gets the rest of its own time for another one.
                Heard::End(Some(why)) => failure = Some(client.fail(why)),
            }
            None
        })?
    }
}

impl State {
    /// Logs in if no connection is likely to answer. The list is empty if the peer knows no numbered requests.
    fn list_logins(&mut self, client: &Client) -> Result<Vec<Arc<Login>>, Error> {
        if is_recent(self.unnumbered_at) {
            return Ok(Vec::new());
        }
        let keys = identify_keys(client);
        self.logins
            .retain(|login| login.keys == keys && locked(&login.calls).end.is_none());
        let patience = match is_recent(self.slow_at) {
            true => client.connect_timeout / SLOW_PING_PART,
            false => client.connect_timeout / PING_PART,
        };
        let is_silent = |login: &Arc<Login>| login.has_answered() && login.is_silent_for(patience);
        if self.logins.len() < 2 && self.logins.iter().all(is_silent) {
            self.logins.push(Arc::new(Login::start(client, keys)?));
        }
        Ok(self.logins.clone())
    }
}

/// Changes when this node's key, or the peer's pinned one, is replaced.
type KeyFiles = [Option<(u64, i64, i64)>; 2];

fn identify_keys(client: &Client) -> KeyFiles {
    [KEY, KNOWN_HOSTS].map(|name| {
        let file = client.key.with_file_name(name).metadata().ok()?;
        Some((file.ino(), file.ctime(), file.ctime_nsec()))
    })
}

#[derive(Debug, Clone)]
enum Heard {
    Answer(Vec<u8>),
    /// With ssh's complaint.
    End(Option<String>),
}

/// Who waits for an answer, and the number by which that one knows the login.
type Listener = (usize, Sender<(usize, Heard)>);

/// One process of ssh. It ends when it is dropped.
#[derive(Debug)]
struct Login {
    began: Instant,
    keys: KeyFiles,
    /// To the thread that writes, so that no caller waits for a full pipe.
    lines: Sender<(u64, Vec<u8>)>,
    calls: Arc<Mutex<Calls>>,
}

#[derive(Debug, Default)]
struct Calls {
    ssh: Option<Ssh>,
    last_number: u64,
    /// A request stays here until its answer comes, also if its caller has given up.
    unanswered: BTreeMap<u64, Call>,
    has_answered: bool,
    end: Option<Heard>,
}

#[derive(Debug)]
struct Call {
    line: Vec<u8>,
    sent: Instant,
    listeners: Vec<Listener>,
}

impl Call {
    fn tell(self, heard: &Heard) {
        for (index, listener) in self.listeners {
            let _ = listener.send((index, heard.clone()));
        }
    }
}

impl Login {
    fn start(client: &Client, keys: KeyFiles) -> Result<Self, Error> {
        let mut ssh = client.start_ssh()?;
        let pipes = ssh.0.stdin.take().zip(ssh.0.stdout.take());
        let (mut stdin, stdout) = pipes.ok_or_else(|| client.fail("it has no pipes"))?;
        let stderr = ssh.0.stderr.take();
        let (lines, outgoing) = channel::<(u64, Vec<u8>)>();
        let calls = Arc::new(Mutex::new(Calls {
            ssh: Some(ssh),
            ..Calls::default()
        }));
        let login = Self {
            began: Instant::now(),
            keys,
            lines,
            calls: Arc::clone(&calls),
        };
        let write = move || {
            // A broken pipe means that ssh has exited, which the other thread reports.
            let _ = (outgoing.iter())
                .try_for_each(|(number, line)| stdin.write_all(&numbered::encode(number, &line)));
        };
        let read = move || {
            let mut stdout = BufReader::new(stdout);
            let end = Heard::End(loop {
                match numbered::read(&mut stdout) {
                    Ok(Some((number, line))) => {
                        let mut calls = locked(&calls);
                        calls.has_answered = true;
                        if let Some(call) = calls.unanswered.remove(&number) {
                            call.tell(&Heard::Answer(line));
                        }
                    }
                    Ok(None) => break complaint(stderr),
                    Err(_) => break None,
                }
            });
            let mut calls = locked(&calls);
            for call in std::mem::take(&mut calls.unanswered).into_values() {
                call.tell(&end);
            }
            (calls.ssh, calls.end) = (None, Some(end));
        };
        let named = |name: &str| thread::Builder::new().name(name.into());
        (named("to-peer").spawn(write))
            .and_then(|_| named("from-peer").spawn(read))
            .map_err(|error| client.fail(error))?;
        Ok(login)
    }

    /// With `may_share`, the listener gets the answer to the same line if that is under way.
    fn send(&self, line: Vec<u8>, may_share: bool, listener: Listener) {
        let mut calls = locked(&self.calls);
        if let Some(end) = &calls.end {
            let _ = listener.1.send((listener.0, end.clone()));
            return;
        }
        let is_same = |call: &&mut Call| call.line == line && call.sent.elapsed() < LONGEST_SHARED;
        let same = calls.unanswered.values_mut().rfind(is_same);
        if let Some(call) = same.filter(|_| may_share) {
            return call.listeners.push(listener);
        }
        calls.last_number += 1;
        let number = calls.last_number;
        let _ = self.lines.send((number, line.clone()));
        let call = Call {
            line,
            sent: Instant::now(),
            listeners: vec![listener],
        };
        calls.unanswered.insert(number, call);
    }

    fn has_answered(&self) -> bool {
        locked(&self.calls).has_answered
    }

    fn is_silent_for(&self, time: Duration) -> bool {
        let is_overdue = |call: &Call| call.line == PING && call.sent.elapsed() > time;
        locked(&self.calls).unanswered.values().any(is_overdue)
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        locked(&self.calls).ssh = None;
    }
}
