//! Does for the storage's DRBD resource what the planner's steps do for the datastore's, with the same guards.

use std::sync::atomic::Ordering;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant, SystemTime};

use two_node_ha_command::{Call, Runner, System, succeed};
use two_node_ha_config::Storage;
use two_node_ha_disk::remove_file_if_there;
use two_node_ha_drbd::CopyEvent;
use two_node_ha_host::live;
use two_node_ha_host::wait::Printed;
use two_node_ha_pacemaker::query::DEADLINE;
use two_node_ha_pacemaker::{ban, ban_against, lock, parse_ban, parse_fencing_constraints};
use two_node_ha_planner::observation::{Drbd, PeerNode, Suspended};
use two_node_ha_planner::record::Doubt;
use two_node_ha_planner::split_brain;

use super::{Reply, StorageState, locked};
use crate::act::{drbd_reconnect, stale_constraint};
use crate::daemon::trust::CopyTrust;

/// DRBD's events come in bursts, and its own call of a handler comes first.
const SETTLING: Duration = Duration::from_secs(2);

/// The pause between two looks while the copies are not the same.
const AGAIN: Duration = Duration::from_secs(15);

pub enum ReplicaMessage {
    Changed,
    News(CopyEvent),
    Mend(Reply),
    Trust(Reply),
}

/// Each agent bans for its own doubt, so that two with different records do not undo each other's work.
fn ban_id(by: &str, of: &str) -> String {
    format!("two-node-ha-storage-of-{of}-doubted-by-{by}")
}

impl StorageState {
    pub(super) fn tend_replica(&self, mut trust: CopyTrust, messages: &Receiver<ReplicaMessage>) {
        let (runner, mut logged) = (&System::new(), Printed::default());
        let mut due = Some(Instant::now());
        loop {
            let Ok(message) = messages.recv_timeout(two_node_ha_host::wait::left(due)) else {
                let rests = self.look_after_replica(runner, trust.trust().doubt.as_ref());
                if let Some(why) = rests.as_ref().err().filter(|why| logged.is_new(why)) {
                    tracing::info!("the storage's DRBD resource is looked at again: {why}");
                }
                due = (rests != Ok(true)).then(|| Instant::now() + AGAIN);
                continue;
            };
            match message {
                ReplicaMessage::Changed => {}
                ReplicaMessage::News(news) => {
                    trust.record_news(news, SystemTime::now(), runner, (&self.paths, &self.config))
                }
                ReplicaMessage::Mend(reply) => {
                    let done = drbd_reconnect::resync_marked(runner, &self.paths, &self.config);
                    let _ = reply.send(done.map_err(|error| error.to_string()));
                }
                ReplicaMessage::Trust(reply) => {
                    let _ = reply.send(
                        self.lift_foreign_bans(runner)
                            .and_then(|()| trust.settle(&self.paths, self.config.volume.kind())),
                    );
                }
            }
            *locked(&self.trust) = trust.trust().clone();
            due = due.into_iter().chain([Instant::now() + SETTLING]).min();
        }
    }

    /// Returns whether nothing is left to do until DRBD's next event.
    pub(super) fn look_after_replica(
        &self,
        runner: &dyn Runner,
        doubt: Option<&Doubt>,
    ) -> Result<bool, String> {
        let (drbd, here) = (live::drbd(runner, &self.config), &self.node.name);
        if drbd.connected {
            for mark in [self.paths.storage_split(), self.paths.own_disconnect()] {
                remove_file_if_there(&mark)
                    .map_err(|error| format!("removing {}: {error}", mark.display()))?;
            }
        }
        if self.needs_handler(runner, &drbd)? {
            drbd_reconnect::call_handler_again(runner, &self.paths, &self.config)
                .map_err(|error| error.to_string())?;
        }
        let xml = cibadmin(runner, &["--query"])?;
        self.ban_doubted(runner, &xml, doubt)?;
        let fencing = parse_fencing_constraints(&xml, &self.config.volume.resource)
            .map_err(|error| error.to_string())?;
        let is_banned = self
            .foreign_bans()
            .iter()
            .any(|id| parse_ban(&xml, id).is_ok_and(|node| node.as_ref() == Some(here)));
        self.is_excluded.store(
            is_banned || fencing.iter().any(|one| one.forbids(here)),
            Ordering::Relaxed,
        );
        for own in fencing
            .iter()
            .filter(|one| drbd.equal && !one.forbids(here))
        {
            stale_constraint::remove(runner, &self.paths.run(), &self.config, here, &own.id)?;
        }
        Ok(drbd.equal && fencing.is_empty() && !is_banned)
    }

    /// DRBD calls fence-peer once, and the peer may be fenced only after that has given up.
    fn needs_handler(&self, runner: &dyn Runner, drbd: &Drbd) -> Result<bool, String> {
        if drbd.connected
            || self.paths.storage_split().exists()
            || self.paths.resolution().exists()
            || lock::is_held(&self.paths.run(), &self.config.volume.resource)
        {
            return Ok(false);
        }
        if drbd.alone {
            return Ok(self.paths.own_disconnect().exists());
        }
        Ok(drbd.suspended == Some(Suspended::Fencing)
            && matches!(
                live::peer_node(runner, &self.peer)?,
                PeerNode::Down | PeerNode::Online
            ))
    }

    /// Keeps a copy that may lack writes from being promoted (V3).
    fn ban_doubted(
        &self,
        runner: &dyn Runner,
        xml: &str,
        doubt: Option<&Doubt>,
    ) -> Result<(), String> {
        for node in [&self.node.name, &self.peer] {
            let id = ban_id(&self.node.name, node);
            let is_banned = parse_ban(xml, &id)
                .map_err(|error| error.to_string())?
                .is_some();
            match (
                is_banned,
                doubt.is_some_and(|doubt| doubt.copy.as_ref() == Some(node)),
            ) {
                (false, true) => cibadmin(
                    runner,
                    &["--create", "--xml-text", &ban(&id, Storage::CLONE, node)],
                )?,
                (true, false) => {
                    cibadmin(runner, &["--delete", "--xml-text", &ban_against(&id, node)])?
                }
                _ => continue,
            };
        }
        Ok(())
    }

    /// The bans that others than this agent may have placed on its copy.
    fn foreign_bans(&self) -> [String; 2] {
        [
            ban_id(&self.peer, &self.node.name),
            split_brain::ban_id(&self.config.volume.resource),
        ]
    }

    fn lift_foreign_bans(&self, runner: &dyn Runner) -> Result<(), String> {
        self.foreign_bans().iter().try_for_each(|id| {
            cibadmin(
                runner,
                &["--delete", "--xml-text", &ban_against(id, &self.node.name)],
            )
            .map(drop)
        })
    }
}

fn cibadmin(runner: &dyn Runner, words: &[&str]) -> Result<String, String> {
    let output = succeed(
        runner,
        &Call::new("cibadmin", DEADLINE)
            .args(words)
            .args(["--scope", "constraints"]),
    )?;
    Ok(String::from_utf8_lossy(&output.stdout).into())
}
