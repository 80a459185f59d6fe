//! One client's connection: held until etcd accepts one, then copied in both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};

/// How long a client is held. gRPC's clients give up after 20 s, and connect again.
pub(super) const HOLD: Duration = Duration::from_secs(60);
/// How much is read from a held client. It is read at all to notice a client that gives up.
const HELD_BYTES: u64 = 8 << 10;
/// The limit of one attempt to connect, and the pause after a failed one.
const DIAL: Duration = Duration::from_secs(1);
pub(super) const REDIAL: Duration = Duration::from_millis(50);
/// A connection ends if etcd's node acknowledges nothing for this long. Its client then connects again, and is held
/// before the takeover has ended. The API server's own keepalive takes 40 s.
const SILENCE: Duration = Duration::from_secs(4);

/// Where connections go.
#[derive(Debug)]
pub(super) struct Route {
    /// The address of etcd. A change ends the connections to the former one.
    pub target: watch::Sender<SocketAddr>,
    /// Held while dialling, so that one attempt at a time is made however many clients wait.
    turn: Mutex<()>,
    /// Whether the last attempt failed. Only a change of this is logged.
    holding: AtomicBool,
}

impl Route {
    pub fn new(target: SocketAddr) -> Self {
        Self {
            target: watch::Sender::new(target),
            turn: Mutex::default(),
            holding: AtomicBool::new(false),
        }
    }

    /// Whether the clients are waiting for etcd.
    pub fn is_holding(&self) -> bool {
        self.holding.load(Ordering::Relaxed)
    }

    /// Serves a client until either side ends the connection, or the target changes.
    pub async fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let mut target = self.target.subscribe();
        let mut early = Vec::new();
        let mut etcd = tokio::select! {
            dialled = timeout(HOLD, self.dial(&mut target)) => dialled?,
            ended = until_closed(&mut client, &mut early) => return ended,
        };
        client.set_nodelay(true)?;
        etcd.set_nodelay(true)?;
        let keepalive = TcpKeepalive::new()
            .with_time(SILENCE / 2)
            .with_interval(SILENCE / 4);
        SockRef::from(&etcd).set_tcp_keepalive(&keepalive)?;
        SockRef::from(&etcd).set_tcp_user_timeout(Some(SILENCE))?;
        etcd.write_all(&std::mem::take(&mut early)).await?;
        tokio::select! {
            copied = copy_bidirectional(&mut client, &mut etcd) => copied.map(drop),
            _ = target.changed() => Ok(()),
        }
    }

    async fn dial(&self, target: &mut watch::Receiver<SocketAddr>) -> TcpStream {
        let _turn = self.turn.lock().await;
        loop {
            let address = *target.borrow_and_update();
            let attempt = tokio::select! {
                attempt = timeout(DIAL, TcpStream::connect(address)) => attempt.unwrap_or_else(|late| Err(late.into())),
                _ = target.changed() => continue,
            };
            let was_holding = self.holding.swap(attempt.is_err(), Ordering::Relaxed);
            match attempt {
                Ok(stream) => {
                    if was_holding {
                        tracing::info!("forwarding to etcd on {address}");
                    }
                    return stream;
                }
                Err(error) if !was_holding => tracing::info!(
                    "etcd on {address} does not accept connections ({error}); its clients are kept waiting"
                ),
                Err(_) => {}
            }
            sleep(REDIAL).await;
        }
    }
}

/// Collects a held client's first bytes, and ends if the client closes its connection.
pub(super) async fn until_closed(
    client: &mut (impl AsyncRead + Unpin),
    early: &mut Vec<u8>,
) -> io::Result<()> {
    let mut limited = client.take(HELD_BYTES);
    while limited.limit() > 0 {
        if limited.read_buf(early).await? == 0 {
            return Ok(());
        }
    }
    std::future::pending().await
}
