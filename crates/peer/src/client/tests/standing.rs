//! The standing connection, from a command through its agent to the peer's server. Each login is a pair of named pipes,
//! which a test can stall or end.

use std::net::Shutdown;
use std::os::unix::net::UnixListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex};

use two_node_ha_config::PEER_HOME;
use two_node_ha_planner::images::Digest as ImageDigest;
use two_node_ha_protocol::control;

use super::*;
use crate::numbered;
use crate::sessions::{MOST_REQUESTS, MOST_SESSIONS, Sessions};

/// Its answer waits until the test lets it go.
const STATUS: Request = Request::Status { version: VERSION };
/// The same, and it changes something.
const ORDER: Request = Request::ConfirmStorage { version: VERSION };
/// Its answer is too long.
const CLAIMS: Request = Request::Claims { version: VERSION };
const LOGINS: usize = 8;

/// The other node.
#[derive(Default)]
struct Other {
    sessions: Sessions,
    asked: Mutex<Vec<Request>>,
    is_free: (Mutex<bool>, Condvar),
    logins: Mutex<Vec<Arc<Cable>>>,
    is_old: AtomicBool,
}

struct Cable {
    socket: UnixStream,
    is_pulled: AtomicBool,
    has_ended: AtomicBool,
}

impl server::Agent for Other {
    fn answer(&self, request: Request) -> Response {
        self.asked.lock().unwrap().push(request.clone());
        if request == CLAIMS {
            let reason = "a".repeat(2 << 20);
            return Response::Refused { reason };
        }
        if request == WAKE {
            return Response::Woken;
        }
        let (is_free, changed) = &self.is_free;
        drop(changed.wait_while(is_free.lock().unwrap(), |is_free| !*is_free));
        Response::Taken
    }

    fn bundle(&self, _: u64) -> Result<Vec<server::OfferedFile>, String> {
        Err("it has none".into())
    }

    fn stray_entries(&self) -> BTreeMap<Database, StrayEntries> {
        BTreeMap::new()
    }

    fn log(&self, _: Database) -> Result<Vec<server::OfferedFile>, String> {
        panic!("nobody asked for it")
    }

    fn open_blobs(&self, _: &ImageDigest, _: &[ImageDigest]) -> Result<Vec<(File, u64)>, String> {
        panic!("nobody asked for it")
    }
}

struct Pair {
    dir: TempDir,
    paths: Paths,
    /// It logs in for each request.
    plain: Client,
    agent: Client,
    other: Arc<Other>,
}

fn await_state(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < LONG, "{what}");
        thread::sleep(INTERRUPT_POLL / 10);
    }
}

fn carry(mut from: impl Read, mut to: impl Write, cable: &Cable) {
    let mut bytes = [0; 4096];
    while let Ok(count @ 1..) = from.read(&mut bytes) {
        if !cable.is_pulled.load(Ordering::SeqCst) {
            let _ = to.write_all(&bytes[..count]);
        }
    }
}

fn accept_login(here: &Path, number: usize, other: Arc<Other>, paths: &Paths) {
    let requests = File::open(here.join(format!("to{number}"))).unwrap();
    let answers = File::create(here.join(format!("from{number}"))).unwrap();
    let (socket, served) = UnixStream::pair().unwrap();
    let cable = Arc::new(Cable {
        socket,
        is_pulled: false.into(),
        has_ended: false.into(),
    });
    other.logins.lock().unwrap().push(Arc::clone(&cable));
    thread::scope(|scope| {
        scope.spawn(|| carry(&cable.socket, answers, &cable));
        scope.spawn(|| {
            carry(requests, &cable.socket, &cable);
            cable.has_ended.store(true, Ordering::SeqCst);
            let _ = cable.socket.shutdown(Shutdown::Write);
        });
        let _ = match other.is_old.load(Ordering::SeqCst) {
            true => server::serve(served, &*other),
            false => other.sessions.serve(served, &*other, paths, || ()),
        };
    });
}

impl Pair {
    fn new() -> Self {
        let (dir, mut plain) = client(
            r#"cd "$0"; test ! -e off || { echo 'No route to host' >&2; exit 255; }
            n=0; until mkdir login$n 2>/dev/null; do n=$((n + 1)); done
            exec 3<&0; cat <&3 >to$n 2>/dev/null & sender=$!
            cat from$n; kill $sender 2>/dev/null"#,
        );
        // So that a ping on a busy machine does not count as silence.
        plain.connect_timeout = LONG * 3 / 2;
        let (paths, other) = (Paths::rooted(dir.path().join("root")), Arc::default());
        for number in 0..LOGINS {
            let (here, other, paths) = (dir.path().to_owned(), Arc::clone(&other), paths.clone());
            for pipe in ["to", "from"] {
                mkfifo(&here.join(format!("{pipe}{number}")), Mode::S_IRWXU).unwrap();
            }
            thread::spawn(move || accept_login(&here, number, other, &paths));
        }
        let pair = Self {
            agent: plain.clone().with_standing_connection(),
            dir,
            paths,
            plain,
            other,
        };
        pair.admit("old\n");
        pair
    }

    /// A pair whose agent has its connection.
    fn connected() -> Self {
        let pair = Self::new();
        pair.wake(&pair.agent);
        pair
    }

    fn admit(&self, keys: &str) {
        let directory = self.paths.at(Path::new(PEER_HOME)).join(".ssh");
        fs::create_dir_all(&directory).unwrap();
        disk::atomic::replace(&directory.join("authorized_keys"), keys.as_bytes()).unwrap();
    }

    #[track_caller]
    fn wake(&self, client: &Client) {
        assert_eq!(client.ask(&WAKE, LONG).unwrap(), Response::Woken);
    }

    fn count_logins(&self) -> usize {
        self.other.logins.lock().unwrap().len()
    }

    fn cable(&self, number: usize) -> Arc<Cable> {
        Arc::clone(&self.other.logins.lock().unwrap()[number])
    }

    fn count(&self, request: &Request) -> usize {
        let asked = self.other.asked.lock().unwrap();
        asked.iter().filter(|one| *one == request).count()
    }

    fn let_go(&self) {
        *self.other.is_free.0.lock().unwrap() = true;
        self.other.is_free.1.notify_all();
    }

    /// Begins a request, and returns once the peer has it.
    fn begin(
        &self,
        client: &Client,
        request: Request,
    ) -> thread::JoinHandle<Result<Response, Error>> {
        let (client, before, sent) = (client.clone(), self.count(&request), request.clone());
        let asks = thread::spawn(move || client.ask(&sent, LONG));
        await_state("it has not arrived", || self.count(&request) > before);
        asks
    }

    /// Makes the agent's socket, on which nobody answers yet, and a command's client.
    fn listen(&self) -> (UnixListener, Client) {
        fs::create_dir_all(self.paths.run()).unwrap();
        let listener = UnixListener::bind(self.paths.agent_socket()).unwrap();
        (listener, self.plain.clone().through_agent(&self.paths))
    }
}

/// Serves one command as the agent does.
fn serve_command(listener: &UnixListener, agent: &Client) {
    let (stream, _) = listener.accept().unwrap();
    let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let mut next = || control::Request::read(&lines.next()?).ok();
    let Some(control::Request::AskPeer(question)) = next() else {
        panic!("no offer");
    };
    let say = |response| drop(writeln!(&stream, "{}", serde_json::json!(response)));
    let answer = agent.ask_for_command(&question, || {
        say(control::Response::Taken);
        next() == Some(control::Request::Proceed)
    });
    say(answer.unwrap_or_else(|reason| control::Response::Refused { reason }));
}

#[test]
fn questions_share_one_login_and_none_waits_for_another_or_for_a_transfer() {
    let pair = Pair::connected();
    let slow = pair.begin(&pair.agent, ORDER);
    pair.wake(&pair.agent.clone());
    assert_eq!(pair.count_logins(), 1);
    let fetched = pair.agent.fetch(&bundle_of(1), pair.dir.path(), LONG);
    assert!(matches!(fetched, Ok(Response::Refused { .. })));
    assert_eq!(pair.count_logins(), 2);
    pair.let_go();
    assert_eq!(slow.join().unwrap().unwrap(), Response::Taken);
}

#[test]
fn only_who_may_share_takes_an_answer_that_is_under_way() {
    let pair = Pair::connected();
    let first = pair.begin(&pair.agent, STATUS);
    let late = pair.agent.ask_or_share(&STATUS, INTERRUPT_POLL * 5);
    assert!(matches!(late, Err(Error::Slow { .. })), "{late:?}");
    let guard = pair.begin(&pair.agent, STATUS);
    pair.let_go();
    for asks in [first, guard] {
        assert_eq!(asks.join().unwrap().unwrap(), Response::Taken);
    }
    assert_eq!(pair.count(&STATUS), 2);
    pair.agent.ask_or_share(&STATUS, LONG).unwrap();
    assert_eq!(pair.count(&STATUS), 3, "an answer is not kept");
}

#[test]
fn a_connection_that_is_silent_or_closed_is_replaced_before_the_request_is_sent() {
    let pair = Pair::connected();
    pair.cable(0).is_pulled.store(true, Ordering::SeqCst);
    pair.wake(&pair.agent);
    await_state("the silent one stays", || {
        pair.cable(0).has_ended.load(Ordering::SeqCst)
    });
    pair.cable(1).socket.shutdown(Shutdown::Both).unwrap();
    pair.wake(&pair.agent);
    assert_eq!((pair.count_logins(), pair.count(&WAKE)), (3, 3));
}

#[test]
fn a_dead_peer_fails_a_question_as_its_login_fails_and_is_reached_once_it_is_back() {
    let pair = Pair::connected();
    pair.cable(0).is_pulled.store(true, Ordering::SeqCst);
    fs::write(pair.dir.path().join("off"), "").unwrap();
    let why = pair.agent.ask(&WAKE, LONG).unwrap_err();
    assert_eq!(why.to_string(), "ssh to hatwo: No route to host");
    fs::remove_file(pair.dir.path().join("off")).unwrap();
    pair.wake(&pair.agent);
}

#[test]
fn a_peer_that_answers_nothing_gets_two_logins_however_often_it_is_asked() {
    let (dir, client) = client(r#"echo >>"$0/logins"; head -n 1; head -n 1; exec sleep 30"#);
    let client = client.with_standing_connection();
    // The script echoes the first ping and request. From then on, a new login does not answer either.
    assert!(matches!(
        client.ask(&WAKE, LONG),
        Err(Error::Garbled { .. })
    ));
    let mut client = client;
    client.arguments[1] = r#"echo >>"$0/logins"; exec sleep 30"#.into();
    let count = || fs::read(dir.path().join("logins")).unwrap().len();
    let ask = || {
        let answer = client.ask(&WAKE, INTERRUPT_POLL * 5);
        assert!(matches!(answer, Err(Error::Slow { .. })), "{answer:?}");
    };
    await_state("there is no second login", || {
        ask();
        count() >= 2
    });
    (0..3).for_each(|_| ask());
    assert_eq!(count(), 2);
}

#[test]
fn an_order_whose_answer_is_lost_is_not_sent_again() {
    let pair = Pair::connected();
    let order = pair.begin(&pair.agent, ORDER);
    pair.cable(0).socket.shutdown(Shutdown::Both).unwrap();
    pair.let_go();
    let why = order.join().unwrap().unwrap_err();
    assert_eq!(why.to_string(), "ssh to hatwo: the connection has ended");
    assert_eq!(pair.count(&ORDER), 1);
}

#[test]
fn a_withdrawn_key_ends_the_connection_and_a_further_key_does_not() {
    let pair = Pair::connected();
    pair.admit("new\nold\n");
    pair.wake(&pair.agent);
    assert_eq!(pair.count_logins(), 1);
    pair.admit("new\n");
    await_state("it stays", || {
        pair.cable(0).has_ended.load(Ordering::SeqCst)
    });
    pair.wake(&pair.agent);
}

#[test]
fn a_new_key_or_pinned_host_key_is_used_by_the_next_question() {
    let pair = Pair::connected();
    for (name, logins) in [(keys::KEY, 2), (keys::KNOWN_HOSTS, 3)] {
        disk::atomic::replace(&pair.paths.peer_keys().join(name), b"new").unwrap();
        pair.wake(&pair.agent);
        assert_eq!(pair.count_logins(), logins);
    }
}

#[test]
fn a_peer_without_numbered_requests_gets_a_login_for_each() {
    let pair = Pair::new();
    pair.other.is_old.store(true, Ordering::SeqCst);
    (0..2).for_each(|_| pair.wake(&pair.agent));
    assert_eq!((pair.count_logins(), pair.count(&WAKE)), (3, 2));
}

#[test]
fn the_advice_on_a_shell_is_the_same_with_a_standing_connection() {
    for script in ["echo This account is not available.; exit 1", "exit 1"] {
        let (_dir, client) = client(script);
        let why = client.with_standing_connection().ask(&WAKE, LONG);
        assert!(why.unwrap_err().to_string().contains("usermod"), "{script}");
    }
}

#[test]
fn an_answer_that_is_too_long_fails_only_its_own_question() {
    let pair = Pair::connected();
    let other = pair.begin(&pair.agent, ORDER);
    let answer = pair.agent.ask(&CLAIMS, LONG);
    assert!(matches!(answer, Err(Error::Garbled { .. })));
    pair.let_go();
    assert_eq!(other.join().unwrap().unwrap(), Response::Taken);
}

#[test]
fn requests_beyond_the_limit_are_refused() {
    let pair = Pair::connected();
    for _ in 0..MOST_REQUESTS {
        pair.begin(&pair.agent, ORDER);
    }
    let answer = pair.agent.ask(&WAKE, LONG).unwrap();
    assert!(matches!(answer, Response::Refused { .. }), "{answer:?}");
    pair.let_go();
}

#[test]
fn of_too_many_connections_the_one_that_was_silent_longest_ends() {
    let pair = Pair::new();
    let ping = |mut stream: &UnixStream| {
        let _ = stream.write_all(b"1 \n");
        matches!(numbered::read(&mut BufReader::new(stream)), Ok(Some(_)))
    };
    let connect = || {
        let ((here, there), other) = (UnixStream::pair().unwrap(), Arc::clone(&pair.other));
        let paths = pair.paths.clone();
        thread::spawn(move || other.sessions.serve(there, &*other, &paths, || ()));
        assert!(ping(&here));
        here
    };
    let all: Vec<_> = (0..MOST_SESSIONS).map(|_| connect()).collect();
    assert!(ping(&all[0]));
    let _one_more = connect();
    assert!(ping(&all[0]) && !ping(&all[1]) && ping(&all[2]));
}

#[test]
fn a_command_uses_the_agents_connection_unless_it_has_other_settings() {
    let pair = Pair::connected();
    let (listener, mut command) = pair.listen();
    let agent = pair.agent.clone();
    thread::spawn(move || (0..3).for_each(|_| serve_command(&listener, &agent)));
    pair.wake(&command);
    assert_eq!(pair.count_logins(), 1);
    let same = command.clone();
    command.arguments.push("another address".into());
    pair.wake(&command);
    assert_eq!(pair.count_logins(), 2);
    pair.cable(0).is_pulled.store(true, Ordering::SeqCst);
    fs::write(pair.dir.path().join("off"), "").unwrap();
    let why = same.ask(&WAKE, LONG).unwrap_err();
    assert_eq!(why.to_string(), "ssh to hatwo: No route to host");
}

#[test]
fn a_command_logs_in_beside_an_agent_that_is_gone_or_hangs_and_that_does_not_repeat_its_request() {
    let pair = Pair::new();
    pair.wake(&pair.plain.clone().through_agent(&pair.paths));
    let (listener, command) = pair.listen();
    pair.wake(&command);
    serve_command(&listener, &pair.agent);
    assert_eq!(pair.count(&WAKE), 2);
}

#[test]
fn after_the_end_of_its_agent_a_command_asks_for_a_status_again_but_repeats_no_order() {
    let pair = Pair::new();
    pair.let_go();
    let (listener, command) = pair.listen();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            writeln!(stream, r#"{{"response":"taken"}}"#).unwrap();
            BufReader::new(stream).lines().nth(1);
        }
    });
    assert!(command.ask(&STATUS, LONG).is_ok());
    assert!(command.ask(&ORDER, LONG).is_err());
    assert_eq!(pair.count(&ORDER), 0);
}
