//! Keeps the record of trust in the storage's copies, and carries out the orders about them.

use std::sync::atomic::Ordering;
use std::sync::mpsc::Receiver;
use std::time::SystemTime;

use two_node_ha_command::System;
use two_node_ha_config::VolumeKind::Storage;
use two_node_ha_drbd::CopyEvent;

use super::{Reply, StorageState};
use crate::act::drbd_reconnect;
use crate::keepers::storage::lift_foreign_bans;
use crate::trust::CopyTrust;

pub enum ReplicaMessage {
    News(CopyEvent),
    Mend(Reply),
    Trust(Reply),
}

impl StorageState {
    pub(super) fn keep_trust(&self, mut trust: CopyTrust, messages: &Receiver<ReplicaMessage>) {
        let (runner, paths, config) = (&System::new(), &self.paths, &*self.config);
        for message in messages {
            let news = matches!(message, ReplicaMessage::News(_)).into();
            match message {
                ReplicaMessage::News(news) => {
                    trust.record_news(news, SystemTime::now(), runner, (paths, config))
                }
                ReplicaMessage::Mend(reply) => {
                    let _ = reply.send(self.keepers.take_drbd(Storage, paths).and_then(|_turn| {
                        drbd_reconnect::resync_marked(runner, paths, config)
                            .map_err(|error| error.to_string())
                    }));
                }
                ReplicaMessage::Trust(reply) => {
                    let lifted = lift_foreign_bans(runner, config, &self.node.name, &self.peer);
                    let _ = reply.send(lifted.and_then(|()| trust.settle(paths, Storage)));
                }
            }
            self.keepers.storage_trust().clone_from(trust.trust());
            self.keepers.storage_news.fetch_sub(news, Ordering::SeqCst);
            self.wake_keeper();
        }
    }
}
