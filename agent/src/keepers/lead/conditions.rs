//! The conditions of a volume's failed disk, each with its ways out.

use two_node_ha_config::{Config, VolumeKind, format_time};
use two_node_ha_copies::lead as record;
use two_node_ha_host::backing_disk::{
    self, DISK_FAILED, NEWEST_COPY_LOST, STORAGE_DISK_FAILED, STORAGE_NEWEST_COPY_LOST,
};
use two_node_ha_host::crypttab;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::keepers::lead::{Lead, OwnCopy, View};
use two_node_ha_planner::keepers::stall::Stall;
use two_node_ha_planner::printable::printable;

use crate::keepers::Board;

/// The conditions of all volumes, from the keepers' last looks. It reads no volume, since that may hang.
pub fn find(paths: &Paths, config: &Config, board: &Board) -> Vec<Condition> {
    let check = |config: std::borrow::Cow<'_, Config>| {
        let (kind, paths) = (config.volume.kind(), paths.for_volume(&config.volume));
        Subject {
            here: &config.this_node()?.name,
            peer: &config.peer_node()?.name,
            config: &config,
            paths: &paths,
        }
        .check(board.lead_view(kind), board.stall(kind))
    };
    config.per_volume().filter_map(check).collect()
}

struct Subject<'a> {
    here: &'a str,
    peer: &'a str,
    config: &'a Config,
    paths: &'a Paths,
}

impl Subject<'_> {
    fn check(&self, view: Option<View>, stall: Option<Stall>) -> Option<Condition> {
        // A peer that a person has chosen may still need this node's DRBD, which `alone` then lets connect.
        let is_served = |view: &View| view.cluster.is_some_and(|cluster| cluster.is_peer_promoted);
        let loss = view.filter(|view| view.has_lost_writes() && !is_served(view));
        if let Some(device) = crypttab::find_lock(self.paths, &self.config.volume) {
            return Some(self.raise_lock(&device, loss.is_some()));
        }
        if let Some(view) = loss {
            return Some(self.raise_loss(&view));
        }
        let Self { here, peer, .. } = self;
        let replace =
            format!("Once a new disk is in its place, on {peer}: `two-node-ha replace {here}`");
        let back_or_give_up = || {
            format!(
                "If the disk can be brought back, do that and reboot {here}. To give those writes up, on {peer}: `{} --give-up {here}`. {replace}",
                self.config.volume.kind().command("alone")
            )
        };
        // The peer was promoted without a person, as `fencing.promote_without_fencing` allows.
        let is_undecided = |view: &View| {
            view.has_lost_writes() && view.peer.is_some_and(|peer| peer.lead == Some(Lead::Ahead))
        };
        let (how, remedy) = match (stall, view.filter(|view| view.own.copy == OwnCopy::Failed)) {
            _ if view.as_ref().is_some_and(is_undecided) => (
                format!(" had writes that {peer} has gone on without, so DRBD stays disconnected"),
                back_or_give_up(),
            ),
            _ if view.as_ref().is_some_and(View::is_contradicted) => (
                format!(" may have had writes that {peer}'s copy lacks, so DRBD stays disconnected"),
                back_or_give_up(),
            ),
            (Some(stall @ Stall::Detached(_)), _) => (
                format!(" {stall}"),
                format!(
                    "it is attached again by itself once it answers quickly; `drbdadm attach {}` on {here} does not wait for that. {replace}",
                    self.config.volume.resource
                ),
            ),
            (Some(stall), _) => (
                format!(" {stall}"),
                format!("`journalctl -k` on {here} may say why. If the disk does not recover, switch {here} off. {replace}"),
            ),
            // DRBD would find a split brain, and never finish an attach.
            (None, Some(_)) if self.paths.given_up().exists() => (
                " has writes that were given up".to_owned(),
                format!(
                    "If the disk works again, on {peer}: `two-node-ha replace {here} --overwrite {here}:{}`. {replace}",
                    self.path()
                ),
            ),
            (None, Some(view)) => (
                " is not used by DRBD any more".to_owned(),
                // The keeper of a device knows whether it has vanished, and attaches it again.
                backing_disk::check(self.paths, &self.config.volume).and_then(|device| device.remedy).unwrap_or_else(|| {
                    format!("`journalctl -k` on {here} says why. If the disk works again, {}. {replace}", self.advise_attach(&view))
                }),
            ),
            (None, None) => return None,
        };
        let kind = match self.config.volume.kind() {
            VolumeKind::Datastore => DISK_FAILED,
            VolumeKind::Storage => STORAGE_DISK_FAILED,
        };
        let what = format!("{} has failed: {}{how}", self.name_disk(), self.path());
        Some(kind.raise(what).with_remedy(remedy))
    }

    /// It has the kind of a failed disk, because the pair treats it as one.
    fn raise_lock(&self, device: &str, has_newest: bool) -> Condition {
        let (Self { here, peer, .. }, device) = (self, printable(device));
        let kind = match (self.config.volume.kind(), has_newest) {
            (VolumeKind::Datastore, false) => DISK_FAILED,
            (VolumeKind::Datastore, true) => NEWEST_COPY_LOST,
            (VolumeKind::Storage, false) => STORAGE_DISK_FAILED,
            (VolumeKind::Storage, true) => STORAGE_NEWEST_COPY_LOST,
        };
        let newest = match has_newest {
            true => format!(". It has the newest data, so {peer}'s copy is not served"),
            false => String::new(),
        };
        kind.raise(format!(
            "{} is locked: {} is not there, and {device} of /etc/crypttab is not open{newest}",
            self.name_disk(),
            self.path()
        ))
        .with_remedy(format!(
            "on {here}, `journalctl -b -u 'systemd-cryptsetup@*'` says why, and `systemd-tty-ask-password-agent` takes a passphrase. \
             Once the disk is unlocked, the rest happens by itself; see two-node-ha-runbook(7), \"A disk stays locked\""
        ))
    }

    fn raise_loss(&self, view: &View) -> Condition {
        let (Self { here, peer, .. }, volume) = (self, self.config.volume.kind());
        let since = record::read_time(&self.paths.lead());
        let since = since.map_or("since the nodes were last connected".into(), |time| {
            format!("since about {}", format_time(time))
        });
        let (state, back) = match view.own.copy {
            OwnCopy::Empty | OwnCopy::Partial => (
                "has lost its data",
                format!("If the old disk can be put back, do that and reboot {here}"),
            ),
            OwnCopy::Failed | OwnCopy::Idle | OwnCopy::Attached => (
                "has failed",
                format!(
                    "If the disk can be made to work again (`journalctl -k`), {}",
                    self.advise_attach(view)
                ),
            ),
        };
        let give_up = format!("`{} --give-up {here}`", volume.command("alone"));
        let otherwise = match view.peer.map(|peer| peer.copy) {
            Some(OwnCopy::Attached | OwnCopy::Idle) => {
                format!("To go on without those writes, on {peer}: {give_up}")
            }
            None => {
                format!("To go on without those writes, once {peer} is on, type there: {give_up}")
            }
            Some(OwnCopy::Partial) => format!(
                "{peer}'s copy is in the middle of a resync, and of no use. `{}` on {peer} shows whether it has kept an earlier one; otherwise restore a backup, as the runbook says",
                volume.command("copies list")
            ),
            Some(OwnCopy::Empty | OwnCopy::Failed) => {
                format!(
                    "{peer} has no copy either, so otherwise restore a backup, as the runbook says"
                )
            }
        };
        let kind = match volume {
            VolumeKind::Datastore => NEWEST_COPY_LOST,
            VolumeKind::Storage => STORAGE_NEWEST_COPY_LOST,
        };
        kind.raise(format!(
            "{} {state}, and it had the newest data: {peer}'s copy lacks what was written to {} {since}, and is not served",
            self.name_disk(),
            self.path()
        ))
        .with_remedy(format!("{back}: nothing is lost then. {otherwise}"))
    }

    /// It names the node, since it may be the first line of `status`.
    fn name_disk(&self) -> String {
        format!("{}'s disk for {}", self.here, self.config.volume.kind())
    }

    fn path(&self) -> std::path::Display<'_> {
        self.config.volume.backing.path().display()
    }

    /// A disk that was missing at the boot may lack its mount or its loop device.
    fn advise_attach(&self, view: &View) -> String {
        let here = self.here;
        match view.is_drbd_up && !self.paths.started_without_disk().exists() {
            true => format!(
                "type `drbdadm attach {}` on {here}",
                self.config.volume.resource
            ),
            false => format!("reboot {here}"),
        }
    }
}
