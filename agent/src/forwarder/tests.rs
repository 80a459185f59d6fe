//! The forwarder on loopback, between a client and listeners in the places of both nodes' etcd.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use super::Settings;
use super::control::{Mode, send};

const PATIENCE: Duration = Duration::from_secs(30);

struct Running {
    settings: Settings,
    _stop: tokio::sync::oneshot::Sender<()>,
    _dir: tempfile::TempDir,
}

fn eventually<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = attempt() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "the state was not reached");
        std::thread::sleep(Duration::from_millis(10));
    }
}

impl Running {
    /// Each test has addresses of its own, so that a port stays free while nobody listens on it.
    fn start(most_connections: usize) -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(1);
        let net = NEXT.fetch_add(1, Ordering::Relaxed);
        let free = |host| {
            TcpListener::bind(SocketAddr::from(([127, 23, net, host], 0)))
                .unwrap()
                .local_addr()
                .unwrap()
        };
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings {
            listen: free(1),
            local: free(2),
            peer: free(3),
            socket: dir.path().join("control"),
            most_connections,
        };
        let (stop, stopped) = tokio::sync::oneshot::channel();
        let own = settings.clone();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                tokio::select! {
                    served = super::serve(&own) => served.unwrap(),
                    _ = stopped => {}
                }
            });
        });
        Self {
            settings,
            _stop: stop,
            _dir: dir,
        }
    }

    fn client(&self, first: &[u8]) -> TcpStream {
        let mut client = eventually(|| TcpStream::connect(self.settings.listen).ok());
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        client.write_all(first).unwrap();
        client
    }

    fn set(&self, mode: Mode) {
        send(&self.settings.socket, mode).unwrap();
    }
}

/// A process that another test is just starting keeps a closed listener open for a moment.
fn listen(address: SocketAddr) -> TcpListener {
    let listener = eventually(|| TcpListener::bind(address).ok());
    listener.set_nonblocking(true).unwrap();
    listener
}

fn accept(etcd: &TcpListener) -> TcpStream {
    let (stream, _) = eventually(|| etcd.accept().ok());
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

fn expect(stream: &mut TcpStream, wanted: &[u8]) {
    let mut read = vec![0; wanted.len()];
    stream.read_exact(&mut read).unwrap();
    assert!(read == wanted);
}

#[test]
fn a_client_waits_for_the_peers_etcd_and_loses_no_byte() {
    let forwarder = Running::start(8);
    let more_than_is_held: Vec<u8> = (0..=250).cycle().take(20_000).collect();
    let mut client = forwarder.client(&more_than_is_held);
    // A refused start of etcd on a spare sends this, and must end no connection.
    forwarder.set(Mode::Listen);
    let mut etcd = accept(&listen(forwarder.settings.peer));
    expect(&mut etcd, &more_than_is_held);
    forwarder.set(Mode::Listen);
    etcd.write_all(b"answer").unwrap();
    expect(&mut client, b"answer");
    drop(etcd);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_starting_etcd_gets_the_port_and_the_waiting_clients_and_gives_the_port_back() {
    let forwarder = Running::start(8);
    let _client = forwarder.client(b"held");
    forwarder.set(Mode::GiveWay);
    let port = listen(forwarder.settings.listen);
    expect(&mut accept(&listen(forwarder.settings.local)), b"held");
    // The port is still in use when the forwarder first tries it.
    forwarder.set(Mode::Listen);
    drop(port);
    let (peer, mut clients) = (listen(forwarder.settings.peer), Vec::new());
    eventually(|| {
        clients.extend(TcpStream::connect(forwarder.settings.listen).ok());
        peer.accept().ok()
    });
}

#[test]
fn connections_to_the_former_voter_end_at_a_takeover() {
    let forwarder = Running::start(8);
    let mut client = forwarder.client(b"old");
    let mut silent = accept(&listen(forwarder.settings.peer));
    expect(&mut silent, b"old");
    forwarder.set(Mode::GiveWay);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_client_beyond_the_limit_is_refused_until_a_waiting_one_gives_up() {
    let forwarder = Running::start(1);
    let mut first = forwarder.client(b"first");
    assert_eq!(forwarder.client(b"").read(&mut [0]).unwrap(), 0);
    first.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(first.read(&mut [0]).unwrap(), 0);
    let _third = forwarder.client(b"third");
    expect(&mut accept(&listen(forwarder.settings.peer)), b"third");
}

#[test]
fn a_missing_forwarder_is_no_error() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(send(&dir.path().join("control"), Mode::GiveWay), Ok(()));
}
