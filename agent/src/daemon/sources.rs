//! Threads that wait for events outside the agent and report them to the loop.

use std::collections::BTreeSet;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use two_node_ha_config::VolumeKind;
use two_node_ha_datastore::Local;
use two_node_ha_drbd::{CopyTracker, Decision, Event as DrbdEvent, Suspension, Target};
use two_node_ha_events::Pending;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Client;
use two_node_ha_planner::machine::{FollowUp, Input};

use super::Message;
use super::peer_copy::PeerCopy;
use super::shared::Shared;
use crate::keepers::Name;
use crate::storage::StorageState;
use crate::thread::spawn;
use crate::view::{Follower, Source, corosync};

/// Retry interval for `drbdsetup events2`. It fails while DRBD's module is not loaded, which happens only during boot
/// and set-up.
const DRBD_RETRY: Duration = Duration::from_secs(3);

/// How often the spare's list of members is read.
const MEMBERS: Duration = Duration::from_secs(10);

/// Ends the loop on SIGTERM and SIGINT. Call this before any other thread is started: threads inherit the signal mask.
pub fn watch_signals(messages: Sender<Message>) -> Result<(), String> {
    let mut set = SigSet::empty();
    set.add(Signal::SIGTERM);
    set.add(Signal::SIGINT);
    set.thread_block()
        .map_err(|error| format!("blocking signals: {error}"))?;
    spawn("signals", move || {
        // The first signal ends the loop between two steps. systemd kills an agent that does not end.
        if set.wait().is_ok() {
            let _ = messages.send(Message::Terminate);
        }
    })
}

/// Watches for mounts and unmounts, which the kernel signals with `POLLPRI` on `mountinfo` (proc(5)).
pub fn watch_mounts(
    storage: Option<Arc<StorageState>>,
    messages: Sender<Message>,
) -> Result<(), String> {
    let list = std::fs::File::open("/proc/self/mountinfo")
        .map_err(|error| format!("opening /proc/self/mountinfo: {error}"))?;
    spawn("mounts", move || {
        loop {
            let mut fds = [PollFd::new(list.as_fd(), PollFlags::POLLPRI)];
            match poll(&mut fds, PollTimeout::NONE) {
                Ok(_) => {}
                Err(nix::errno::Errno::EINTR) => continue,
                Err(error) => {
                    tracing::error!(%error, "mounts can no longer be watched");
                    return;
                }
            }
            storage.iter().for_each(|storage| storage.note_mounts());
            if messages.send(Input::Changed.into()).is_err() {
                return;
            }
        }
    })
}

/// Watches the members that the spare's k8s-dqlite writes down twice a minute. They are the only sign of `microk8s
/// remove-node` on the other node. The directory is replaced with each epoch, so it is polled.
pub fn watch_members(paths: &Paths, messages: Sender<Message>) -> Result<(), String> {
    let spare = paths.spare(two_node_ha_config::Database::K8sDqlite);
    let members = move || two_node_ha_dqlite::read_cluster(&spare).ok().flatten();
    spawn("members", move || {
        let mut last = members();
        loop {
            std::thread::sleep(MEMBERS);
            let before = std::mem::replace(&mut last, members());
            if before != last && messages.send(Input::Changed.into()).is_err() {
                return;
            }
        }
    })
}

/// Asks the voter and k8sd whether the spare here is a member of the Kubernetes cluster.
pub fn watch_standing(shared: Arc<Shared>, voter: Client, local: Local) -> Result<(), String> {
    shared.standing.enable();
    spawn("standing", move || {
        let on_change = || shared.send(Input::Changed.into());
        let node = (&shared.paths, &*shared.config);
        shared.standing.run(node, &voter, &local, on_change);
    })
}

/// Converts a line of DRBD's events into a message to the loop.
fn reason_to_observe(line: &str) -> Message {
    if ["connection:", "peer-disk:", "helper:"]
        .iter()
        .any(|field| line.contains(field))
    {
        Input::LinkChanged.into()
    } else {
        Input::Changed.into()
    }
}

/// Whether DRBD reports that it suspends the I/O of `resource`.
fn is_suspended(event: &DrbdEvent, resource: &str) -> bool {
    match event {
        DrbdEvent::Exists(Target::Resource(key), state)
        | DrbdEvent::Create(Target::Resource(key), state)
        | DrbdEvent::Change(Target::Resource(key), state) => {
            key.resource == resource && state.suspended.is_some_and(Suspension::any)
        }
        _ => false,
    }
}

/// Converts a line of `drbdsetup events2` into messages: any changes in the copies' sync state, followed by one message
/// that triggers an observation.
fn messages_for(line: &str, resource: &str, copies: &mut CopyTracker) -> Vec<Message> {
    let Ok(event) = DrbdEvent::parse(line) else {
        return vec![reason_to_observe(line)];
    };
    let reason = if is_suspended(&event, resource) {
        Input::Suspended.into()
    } else {
        reason_to_observe(line)
    };
    let news = copies.observe(&event).into_iter().map(Message::CopyNews);
    news.chain([reason]).collect()
}

/// Follows `drbdsetup events2`; each line triggers an observation. Polling would not do: a skipped resync, which may
/// leave a copy without some writes, shows only in the sequence of events.
pub fn watch_drbd(shared: Arc<Shared>) -> Result<Follower, String> {
    let follower = Follower::default();
    let running = follower.clone();
    spawn("drbd", move || {
        loop {
            if let Err(error) = follow_drbd(&running, &shared) {
                tracing::warn!(%error, "drbdsetup cannot be run");
            }
            shared.keepers.view.drbd.note_loss();
            std::thread::sleep(DRBD_RETRY);
        }
    })?;
    Ok(follower)
}

fn follow_drbd(follower: &Follower, shared: &Shared) -> std::io::Result<()> {
    let (resource, board) = (&shared.config.volume.resource, &shared.keepers);
    let mut copies = CopyTracker::new(resource);
    let mut peer_copy = PeerCopy::new(&shared.paths, resource);
    let mut of_storage = shared.storage.as_ref().map(|storage| storage.follow_drbd());
    let ((output, its_end), mut program) = (std::io::pipe()?, Command::new("drbdsetup"));
    program.arg("events2").stdin(Stdio::null()).stdout(its_end);
    follower.follow(program, output, |line| {
        if let Ok(event) = DrbdEvent::parse(line) {
            board.view.drbd.apply(&event);
        }
        if line.contains("helper:local-io-error") {
            board.io_errors.fetch_add(1, Ordering::SeqCst);
            board.wake_each(Name::Lead);
        }
        if of_storage.as_mut().is_some_and(|take| take(line)) {
            return board.note_change(Source::Drbd(VolumeKind::Storage));
        }
        peer_copy.follow(line);
        (board.is_drbd_apart).store(peer_copy.is_apart(), Ordering::SeqCst);
        board.note_change(Source::Drbd(VolumeKind::Datastore));
        let messages = messages_for(line, resource, &mut copies);
        messages
            .into_iter()
            .for_each(|message| shared.send(message));
    })
}

/// With a second cable, follows the links on which Corosync reaches the peer.
pub fn watch_corosync(shared: Arc<Shared>, peer_id: u32) -> Result<Follower, String> {
    let follower = Follower::default();
    let running = follower.clone();
    if shared.node.cable_address.is_some() {
        spawn("cmapctl", move || {
            let board = &shared.keepers;
            let tell = || board.note_change(Source::CorosyncLinks);
            corosync::follow_links(&running, peer_id, &board.view.corosync_links, tell);
        })?;
    }
    Ok(follower)
}

/// Watches for event files of the hooks, logs them, and passes them to the loop. The loop removes a file once its event
/// is dealt with.
pub(super) fn watch_hooks(shared: Arc<Shared>, messages: Sender<Message>) -> Result<(), String> {
    let directory = shared.paths.events();
    let mut watcher =
        two_node_ha_events::Watcher::new(&directory).map_err(|error| error.to_string())?;
    spawn("hooks", move || {
        let mut delivered = BTreeSet::new();
        loop {
            // Files that were written before the watch began are read first.
            for pending in new_events(&directory, &mut delivered) {
                if shared
                    .storage
                    .as_ref()
                    .is_some_and(|storage| storage.take_event(&pending.event))
                {
                    remove_event(pending);
                } else if messages.send(Message::Handler(Box::new(pending))).is_err() {
                    return;
                }
            }
            shared.keepers.note_change(Source::Devices);
            if messages.send(Input::Changed.into()).is_err() {
                return;
            }
            let mut fds = [PollFd::new(watcher.as_fd(), PollFlags::POLLIN)];
            let polled = match poll(&mut fds, PollTimeout::NONE) {
                Ok(_) | Err(nix::errno::Errno::EINTR) => Ok(()),
                Err(error) => Err(error.to_string()),
            };
            let drained =
                polled.and_then(|()| watcher.drain().map(|_| ()).map_err(|e| e.to_string()));
            if let Err(error) = drained {
                tracing::error!("events of the hooks can no longer be watched: {error}");
                return;
            }
        }
    })
}

/// Reads the event files that are not in `delivered`. A file stays until the loop has handled it, and must not be
/// delivered twice.
fn new_events(directory: &Path, delivered: &mut BTreeSet<PathBuf>) -> Vec<Pending> {
    let taken = match two_node_ha_events::take_all(directory) {
        Ok(taken) => taken,
        Err(error) => {
            tracing::error!("taking the events of the hooks: {error}");
            return Vec::new();
        }
    };
    for (path, why) in taken.unreadable {
        tracing::warn!(file = %path.display(), "an event of a hook cannot be read: {why}");
    }
    delivered.retain(|path| taken.events.iter().any(|pending| pending.path() == path));
    let mut new = Vec::new();
    for pending in taken.events {
        if !delivered.insert(pending.path().to_path_buf()) {
            continue;
        }
        let event = &pending.event;
        // It only wakes the keeper of the disk, which looks for itself.
        if event.handler.as_str() == two_node_ha_events::UDEV {
            remove_event(pending);
            continue;
        }
        tracing::info!(
            handler = event.handler.as_str(),
            resource = event.resource,
            decision = event.decision.as_str(),
            "DRBD called {}: {} ({})",
            event.handler,
            event.decision,
            event.reason
        );
        if let Decision::Unrecognised(word) = &event.decision {
            tracing::warn!(
                handler = event.handler.as_str(),
                "{} has decided `{word}`, which this version of the agent does not know: it does nothing \
                 about it. Install the same two-node-ha for hooks and agent, and restart the agent",
                event.handler
            );
        }
        new.push(pending);
    }
    new
}

fn remove_event(pending: Pending) {
    if let Err(error) = pending.ack() {
        tracing::warn!("an event of a hook cannot be removed: {error}");
    }
}

/// What the agent has to do about a handler's event.
pub(super) fn wants(event: &two_node_ha_events::Event) -> FollowUp {
    if event.handler.is_of_a_split_brain() {
        FollowUp::Evidence
    } else if event.decision == Decision::Demote {
        FollowUp::Demotion
    } else {
        FollowUp::Nothing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_drbd::Handler;
    use two_node_ha_events::{Event as HookEvent, write};

    #[test]
    fn a_skipped_resync_reaches_the_loop_before_the_next_observation() {
        let mut copies = CopyTracker::new("r0");
        let peer = "peer-device name:r0 peer-node-id:1 conn-name:hatwo volume:0";
        let mut messages = Vec::new();
        for line in [
            "exists resource name:r0 role:Primary suspended:no".to_owned(),
            "exists connection name:r0 peer-node-id:1 conn-name:hatwo connection:Connected role:Secondary"
                .into(),
            "exists device name:r0 volume:0 minor:0 disk:UpToDate".into(),
            format!("exists {peer} replication:SyncSource peer-disk:Inconsistent"),
            "exists -".into(),
            format!("change {peer} replication:Off peer-disk:Inconsistent"),
            "no event of DRBD's".into(),
            format!("change {peer} replication:Established peer-disk:UpToDate"),
        ] {
            messages = messages_for(&line, "r0", &mut copies);
            let reason = messages.pop();
            assert!(matches!(reason, Some(Message::Input(_))), "{line}");
        }
        assert!(
            matches!(
                messages[..],
                [Message::CopyNews(two_node_ha_drbd::CopyEvent::Skipped(_))]
            ),
            "{messages:?}"
        );
    }

    #[test]
    fn suspended_io_is_reported_only_for_this_volume() {
        for (line, suspended) in [
            ("change resource name:r0 suspended:fencing", true),
            (
                "exists resource name:r0 role:Primary suspended:no-data,fencing",
                true,
            ),
            ("change resource name:r0 suspended:no", false),
            ("change resource name:r0 role:Primary", false),
            ("change resource name:r1 suspended:fencing", false),
            (
                "change peer-device name:r0 peer-node-id:1 conn-name:hatwo volume:0 resync-suspended:peer",
                false,
            ),
        ] {
            let last = messages_for(line, "r0", &mut CopyTracker::new("r0")).pop();
            let reported = matches!(last, Some(Message::Input(Input::Suspended)));
            assert_eq!(reported, suspended, "{line}");
        }
    }

    fn hook_event(handler: Handler, decision: Decision) -> HookEvent {
        HookEvent {
            decision,
            ..HookEvent::new(handler)
        }
    }

    #[test]
    fn an_event_is_given_to_the_loop_once_and_stays_on_the_disk_until_that_is_done_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut delivered = BTreeSet::new();
        write(
            dir.path(),
            &hook_event(Handler::LocalIoError, Decision::Demote),
        )
        .unwrap();
        let mut first = new_events(dir.path(), &mut delivered);
        assert_eq!(first.len(), 1);
        assert!(new_events(dir.path(), &mut delivered).is_empty());
        write(
            dir.path(),
            &hook_event(Handler::FencePeer, Decision::Fenced),
        )
        .unwrap();
        let second = new_events(dir.path(), &mut delivered);
        let handlers: Vec<_> = second.iter().map(|p| p.event.handler.as_str()).collect();
        assert_eq!(handlers, ["fence-peer"]);
        // An agent that is restarted receives the event again, until it is dealt with.
        assert_eq!(new_events(dir.path(), &mut BTreeSet::new()).len(), 2);
        first.remove(0).ack().unwrap();
        assert_eq!(new_events(dir.path(), &mut BTreeSet::new()).len(), 1);
    }

    #[test]
    fn an_event_of_udev_is_deleted_and_does_not_reach_the_loop() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir
            .path()
            .join("01795552215000000000-0000000007-000000-udev.json");
        let text = r#"{"format":1,"handler":"udev","resource":"r0","time":1795552215000000,"peer":null,"minors":[0],
            "volumes":[],"decision":"recorded","exit_code":0,"reason":"change of /dev/drbd0","duration_us":900,
            "env":{"ACTION":"change","DEVNAME":"/dev/drbd0","MINOR":"0"}}"#;
        std::fs::write(&file, text).unwrap();
        assert!(new_events(dir.path(), &mut BTreeSet::new()).is_empty());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_handler_wants_what_it_has_decided() {
        for (handler, decision, wanted) in [
            (Handler::SplitBrain, Decision::Recorded, FollowUp::Evidence),
            (
                Handler::InitialSplitBrain,
                Decision::Recorded,
                FollowUp::Evidence,
            ),
            (Handler::LocalIoError, Decision::Demote, FollowUp::Demotion),
            (Handler::LocalIoError, Decision::Recorded, FollowUp::Nothing),
            (Handler::FencePeer, Decision::Fenced, FollowUp::Nothing),
        ] {
            let event = hook_event(handler, decision);
            assert_eq!(wants(&event), wanted, "{event:?}");
        }
    }
}
