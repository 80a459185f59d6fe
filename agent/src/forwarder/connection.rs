//! Proxies one client's connection to etcd. The client is kept waiting until etcd is reachable.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};

/// How long a client is kept waiting. This exceeds the 20 s after which gRPC clients give up and reconnect.
pub(super) const HOLD: Duration = Duration::from_secs(60);
/// How much is buffered from a waiting client. The forwarder reads only to notice when the client disconnects.
const HELD_BYTES: u64 = 8 << 10;
/// Timeout of one connection attempt; `REDIAL` is the delay before a retry.
const DIAL: Duration = Duration::from_secs(1);
pub(super) const REDIAL: Duration = Duration::from_millis(50);
/// A connection is dropped if etcd's node sends no TCP ACK for this long, so that the client has reconnected and is
/// waiting by the end of the takeover. The API server's own keepalive would take 40 s.
const SILENCE: Duration = Duration::from_secs(4);

/// Where connections go.
#[derive(Debug)]
pub(super) struct Route {
    /// The address of etcd. A change ends the connections to the former one.
    target: watch::Sender<SocketAddr>,
    /// Held while dialling, so that one attempt at a time is made however many clients wait.
    turn: Mutex<()>,
    /// Whether the last attempt at this target failed. Only a change of this is logged.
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

    /// Sends the clients to this etcd from now on.
    pub fn set_target(&self, target: SocketAddr) {
        let change = |old: &mut SocketAddr| std::mem::replace(old, target) != target;
        if self.target.send_if_modified(change) {
            self.holding.store(false, Ordering::Relaxed);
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

/// Buffers a waiting client's first bytes in `early`. Returns if the client disconnects before the buffer is full.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_that_was_given_up_does_not_silence_the_wait_for_another_etcd() {
        let [local, peer] = [1, 2].map(|host| SocketAddr::from(([127, 0, 0, host], 2379)));
        let route = Route::new(local);
        route.holding.store(true, Ordering::Relaxed);
        route.set_target(local);
        assert!(route.is_holding());
        route.set_target(peer);
        assert!(!route.is_holding());
    }
}
