//! The agent's two sockets: one for root on this node, one for the peer's forced command.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use two_node_ha_command::System;
use two_node_ha_host::store::Record;
use two_node_ha_peer::server;
use two_node_ha_planner::Database;
use two_node_ha_planner::images::Digest;
use two_node_ha_planner::machine::{Input, may_stop_for};
use two_node_ha_planner::record::{Epoch, StrayEntries};
use two_node_ha_protocol::control::{Request, Response};
use two_node_ha_protocol::peer::{LONGEST_LINE, Request as PeerRequest, Response as PeerResponse};
use two_node_ha_protocol::storage::ClaimsOrder;

use super::Message;
use super::instance_lock::InstanceLock;
use super::shared::{Shared, write_line};

/// The group whose members may forward the peer's requests.
const PEER_GROUP: &str = "two-node-ha";
/// Limit on concurrent connections from the peer. It needs only a few: the standing one, transfers, and commands
/// while its agent does not run. Each connection costs a thread with 8 MiB of address space, and up to 1 MiB of buffer.
const MAX_PEER_CONNECTIONS: usize = 16;
/// Limit of the connections by root on this node. Each `status --watch` stays connected, and the failover unit must
/// always get a slot, so the limit is far above what anybody has open.
const MAX_CONTROL_CONNECTIONS: usize = 256;
/// How long the loop may take to stop the databases for the peer.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// Opens both sockets and serves them from threads. An existing socket is replaced: it belongs to an earlier agent, and
/// no other agent runs.
pub fn start(shared: &Arc<Shared>, _lock: &InstanceLock) -> Result<(), String> {
    let control = listen(&shared.paths.agent_socket(), 0o600, None)?;
    let group = nix::unistd::Group::from_name(PEER_GROUP).ok().flatten();
    if group.is_none() {
        tracing::warn!(
            "there is no group {PEER_GROUP}: only root can connect on behalf of the peer"
        );
    }
    let peer = listen(
        &shared.paths.peer_socket(),
        0o660,
        group.map(|group| group.gid.as_raw()),
    )?;
    let (most, for_control) = (MAX_CONTROL_CONNECTIONS, Arc::clone(shared));
    accept(("control", most), control, for_control, control_connection)?;
    accept(
        ("peer", MAX_PEER_CONNECTIONS),
        peer,
        Arc::clone(shared),
        |stream, shared| {
            // Any request shows that the peer is alive: this socket carries only what comes from the peer's machine.
            let note_request = || shared.send(Input::PeerAlive.into());
            note_request();
            let served = (shared.sessions).serve(stream, &*shared, &shared.paths, note_request);
            if let Err(error) = served {
                tracing::debug!(%error, "a connection of the peer ended early");
            }
        },
    )
}

fn listen(path: &Path, mode: u32, group: Option<u32>) -> Result<UnixListener, String> {
    let bind = || -> io::Result<UnixListener> {
        // The socket is bound under another name, so that nobody connects before its mode is set. Renaming it replaces
        // the socket of an earlier agent.
        let fresh = path.with_extension("new");
        let _ = fs::remove_file(&fresh);
        let listener = UnixListener::bind(&fresh)?;
        if let Some(group) = group {
            chown(&fresh, None, Some(group))?;
        }
        fs::set_permissions(&fresh, fs::Permissions::from_mode(mode))?;
        fs::rename(&fresh, path)?;
        Ok(listener)
    };
    bind().map_err(|error| format!("listening on {}: {error}", path.display()))
}

fn accept(
    (name, most): (&'static str, usize),
    listener: UnixListener,
    shared: Arc<Shared>,
    serve: impl Fn(UnixStream, Arc<Shared>) + Copy + Send + 'static,
) -> Result<(), String> {
    crate::thread::spawn(name, move || {
        let slots = Slots::new(most);
        for stream in listener.incoming() {
            let stream = match stream {
                Ok(stream) => stream,
                Err(error) => {
                    // The process may be out of descriptors, for example: wait instead of spinning.
                    tracing::warn!(%error, "a connection could not be accepted");
                    std::thread::sleep(Duration::from_secs(1));
                    continue;
                }
            };
            // The connection is closed without an answer. The client tries again later and finds a free slot.
            let Some(slot) = slots.reserve() else {
                tracing::warn!(
                    "{most} connections to the {name} socket are open; one more is refused"
                );
                continue;
            };
            let shared = Arc::clone(&shared);
            let thread = std::thread::Builder::new().name(format!("{name}-client"));
            if let Err(error) = thread.spawn(move || {
                serve(stream, shared);
                drop(slot);
            }) {
                tracing::warn!(%error, "no thread for a connection");
            }
        }
    })
}

/// Limits the number of connection threads. Only the accept loop reserves slots.
#[derive(Debug)]
struct Slots {
    reserved: Arc<AtomicUsize>,
    most: usize,
}

/// A reserved slot. It is freed on drop, also when its thread panics.
#[derive(Debug)]
struct Slot {
    reserved: Arc<AtomicUsize>,
}

impl Slots {
    fn new(most: usize) -> Self {
        Self {
            reserved: Arc::default(),
            most,
        }
    }

    fn reserve(&self) -> Option<Slot> {
        let is_free = self.reserved.load(Ordering::SeqCst) < self.most;
        is_free.then(|| {
            self.reserved.fetch_add(1, Ordering::SeqCst);
            Slot {
                reserved: Arc::clone(&self.reserved),
            }
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.reserved.fetch_sub(1, Ordering::SeqCst);
    }
}

fn control_connection(stream: UnixStream, shared: Arc<Shared>) {
    // A client that does not read must not block the agent.
    let _ = stream.set_write_timeout(Some(Duration::from_secs(5)));
    let Ok(mut out) = stream.try_clone() else {
        return;
    };
    let mut lines = BufReader::new(stream);
    let (taken, too_early) = (
        |()| Response::Taken,
        || "the agent has only just started".to_owned(),
    );
    let response = match read_request(&mut lines) {
        Err(reason) => Err(reason),
        Ok(Request::Status) => shared
            .status()
            .map(|status| Response::Status(shared.complete(status)))
            .ok_or_else(too_early),
        Ok(Request::LastStatus) => shared
            .status()
            .map(|status| Response::Status(shared.recall(status)))
            .ok_or_else(too_early),
        Ok(Request::Watch) => return watch(&mut out, &shared),
        Ok(Request::Plan) => shared
            .last()
            .ok_or_else(too_early)
            .map(|(observation, decision)| Response::Plan {
                observation: Box::new(observation),
                decision: Box::new(decision),
                keepers: shared.keepers.list_intents(),
            }),
        Ok(Request::Side { logs, storage }) => shared
            .side(logs, storage)
            .map(|side| Response::Side(Box::new(side))),
        Ok(Request::Resolve {
            step,
            resolution,
            storage,
        }) => shared.resolve(step, resolution, storage).map(taken),
        Ok(Request::MendCopy) => shared.mend_copy().map(taken),
        Ok(Request::TrustCopy) => shared.trust_copy().map(taken),
        Ok(Request::Storage { order }) => shared
            .storage()
            .and_then(|storage| storage.carry_out(order))
            .map(taken),
        Ok(Request::Claims { order }) => shared
            .storage()
            .and_then(|storage| storage.list_claims(order))
            .map(|entries| Response::Claims { entries }),
        Ok(Request::CheckWorkloads) => {
            shared.workloads.wake();
            Ok(Response::Taken)
        }
        Ok(Request::AskPeer(question)) => {
            let peer = shared.peer.as_ref().ok_or_else(too_early);
            peer.and_then(|peer| {
                peer.ask_for_command(&question, || {
                    write_line(&mut out, &Response::Taken);
                    read_request(&mut lines) == Ok(Request::Proceed)
                })
            })
        }
        Ok(Request::Proceed) => Err("no request for the peer was offered".into()),
        Ok(request @ (Request::Hold | Request::Release)) => {
            let id = shared.hold(out, request == Request::Release);
            while let Ok(request) = read_request(&mut lines) {
                if request == Request::Release {
                    shared.release(id);
                }
            }
            return shared.drop_hold(id);
        }
    };
    write_line(
        &mut out,
        &response.unwrap_or_else(|reason| Response::Refused { reason }),
    );
}

fn watch(out: &mut UnixStream, shared: &Shared) {
    let mut seen = 0;
    loop {
        let (generation, status) = shared.next_status(seen);
        seen = generation;
        let Some(status) = status else { continue };
        let mut line = match serde_json::to_vec(&Response::Status(shared.complete(status))) {
            Ok(line) => line,
            Err(_) => return,
        };
        line.push(b'\n');
        if io::Write::write_all(out, &line).is_err() {
            return;
        }
    }
}

/// Reads the next line as a request. The end of the stream is an error.
fn read_request(lines: &mut BufReader<UnixStream>) -> Result<Request, String> {
    let mut line = String::new();
    let read = lines.by_ref().take(LONGEST_LINE).read_line(&mut line);
    match read.map_err(|error| format!("this is no request: {error}"))? {
        0 => Err("this is no request: the connection was closed".into()),
        _ => Request::read(&line),
    }
}

impl server::Agent for Shared {
    fn answer(&self, request: PeerRequest) -> PeerResponse {
        let refused = |reason: String| PeerResponse::Refused { reason };
        let Some(report) = self.report() else {
            return refused(format!(
                "the agent on {} has only just started",
                self.node.name
            ));
        };
        match request {
            PeerRequest::Report { .. } => {
                if report.voter {
                    self.workloads.contact();
                }
                PeerResponse::Report(report)
            }
            PeerRequest::Status { .. } => match self.status() {
                Some(status) => PeerResponse::Status(self.complete(status)),
                None => refused("it has only just started".into()),
            },
            PeerRequest::Configuration { config, .. } => {
                self.send(Input::PeerConfiguration(config).into());
                PeerResponse::Compared
            }
            PeerRequest::ConfirmStorage { .. } => self
                .storage()
                .and_then(|storage| storage.confirm(&System::new()))
                .map_or_else(refused, |()| PeerResponse::Taken),
            PeerRequest::Claims { .. } => self
                .storage()
                .and_then(|storage| storage.list_claims(ClaimsOrder::Look))
                .map_or_else(refused, |entries| PeerResponse::Claims { entries }),
            PeerRequest::Order { order, .. } => self
                .carry_out(order, &System::new())
                .unwrap_or_else(refused),
            PeerRequest::Wake { .. } => {
                self.send(Input::WokenByPeer.into());
                PeerResponse::Woken
            }
            PeerRequest::StopSpare { node, epoch, .. } => {
                // The loop decides. This early check saves the peer from waiting for a busy loop.
                let peer = self.config.peer_node().map_or("", |peer| &peer.name);
                let here = (self.node.name.as_str(), peer, self.request());
                if let Err(reason) = may_stop_for(here, (&node, epoch), report.epoch) {
                    return refused(reason);
                }
                self.retract_voter();
                let (send, done) = channel();
                self.send(Message::StopSpare {
                    node,
                    epoch,
                    reply: send,
                });
                match done.recv_timeout(STOP_TIMEOUT) {
                    Ok(Ok(())) => PeerResponse::Stopped,
                    Ok(Err(reason)) => refused(reason),
                    Err(_) => refused(format!(
                        "{} is still busy after {} s",
                        self.node.name,
                        STOP_TIMEOUT.as_secs()
                    )),
                }
            }
            PeerRequest::Side { logs, storage, .. } => match self.side(logs, storage) {
                Ok(side) => PeerResponse::Side(Box::new(side)),
                Err(reason) => refused(reason),
            },
            PeerRequest::Resolve {
                step,
                resolution,
                storage,
                ..
            } => match self.resolve(step, resolution, storage) {
                Ok(()) => PeerResponse::Taken,
                Err(reason) => refused(reason),
            },
            // `server::serve` answers these itself.
            PeerRequest::Bundle { .. } | PeerRequest::Log { .. } | PeerRequest::Blobs { .. } => {
                refused("a bundle is not an answer".into())
            }
        }
    }

    fn bundle(&self, epoch: u64) -> Result<Vec<server::OfferedFile>, String> {
        Shared::bundle(self, epoch)
    }

    fn stray_entries(&self) -> BTreeMap<Database, StrayEntries> {
        let permit = self.volume.permit();
        permit
            .and_then(|_permit| Epoch::read(&self.paths.epoch(&self.config)).ok()?)
            .map(|epoch| epoch.stray)
            .unwrap_or_default()
    }

    fn log(&self, database: Database) -> Result<Vec<server::OfferedFile>, String> {
        Shared::log(self, database)
    }

    fn open_blobs(&self, image: &Digest, blobs: &[Digest]) -> Result<Vec<(fs::File, u64)>, String> {
        self.read_offered(image, &System::new(), |containerd| {
            containerd.open_blobs(image, blobs)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::mpsc::Receiver;

    use two_node_ha_planner::State;
    use two_node_ha_planner::world;

    use super::*;
    use crate::daemon::peer_files;

    #[test]
    fn connection_slots_are_limited_and_freed_however_their_thread_ends() {
        let slots = Slots::new(2);
        let (one, two) = (slots.reserve(), slots.reserve());
        assert!(one.is_some() && two.is_some() && slots.reserve().is_none());
        drop(one);
        let again = slots.reserve();
        assert!(again.is_some() && slots.reserve().is_none());
        let panics = std::thread::spawn(move || {
            let _two = two;
            panic!("as a thread may");
        });
        assert!(panics.join().is_err());
        assert!(slots.reserve().is_some());
    }

    #[test]
    fn beyond_its_limit_a_socket_refuses_and_serves_again_once_somebody_has_gone() {
        let (shared, dir) = peer_files::node_with_messages(channel().0, &[]);
        let path = dir.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        accept(("test", 2), listener, Arc::new(shared), |mut stream, _| {
            let mut byte = [0];
            let _ = stream.write_all(b"x");
            let _ = stream.read(&mut byte);
        })
        .unwrap();
        let served = || {
            let mut stream = UnixStream::connect(&path).unwrap();
            let mut byte = [0];
            (stream.read(&mut byte).unwrap() == 1).then_some(stream)
        };
        let (one, two) = (served(), served());
        assert!(one.is_some() && two.is_some());
        assert!(served().is_none(), "there is no third place");
        drop(one);
        let patience = std::time::Instant::now() + Duration::from_secs(20);
        while served().is_none() {
            assert!(
                std::time::Instant::now() < patience,
                "no place is free again"
            );
        }
    }

    #[test]
    fn the_boot_of_a_halt_has_ended_even_if_the_ticket_is_void() {
        let (shared, _dir) = peer_files::node_with_messages(channel().0, &[]);
        let order = two_node_ha_protocol::peer::Order::NoteHalt {
            ticket: "void".into(),
            boot: Some("six".into()),
        };
        shared.carry_out(order, &System::new()).unwrap_err();
        assert_eq!(shared.workloads.ended_boot().as_deref(), Some("six"));
    }

    #[test]
    fn the_boot_is_named_as_a_kubelet_names_it() {
        let (shared, _dir) = peer_files::node_with_messages(channel().0, &[]);
        std::fs::create_dir_all(shared.paths.boot_id().parent().unwrap()).unwrap();
        std::fs::write(shared.paths.boot_id(), "seven\n").unwrap();
        let answer = shared.carry_out(two_node_ha_protocol::peer::Order::AskBoot, &System::new());
        assert_eq!(answer, Ok(PeerResponse::Boot { id: "seven".into() }));
    }

    fn stop_spare(shared: &Shared, node: &str, epoch: u64) -> PeerResponse {
        let request = PeerRequest::StopSpare {
            version: 1,
            node: node.into(),
            epoch,
        };
        server::Agent::answer(shared, request)
    }

    #[test]
    fn the_databases_stop_for_the_peer_alone_whoever_the_request_names() {
        let (sender, messages): (_, Receiver<Message>) = channel();
        let (shared, _dir) = peer_files::node_with_messages(sender, &[]);
        peer_files::publish(&shared, peer_files::report(State::SecondaryRunning, 2));
        for stranger in ["haone", "hathree", "", "HATWO", "hatwo "] {
            let PeerResponse::Refused { reason } = stop_spare(&shared, stranger, 2) else {
                panic!("stopped for {stranger:?}");
            };
            assert!(reason.contains("is not the peer of haone"), "{reason}");
            assert!(messages.try_recv().is_err(), "the loop is not even asked");
        }
        assert_eq!(world::config().peer_node().unwrap().name, "hatwo");
        let answers = std::thread::spawn(move || match messages.recv().unwrap() {
            Message::StopSpare { reply, .. } => reply.send(Ok(())).unwrap(),
            other => panic!("{other:?}"),
        });
        assert_eq!(stop_spare(&shared, "hatwo", 2), PeerResponse::Stopped);
        answers.join().unwrap();
    }
}
