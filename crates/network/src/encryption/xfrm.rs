//! The kernel's IPsec, through `ip xfrm`: ESP in transport mode, with AES-GCM or ChaCha20-Poly1305, and sequence numbers of 64 bits.
//!
//! A key reaches `ip` on its standard input, and is never read back (I10). Other programs' states and policies stay as they are.

use std::fmt::Write as _;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use netlink_sys::{Socket, SocketAddr};
use two_node_ha_command::Runner;
use two_node_ha_command::ip::{self, Error};
use two_node_ha_planner::encryption::{Cipher, Key, Link, Spi};

/// The `reqid` of our states, and the priority of our policies. It precedes those of strongSwan and Libreswan.
const OURS: &str = "7788";
/// The priority of a probe's policies.
const PROBE_PRIORITY: &str = "7787";
/// The kernel removes what a probe has added, however the probe ends.
const PROBE_LIMIT: &str = " limit time-hard 30";
/// Several processors send with one key, so packets overtake each other.
const REPLAY_WINDOW: u32 = 1024;
const TIMEOUT: Duration = Duration::from_secs(10);
/// What `ip` says on a kernel without IPsec, which has nothing to list or to remove.
const UNSUPPORTED: &str = "not supported";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    In,
    Out,
}

impl Direction {
    fn name(self) -> &'static str {
        match self {
            Self::In => "in",
            Self::Out => "out",
        }
    }
}

/// Packets of TCP that pass only as ESP. Without a key the kernel drops them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Policy {
    pub direction: Direction,
    /// Networks, as `ip` prints them.
    source: String,
    destination: String,
    /// `sport 7788` or `dport 7788`
    port: String,
}

impl Policy {
    /// Those for the connections to this port of either node. DRBD 8.4 accepts a connection from any address, so a stranger
    /// could otherwise pass each node's challenge on to the other, and stand between them.
    pub fn list_for(link: Link, port: u16) -> [Self; 4] {
        let anybody = if link.own.is_ipv4() {
            "0.0.0.0/0"
        } else {
            "::/0"
        };
        let mut all = Self::list_between(link, port);
        all[3].source = anybody.into();
        all
    }

    fn list_between(link: Link, port: u16) -> [Self; 4] {
        let (own, peer) = (link.own, link.peer);
        let describe = |one: IpAddr| format!("{one}/{}", if one.is_ipv4() { 32 } else { 128 });
        [
            (Direction::Out, own, peer, "sport"),
            (Direction::Out, own, peer, "dport"),
            (Direction::In, peer, own, "sport"),
            (Direction::In, peer, own, "dport"),
        ]
        .map(|(direction, source, destination, end)| Self {
            direction,
            source: describe(source),
            destination: describe(destination),
            port: format!("{end} {port}"),
        })
    }

    fn render(&self, priority: &str, reqid: &str, limit: &str) -> String {
        let Self {
            source,
            destination,
            port,
            ..
        } = self;
        format!(
            "xfrm policy update src {source} dst {destination} proto 6 {port} dir {} priority {priority}{limit} \
             tmpl proto esp reqid {reqid} mode transport\n",
            self.direction.name()
        )
    }

    fn parse(line: &str) -> Option<Self> {
        let port = ["sport", "dport"].into_iter();
        let mut port = port.filter_map(|end| Some(format!("{end} {}", find_value(line, end)?)));
        Some(Self {
            direction: [Direction::In, Direction::Out]
                .into_iter()
                .find(|one| find_value(line, "dir") == Some(one.name()))?,
            source: find_value(line, "src")?.into(),
            destination: find_value(line, "dst")?.into(),
            port: port.next()?,
        })
    }
}

/// The word after the first `name` in a line of `ip -oneline`, which has backslashes for the ends of lines.
fn find_value<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let words = line
        .split([' ', '\t', '\\'])
        .filter(|word| !word.is_empty());
    words.skip_while(|word| *word != name).nth(1)
}

fn run(runner: &dyn Runner, words: &str) -> Result<String, Error> {
    ip::run(
        runner,
        &Vec::from_iter(words.split(' ')),
        UNSUPPORTED,
        TIMEOUT,
    )
}

fn render_state(
    from: IpAddr,
    to: IpAddr,
    (key, cipher): (&Key, Cipher),
    reqid: &str,
    limit: &str,
) -> String {
    let (name, length) = match cipher {
        Cipher::AesGcm => ("rfc4106(gcm(aes))", 16),
        Cipher::ChaChaPoly => ("rfc7539esp(chacha20,poly1305)", 32),
    };
    let material =
        key.material[..length]
            .iter()
            .chain(&key.salt)
            .fold(String::new(), |mut text, byte| {
                let _ = write!(text, "{byte:02x}");
                text
            });
    format!(
        "xfrm state add src {from} dst {to} proto esp spi {:#x} reqid {reqid} mode transport flag esn \
         replay-window {REPLAY_WINDOW} aead {name} 0x{material} 128{limit}\n",
        key.spi
    )
}

fn render_deletion(from: IpAddr, to: IpAddr, spi: Spi) -> String {
    format!("xfrm state delete src {from} dst {to} proto esp spi {spi:#x}\n")
}

pub(super) fn list_policies(runner: &dyn Runner) -> Result<Vec<Policy>, Error> {
    let said = run(
        runner,
        &format!("-oneline xfrm policy list priority {OURS}"),
    )?;
    Ok(said.lines().filter_map(Policy::parse).collect())
}

pub(super) fn add_policies(runner: &dyn Runner, policies: &[Policy]) -> Result<(), Error> {
    if policies.is_empty() {
        return Ok(());
    }
    let lines: String = policies
        .iter()
        .map(|one| one.render(OURS, OURS, ""))
        .collect();
    ip::run_batch(runner, &lines, TIMEOUT)
}

pub(super) fn remove_policies(runner: &dyn Runner, direction: Direction) -> Result<(), Error> {
    let direction = direction.name();
    run(
        runner,
        &format!("xfrm policy deleteall dir {direction} priority {OURS}"),
    )
    .map(drop)
}

pub(super) fn remove_all(runner: &dyn Runner) -> Result<(), Error> {
    remove_policies(runner, Direction::In)?;
    remove_policies(runner, Direction::Out)?;
    run(runner, &format!("xfrm state deleteall reqid {OURS}")).map(drop)
}

/// The keys that this node receives with on the link, and those that it sends with.
pub(super) fn list_keys(runner: &dyn Runner, link: Link) -> Result<(Vec<Spi>, Vec<Spi>), Error> {
    let said = run(
        runner,
        &format!("-oneline xfrm state list nokeys reqid {OURS}"),
    )?;
    let list = |from: IpAddr, to: IpAddr| {
        let is_between = |line: &&str| {
            let read = |name| find_value(line, name)?.parse().ok();
            (read("src"), read("dst")) == (Some(from), Some(to))
        };
        let read_spi =
            |line| Spi::from_str_radix(find_value(line, "spi")?.strip_prefix("0x")?, 16).ok();
        let all = said.lines().filter(is_between).filter_map(read_spi);
        // A packet without a key leaves a state with the number 0, if a daemon for IKE listens.
        let mut all: Vec<Spi> = all.filter(|spi| *spi != 0).collect();
        all.sort_unstable();
        all
    };
    Ok((list(link.peer, link.own), list(link.own, link.peer)))
}

pub(super) fn receive_with(
    runner: &dyn Runner,
    link: Link,
    key: (&Key, Cipher),
) -> Result<(), Error> {
    ip::run_batch(
        runner,
        &render_state(link.peer, link.own, key, OURS, ""),
        TIMEOUT,
    )
}

pub(super) fn forget(runner: &dyn Runner, link: Link, spi: Spi) -> Result<(), Error> {
    ip::run_batch(runner, &render_deletion(link.peer, link.own, spi), TIMEOUT)
}

/// The new key comes first, so that no packet is without one.
pub(super) fn send_with(
    runner: &dyn Runner,
    link: Link,
    key: (&Key, Cipher),
    old: &[Spi],
) -> Result<(), Error> {
    let mut lines = render_state(link.own, link.peer, key, OURS, "");
    lines.extend(
        old.iter()
            .map(|spi| render_deletion(link.own, link.peer, *spi)),
    );
    ip::run_batch(runner, &lines, TIMEOUT)
}

pub(super) fn prepare_probe(
    runner: &dyn Runner,
    link: Link,
    port: u16,
    inbound: &Key,
    outbound: &Key,
) -> Result<(), Error> {
    // It keeps the keys of one probe from the policies of another.
    let reqid = inbound.spi.to_string();
    let mut lines = render_state(
        link.peer,
        link.own,
        (inbound, Cipher::AesGcm),
        &reqid,
        PROBE_LIMIT,
    ) + &render_state(
        link.own,
        link.peer,
        (outbound, Cipher::AesGcm),
        &reqid,
        PROBE_LIMIT,
    );
    let policies = Policy::list_between(link, port);
    lines.extend(
        policies
            .iter()
            .map(|one| one.render(PROBE_PRIORITY, &reqid, PROBE_LIMIT)),
    );
    ip::run_batch(runner, &lines, TIMEOUT)
}

/// The packets that have passed the check of this key. A firewall's rules for their content come after that.
pub(super) fn count_packets(runner: &dyn Runner, spi: Spi) -> Result<u64, Error> {
    let said = run(
        runner,
        &format!("-statistics xfrm state list nokeys proto esp spi {spi:#x}"),
    )?;
    let current = said
        .split_once("lifetime current:")
        .map_or("", |(_, rest)| rest);
    let mut counts = current
        .split_whitespace()
        .filter_map(|word| word.strip_suffix("(packets)"));
    Ok(counts
        .next()
        .and_then(|count| count.parse().ok())
        .unwrap_or(0))
}

/// The kernel's reports of changed states and policies, whoever has changed them.
#[derive(Debug)]
pub struct Changes(Socket);

impl Changes {
    pub fn follow() -> io::Result<Self> {
        /// `XFRMGRP_SA | XFRMGRP_POLICY` of linux/xfrm.h
        const GROUPS: u32 = 4 | 8;
        let socket = Socket::new(libc::NETLINK_XFRM)?;
        socket.bind(&SocketAddr::new(0, GROUPS))?;
        Ok(Self(socket))
    }

    /// Waits for the next one. After an error, some may have been missed.
    pub fn wait(&self) -> io::Result<()> {
        self.0.recv_from_full().map(drop)
    }
}
