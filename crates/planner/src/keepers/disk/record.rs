//! What has become of the disk that DRBD last had on this node, and whether it may be attached again unasked.

use serde::{Deserialize, Serialize};
use two_node_ha_config::Volume;

use crate::condition::{Condition, Kind};
use crate::printable::printable;

const GONE: Kind = Kind::degraded("disk-gone", "A disk has vanished or failed");
const DETACHED: Kind = Kind::degraded("disk-detached", "A disk has vanished or failed");

/// A disk that is pulled fails its writes before the kernel removes it. One that is still there after so many seconds
/// has had errors of its own.
const GRACE: u64 = 10;
/// A disk that vanishes so often within [`DAY`] is left to a person.
const LOSSES: usize = 3;
const DAY: u64 = 86_400;

/// A block device, as udev knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    pub model: Option<String>,
    pub serial: Option<String>,
    /// Differs each time that the device appears.
    pub appearance: String,
}

impl std::fmt::Display for Disk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [model, serial] =
            [&self.model, &self.serial].map(|text| printable(text.as_deref().unwrap_or("unknown")));
        write!(f, "model {model}, serial number {serial}")
    }
}

/// What is at the configured path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Seen {
    Nothing,
    /// DRBD works with this disk.
    InUse(Disk),
    /// DRBD is up, and does not.
    Unused(Disk),
    /// DRBD is down, or the agent has detached the disk for being slow.
    Idle(Disk),
}

/// Why a disk is left to a person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Distrust {
    Errors,
    KeepsVanishing,
    Unwatched,
    NotAttached(String),
}

/// Where the disk is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Place {
    #[default]
    InUse,
    /// It is there, and DRBD is not meant to use it.
    Idle,
    /// It is there, and DRBD has been without it since this second.
    Dropped(u64),
    Gone,
    /// It has returned.
    Back,
    /// This one has its path.
    Other(Disk),
}

/// The disk that DRBD last had. Times are seconds since the boot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub disk: Disk,
    /// The identifier in its DRBD metadata, which `create-md` draws by chance.
    pub identifier: Option<String>,
    pub place: Place,
    /// Lasts until DRBD has a disk again.
    pub distrust: Option<Distrust>,
    losses: Vec<u64>,
}

impl Record {
    /// Takes what is seen now. `identify` reads the identifier on the disk at the path.
    pub fn follow(&mut self, seen: Seen, now: u64, identify: impl FnOnce() -> Option<String>) {
        let was_there = !self.is_lost();
        self.place = match seen {
            Seen::InUse(disk) => {
                if self.place != Place::InUse || self.disk != disk || self.identifier.is_none() {
                    self.identifier = identify();
                }
                if self.disk.serial != disk.serial {
                    self.losses.clear();
                }
                (self.disk, self.distrust) = (disk, None);
                Place::InUse
            }
            Seen::Idle(disk) if was_there && disk.appearance == self.disk.appearance => Place::Idle,
            Seen::Unused(disk) if was_there && disk.appearance == self.disk.appearance => {
                let since = match self.place {
                    Place::Dropped(since) => since,
                    _ => now,
                };
                if now.saturating_sub(since) >= GRACE {
                    self.distrust.get_or_insert(Distrust::Errors);
                }
                Place::Dropped(since)
            }
            Seen::Nothing => {
                if was_there || self.place == Place::Back {
                    self.count_loss(now);
                }
                Place::Gone
            }
            Seen::Idle(disk) | Seen::Unused(disk) => {
                // It may have gone and come between two looks.
                if was_there {
                    self.count_loss(now);
                }
                if disk.serial == self.disk.serial
                    && self.identifier.is_some()
                    && identify() == self.identifier
                {
                    self.disk = disk;
                    Place::Back
                } else {
                    Place::Other(disk)
                }
            }
        };
    }

    fn count_loss(&mut self, now: u64) {
        self.losses.retain(|then| now.saturating_sub(*then) < DAY);
        self.losses.push(now);
        if self.losses.len() >= LOSSES {
            self.distrust.get_or_insert(Distrust::KeepsVanishing);
        }
    }

    /// Whether the disk has vanished since DRBD had it.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        matches!(self.place, Place::Gone | Place::Back | Place::Other(_))
    }

    /// Whether nothing about the disk itself speaks against attaching it.
    #[must_use]
    pub fn may_attach(&self) -> bool {
        self.place == Place::Back && self.distrust.is_none()
    }

    /// Whether something may change without an event.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        matches!(self.place, Place::Dropped(_) | Place::Back) && self.distrust.is_none()
    }

    #[must_use]
    pub fn condition(&self, volume: &Volume) -> Option<Condition> {
        let (path, resource) = (volume.backing.path().display(), &volume.resource);
        let disk = format!("{path} ({})", self.disk);
        let replace = "`two-node-ha replace` on the other node sets up a new disk";
        let by_hand = format!(
            "see `journalctl -k`. If the disk is good, `drbdadm attach {resource}` on its node, and then `{} --mend` on the voter; {replace}",
            volume.kind().command("verify")
        );
        let (what, remedy) = match (&self.place, &self.distrust) {
            (Place::Gone, distrust) => {
                let remedy = match distrust {
                    None => format!("connect it again, and it is attached by itself; {replace}"),
                    Some(_) => by_hand,
                };
                return Some(GONE.raise(format!("its disk has vanished: {disk}")).with_remedy(remedy));
            }
            (Place::Other(other), _) => (
                format!("another disk is in the place of its own, and is not touched: {disk} is now one with {other}, or has lost DRBD's metadata"),
                format!("put the right disk back; {replace}"),
            ),
            (Place::Back, None) => (
                format!("its disk is back, and not attached yet: {disk}"),
                "that happens by itself once DRBD is connected to a current copy, and no command changes the pair".into(),
            ),
            (Place::InUse | Place::Idle, _) | (Place::Dropped(_), None) => return None,
            (Place::Back | Place::Dropped(_), Some(distrust)) => {
                let why = match distrust {
                    Distrust::Errors => "has had errors, or was detached by hand".into(),
                    Distrust::KeepsVanishing => format!("has vanished {LOSSES} times within a day"),
                    Distrust::Unwatched => "was lost while the agent did not run, and may have had errors".into(),
                    Distrust::NotAttached(why) => format!("is back, but {}", printable(why)),
                };
                (format!("its disk is not attached again by itself: {disk} {why}"), by_hand)
            }
        };
        Some(DETACHED.raise(what).with_remedy(remedy))
    }
}

#[cfg(test)]
mod tests;
