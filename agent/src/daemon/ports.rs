//! Refuses or opens connections to the databases' ports on the peer, as the machine decides. A thread does it: `ip`
//! takes its time, and neither the loop nor a running step may wait for it.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use two_node_ha_command::System;
use two_node_ha_config::{Config, Node};
use two_node_ha_network::peer_ports;
use two_node_ha_network::peer_ports::{Changed, dialled};
use two_node_ha_node::Paths;
use two_node_ha_planner::machine::PeerPorts;

/// Retry and recheck intervals.
#[derive(Debug, Clone, Copy)]
struct Intervals {
    /// Initial and maximum delay before opening the ports is retried.
    retry: [Duration; 2],
    /// Interval for checking that the ports are still refused. Whenever systemd-networkd configures an interface, as at
    /// its start, it removes every rule that is not its own (networkd.conf(5), `ManageForeignRoutingPolicyRules=`).
    check: Duration,
}

const INTERVALS: Intervals = Intervals {
    retry: [Duration::from_secs(5), Duration::from_secs(300)],
    check: Duration::from_secs(30),
};

/// Sets whether the peer's ports are refused or open.
pub trait Ports {
    /// Requests a state, without waiting for it.
    fn set(&self, ports: PeerPorts);
}

/// The real thread. Dropping it opens the ports.
#[derive(Debug)]
pub(super) struct PortsThread {
    sender: Option<Sender<PeerPorts>>,
    thread: Option<JoinHandle<()>>,
}

impl Ports for PortsThread {
    fn set(&self, ports: PeerPorts) {
        if let Some(sender) = &self.sender {
            // The send cannot fail: the thread runs until this value is dropped.
            let _ = sender.send(ports);
        }
    }
}

impl Drop for PortsThread {
    fn drop(&mut self) {
        drop(self.sender.take());
        if let Some(thread) = self.thread.take() {
            // A thread that panicked has logged it. systemd opens the ports after this process has ended
            // (ExecStopPost=).
            let _ = thread.join();
        }
    }
}

/// Starts the thread. It opens the ports first: an agent that was killed may have left them refused.
pub(super) fn start(
    config: &Config,
    paths: &Paths,
    (node, peer): (&Node, &Node),
) -> Result<PortsThread, String> {
    let (config, paths) = (config.clone(), paths.clone());
    let (node, peer) = (node.clone(), peer.clone());
    spawn(INTERVALS, move |ports| {
        set(ports, &config, &paths, (&node, &peer))
    })
}

fn spawn(
    intervals: Intervals,
    set: impl FnMut(PeerPorts) -> Result<(), String> + Send + 'static,
) -> Result<PortsThread, String> {
    let (sender, wanted) = channel();
    let thread = thread::Builder::new()
        .name("ports".into())
        .spawn(move || apply_requests(&wanted, intervals, set))
        .map_err(|error| format!("starting the thread of the peer's ports: {error}"))?;
    Ok(PortsThread {
        sender: Some(sender),
        thread: Some(thread),
    })
}

/// Applies the most recently requested state, and opens the ports at start and exit. A failure to open them is retried
/// with backoff, because the peer must be reachable. A failure to block them only slows a takeover, so it waits for the
/// next periodic check, which restores any missing rules.
fn apply_requests(
    wanted: &Receiver<PeerPorts>,
    intervals: Intervals,
    mut set: impl FnMut(PeerPorts) -> Result<(), String>,
) {
    let [first, longest] = intervals.retry;
    let mut ports = PeerPorts::Open;
    let mut patience = first;
    let mut logged = [false; 2];
    loop {
        let failed = set(ports).err();
        if let Some(why) = &failed {
            log_failure(ports, why, &mut logged);
        }
        let next = match (ports, &failed) {
            (PeerPorts::Open, Some(_)) => {
                let next = wanted.recv_timeout(patience);
                patience = (patience * 2).min(longest);
                next
            }
            (PeerPorts::Refused, _) => {
                patience = first;
                wanted.recv_timeout(intervals.check)
            }
            (PeerPorts::Open, None) => {
                patience = first;
                wanted.recv().map_err(RecvTimeoutError::from)
            }
        };
        match next {
            Ok(next) => ports = wanted.try_iter().last().unwrap_or(next),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                // The agent ends: refused ports are opened, and a failed attempt is repeated once.
                if ports == PeerPorts::Refused || failed.is_some() {
                    if let Err(why) = set(PeerPorts::Open) {
                        log_failure(PeerPorts::Open, &why, &mut logged);
                    }
                }
                return;
            }
        }
    }
}

/// Logs a failure once, not at each attempt.
fn log_failure(ports: PeerPorts, why: &str, logged: &mut [bool; 2]) {
    let [open, refused] = logged;
    match ports {
        PeerPorts::Open if !std::mem::replace(open, true) => tracing::error!(
            ports = "open",
            "the rules by which this node refuses connections to the peer's databases cannot be listed and removed: \
             {why}. It is tried again; by hand: `two-node-ha peer open-ports`, and `ip rule show` shows what is \
             there"
        ),
        PeerPorts::Refused if !std::mem::replace(refused, true) => tracing::warn!(
            ports = "refused",
            "connections to the databases of the dead peer cannot be refused on this node: {why}. Clients wait \
             until they time out; the takeover continues"
        ),
        PeerPorts::Open | PeerPorts::Refused => tracing::debug!(?ports, "again: {why}"),
    }
}

fn set(
    ports: PeerPorts,
    config: &Config,
    paths: &Paths,
    (node, peer): (&Node, &Node),
) -> Result<(), String> {
    let runner = System::new();
    match ports {
        PeerPorts::Open => {
            let changed = peer_ports::open(&runner)?;
            if changed.removed > 0 {
                tracing::info!(
                    ports = "open",
                    "connections to the databases of {} are allowed again",
                    peer.name
                );
            }
        }
        PeerPorts::Refused => {
            let addresses = dialled(config, paths, node, peer);
            if peer_ports::refuse(&runner, &addresses)? == Changed::default() {
                return Ok(());
            }
            let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
            tracing::info!(
                ports = "refused",
                "{} is off: connections to its databases ({}) are refused here at once, until it responds",
                peer.name,
                addresses.join(", ")
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use PeerPorts::{Open, Refused};

    const WITHIN: Duration = Duration::from_secs(20);
    const LATER: Duration = Duration::from_secs(3600);
    const NEVER: Intervals = Intervals {
        retry: [LATER; 2],
        check: LATER,
    };

    /// A thread that reports each requested state to the test. `fails` says which states cannot be set.
    fn bench(
        intervals: Intervals,
        fails: impl Fn(PeerPorts) -> bool + Send + 'static,
    ) -> (PortsThread, Receiver<PeerPorts>) {
        let (report, requested) = channel();
        let thread = spawn(intervals, move |ports| {
            let _ = report.send(ports);
            if fails(ports) {
                Err("it cannot".into())
            } else {
                Ok(())
            }
        });
        (thread.unwrap(), requested)
    }

    #[test]
    fn an_agent_begins_and_ends_with_open_ports() {
        let (thread, set) = bench(NEVER, |_| false);
        assert_eq!(set.recv_timeout(WITHIN), Ok(Open), "of an earlier agent");
        thread.set(Refused);
        assert_eq!(set.recv_timeout(WITHIN), Ok(Refused));
        drop(thread);
        assert_eq!(set.iter().collect::<Vec<_>>(), [Open]);
        let (thread, set) = bench(NEVER, |_| false);
        assert_eq!(set.recv_timeout(WITHIN), Ok(Open));
        drop(thread);
        assert_eq!(set.iter().count(), 0, "they are open");
    }

    #[test]
    fn the_last_request_is_applied_even_when_the_agent_ends() {
        let (sender, wanted) = channel();
        for ports in [Refused, Open, Refused] {
            sender.send(ports).unwrap();
        }
        drop(sender);
        let mut all = Vec::new();
        apply_requests(&wanted, NEVER, |ports| {
            all.push(ports);
            Ok(())
        });
        assert_eq!(all, [Open, Refused, Open]);
    }

    #[test]
    fn refused_ports_are_reapplied_periodically_and_open_ones_left_alone() {
        let intervals = Intervals {
            retry: [LATER; 2],
            check: Duration::from_millis(1),
        };
        let (thread, set) = bench(intervals, |_| false);
        assert_eq!(set.recv_timeout(WITHIN), Ok(Open));
        let again = set.recv_timeout(Duration::from_millis(50));
        assert_eq!(again, Err(RecvTimeoutError::Timeout));
        thread.set(Refused);
        for _ in 0..3 {
            assert_eq!(set.recv_timeout(WITHIN), Ok(Refused));
        }
        thread.set(Open);
        while set.recv_timeout(WITHIN) != Ok(Open) {}
        let again = set.recv_timeout(Duration::from_millis(50));
        assert_eq!(again, Err(RecvTimeoutError::Timeout));
    }

    #[test]
    fn ports_that_cannot_be_opened_are_tried_again_soon_and_those_that_cannot_be_refused_are_not() {
        let soon = Intervals {
            retry: [Duration::from_millis(1); 2],
            check: LATER,
        };
        let (thread, set) = bench(soon, |ports| ports == Open);
        for _ in 0..3 {
            assert_eq!(set.recv_timeout(WITHIN), Ok(Open));
        }
        drop(thread);
        assert_eq!(set.iter().last(), Some(Open), "once more at the end");
        let (thread, set) = bench(soon, |ports| ports == Refused);
        assert_eq!(set.recv_timeout(WITHIN), Ok(Open));
        thread.set(Refused);
        assert_eq!(set.recv_timeout(WITHIN), Ok(Refused));
        let again = set.recv_timeout(Duration::from_millis(50));
        assert_eq!(again, Err(RecvTimeoutError::Timeout));
    }
}
