//! The forwarder, which listens on etcd's client port on 127.0.0.1 while etcd does not run on this node.
//!
//! The snap's API server knows only that address. It backs off after each refused connection, and so would recover many
//! seconds later than etcd. The forwarder accepts its connections, and keeps them waiting until the voter's etcd
//! answers. TLS passes through untouched.
//!
//! The forwarder is a process of its own, and knows nothing of roles. The unit of etcd sets its mode, right before etcd
//! starts and after it has ended, and so does the agent when it starts a spare.
//!
//! [`socket`] does the same for the clients of k8s-dqlite.

mod connection;
pub mod control;
pub mod socket;

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use connection::Route;
use control::Mode;

/// The interval between two attempts to get a port that is in use. It is also the delay of the first one: a forwarder
/// that starts beside a starting etcd should not take the port from it.
const REBIND: Duration = Duration::from_secs(1);
/// How long the port stays open after the connections to the peer were closed, so that their clients can reconnect.
const RECONNECT: Duration = Duration::from_millis(100);
/// How long a request on the control socket may take to arrive.
const REQUEST: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub struct Settings {
    pub listen: SocketAddr,
    /// etcd on this node, at an address other than `listen`.
    pub local: SocketAddr,
    /// etcd on the peer.
    pub peer: SocketAddr,
    /// The control socket.
    pub socket: PathBuf,
    /// Connections beyond this limit are closed at once.
    pub most_connections: usize,
}

/// Runs until the process is killed.
pub fn run(settings: &Settings) -> Result<(), String> {
    block_on(&settings.socket, serve(settings))
}

/// Runs the forwarder for k8s-dqlite's socket until the process is killed.
pub fn run_for_socket(holding: &Path, datastore: &Path, most: usize) -> Result<(), String> {
    block_on(holding, socket::serve(holding, datastore, most))
}

fn block_on(socket: &Path, server: impl Future<Output = io::Result<()>>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let served = runtime.and_then(|runtime| runtime.block_on(server));
    served.map_err(|error| format!("serving {}: {error}", socket.display()))
}

async fn serve(settings: &Settings) -> io::Result<()> {
    let control = UnixListener::bind(&settings.socket)?;
    let mut forwarder = Forwarder {
        settings,
        mode: Mode::Listen,
        listener: None,
        route: Arc::new(Route::new(settings.peer)),
        connections: JoinSet::new(),
        complained: false,
    };
    sd_notify::notify(&[sd_notify::NotifyState::Ready])?;
    loop {
        let wants_port = forwarder.mode == Mode::Listen && forwarder.listener.is_none();
        tokio::select! {
            request = control.accept() => {
                if let Err(error) = forwarder.answer(request?.0).await {
                    tracing::warn!("a request on the control socket failed: {error}");
                }
            }
            () = forwarder.accept_clients() => {}
            () = sleep(REBIND), if wants_port => forwarder.bind().await,
        }
    }
}

struct Forwarder<'a> {
    settings: &'a Settings,
    mode: Mode,
    listener: Option<TcpListener>,
    route: Arc<Route>,
    connections: JoinSet<io::Result<()>>,
    /// Whether the current bind failure or connection overflow has been logged.
    complained: bool,
}

impl Forwarder<'_> {
    async fn answer(&mut self, mut request: UnixStream) -> io::Result<()> {
        let byte = timeout(REQUEST, request.read_u8()).await??;
        self.mode = Mode::of(byte).ok_or(io::ErrorKind::InvalidData)?;
        let target = match self.mode {
            Mode::Listen => self.settings.peer,
            Mode::GiveWay => self.settings.local,
        };
        let was_forwarding = self.open_connections() > 0 && !self.route.is_holding();
        self.route.set_target(target);
        match (self.mode, &self.listener) {
            (Mode::Listen, None) => self.bind().await,
            (Mode::GiveWay, Some(_)) => {
                // Closing the listener resets the connections in its backlog, so accept them first, even if `linger` is
                // zero.
                let linger = if was_forwarding {
                    RECONNECT
                } else {
                    Duration::ZERO
                };
                let _ = timeout(linger, self.accept_clients()).await;
                self.listener = None;
                let waiting = self.open_connections();
                tracing::info!(
                    waiting,
                    "etcd starts on this node, and gets the port and {waiting} waiting connections"
                );
            }
            (Mode::Listen, Some(_)) | (Mode::GiveWay, None) => {}
        }
        request.write_u8(byte).await
    }

    async fn bind(&mut self) {
        let address = self.settings.listen;
        match TcpListener::bind(address).await {
            Ok(listener) => {
                tracing::info!(
                    "listening on {address} for the etcd on {}",
                    self.settings.peer
                );
                self.listener = Some(listener);
                self.complained = false;
            }
            Err(error) if !self.complained => {
                tracing::info!(
                    "not listening on {address}, as is right while etcd runs on this node: {error}"
                );
                self.complained = true;
            }
            Err(_) => {}
        }
    }

    /// Accepts clients until it is cancelled.
    async fn accept_clients(&mut self) {
        while let Some(listener) = &self.listener {
            match listener.accept().await {
                Ok((client, _)) => self.admit(client),
                Err(error) => {
                    tracing::warn!(
                        "accepting a connection on {}: {error}",
                        self.settings.listen
                    );
                    sleep(REBIND).await;
                }
            }
        }
        std::future::pending().await
    }

    fn admit(&mut self, client: TcpStream) {
        let (open, most) = (self.open_connections(), self.settings.most_connections);
        if open < most {
            self.complained &= open > most / 2;
            let route = Arc::clone(&self.route);
            self.connections
                .spawn(async move { route.serve(client).await });
        } else if !std::mem::replace(&mut self.complained, true) {
            tracing::warn!(
                "{most} connections are open, and further ones are closed; `ss -tnp dst {}` shows whose they are",
                self.settings.listen
            );
        }
    }

    fn open_connections(&mut self) -> usize {
        // Reap finished connections. Their errors are dropped, because the affected client has seen them.
        while self.connections.try_join_next().is_some() {}
        self.connections.len()
    }
}

#[cfg(test)]
mod tests;
