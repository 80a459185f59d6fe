//! What the packets of another machine show, without the help of a program there or here.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use socket2::{Domain, Protocol, Socket, Type};
use two_node_ha_command::Runner;

/// A bad cable spoils long frames first. This still fits the least MTU of IPv6.
const ECHO_BYTES: usize = 1200;
/// A later answer counts as lost.
const ECHO_TIMEOUT: Duration = Duration::from_millis(700);
/// How long one of several sockets is listened to at a time.
const TURN: Duration = Duration::from_millis(20);
/// The state of a connection in `/proc/net/tcp`.
const ESTABLISHED: &str = "01";

/// A socket that gets a copy of each packet of that protocol from that address.
fn open_raw(from: IpAddr, protocol: Protocol) -> io::Result<Socket> {
    let from = SocketAddr::new(from, 0);
    let socket = Socket::new(Domain::for_address(from), Type::RAW, Some(protocol))?;
    socket.connect(&from.into())?;
    Ok(socket)
}

/// The next packet without its IP header, which only IPv4 passes on. `None` if none comes in time.
fn receive(mut socket: &Socket, from: IpAddr, within: Duration) -> io::Result<Option<Vec<u8>>> {
    socket.set_read_timeout(Some(within.max(Duration::from_millis(1))))?;
    let mut packet = [0; 128];
    match socket.read(&mut packet) {
        Ok(length) => {
            let header = usize::from(from.is_ipv4()) * 4 * usize::from(packet[0] & 0xf);
            Ok(packet.get(header..length).map(Vec::from))
        }
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Sends so many echo requests at once, and counts the answers.
pub fn count_echoes(to: IpAddr, requests: u8) -> io::Result<u8> {
    let (protocol, request, reply) = match to {
        IpAddr::V4(_) => (Protocol::ICMPV4, 8, 0),
        IpAddr::V6(_) => (Protocol::ICMPV6, 128, 129),
    };
    let socket = open_raw(to, protocol)?;
    socket.set_write_timeout(Some(ECHO_TIMEOUT))?;
    // It tells these answers from late ones.
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let tag = now.unwrap_or_default().subsec_micros().to_le_bytes();
    let mut packet = [0; ECHO_BYTES];
    packet[0] = request;
    packet[4..7].copy_from_slice(&tag[..3]);
    for number in 0..requests {
        packet[7] = number;
        // The kernel replaces it for IPv6.
        let checksum = compute_checksum([[request, 0], [tag[0], tag[1]], [tag[2], number]]);
        packet[2..4].copy_from_slice(&checksum.to_be_bytes());
        socket.send(&packet)?;
    }
    let (end, mut answered) = (Instant::now() + ECHO_TIMEOUT, BTreeSet::new());
    while answered.len() < requests.into() {
        // What has arrived counts, however late this thread gets to it.
        let left = end.saturating_duration_since(Instant::now());
        match receive(&socket, to, left)?.as_deref() {
            Some([kind, _, _, _, a, b, c, number, ..])
                if *kind == reply && [*a, *b, *c] == tag[..3] =>
            {
                answered.insert(*number);
            }
            None if left.is_zero() => break,
            // A flood of other packets must not keep this going.
            Some(_) if end.elapsed() > ECHO_TIMEOUT => break,
            Some(_) | None => {}
        }
    }
    Ok(u8::try_from(answered.len()).unwrap_or(requests))
}

/// The checksum of RFC 1071, for a packet that has only zeros beside these words.
fn compute_checksum(words: [[u8; 2]; 3]) -> u16 {
    !words.into_iter().fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes(word));
        sum + u16::from(carry)
    })
}

/// Whether one of these machines sends a datagram to its port here within that time. The port's own socket gets it as well.
pub fn hears_udp(senders: &[SocketAddr], within: Duration) -> io::Result<bool> {
    let end = Instant::now() + within;
    let open = |sender: &SocketAddr| match open_raw(sender.ip(), Protocol::UDP) {
        // That link is down.
        Err(error) if error.kind() == ErrorKind::NetworkUnreachable => None,
        socket => Some(socket.map(|socket| (*sender, socket))),
    };
    let sockets: Vec<_> = senders.iter().filter_map(open).collect::<Result<_, _>>()?;
    for (sender, socket) in sockets.iter().cycle() {
        let port = sender.port().to_be_bytes();
        let is_wanted = |packet: Vec<u8>| packet.get(2..4) == Some(&port);
        // The error may be an ICMP message about a datagram of another program.
        if receive(socket, sender.ip(), TURN).is_ok_and(|packet| packet.is_some_and(is_wanted)) {
            return Ok(true);
        }
        if Instant::now() >= end {
            break;
        }
    }
    Ok(false)
}

/// How often in a row a connection with this port at either end has sent the same data in vain, at most.
pub fn count_retransmissions(runner: &dyn Runner, peer: SocketAddr) -> io::Result<u32> {
    let table = if peer.is_ipv4() {
        "/proc/net/tcp"
    } else {
        "/proc/net/tcp6"
    };
    let port = format!(":{:04X}", peer.port());
    let read = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, own, other, ESTABLISHED, _, _, count, ..]
            if own.ends_with(&port) || other.ends_with(&port) =>
        {
            u32::from_str_radix(count, 16).ok()
        }
        _ => None,
    };
    let text = runner.read(Path::new(table))?;
    let counts = String::from_utf8_lossy(&text)
        .lines()
        .filter_map(read)
        .max();
    Ok(counts.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, UdpSocket};
    use std::sync::atomic::{AtomicBool, Ordering};

    use two_node_ha_command::scripted::Scripted;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn the_kernel_answers_each_echo_request() {
        two_node_ha_sample::skip_without!(ROOT);
        assert_eq!(count_echoes(HERE, 16).unwrap(), 16);
    }

    #[test]
    fn a_port_is_heard_only_while_datagrams_come_to_it() {
        two_node_ha_sample::skip_without!(ROOT);
        let [busy, silent] = [(); 2].map(|()| UdpSocket::bind((HERE, 0)).unwrap());
        let [to_busy, to_silent] = [&busy, &silent].map(|socket| socket.local_addr().unwrap());
        let is_over = AtomicBool::new(false);
        let heard = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(Ordering::SeqCst) {
                    busy.send_to(b"ping", to_busy).unwrap();
                    std::thread::sleep(TURN);
                }
            });
            let heard = [
                hears_udp(&[to_silent, to_busy], Duration::from_secs(600)),
                hears_udp(&[to_silent], TURN * 10),
            ];
            is_over.store(true, Ordering::SeqCst);
            heard
        });
        assert_eq!(heard.map(Result::unwrap), [true, false]);
    }

    #[test]
    fn only_established_connections_of_that_port_count_their_retransmissions() {
        let table = "sl local_address rem_address st tx_queue rx_queue tr tm->when retrnsmt\n\
            0: 0100000A:1E6C 0200000A:9C40 01 00000008:00000000 01:00000020 00000003 0 0 71\n\
            1: 0100000A:9C41 0200000A:1E6C 02 00000001:00000000 01:00000020 00000005 0 0 72\n\
            2: 0100000A:9C42 0200000A:0016 01 00000008:00000000 01:00000020 00000009 0 0 73\n";
        let runner = Scripted::new().file("/proc/net/tcp", table);
        let count = count_retransmissions(&runner, "10.0.0.2:7788".parse().unwrap());
        assert_eq!(count.unwrap(), 3);
    }
}
