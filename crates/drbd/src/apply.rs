//! Builds the state of DRBD from events, and keeps it up to date.

use crate::event::{Event, Key, ParseError, Snapshot, Target, shorten};
use crate::model::{Path, Peer, PeerVolume, Resource, State, Volume};

/// Reads the output of `drbdsetup events2 --now`, of either generation.
///
/// # Errors
///
/// A line is not an event, or the final `exists -` is missing: resources missing from truncated output would appear
/// to be down.
pub fn parse_events2(text: &str) -> Result<State, ParseError> {
    let mut state = State::default();
    let mut count = 0;
    for (index, line) in text.lines().enumerate() {
        count = index + 1;
        if line.trim().is_empty() {
            continue;
        }
        let event = Event::parse(line).map_err(|error| ParseError {
            line: index + 1,
            ..error
        })?;
        if event == Event::InitialStateDone {
            return Ok(state);
        }
        state.apply(&event);
    }
    Err(ParseError {
        line: count,
        problem: "the closing `exists -` is missing",
        text: shorten(text.lines().last().unwrap_or_default()),
    })
}

impl State {
    /// Applies one event of a live `drbdsetup events2`. If it shows that one was lost, or contradicts the state,
    /// [`State::stale`] is set.
    pub fn apply(&mut self, event: &Event) {
        match event {
            Event::Exists(target, new) | Event::Create(target, new) => self.upsert(target, new),
            // A `change` of an unknown object is valid if it has all fields: drbdsetup prints them for any object
            // that is new to it (8.4 does so for the peer device of a just-destroyed connection). A partial
            // `change` of an unknown object means that an earlier event was lost.
            Event::Change(target, new) if self.knows(target) || is_whole(target, new) => {
                self.upsert(target, new)
            }
            Event::Change(..) | Event::Skipped(_) => self.stale = true,
            Event::Destroy(target) => self.destroy(target),
            Event::Rename { from, to } => match self.resource_mut(from) {
                Some(resource) => resource.name.clone_from(to),
                None => self.stale = true,
            },
            Event::InitialStateDone | Event::Unrecognised(_) => {}
        }
    }

    fn resource_mut(&mut self, name: &str) -> Option<&mut Resource> {
        self.resources
            .iter_mut()
            .find(|resource| resource.name == name)
    }

    fn knows(&self, target: &Target) -> bool {
        match target {
            Target::Resource(key) => self.resource(&key.resource).is_some(),
            Target::Device(key) => self
                .resource(&key.resource)
                .zip(key.volume)
                .is_some_and(|(resource, number)| resource.volume(number).is_some()),
            Target::Connection(key) => self.peer(key).is_some(),
            Target::PeerDevice(key) => self
                .peer(key)
                .is_some_and(|p| p.volumes.iter().any(|v| is_volume(v.number, key))),
            Target::Path(key) => self
                .peer(key)
                .is_some_and(|p| p.paths.iter().any(|path| is_path(path, key))),
        }
    }

    fn peer(&self, key: &Key) -> Option<&Peer> {
        self.resource(&key.resource)?
            .peers
            .iter()
            .find(|peer| is_peer(peer, key))
    }

    /// Creates the object if it is new, and stores the fields that were printed.
    fn upsert(&mut self, target: &Target, new: &Snapshot) {
        let (Target::Resource(key)
        | Target::Device(key)
        | Target::Connection(key)
        | Target::PeerDevice(key)
        | Target::Path(key)) = target;
        let resource = entry(&mut self.resources, |resource| {
            resource.name == key.resource
        });
        resource.name.clone_from(&key.resource);
        match (target, key.volume) {
            (Target::Resource(_), _) => resource.update(new),
            (Target::Device(_) | Target::PeerDevice(_), None) => self.stale = true,
            (Target::Device(_), Some(number)) => {
                let is_new = resource.volume(number).is_none();
                let volume = entry(&mut resource.volumes, |volume| volume.number == number);
                if is_new {
                    (volume.number, volume.minor) = (number, u32::MAX);
                }
                volume.update(key, new);
            }
            (Target::Connection(_), _) => peer_entry(resource, key).update(new),
            (Target::PeerDevice(_), Some(number)) => {
                let volumes = &mut peer_entry(resource, key).volumes;
                let volume = entry(volumes, |volume| volume.number == number);
                volume.number = number;
                volume.update(new);
            }
            (Target::Path(_), _) => {
                let paths = &mut peer_entry(resource, key).paths;
                let path = entry(paths, |path| is_path(path, key));
                path.local = key.local.clone().unwrap_or_default();
                path.peer = key.peer.clone().unwrap_or_default();
                set(&mut path.established, new.established.as_ref());
            }
        }
    }

    /// An object that was never reported is not in the state: its destruction changes nothing.
    fn destroy(&mut self, target: &Target) {
        match target {
            Target::Resource(key) => self.resources.retain(|r| r.name != key.resource),
            Target::Device(key) => {
                if let Some(resource) = self.resource_mut(&key.resource) {
                    resource
                        .volumes
                        .retain(|volume| !is_volume(volume.number, key));
                }
            }
            Target::Connection(key) => {
                if let Some(resource) = self.resource_mut(&key.resource) {
                    resource.peers.retain(|peer| !is_peer(peer, key));
                }
            }
            Target::PeerDevice(key) => {
                for peer in self.peers_mut(key) {
                    peer.volumes.retain(|volume| !is_volume(volume.number, key));
                }
            }
            Target::Path(key) => {
                for peer in self.peers_mut(key) {
                    peer.paths.retain(|path| !is_path(path, key));
                }
            }
        }
    }

    fn peers_mut<'a>(&'a mut self, key: &'a Key) -> impl Iterator<Item = &'a mut Peer> {
        self.resource_mut(&key.resource)
            .into_iter()
            .flat_map(|resource| &mut resource.peers)
            .filter(|peer| is_peer(peer, key))
    }
}

/// Whether an event has all fields that make up the object's state.
fn is_whole(target: &Target, new: &Snapshot) -> bool {
    match target {
        Target::Resource(_) => new.role.is_some() && new.suspended.is_some(),
        Target::Device(key) => new.disk.is_some() && key.minor.is_some(),
        Target::Connection(_) => new.connection.is_some() && new.role.is_some(),
        Target::PeerDevice(_) => new.replication.is_some() && new.peer_disk.is_some(),
        Target::Path(_) => new.established.is_some(),
    }
}

fn peer_entry<'a>(resource: &'a mut Resource, key: &Key) -> &'a mut Peer {
    let is_new = !resource.peers.iter().any(|peer| is_peer(peer, key));
    let peer = entry(&mut resource.peers, |peer| is_peer(peer, key));
    if is_new {
        // DRBD 8.4 always calls its connection "peer", but omits the name while the connection has no addresses.
        peer.name = key.conn_name.clone().unwrap_or_else(|| "peer".to_owned());
        peer.node_id = key.peer_node_id.unwrap_or_default();
    }
    peer
}

/// Whether `key` refers to this peer. Prefers the node id, because DRBD 9 can rename a connection (in 8.4 the id is
/// constant), and falls back to the name.
fn is_peer(peer: &Peer, key: &Key) -> bool {
    match (key.peer_node_id, &key.conn_name) {
        (Some(id), _) => peer.node_id == id,
        (None, Some(name)) => peer.name == *name,
        (None, None) => false,
    }
}

fn is_volume(number: u32, key: &Key) -> bool {
    key.volume == Some(number)
}

fn is_path(path: &Path, key: &Key) -> bool {
    key.local.as_deref().unwrap_or_default() == path.local
        && key.peer.as_deref().unwrap_or_default() == path.peer
}

/// The matching element, or an empty one that is added.
fn entry<T: Default>(list: &mut Vec<T>, fits: impl Fn(&T) -> bool) -> &mut T {
    let index = list.iter().position(fits).unwrap_or_else(|| {
        list.push(T::default());
        list.len() - 1
    });
    &mut list[index]
}

/// Stores a value if the event has one.
fn set<T: Clone + Into<F>, F>(field: &mut F, new: Option<&T>) {
    if let Some(new) = new {
        *field = new.clone().into();
    }
}

impl Resource {
    fn update(&mut self, new: &Snapshot) {
        set(&mut self.role, new.role.as_ref());
        if let Some(by) = new.suspended {
            set(&mut self.suspended_by, Some(&by));
            set(&mut self.suspended, Some(&by.any()));
        }
        set(&mut self.may_promote, new.may_promote.as_ref());
        set(&mut self.promotion_score, new.promotion_score.as_ref());
    }
}

impl Volume {
    fn update(&mut self, key: &Key, new: &Snapshot) {
        set(&mut self.minor, key.minor.as_ref());
        set(&mut self.disk, new.disk.as_ref());
        set(&mut self.size_kib, new.size_kib.as_ref());
        set(&mut self.backing_dev, new.backing_dev.as_ref());
        set(&mut self.client, new.client.as_ref());
        set(&mut self.open, new.open.as_ref());
        set(&mut self.quorum, new.quorum.as_ref());
    }
}

impl Peer {
    fn update(&mut self, new: &Snapshot) {
        set(&mut self.connection, new.connection.as_ref());
        set(&mut self.role, new.role.as_ref());
        set(&mut self.congested, new.congested.as_ref());
    }
}

impl PeerVolume {
    fn update(&mut self, new: &Snapshot) {
        set(&mut self.replication, new.replication.as_ref());
        set(&mut self.peer_disk, new.peer_disk.as_ref());
        set(&mut self.peer_client, new.peer_client.as_ref());
        set(&mut self.resync_suspended, new.resync_suspended.as_ref());
        set(&mut self.out_of_sync_kib, new.out_of_sync_kib.as_ref());
        if self.replication.is_resync() {
            set(&mut self.resync_done, new.resync_done.as_ref());
        } else {
            // The last percentage of a finished resync has no meaning.
            self.resync_done = None;
        }
    }
}
