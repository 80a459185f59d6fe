//! Serves the peer's standing connections. Each request has a thread, so that a slow one delays no other.

use std::io::{self, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fd::OwnedFd;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::retry_on_intr;
use rustix::net::{RecvFlags, recv};
use two_node_ha_config::PEER_HOME;
use two_node_ha_node::Paths;
use two_node_ha_protocol::peer::{Request, Response};

use super::numbered::{self, PING, locked};
use super::server::{self, Agent};

/// A peer has two at most. Those of a peer that has lost its power look open for hours.
pub(super) const MOST_SESSIONS: usize = 4;
/// The limit of the requests that are under way on one connection.
pub(super) const MOST_REQUESTS: usize = 32;

/// The standing connections, from the one that has been silent longest.
#[derive(Debug, Default)]
pub struct Sessions(Mutex<Vec<Weak<UnixStream>>>);

impl Sessions {
    /// Serves a connection of either kind, and calls `note_request` at each numbered request. A standing one ends once a key
    /// is withdrawn that it may have logged in with.
    pub fn serve(
        &self,
        stream: UnixStream,
        agent: &(dyn Agent + Sync),
        paths: &Paths,
        note_request: impl Fn(),
    ) -> io::Result<()> {
        let directory = paths.at(Path::new(PEER_HOME)).join(".ssh");
        let read_keys = || std::fs::read_to_string(directory.join("authorized_keys"));
        let admitted = read_keys().unwrap_or_default();
        let is_admitted = || {
            let now = read_keys().unwrap_or_default();
            admitted.lines().all(|key| now.lines().any(|is| is == key))
        };
        // A peer that connects and sends nothing, or half a line, must not hold a thread forever.
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.set_write_timeout(Some(Duration::from_secs(60)))?;
        let mut first = [0];
        retry_on_intr(|| recv(&stream, &mut first, RecvFlags::PEEK))?;
        if !first[0].is_ascii_digit() {
            return server::serve(stream, agent);
        }
        // Without it, the connection ends at its next line.
        let changes = watch_directory(&directory).ok();
        let stream = Arc::new(stream);
        let (mut lines, out) = (BufReader::new(&*stream), Mutex::new(&*stream));
        let send = &|number, message: &[u8]| {
            let mut out = locked(&out);
            if out.write_all(&numbered::encode(number, message)).is_err() {
                let _ = out.shutdown(Shutdown::Both);
            }
        };
        let respond = &|number, response: Response| {
            send(number, &serde_json::to_vec(&response).unwrap_or_default());
        };
        let refuse = |reason| Response::Refused { reason };
        thread::scope(|scope| {
            let mut running: Vec<thread::ScopedJoinHandle<'_, ()>> = Vec::new();
            let mut has_line = true;
            while is_admitted() {
                if has_line {
                    let Some((number, line)) = numbered::read(&mut lines)? else {
                        break;
                    };
                    self.note_use(&stream);
                    running.retain(|thread| !thread.is_finished());
                    if line == PING {
                        send(number, PING);
                    } else if running.len() >= MOST_REQUESTS {
                        let why = format!("{MOST_REQUESTS} requests are under way already");
                        respond(number, refuse(why));
                    } else {
                        note_request();
                        running.push(thread::Builder::new().spawn_scoped(scope, move || {
                            let request = Request::read(&String::from_utf8_lossy(&line));
                            respond(number, request.map_or_else(refuse, |it| agent.answer(it)));
                        })?);
                    }
                }
                has_line = !lines.buffer().is_empty() || await_line(&stream, changes.as_ref())?;
            }
            Ok(())
        })
    }

    fn note_use(&self, stream: &Arc<UnixStream>) {
        let (mut all, this) = (locked(&self.0), Arc::downgrade(stream));
        all.retain(|other| other.strong_count() > 0 && !other.ptr_eq(&this));
        all.push(this);
        let oldest = (all.len() > MOST_SESSIONS).then(|| all.remove(0));
        if let Some(oldest) = oldest.as_ref().and_then(Weak::upgrade) {
            let _ = oldest.shutdown(Shutdown::Read);
        }
    }
}

fn watch_directory(directory: &Path) -> io::Result<OwnedFd> {
    let changes = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
    let events = WatchFlags::MOVE | WatchFlags::CLOSE_WRITE | WatchFlags::DELETE;
    inotify::add_watch(&changes, directory, events)?;
    Ok(changes)
}

/// Sleeps until the stream can be read, or until a change comes. Returns whether it can be read.
fn await_line(stream: &UnixStream, changes: Option<&OwnedFd>) -> io::Result<bool> {
    let mut awaited = vec![PollFd::new(stream, PollFlags::IN)];
    awaited.extend(changes.map(|changes| PollFd::new(changes, PollFlags::IN)));
    retry_on_intr(|| poll(&mut awaited, None))?;
    if let Some(changes) = changes {
        let _ = rustix::io::read(changes, &mut [0; 4096]);
    }
    Ok(!awaited[0].revents().is_empty())
}
