//! Listens on both links of the lab, as somebody with access to the switch could.

use crate::client::Lab;
use crate::net;
use anyhow::{Context as _, Result};
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};
use std::io::Read as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

/// Of the lab's two volumes.
const DRBD_PORTS: [u16; 2] = [7788, 7789];
/// Holds a whole resync, so that no packet is missed while the nodes have the processors.
const BUFFER: usize = 1 << 29;
/// How many clear frames are printed. The nodes' journals do not tell who has sent one.
const SHOWN: u64 = 8;

/// Packets, each as often as it passes a port of the switch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Heard {
    pub with_password: u64,
    /// TCP from or to a port of DRBD.
    pub in_clear_text: u64,
    /// On each link.
    pub esp: [u64; 2],
}

impl Heard {
    fn add(&mut self, frame: &[u8], password: &[u8]) {
        self.with_password += u64::from(memchr::memmem::find(frame, password).is_some());
        // The fifth byte of a node's MAC address is its link. No packet here has IP options or extension headers.
        let (link, protocol, payload) = match frame.get(10..24) {
            Some(&[link, _, 0x08, 0x00, .., protocol]) => (link, protocol, 34),
            Some(&[link, _, 0x86, 0xdd, .., protocol, _, _, _]) => (link, protocol, 54),
            _ => return,
        };
        let is_drbds = |at: usize| {
            let port = frame.get(at..).and_then(<[u8]>::first_chunk);
            port.is_some_and(|port| DRBD_PORTS.contains(&u16::from_be_bytes(*port)))
        };
        match protocol {
            6 => self.in_clear_text += u64::from(is_drbds(payload) || is_drbds(payload + 2)),
            50 => self.esp[usize::from(link == 1)] += 1,
            _ => {}
        }
    }
}

/// Listens until it is dropped.
pub struct Wiretap(Arc<Mutex<Heard>>);

impl Wiretap {
    pub fn start(lab: &Lab, password: &'static str) -> Result<Self> {
        let socket = net::inside(lab.status()?.supervisor, || {
            let all = Protocol::from(i32::from(3_u16.to_be()));
            let socket = Socket::new(Domain::PACKET, Type::RAW, Some(all))?;
            setsockopt(&socket, sockopt::RcvBufForce, &BUFFER)?;
            socket.set_read_timeout(Some(Duration::from_secs(1)))?;
            Ok(socket)
        });
        let mut socket = socket.context("listen on the lab's links")?;
        let tap = Self(Arc::default());
        let heard = Arc::downgrade(&tap.0);
        std::thread::spawn(move || {
            let mut frame = vec![0; 1 << 17];
            while let Some(heard) = heard.upgrade() {
                let length = socket.read(&mut frame).unwrap_or(0);
                let mut heard = heard.lock().unwrap_or_else(PoisonError::into_inner);
                let before = heard.in_clear_text;
                heard.add(&frame[..length], password.as_bytes());
                if (before + 1..=SHOWN).contains(&heard.in_clear_text) {
                    let (now, start) = (SystemTime::now(), &frame[..length.min(80)]);
                    eprintln!("{now:?}: a clear frame of {length} bytes begins with {start:02x?}");
                }
            }
        });
        Ok(tap)
    }

    pub fn read(&self) -> Heard {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_counts_by_its_link_its_protocol_and_its_content_in_both_families() {
        for (kind, protocol_at, payload) in [([0x08, 0x00], 23, 34), ([0x86, 0xdd], 20, 54)] {
            let mut heard = Heard::default();
            for (protocol, port, text) in
                [(50, 7788_u16, "noise"), (6, 7789, "a secret"), (6, 22, "")]
            {
                let mut frame = vec![0; payload + 2];
                (frame[10], frame[protocol_at]) = (1, protocol);
                frame[12..14].copy_from_slice(&kind);
                frame.extend(port.to_be_bytes().into_iter().chain(text.bytes()));
                heard.add(&frame, b"secret");
            }
            assert_eq!(
                heard,
                Heard {
                    with_password: 1,
                    in_clear_text: 1,
                    esp: [0, 1]
                }
            );
        }
    }
}
