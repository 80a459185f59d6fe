//! This node's part in the encryption of the replication: the effects that [`two_node_ha_planner::encryption`] decides on (I18).
//!
//! The stage is a record on the disk. Keys and policies are in the kernel, so they outlast the agent and end with the boot.
//! The next key is a file in `/run`, which the agent and the commands share under a lock.

mod endpoints;
pub mod pair;
#[cfg(any(test, feature = "testing"))]
pub mod scripted_kernel;
#[cfg(test)]
mod tests;
mod xfrm;

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use two_node_ha_command::{Runner, has_answered, ip};
use two_node_ha_config::Config;
use two_node_ha_disk::lock::{Kind, Lock};
use two_node_ha_disk::{FileError, atomic, io_error, private_directory, remove_file_if_there};
use two_node_ha_host::random;
use two_node_ha_host::store;
use two_node_ha_host::store::Record;
use two_node_ha_node::Paths;
pub use two_node_ha_planner::encryption::{Answer, Link, Request, Stage};
use two_node_ha_planner::encryption::{Effect, Key, Offer, Side, Spi};
use two_node_ha_versioned::Versioned;

use endpoints::Endpoints;
pub use xfrm::Changes;
use xfrm::{Direction, Policy};

/// The holder of the lock runs a few calls of `ip`.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "changing the kernel's IPsec: {0}. If that lasts, look for the modules xfrm_user, esp4 or esp6, gcm, chacha20poly1305 and seqiv"
    )]
    Kernel(#[from] ip::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Record(#[from] store::Error),
    #[error("drawing a key: {0}")]
    Random(io::Error),
    #[error("another program has been changing the keys for {} s", LOCK_TIMEOUT.as_secs())]
    Locked,
    #[error("this host is neither of the two nodes")]
    NoNode,
    #[error(
        "DRBD has the addresses {} and {} on one node, and {} and {} on the other. Type `two-node-ha apply` on both",
        own.own, own.peer, theirs.peer, theirs.own
    )]
    OtherAddresses { own: Link, theirs: Link },
}

/// `encryption.json`, which exists unless the stage is [`Stage::Clear`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Recorded {
    format: u32,
    stage: Stage,
}

impl Versioned for Recorded {
    const VERSION: u32 = 1;
}

impl Record for Recorded {}

/// A record that cannot be read counts as the strictest stage, which the peer then follows.
pub fn read_stage(paths: &Paths) -> Stage {
    match Recorded::read(&paths.encryption()) {
        Ok(recorded) => recorded.map_or(Stage::Clear, |recorded| recorded.stage),
        Err(_) => Stage::Required,
    }
}

pub fn draw_key() -> Result<Key, Error> {
    // The numbers below 256 are reserved.
    let spi = Spi::from_ne_bytes(random::draw().map_err(Error::Random)?) | 0x100;
    let material = random::draw().map_err(Error::Random)?;
    let salt = random::draw().map_err(Error::Random)?;
    Ok(Key {
        spi,
        material,
        salt,
    })
}

/// Without AES instructions, the kernel's ChaCha20-Poly1305 is several times as fast as its AES-GCM. A kernel in FIPS mode refuses it.
fn prefers_chacha(paths: &Paths) -> bool {
    let read = |path| fs::read_to_string(paths.at(Path::new(path)));
    read("/proc/cpuinfo").is_ok_and(|text| !text.split_whitespace().any(|word| word == "aes"))
        && !read("/proc/sys/crypto/fips_enabled").is_ok_and(|text| text.trim() == "1")
}

/// What the kernel has of the encryption.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Protection {
    /// All those of the node's stage.
    pub has_policies: bool,
    /// One for each direction.
    pub has_keys: bool,
}

/// No method runs a program while the stage is and stays [`Stage::Clear`], except for a probe.
#[derive(Debug, Clone, Copy)]
pub struct Encryption<'a> {
    pub config: &'a Config,
    pub paths: &'a Paths,
    pub runner: &'a dyn Runner,
}

impl Encryption<'_> {
    /// The addresses between which DRBD replicates.
    pub fn find_link(&self) -> Result<Link, Error> {
        let endpoints = Endpoints::in_use(self.paths, self.config);
        Ok(endpoints.ok_or(Error::NoNode)?.link)
    }

    pub fn inspect(&self) -> Result<Protection, Error> {
        let side = self.read_side()?;
        Ok(Protection {
            has_policies: self.find_missing_policies(side.stage)?.is_empty(),
            has_keys: !side.sends.is_empty() && !side.receives.is_empty(),
        })
    }

    /// Gives the kernel the policies of this node's stage. It has to precede each start of DRBD in a boot, and each change of
    /// DRBD's addresses or ports. Policies for earlier addresses stay until the next boot, since DRBD may still use those.
    pub fn protect(&self) -> Result<(), Error> {
        if read_stage(self.paths) == Stage::Clear {
            return Ok(());
        }
        let _lock = self.lock()?;
        self.add_missing_policies(read_stage(self.paths))
    }

    /// Takes the encryption off a node whose DRBD is down for good.
    pub fn end(&self) -> Result<(), Error> {
        match read_stage(self.paths) {
            Stage::Clear => Ok(()),
            _ => self.lock().and_then(|_lock| self.enter(Stage::Clear)),
        }
    }

    pub fn answer(&self, request: &Request) -> Result<Answer, Error> {
        match request {
            Request::Meet(theirs) => return self.meet(theirs.as_ref()).map(Answer::Offer),
            Request::Begin => {
                let _lock = self.lock()?;
                if self.config.drbd.encrypt && read_stage(self.paths) == Stage::Clear {
                    self.enter(Stage::Accepting)?;
                }
            }
            Request::Renew => {
                let _lock = self.lock()?;
                if read_stage(self.paths) != Stage::Clear && self.read_next_key().is_none() {
                    self.draw_next_key()?;
                }
            }
            Request::PrepareProbe {
                link,
                port,
                inbound,
                outbound,
            } => xfrm::prepare_probe(self.runner, *link, *port, inbound, outbound)?,
            Request::Knock { link, port, millis } => {
                let (to, within) = (
                    SocketAddr::new(link.peer, *port),
                    Duration::from_millis(*millis),
                );
                let tried = self.runner.connect(Some(link.own), to, within);
                return Ok(Answer::Whether(has_answered(&tried)));
            }
            Request::AskArrival(spi) => {
                return Ok(Answer::Whether(xfrm::count_packets(self.runner, *spi)? > 0));
            }
        }
        Ok(Answer::Done)
    }

    fn meet(&self, theirs: Option<&Offer>) -> Result<Offer, Error> {
        let _lock = self.lock()?;
        let mut side = self.read_side()?;
        let Some(theirs) = theirs else {
            return Ok(side.make_offer(None));
        };
        // Switching it off has to work whatever else is wrong.
        if side.is_wanted || theirs.is_wanted {
            if theirs.link != side.link.reverse() {
                let (own, theirs) = (side.link, theirs.link);
                return Err(Error::OtherAddresses { own, theirs });
            }
            self.add_missing_policies(side.stage)?;
        }
        let cipher = side.choose_cipher(theirs);
        while let Some(effect) = side.decide(theirs) {
            match &effect {
                Effect::Receive(key) => xfrm::receive_with(self.runner, side.link, (key, cipher))?,
                Effect::Forget(spi) => xfrm::forget(self.runner, side.link, *spi)?,
                Effect::Draw => side.next = Some(self.draw_next_key()?),
                Effect::Send(key) => {
                    // First, so that no interruption lets the kernel begin this key's counter twice.
                    self.remove_next_key()?;
                    xfrm::send_with(self.runner, side.link, (key, cipher), &side.sends)?;
                }
                Effect::Enter(stage) => self.enter(*stage)?,
            }
            side.note(&effect);
        }
        Ok(side.make_offer(Some(theirs)))
    }

    fn read_side(&self) -> Result<Side, Error> {
        let (link, stage) = (self.find_link()?, read_stage(self.paths));
        let (receives, sends) = match stage {
            Stage::Clear => Default::default(),
            _ => xfrm::list_keys(self.runner, link)?,
        };
        Ok(Side {
            link,
            is_wanted: self.config.drbd.encrypt,
            prefers_chacha: prefers_chacha(self.paths),
            stage,
            receives,
            sends,
            next: self.read_next_key().filter(|_| stage != Stage::Clear),
        })
    }

    /// After an interruption the record is the stricter of the two, and [`Self::protect`] makes the kernel follow.
    fn enter(&self, stage: Stage) -> Result<(), Error> {
        let (path, is_rising) = (self.paths.encryption(), stage > read_stage(self.paths));
        match stage {
            _ if is_rising => {}
            Stage::Required => {}
            Stage::Sending => xfrm::remove_policies(self.runner, Direction::In)?,
            Stage::Accepting => xfrm::remove_policies(self.runner, Direction::Out)?,
            Stage::Clear => {
                xfrm::remove_all(self.runner)?;
                self.remove_next_key()?;
                return Ok(remove_file_if_there(&path).map_err(io_error("remove", &path))?);
            }
        }
        private_directory(&self.paths.state()).map_err(io_error("create", &self.paths.state()))?;
        let format = Recorded::VERSION;
        Recorded { format, stage }.write(&path)?;
        match is_rising {
            true => self.add_missing_policies(stage),
            false => Ok(()),
        }
    }

    fn find_missing_policies(&self, stage: Stage) -> Result<Vec<Policy>, Error> {
        if stage < Stage::Sending {
            return Ok(Vec::new());
        }
        let there = xfrm::list_policies(self.runner)?;
        let mut wanted: Vec<_> = Endpoints::list(self.paths, self.config)
            .into_iter()
            .flat_map(|one| Policy::list_for(one.link, one.port))
            .collect();
        wanted.retain(|one| {
            !there.contains(one) && (one.direction == Direction::Out || stage == Stage::Required)
        });
        Ok(wanted)
    }

    fn add_missing_policies(&self, stage: Stage) -> Result<(), Error> {
        Ok(xfrm::add_policies(
            self.runner,
            &self.find_missing_policies(stage)?,
        )?)
    }

    /// A file that cannot be read is replaced by the next key that is drawn.
    fn read_next_key(&self) -> Option<Key> {
        serde_json::from_slice(&fs::read(self.paths.next_replication_key()).ok()?).ok()
    }

    fn draw_next_key(&self) -> Result<Key, Error> {
        let (key, path) = (draw_key()?, self.paths.next_replication_key());
        let text = serde_json::to_vec(&key).map_err(io::Error::from);
        text.and_then(|text| atomic::replace(&path, &text))
            .map_err(io_error("write", &path))?;
        Ok(key)
    }

    fn remove_next_key(&self) -> Result<(), FileError> {
        let path = self.paths.next_replication_key();
        remove_file_if_there(&path).map_err(io_error("remove", &path))
    }

    fn lock(&self) -> Result<Lock, Error> {
        let path = self.paths.run().join("encryption.lock");
        fs::create_dir_all(self.paths.run())
            .and_then(|()| Lock::take(&path, Kind::Flock, LOCK_TIMEOUT))
            .map_err(io_error("lock", &path))?
            .ok_or(Error::Locked)
    }
}
