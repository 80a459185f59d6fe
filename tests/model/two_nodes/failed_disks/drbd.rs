//! The rules of DRBD 8.4 for disks, connections and resyncs. Each function names where the module has them.

use super::super::model::{N, other};
use super::world::State::{
    Consistent, Diskless, Failed, Inconsistent, Outdated, Unknown, UpToDate,
};
use super::world::{Disk, Drbd, Fencing, Link, State, World};

impl World {
    /// `drbd_adm_attach`. `None` if the disk is refused.
    pub fn attach(mut self, n: N) -> Option<Self> {
        let (disk, drbd) = (self.nodes[n].disk, self.nodes[n].drbd?);
        if !disk.works || drbd.own != Diskless || drbd.is_primary && drbd.peer != UpToDate {
            return None;
        }
        // The peer negotiates only after its handler.
        if self.is_connected() && self.runs_handler(other(n)) {
            return None;
        }
        let is_trusted = disk.calls_peer_outdated || self.fencing == Fencing::None;
        self.drbd(n).own = match disk.state {
            Consistent if is_trusted => UpToDate,
            state => state,
        };
        self.drbd(n).has_exposed_more = false;
        if self.is_connected() {
            return self.shake_hands();
        }
        if disk.calls_peer_outdated {
            self.drbd(n).peer = Outdated;
        }
        Some(self)
    }

    fn can_meet(&self) -> bool {
        let is_open = |n: N| self.nodes[n].drbd.is_some() && !self.nodes[n].is_isolated;
        self.has_cable && !self.is_connected() && is_open(0) && is_open(1)
    }

    /// `receive_uuids`: a primary without a disk accepts only the generation that it has exposed.
    fn refuses_peer(&self, n: N) -> bool {
        let is_foreign = |has_more: bool| has_more || self.nodes[other(n)].disk.is_empty;
        let refuses =
            |drbd: Drbd| drbd.is_primary && drbd.own <= Failed && is_foreign(drbd.has_exposed_more);
        self.nodes[n].drbd.is_some_and(refuses)
    }

    pub fn connect(mut self) -> Option<Self> {
        if !self.can_meet() || self.refuses_peer(0) || self.refuses_peer(1) {
            return None;
        }
        self = self.shake_hands()?;
        for n in [0, 1] {
            let drbd = self.drbd(n);
            (drbd.is_suspended, drbd.is_fencing, drbd.has_claim) = (false, false, false);
        }
        Some(self)
    }

    /// This node refuses the connection, but the peer has received its state by then.
    pub fn refuse_late(mut self, n: N) -> Option<Self> {
        if !self.can_meet() || !self.refuses_peer(n) {
            return None;
        }
        let peer = self.drbd(other(n));
        (peer.own, peer.peer) = (raise(peer.own), Unknown);
        Some(self)
    }

    /// `drbd_sync_handshake`, `receive_state` and `sanitize_state`. `None` for a split brain.
    fn shake_hands(mut self) -> Option<Self> {
        let own = [self.drbd(0).own, self.drbd(1).own];
        let primary = (0..2).find(|n| self.nodes[*n].is_primary());
        let disks = self.nodes.map(|node| node.disk);
        let find = |has: fn(&Disk) -> bool| disks.iter().position(has);
        let source = match own {
            _ if self.nodes.iter().all(|node| node.is_primary()) => return None,
            [Diskless | Failed, _] | [_, Diskless | Failed] | [Inconsistent, Inconsistent] => None,
            [Inconsistent, _] => Some(1),
            [_, Inconsistent] => Some(0),
            _ if disks.iter().all(|disk| disk.has_own_generation) => return None,
            _ => find(|disk| disk.has_own_generation)
                .or_else(|| find(|disk| disk.is_crashed_primary).map(|n| primary.unwrap_or(n))),
        };
        let Some(source) = source else {
            self.link = Link::Connected;
            for n in [0, 1] {
                (self.drbd(n).own, self.drbd(n).peer) = (raise(own[n]), raise(own[other(n)]));
            }
            return Some(self);
        };
        let target = other(source);
        // A primary becomes a target only by attaching a disk.
        if primary == Some(target) && own[target] >= Consistent && !self.is_connected() {
            return None;
        }
        self.link = Link::BeforeResync(target);
        let theirs = raise(own[target]);
        (self.drbd(source).own, self.drbd(source).peer) = (UpToDate, theirs.min(Consistent));
        (self.drbd(target).own, self.drbd(target).peer) = (theirs.min(Outdated), UpToDate);
        Some(self)
    }

    /// The connection ends without a word.
    pub fn disconnect(&mut self) {
        if std::mem::replace(&mut self.link, Link::Down) == Link::Down {
            return;
        }
        let fencing = self.fencing;
        for drbd in self.nodes.iter_mut().filter_map(|node| node.drbd.as_mut()) {
            if !matches!(drbd.peer, Inconsistent | Outdated) {
                drbd.peer = Unknown;
                drbd.is_fencing =
                    drbd.is_primary && drbd.own >= Consistent && fencing != Fencing::None;
                drbd.is_suspended = drbd.is_fencing && fencing.is_stonith();
            }
        }
    }

    /// `drbdadm down`. `conn_try_disconnect`: a secondary that leaves a primary outdates itself, and no handler runs.
    pub fn take_down(&mut self, n: N) {
        let peer = self.nodes[other(n)];
        let is_asked =
            peer.is_primary() && peer.own() == Some(UpToDate) && self.fencing != Fencing::None;
        if self.is_connected() && is_asked && self.drbd(n).own >= Outdated {
            self.nodes[n].disk.state = Outdated;
            self.drbd(other(n)).peer = Outdated;
        }
        self.nodes[n].drbd = None;
        self.disconnect();
    }

    /// An I/O error. `sanitize_state` ends a resync, and raises the peer's state with that.
    pub fn drop_disk(&mut self, n: N) {
        let has_own_generation = self.nodes[n].disk.has_own_generation;
        let is_connected = self.is_connected();
        let drbd = self.drbd(n);
        drbd.own = Failed;
        drbd.must_demote = drbd.is_primary;
        drbd.has_exposed_more = has_own_generation;
        if is_connected {
            drbd.peer = raise(drbd.peer);
            self.link = Link::Connected;
        }
        self.nodes[n].disk.is_crashed_primary |= self.nodes[n].is_primary();
    }

    /// `after_state_ch`, once local-io-error has ended.
    pub fn finish_detach(&mut self, n: N) {
        self.drbd(n).own = Diskless;
        if self.is_connected() {
            let peer = self.drbd(other(n));
            (peer.own, peer.peer) = (raise(peer.own), Diskless);
        }
    }

    /// The data on this node's disk is no longer to be used.
    pub fn invalidate(&mut self, n: N) {
        self.has_overwritten |=
            self.nodes[n].disk.is_complete && !self.nodes[other(n)].disk.is_complete;
        self.nodes[n].disk = Disk {
            is_empty: false,
            ..Disk::EMPTY
        };
    }

    pub fn begin_resync(&mut self, target: N) {
        self.invalidate(target);
        self.link = Link::Resync(target);
        self.drbd(target).own = Inconsistent;
        self.drbd(other(target)).peer = Inconsistent;
    }

    pub fn end_resync(mut self, target: N) -> Option<Self> {
        if self.link != Link::Resync(target) {
            return None;
        }
        self.link = Link::Connected;
        let source = &mut self.nodes[other(target)].disk;
        source.has_own_generation = false;
        self.nodes[target].disk = *source;
        for n in [0, 1] {
            let has_handler = n == target || self.fencing != Fencing::None;
            let drbd = self.drbd(n);
            (drbd.own, drbd.peer, drbd.has_resync_ended) = (UpToDate, UpToDate, has_handler);
        }
        Some(self)
    }

    /// A client's write is acknowledged. `drbd_should_do_remote`: it is not sent to a peer that waits for its resync.
    pub fn write(mut self, n: N) -> Option<Self> {
        self.find_served(n)?;
        let is_sent = self.is_connected() && self.drbd(n).peer == UpToDate;
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.disk.is_complete &= (at == n || is_sent) && node.is_attached();
        }
        Some(self)
    }

    /// `_drbd_set_state` and `after_state_ch`: the metadata follows the state.
    pub fn write_metadata(&mut self, n: N) {
        let Some(drbd) = self.nodes[n].drbd.filter(|drbd| drbd.own > Failed) else {
            return;
        };
        let is_written = drbd.is_primary && !drbd.is_suspended
            || self.is_connected() && self.nodes[other(n)].is_primary();
        let disk = &mut self.nodes[n].disk;
        disk.state = drbd.own.min(Consistent);
        disk.calls_peer_outdated = matches!(drbd.peer, Inconsistent | Outdated);
        disk.has_own_generation |= is_written && drbd.own == UpToDate && drbd.peer != UpToDate;
        disk.is_crashed_primary &= drbd.own != UpToDate || drbd.peer != UpToDate;
    }
}

/// `sanitize_state`: no connected disk is Consistent or Outdated, whatever the other node has.
fn raise(state: State) -> State {
    match state {
        Consistent | Outdated => UpToDate,
        state => state,
    }
}
