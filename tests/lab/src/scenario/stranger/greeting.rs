//! The beginning of DRBD 8.4's protocol, as far as the question whether the other end is asked for the secret. The
//! connection is closed there: nothing of the volume is asked for. Layout and numbers are those of the kernel's
//! `drbd_protocol.h` and `drbd.h`, everything in network byte order.

use crate::cluster::Node;
use crate::net;
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// `drbd.port` of the lab's cluster.
const PORT: u16 = 7788;
/// DRBD looks for its dead peer for ten seconds at a time before it answers incoming connections.
const PATIENCE: Duration = Duration::from_secs(60);

/// `DRBD_MAGIC`, before both have said which versions they speak.
const MAGIC: u32 = 0x8374_0267;
/// `DRBD_MAGIC_100`, from version 100 on.
const MAGIC_100: u32 = 0x8620_ec20;
/// The versions of DRBD 8.4.11.
const VERSIONS: [u32; 2] = [86, 101];
/// Bytes of `p_connection_features`.
const FEATURES: usize = 72;

const INITIAL_META: u16 = 0xfff1;
const INITIAL_DATA: u16 = 0xfff2;
const CONNECTION_FEATURES: u16 = 0xfffe;
const AUTH_CHALLENGE: u16 = 0x10;
const PROTOCOL: u16 = 0x0b;

/// A node's reaction to a stranger that speaks DRBD.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The node asked for the secret, sent nothing else, and hung up.
    Refused,
    /// The node accepted the stranger as its peer.
    TakenForThePeer,
}

/// Speaks to the node's DRBD from the lab's own address, which is neither node's. Fails when the node does not answer
/// as DRBD 8.4 does.
pub fn greet(supervisor: u32, node: Node) -> Result<Answer> {
    let speaking = std::thread::spawn(move || {
        net::enter(supervisor)?;
        let address: SocketAddr = format!("{}:{PORT}", node.address()).parse()?;
        let connect = || -> Result<TcpStream> {
            let stream = TcpStream::connect_timeout(&address, PATIENCE)
                .with_context(|| format!("connect to DRBD on {node}"))?;
            stream.set_read_timeout(Some(PATIENCE))?;
            Ok(stream)
        };
        // DRBD accepts the connections in this order.
        let mut data = connect()?;
        data.write_all(&header(INITIAL_DATA, 0))?;
        let mut meta = connect()?;
        meta.write_all(&header(INITIAL_META, 0))?;
        shake_hands(&mut data)
    });
    let spoken = speaking.join();
    spoken.map_err(|_| anyhow!("the stranger panicked"))?
}

/// `p_header80`
fn header(command: u16, length: u16) -> [u8; 8] {
    let mut header = [0; 8];
    header[..4].copy_from_slice(&MAGIC.to_be_bytes());
    header[4..6].copy_from_slice(&command.to_be_bytes());
    header[6..].copy_from_slice(&length.to_be_bytes());
    header
}

fn shake_hands(data: &mut (impl Read + Write)) -> Result<Answer> {
    let mut theirs = [0; 8 + FEATURES];
    data.read_exact(&mut theirs)
        .context("read which versions it speaks")?;
    let expected = header(CONNECTION_FEATURES, FEATURES as u16);
    ensure!(theirs[..8] == expected, "this is not DRBD 8.4: {theirs:x?}");
    let mut ours = [0; 8 + FEATURES];
    ours[..8].copy_from_slice(&expected);
    let [lowest, highest] = VERSIONS.map(u32::to_be_bytes);
    ours[8..12].copy_from_slice(&lowest);
    ours[16..20].copy_from_slice(&highest);
    data.write_all(&ours)?;
    match next(data)? {
        Some(PROTOCOL) => Ok(Answer::TakenForThePeer),
        // The stranger cannot answer the challenge.
        Some(AUTH_CHALLENGE) => match next(data)? {
            None => Ok(Answer::Refused),
            Some(more) => bail!("after the question for the secret it said {more:#06x}"),
        },
        said => bail!("after the versions it said {said:x?}"),
    }
}

/// The command of the next packet (`p_header100`), skipping its payload; `None` if the node hung up.
fn next(data: &mut impl Read) -> Result<Option<u16>> {
    let mut header = [0; 16];
    match data.read_exact(&mut header) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            return Ok(None);
        }
        read => read.context("read what it says next")?,
    }
    let number = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|byte| header[at + byte]));
    ensure!(number(0) == MAGIC_100, "this is not DRBD 8.4: {header:x?}");
    let length = u64::from(number(8));
    std::io::copy(&mut data.take(length), &mut std::io::sink())?;
    Ok(Some(u16::from_be_bytes([header[6], header[7]])))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;

    /// A DRBD that sends these packets after the versions, and hangs up.
    fn greeted(then: &[(u16, usize)]) -> Result<Answer> {
        let (mut ours, mut node) = UnixStream::pair().unwrap();
        let mut says = [
            &header(CONNECTION_FEATURES, FEATURES as u16)[..],
            &[0; FEATURES],
        ]
        .concat();
        for &(command, length) in then {
            says.extend(MAGIC_100.to_be_bytes());
            says.extend([0, 0]);
            says.extend(command.to_be_bytes());
            says.extend((length as u32).to_be_bytes());
            says.extend(vec![0; 4 + length]);
        }
        node.write_all(&says).unwrap();
        node.shutdown(std::net::Shutdown::Write).unwrap();
        let answer = shake_hands(&mut ours);
        let mut heard = [0; 8 + FEATURES];
        node.read_exact(&mut heard).unwrap();
        assert_eq!(heard[8..20], [0, 0, 0, 86, 0, 0, 0, 0, 0, 0, 0, 101]);
        answer
    }

    #[test]
    fn who_is_asked_for_the_secret_is_told_from_who_is_taken_for_the_peer() {
        assert_eq!(greeted(&[(AUTH_CHALLENGE, 64)]).unwrap(), Answer::Refused);
        assert_eq!(
            greeted(&[(PROTOCOL, 24), (0x0a, 8)]).unwrap(),
            Answer::TakenForThePeer
        );
        assert!(greeted(&[(AUTH_CHALLENGE, 64), (PROTOCOL, 24)]).is_err());
        assert!(greeted(&[]).is_err());
    }
}
