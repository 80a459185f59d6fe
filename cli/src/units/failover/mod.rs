//! `two-node-ha failover`: the process of `two-node-ha-k8s-failover.service`, which only Pacemaker starts and stops.
//! The process holds the voter role: the start ends when the agent has confirmed a working voter, an unhealthy voter
//! makes the unit fail, and the stop ends when the node has left the volume.
//!
//! The process reads no configuration. It always releases the volume before its end ([`release::run`]): Pacemaker
//! unmounts the volume after the end of this process, also after a failure. `ExecStopPost=` releases the volume once
//! more, in case this process was killed.

mod hold;

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use sd_notify::NotifyState;
use two_node_ha_config::LogLevel;
use two_node_ha_host::connection::Connection;
use two_node_ha_host::holder;
use two_node_ha_host::lock::Lock;
use two_node_ha_node::{FAILOVER_UNIT, Paths};
use two_node_ha_protocol::control::Request;
use two_node_ha_release as release;
use two_node_ha_release::{EarlierRelease, LogThread};
use two_node_ha_site::exit;

use crate::units::logging;
use hold::{Action, End, Hold, Message, Wanted};

/// By how much each report of progress extends the start time-out.
const EXTEND: Duration = Duration::from_secs(60);
/// How long a write to an agent that does not read may block.
const SEND: Duration = Duration::from_secs(1);

/// Arguments of `failover`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Only make sure that the node is off the volume (ExecStopPost=)
    #[arg(long)]
    release: bool,
    /// Accepted for units that name one: the role needs no configuration
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Accepted and ignored, like --config
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
}

/// Runs until the role is released or lost, and nothing is on the volume any more.
pub fn run(args: &Args) -> ExitCode {
    let paths = Paths::from_env();
    logging::start("two-node-ha-failover", LogLevel::Info);
    if args.config.is_some() || args.node.is_some() {
        tracing::info!(
            "--config and --node change nothing here: only the agent reads a configuration"
        );
    }
    // Block the signals before spawning any thread, so that all threads inherit the mask. Otherwise a signal could kill
    // the process, and leave the unit failed with a database still running.
    let mut signals = SigSet::empty();
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
        signals.add(signal);
    }
    if let Err(error) = signals.thread_block() {
        tracing::error!("blocking signals: {error}");
    }
    let say = LogThread::start();
    let end = if args.release {
        None
    } else {
        match holder::take(&paths) {
            Ok(Ok(held)) => Some(hold(&paths, held, signals)),
            // Another process holds the role, so leave the databases and the release to it. If systemd started this
            // process, `ExecStopPost=` still releases the volume before the unit fails.
            Ok(Err(other)) => {
                tracing::error!(
                    "{other} holds the voter's role on this node; this one has changed nothing. Only Pacemaker \
                     starts and stops {FAILOVER_UNIT}: `crm_mon -1r` shows where, and `two-node-ha move NODE` moves \
                     it"
                );
                return exit::FAILURE.into();
            }
            Err(error) => {
                let reason = format!(
                    "locking {}: {error}; no database would start without it",
                    paths.holder().display()
                );
                tracing::error!("{reason}");
                Some(End::Failed(reason))
            }
        }
    };
    let before = if args.release {
        EarlierRelease::as_systemd_tells()
    } else {
        EarlierRelease::Unknown
    };
    release::run(&paths, before, &say);
    // systemd keeps the last `STATUS=` after the unit ends, and crm_mon and `systemctl status` show it. The
    // `ExecStopPost=` run (`None`) sets no status here, so that it does not overwrite the reason for a failure.
    match end {
        Some(End::Failed(reason)) => {
            say.status(reason);
            exit::FAILURE.into()
        }
        Some(End::Released | End::WithoutTheAgent(_)) => {
            say.status("the volume is free".into());
            ExitCode::SUCCESS
        }
        None => ExitCode::SUCCESS,
    }
}

/// Holds the role until it is released or lost.
fn hold(paths: &Paths, held: Lock, signals: SigSet) -> End {
    let mut held = Some(held);
    let (send, received) = channel();
    let stop = send.clone();
    thread::spawn(move || {
        while signals.wait().is_ok() {
            if stop.send(Received::Message(Message::Stop)).is_err() {
                return;
            }
        }
    });
    let end = follow(paths, &mut held, &send, &received);
    drop(held);
    notify(&[NotifyState::Stopping]);
    match &end {
        End::Released => tracing::info!("the agent has left the volume"),
        End::WithoutTheAgent(why) => tracing::warn!("leaving the volume without the agent: {why}"),
        End::Failed(reason) => {
            tracing::error!("{reason}");
            notify(&[NotifyState::Status(reason)]);
        }
    }
    end
}

/// A message from the helper threads.
enum Received {
    Message(Message),
    /// The agent is connected. Requests are written to this stream.
    Connected(UnixStream),
}

fn follow(
    paths: &Paths,
    held: &mut Option<Lock>,
    send: &Sender<Received>,
    received: &Receiver<Received>,
) -> End {
    let mut hold = Hold::new();
    let mut writer: Option<UnixStream> = None;
    let mut then = vec![Action::Connect(Wanted::Hold)];
    loop {
        for next in std::mem::take(&mut then) {
            match next {
                Action::Connect(wanted) => connect(paths, wanted, send),
                Action::Release => release_on(writer.as_mut()),
                Action::GiveUp => *held = None,
                Action::Progress(text) => notify(&[
                    NotifyState::Status(&text),
                    NotifyState::ExtendTimeoutUsec(
                        u32::try_from(EXTEND.as_micros()).unwrap_or(u32::MAX),
                    ),
                ]),
                Action::Working => {
                    notify(&[NotifyState::Ready, NotifyState::Status("the voter works")]);
                }
                Action::Warn(text) => tracing::warn!("{text}"),
                Action::End(end) => return end,
            }
        }
        let message = match hold.due() {
            Some(due) => received.recv_timeout(due.saturating_duration_since(Instant::now())),
            None => received.recv().map_err(|_| RecvTimeoutError::Disconnected),
        };
        let now = Instant::now();
        then = match message {
            Ok(Received::Connected(stream)) => {
                writer = Some(stream);
                hold.receive(Message::Connected, now)
            }
            Ok(Received::Message(message)) => hold.receive(message, now),
            Err(RecvTimeoutError::Timeout) => hold.tick(now),
            // This cannot happen while `send` exists.
            Err(RecvTimeoutError::Disconnected) => return End::Failed("nobody listens".into()),
        };
    }
}

/// Connects to the agent and reads its answers in a separate thread, because both can block if the agent is frozen.
fn connect(paths: &Paths, wanted: Wanted, send: &Sender<Received>) {
    let (paths, sender) = (paths.clone(), send.clone());
    let request = match wanted {
        Wanted::Hold => Request::Hold,
        Wanted::Release => Request::Release,
    };
    let work = move || {
        let lost = |why: String| Received::Message(Message::Lost(why));
        let mut connection = match Connection::open(&paths, &request)
            .map_err(two_node_ha_site::failure::Failure::from)
        {
            Ok(connection) => connection,
            Err(why) => {
                let _ = sender.send(lost(why.to_string()));
                return;
            }
        };
        let first = match connection.writer() {
            Ok(writer) => Received::Connected(writer),
            Err(why) => lost(why),
        };
        let mut next = first;
        // The receiver is gone at the end of the process.
        while sender.send(next).is_ok() {
            next = match connection.next() {
                Ok(Some(response)) => Received::Message(Message::Answer(response)),
                Ok(None) => break,
                Err(why) => {
                    let _ = sender.send(lost(why));
                    return;
                }
            };
        }
        let _ = sender.send(lost("the agent is gone".into()));
    };
    if let Err(error) = thread::Builder::new().name("agent".into()).spawn(work) {
        let _ = send.send(Received::Message(Message::Lost(format!(
            "no thread: {error}"
        ))));
    }
}

fn release_on(writer: Option<&mut UnixStream>) {
    let Some(stream) = writer else { return };
    let _ = stream.set_write_timeout(Some(SEND));
    // Ignore a write error: after a broken connection the process reconnects and requests the release again.
    let _ = stream.write_all(b"{\"request\":\"release\"}\n");
}

fn notify(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::debug!(%error, "systemd could not be notified");
    }
}
