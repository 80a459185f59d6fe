//! Both sockets as their clients see them: the commands, the failover unit, and the forced command that carries the
//! peer's requests.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use two_node_ha_host::connection::Connection;
use two_node_ha_host::store::Record;
use two_node_ha_peer::client::Client;
use two_node_ha_planner::observation::Request as Wanted;
use two_node_ha_planner::record::StrayEntries;
use two_node_ha_planner::world::first_epoch;
use two_node_ha_planner::{Database, State};
use two_node_ha_protocol::control::{Request, Response};
use two_node_ha_protocol::peer::{self, VERSION};

use super::instance_lock::InstanceLock;
use super::peer_files::{node_with_messages, publish, report};
use super::shared::Shared;
use super::{Input, Message, serve};

/// How long a test waits for an answer.
const TIMEOUT: Duration = Duration::from_secs(20);

/// haone's agent, with the bundle of epoch 1 on its volume.
struct Agent {
    shared: Arc<Shared>,
    instance_lock: InstanceLock,
    messages: Receiver<Message>,
    _dir: tempfile::TempDir,
}

impl Agent {
    /// An agent that holds its node's lock and does not listen yet.
    fn new() -> Self {
        let (sender, messages) = channel();
        let (shared, dir) = node_with_messages(sender, &[1]);
        let instance_lock = InstanceLock::take(&shared.paths).unwrap();
        Self {
            shared: Arc::new(shared),
            instance_lock,
            messages,
            _dir: dir,
        }
    }

    fn listen(&self) -> Result<(), String> {
        serve::start(&self.shared, &self.instance_lock)
    }

    /// An agent that listens.
    fn listening() -> Self {
        let agent = Self::new();
        agent.listen().unwrap();
        agent
    }

    /// Opens a command's connection.
    fn ask(&self, request: &Request) -> Connection {
        let connection = Connection::open(&self.shared.paths, request).unwrap();
        let stream = connection.writer().unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        connection
    }

    /// The answer to these bytes, after which nothing more is sent.
    fn answer_to(&self, bytes: &[u8]) -> Response {
        let mut stream = UnixStream::connect(self.shared.paths.agent_socket()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(bytes).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).unwrap();
        Response::read(&line).unwrap()
    }

    /// The answer to a request of the peer.
    fn answer_the_peer(&self, request: &peer::Request) -> peer::Response {
        let mut stream = UnixStream::connect(self.shared.paths.peer_socket()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut line = serde_json::to_vec(request).unwrap();
        line.push(b'\n');
        stream.write_all(&line).unwrap();
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }

    /// The next input that the loop receives.
    fn next_input(&self) -> Input {
        match self.messages.recv_timeout(TIMEOUT).unwrap() {
            Message::Input(input) => input,
            other => panic!("{other:?}"),
        }
    }
}

/// The epoch in a status.
fn epoch(response: Response) -> u64 {
    match response {
        Response::Status(status) => status.epoch,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_sockets_of_an_earlier_agent_are_replaced_by_ones_that_only_root_and_the_group_may_open() {
    let agent = Agent::new();
    let paths = &agent.shared.paths;
    for path in [paths.agent_socket(), paths.peer_socket()] {
        // The socket of an agent that has ended, and of one that ended while it was about to listen.
        drop(UnixListener::bind(&path).unwrap());
        drop(UnixListener::bind(path.with_extension("new")).unwrap());
    }
    agent.listen().unwrap();
    for (path, mode) in [(paths.agent_socket(), 0o600), (paths.peer_socket(), 0o660)] {
        let meta = fs::metadata(&path).unwrap();
        assert!(meta.file_type().is_socket());
        assert_eq!(meta.permissions().mode() & 0o777, mode);
        UnixStream::connect(&path).unwrap();
        assert!(!path.with_extension("new").exists());
    }
}

#[test]
fn another_file_in_the_place_of_a_socket_is_named() {
    for path in [
        |agent: &Agent| agent.shared.paths.agent_socket(),
        |agent: &Agent| agent.shared.paths.peer_socket(),
    ] {
        let agent = Agent::new();
        let path = path(&agent);
        fs::create_dir(&path).unwrap();
        let why = agent.listen().unwrap_err();
        let named = format!("listening on {}: ", path.display());
        assert!(why.starts_with(&named), "{why}");
        assert!(path.is_dir());
    }
}

#[test]
fn an_invalid_request_is_refused_with_the_reason() {
    let agent = Agent::listening();
    for (bytes, why) in [
        (&b""[..], "the connection was closed"),
        (b"status\n", "this is no request"),
        (b"{\"request\":\"fly\"}\n", "unknown variant `fly`"),
    ] {
        let Response::Refused { reason } = agent.answer_to(bytes) else {
            panic!("it was understood");
        };
        assert!(reason.contains(why), "{reason}");
    }
}

#[test]
fn an_agent_reports_its_status_only_once_it_has_one() {
    let agent = Agent::listening();
    for request in [Request::Status, Request::Plan] {
        let why = agent.ask(&request).answer().unwrap_err();
        assert_eq!(why, "the agent has only just started");
    }
    publish(&agent.shared, report(State::SecondaryRunning, 3));
    let status = agent.ask(&Request::Status).answer().unwrap();
    assert_eq!(epoch(status), 3);
    let plan = agent.ask(&Request::Plan).answer().unwrap();
    assert!(matches!(plan, Response::Plan { .. }), "{plan:?}");
}

#[test]
fn a_watcher_gets_the_status_at_once_and_on_each_change() {
    let agent = Agent::listening();
    publish(&agent.shared, report(State::SecondaryRunning, 1));
    let mut watch = agent.ask(&Request::Watch);
    assert_eq!(epoch(watch.answer().unwrap()), 1);
    for (again, next) in [(1, 2), (2, 3)] {
        publish(&agent.shared, report(State::SecondaryRunning, again));
        publish(&agent.shared, report(State::SecondaryRunning, next));
        assert_eq!(epoch(watch.answer().unwrap()), next);
    }
    let (generation, status) = agent.shared.next_status(0);
    assert_eq!((generation, status.unwrap().epoch), (3, 3));
}

#[test]
fn a_hold_lasts_until_it_is_released_or_its_connection_ends() {
    let agent = Agent::listening();
    let mut holder = agent.ask(&Request::Hold);
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::Hold));
    assert_eq!(agent.shared.request(), Wanted::Hold);
    holder.send(&Request::Release).unwrap();
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::Release));
    assert_eq!(agent.shared.request(), Wanted::Release);
    drop(holder);
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::None));
    assert_eq!(agent.shared.request(), Wanted::None);
    // The failover unit was restarted while it left the volume.
    let _leaving = agent.ask(&Request::Release);
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::Release));
    assert_eq!(agent.shared.request(), Wanted::Release);
}

#[test]
fn the_end_of_a_connection_whose_hold_was_replaced_ends_no_hold() {
    let agent = Agent::listening();
    let first = agent.ask(&Request::Hold);
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::Hold));
    let second = agent.ask(&Request::Hold);
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::Hold));
    drop(first);
    assert_eq!(agent.next_input(), Input::Changed);
    assert_eq!(agent.shared.request(), Wanted::Hold);
    drop(second);
    assert_eq!(agent.next_input(), Input::RequestChanged(Wanted::None));
    assert_eq!(agent.shared.request(), Wanted::None);
}

#[test]
fn a_peer_that_fetches_the_bundle_learns_of_stray_entries() {
    let agent = Agent::listening();
    let Shared { paths, config, .. } = &*agent.shared;
    let mut volume = first_epoch("haone");
    let lay_on_hatwo = StrayEntries {
        node: "hatwo".into(),
        first: 52,
        last: 90,
        since: 1_795_552_215,
        until: 1_795_552_270,
    };
    volume.stray.insert(Database::K8sd, lay_on_hatwo.clone());
    volume.write(&paths.epoch(config)).unwrap();
    publish(&agent.shared, report(State::PrimaryRunning, 1));
    let request = peer::Request::Bundle {
        version: VERSION,
        epoch: 1,
    };
    match agent.answer_the_peer(&request) {
        peer::Response::Bundle {
            epoch,
            files,
            astray,
        } => {
            assert_eq!((epoch, files.len()), (1, Database::DQLITE.len()));
            assert_eq!(astray, BTreeMap::from([(Database::K8sd, lay_on_hatwo)]));
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_request_on_a_standing_connection_tells_the_loop_that_the_peer_is_alive() {
    let agent = Agent::listening();
    publish(&agent.shared, report(State::SecondaryRunning, 1));
    let mut stream = UnixStream::connect(agent.shared.paths.peer_socket()).unwrap();
    assert_eq!(agent.next_input(), Input::PeerAlive);
    let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
    for number in [7, 8] {
        writeln!(stream, r#"{number} {{"request":"wake","version":1}}"#).unwrap();
        let answer = format!(r#"{number} {{"response":"woken"}}"#);
        assert_eq!(lines.next().unwrap().unwrap(), answer);
        assert_eq!(agent.next_input(), Input::PeerAlive);
        assert_eq!(agent.next_input(), Input::WokenByPeer);
    }
}

#[test]
fn a_commands_request_goes_to_the_peer_only_once_the_command_has_let_it_proceed() {
    let mut agent = Agent::new();
    let shared = Arc::get_mut(&mut agent.shared).unwrap();
    // It has no key, which shows when it is used.
    let client = Client::new(&shared.config, &shared.node, &shared.paths);
    shared.peer = Some(client.clone());
    agent.listen().unwrap();
    let wake = peer::Request::Wake { version: VERSION };
    let offer = client.offer((&wake, false), TIMEOUT);
    for proceeds in [true, false] {
        let mut command = agent.ask(&offer);
        assert_eq!(command.answer(), Ok(Response::Taken));
        if proceeds {
            command.send(&Request::Proceed).unwrap();
        }
        command.writer().unwrap().shutdown(Shutdown::Write).unwrap();
        let answer = command.answer();
        let was_tried = matches!(answer, Ok(Response::PeerSilent { .. }));
        assert_eq!(was_tried, proceeds, "{answer:?}");
    }
}

#[test]
fn any_peer_request_tells_the_loop_that_the_peer_is_alive() {
    let agent = Agent::listening();
    publish(&agent.shared, report(State::PrimaryRunning, 1));
    for request in [
        peer::Request::Report { version: VERSION },
        peer::Request::Bundle {
            version: VERSION,
            epoch: 7,
        },
    ] {
        agent.answer_the_peer(&request);
        assert_eq!(agent.next_input(), Input::PeerAlive, "{request:?}");
    }
}
