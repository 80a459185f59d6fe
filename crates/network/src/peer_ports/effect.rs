//! Tests the rules with the real `ip`, in two network namespaces, one for each node, with a pair of interfaces between
//! them. The namespaces end with the threads that are in them.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};
use two_node_ha_command::{Call, System, succeed};

use super::{Changed, open, refuse};

/// Shortest time that a call to a dead node takes: until its packet is repeated for the first time.
const WAITED: Duration = Duration::from_secs(1);
/// Only what `connect` itself answers comes within this limit.
const AT_ONCE: Duration = Duration::from_nanos(1);
const AMPLE: Duration = Duration::from_secs(60);

const K8SD: u16 = 6400;
const SSH: u16 = 22;

/// The addresses of this node and its peer, of both families.
const LINKS: [[&str; 2]; 2] = [["10.9.0.1", "10.9.0.2"], ["fd09::1", "fd09::2"]];

/// A thread in a network namespace of its own.
struct Host {
    jobs: Sender<Box<dyn FnOnce() + Send>>,
    thread: i32,
}

impl Host {
    /// `None` if this process may not make one.
    fn new() -> Option<Self> {
        let (jobs, todo): (_, Receiver<Box<dyn FnOnce() + Send>>) = channel();
        let (tell, told) = channel();
        thread::spawn(move || {
            let made = unshare(CloneFlags::CLONE_NEWNET);
            let _ = tell.send(made.map(|()| nix::unistd::gettid().as_raw()));
            for job in todo {
                job();
            }
        });
        let thread = told.recv().unwrap().ok()?;
        Some(Self { jobs, thread })
    }

    fn run<T: Send + 'static>(&self, what: impl FnOnce() -> T + Send + 'static) -> T {
        let (tell, told) = channel();
        let job = move || {
            let _ = tell.send(what());
        };
        self.jobs.send(Box::new(job)).unwrap();
        told.recv().unwrap()
    }

    fn ip(&self, line: &str) -> String {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        self.run(move || {
            let call = Call::new("ip", Duration::from_secs(20)).args(words);
            let output = succeed(&System::new(), &call).unwrap();
            String::from_utf8(output.stdout).unwrap()
        })
    }

    /// Dials an address. Returns how that has ended within the limit.
    fn dial(&self, address: SocketAddr, limit: Duration) -> Result<(), ErrorKind> {
        self.run(move || {
            let dialled = TcpStream::connect_timeout(&address, limit);
            dialled.map(drop).map_err(|error| error.kind())
        })
    }

    fn listen(&self, address: SocketAddr) -> TcpListener {
        self.run(move || TcpListener::bind(address).unwrap())
    }

    fn refuse_ports(&self, addresses: &[SocketAddr]) -> Changed {
        let addresses: BTreeSet<SocketAddr> = addresses.iter().copied().collect();
        self.run(move || refuse(&System::new(), &addresses).unwrap())
    }

    fn open_ports(&self) -> Changed {
        self.run(|| open(&System::new()).unwrap())
    }
}

fn at(host: &str, port: u16) -> SocketAddr {
    SocketAddr::new(host.parse::<IpAddr>().unwrap(), port)
}

/// This node and its peer, linked. `None` if they cannot be made.
fn linked() -> Option<(Host, Host)> {
    if two_node_ha_sample::skip::IPROUTE.is_missing() {
        return None;
    }
    let Some((here, peer)) = Host::new().zip(Host::new()) else {
        two_node_ha_sample::skip::report("only root may make a network namespace");
        return None;
    };
    here.ip(&format!(
        "link add v0 type veth peer name v0 netns {}",
        peer.thread
    ));
    for (host, n) in [(&here, 0), (&peer, 1)] {
        host.ip("link set lo up");
        host.ip("link set v0 up");
        host.ip(&format!("addr add {}/24 dev v0", LINKS[0][n]));
        host.ip(&format!("addr add {}/64 dev v0 nodad", LINKS[1][n]));
    }
    Some((here, peer))
}

#[test]
fn a_refused_port_of_the_peer_is_answered_at_once_and_nothing_else_is_touched() {
    let Some((here, peer)) = linked() else { return };
    for [own, its] in LINKS {
        let (k8sd, ssh) = (at(its, K8SD), at(its, SSH));
        let _listening = [
            peer.listen(k8sd),
            peer.listen(ssh),
            here.listen(at(own, K8SD)),
        ];
        assert_eq!(here.dial(k8sd, AMPLE), Ok(()), "before");
        let both = [k8sd, at(its, 9000)];
        assert_eq!(here.refuse_ports(&both).added, 2);
        assert_eq!(here.dial(k8sd, AT_ONCE), Err(ErrorKind::NetworkUnreachable));
        assert_eq!(here.dial(ssh, AMPLE), Ok(()), "another port");
        assert_eq!(
            peer.dial(at(own, K8SD), AMPLE),
            Ok(()),
            "the other direction"
        );
        assert_eq!(
            here.refuse_ports(&both),
            Changed::default(),
            "there already"
        );
        assert_eq!(here.open_ports().removed, 2);
        assert_eq!(here.dial(k8sd, AMPLE), Ok(()), "afterwards");
    }
}

#[test]
fn an_unanswered_connection_waits_only_without_the_rule() {
    let Some((here, peer)) = linked() else { return };
    peer.ip("link set v0 down");
    peer.ip("addr flush dev v0");
    let mac = "02:00:00:00:00:02";
    for [_, its] in LINKS {
        // A router answers for the dead node: the packets are sent, and dropped.
        here.ip(&format!(
            "neigh replace {its} lladdr {mac} nud permanent dev v0"
        ));
        peer.ip("link set v0 up");
        let k8sd = at(its, K8SD);
        assert_eq!(here.dial(k8sd, WAITED), Err(ErrorKind::TimedOut));
        here.refuse_ports(&[k8sd]);
        assert_eq!(here.dial(k8sd, AT_ONCE), Err(ErrorKind::NetworkUnreachable));
        here.open_ports();
        assert_eq!(here.dial(k8sd, WAITED), Err(ErrorKind::TimedOut));
    }
}

#[test]
fn doubles_and_leftovers_go_and_the_rules_of_others_stay_as_they_are() {
    let Some((here, _peer)) = linked() else {
        return;
    };
    for ([_, its], family) in LINKS.into_iter().zip(["-4", "-6"]) {
        let before = here.ip(&format!("{family} rule show"));
        here.ip(&format!(
            "{family} rule add priority 5 to {its} ipproto tcp dport 22 lookup main"
        ));
        let others = here.ip(&format!("{family} rule show"));
        assert_ne!(others, before);
        let k8sd = at(its, K8SD);
        assert_eq!(here.refuse_ports(&[k8sd]).added, 1);
        let wanted = here.ip(&format!("{family} rule show"));
        for (priority, port) in [(6, K8SD), (5, 6401), (7, 9000)] {
            here.ip(&format!(
                "{family} rule add priority {priority} protocol 147 to {its} ipproto tcp dport {port} \
                 unreachable"
            ));
        }
        let changed = here.refuse_ports(&[k8sd]);
        assert_eq!((changed.removed, changed.added), (4, 1));
        assert_eq!(here.ip(&format!("{family} rule show")), wanted);
        assert_eq!(here.open_ports().removed, 1);
        assert_eq!(here.ip(&format!("{family} rule show")), others);
        assert_eq!(here.open_ports(), Changed::default());
    }
}
