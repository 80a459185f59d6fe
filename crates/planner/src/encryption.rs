//! How two nodes agree on the keys and the stage of the replication's encryption, which the kernel's ESP does.
//!
//! Each node draws the keys that it sends with. The nodes pass [`Offer`]s back and forth over ssh, and each takes the
//! [`Effect`]s that follow from the other's. It does not matter which node has logged in, or whether an offer is late or lost:
//!
//! - A node sends with a key only after the peer has said that it receives with it.
//! - A node forgets a key only after its sender has said that it will never use it again.
//! - A node changes its stage only by one, and only to one that the peer's stage works with.

// An item whose name says all has no comment.
#![allow(missing_docs)]

#[cfg(test)]
mod tests;

use core::net::IpAddr;
use std::fmt;

use serde::{Deserialize, Serialize};

/// How far a node has come. Neighbouring stages replicate with each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    Clear,
    /// It has keys, and still sends clear text.
    Accepting,
    /// It sends only ESP, and still takes clear text.
    Sending,
    /// It takes only ESP.
    Required,
}

/// The number by which an ESP packet names its key.
pub type Spi = u32;

/// What both nodes encrypt with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cipher {
    AesGcm,
    ChaChaPoly,
}

/// A key for one direction.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Key {
    pub spi: Spi,
    /// AES takes the first half.
    pub material: [u8; 32],
    /// As in RFC 4106 and RFC 7634.
    pub salt: [u8; 4],
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the key {:#x}", self.spi)
    }
}

/// An address of each node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    pub own: IpAddr,
    pub peer: IpAddr,
}

impl Link {
    /// As the peer sees it.
    #[must_use]
    pub fn reverse(self) -> Self {
        Self {
            own: self.peer,
            peer: self.own,
        }
    }
}

/// What a node tells its peer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Offer {
    /// DRBD's addresses.
    pub link: Link,
    /// `drbd.encrypt`
    pub is_wanted: bool,
    /// As [`Side::prefers_chacha`].
    pub prefers_chacha: bool,
    pub stage: Stage,
    pub receives: Vec<Spi>,
    /// The key that it wants to send with.
    pub next: Option<Key>,
    /// Those in the peer's last `receives` that it will never send with again.
    pub retired: Vec<Spi>,
}

impl Offer {
    /// Stands for a peer whose version has no encryption.
    #[must_use]
    pub fn of_older_version(link: Link) -> Self {
        Self {
            link,
            is_wanted: false,
            prefers_chacha: false,
            stage: Stage::Clear,
            receives: Vec::new(),
            next: None,
            retired: Vec::new(),
        }
    }
}

/// What a node has.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Side {
    pub link: Link,
    pub is_wanted: bool,
    /// Whether it lacks AES instructions, and may use another cipher. That changes only with a boot, which ends its keys.
    pub prefers_chacha: bool,
    pub stage: Stage,
    pub receives: Vec<Spi>,
    /// Two only if a change of the key was interrupted.
    pub sends: Vec<Spi>,
    pub next: Option<Key>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    Receive(Key),
    Forget(Spi),
    /// Draw the next key.
    Draw,
    /// Send with the next key, and with no other.
    Send(Key),
    Enter(Stage),
}

impl Side {
    /// `theirs` is the offer that this one answers.
    #[must_use]
    pub fn make_offer(&self, theirs: Option<&Offer>) -> Offer {
        let is_alive = |spi: &Spi| {
            self.sends.contains(spi) || self.next.as_ref().is_some_and(|next| next.spi == *spi)
        };
        let held = theirs.iter().flat_map(|theirs| &theirs.receives);
        Offer {
            link: self.link,
            is_wanted: self.is_wanted,
            prefers_chacha: self.prefers_chacha,
            stage: self.stage,
            receives: self.receives.clone(),
            next: self.next.clone(),
            retired: held.copied().filter(|spi| !is_alive(spi)).collect(),
        }
    }

    /// The same on both nodes, for a key that they begin to use now.
    #[must_use]
    pub fn choose_cipher(&self, theirs: &Offer) -> Cipher {
        if self.prefers_chacha && theirs.prefers_chacha {
            Cipher::ChaChaPoly
        } else {
            Cipher::AesGcm
        }
    }

    /// The next effect of the peer's offer. It is asked anew after each one.
    #[must_use]
    pub fn decide(&self, theirs: &Offer) -> Option<Effect> {
        if !self.is_wanted && !theirs.is_wanted {
            let lower = match self.stage {
                Stage::Clear => return None,
                Stage::Accepting => Stage::Clear,
                Stage::Sending => Stage::Accepting,
                Stage::Required => Stage::Sending,
            };
            return (theirs.stage <= self.stage).then_some(Effect::Enter(lower));
        }
        // Whatever its own configuration says, a node rises to a stage that the peer can replicate with.
        let may_rise = |forced_by: Stage| {
            self.is_wanted && theirs.is_wanted && theirs.stage >= self.stage.max(Stage::Accepting)
                || theirs.stage >= forced_by
        };
        if self.stage == Stage::Clear {
            // The peer takes no clear text, so no connection can break. In `Accepting`, this node would answer ESP in clear text.
            if theirs.stage == Stage::Required {
                return Some(Effect::Enter(Stage::Sending));
            }
            return may_rise(Stage::Sending).then_some(Effect::Enter(Stage::Accepting));
        }
        let is_new = |key: &&Key| !self.receives.contains(&key.spi);
        if let Some(key) = theirs.next.as_ref().filter(is_new) {
            return Some(Effect::Receive(key.clone()));
        }
        if let Some(spi) = (self.receives.iter()).find(|spi| theirs.retired.contains(spi)) {
            return Some(Effect::Forget(*spi));
        }
        let is_received = |spi: &Spi| theirs.receives.contains(spi);
        let is_understood = !self.sends.is_empty() && self.sends.iter().all(is_received);
        match (&self.next, self.stage) {
            (Some(next), _) if is_received(&next.spi) => Some(Effect::Send(next.clone())),
            (None, _) if !is_understood => Some(Effect::Draw),
            (_, Stage::Accepting) if is_understood && may_rise(Stage::Required) => {
                Some(Effect::Enter(Stage::Sending))
            }
            (_, Stage::Sending)
                if self.is_wanted && theirs.is_wanted && theirs.stage >= Stage::Sending =>
            {
                Some(Effect::Enter(Stage::Required))
            }
            _ => None,
        }
    }

    /// Notes an effect that has succeeded, except the key that [`Effect::Draw`] has drawn.
    pub fn note(&mut self, effect: &Effect) {
        match effect {
            Effect::Receive(key) => self.receives.push(key.spi),
            Effect::Forget(spi) => self.receives.retain(|held| held != spi),
            Effect::Draw => {}
            Effect::Send(key) => (self.sends, self.next) = (vec![key.spi], None),
            Effect::Enter(Stage::Clear) => {
                (self.receives, self.sends) = (Vec::new(), Vec::new());
                (self.stage, self.next) = (Stage::Clear, None);
            }
            Effect::Enter(stage) => self.stage = *stage,
        }
    }
}

/// What a node is asked for, by the peer's agent or by a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    /// Take the effects of the peer's offer, if there is one. The answer is [`Answer::Offer`].
    Meet(Option<Offer>),
    /// Leave [`Stage::Clear`], if the configuration wants that. A probe has passed.
    Begin,
    /// Draw a key to send with, unless the stage is [`Stage::Clear`].
    Renew,
    /// Encrypt this TCP port on this link for half a minute, with keys that serve nothing else.
    PrepareProbe {
        link: Link,
        port: u16,
        inbound: Key,
        outbound: Key,
    },
    /// Try to connect to that port of the peer, for so many milliseconds. The answer is [`Answer::Whether`] the port has
    /// answered; a refusal counts.
    Knock { link: Link, port: u16, millis: u64 },
    /// The answer is [`Answer::Whether`] a packet with this key has arrived.
    AskArrival(Spi),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    Done,
    Offer(Offer),
    Whether(bool),
}
