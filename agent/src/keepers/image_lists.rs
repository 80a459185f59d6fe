//! What the keeper of the images shares with the threads that answer the peer, and with the status.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use two_node_ha_config::{Config, rounded_size};
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::images::{
    Digest, IMAGE_TRANSFER, IMAGES_UNCHECKED, MOST, Name, Needed, Rank,
};
use two_node_ha_planner::keepers::images::View;

use crate::keepers::health::Duty;

/// The images of one node's pods; `None` until they are known.
type List = Option<Vec<Needed>>;

#[derive(Debug, Default)]
pub struct Lists {
    pub own: List,
    pub(super) theirs: List,
    /// What the peer has last been told, since DRBD has connected.
    told: Option<List>,
    /// How often the peer has begun an exchange, or has connected.
    round: u64,
    /// The keeper's last view, and the command that pulls an image on this node.
    pub(super) last_look: Option<Result<(View, String), String>>,
    /// The image that is arriving, with the bytes so far and in all.
    pub(super) progress: Option<(Name, Arc<AtomicU64>, u64)>,
}

impl Lists {
    /// Whether the peer may read this image.
    pub fn offers(&self, image: &Digest) -> bool {
        self.own
            .iter()
            .flatten()
            .any(|one| one.digest.as_ref() == Some(image))
    }

    /// The highest rank of the peer's pods with this image.
    pub(super) fn find_rank(&self, image: &Digest) -> Rank {
        let theirs = self.theirs.iter().flatten();
        let users = theirs.filter(|one| one.digest.as_ref() == Some(image));
        users
            .map(|one| one.rank)
            .max()
            .unwrap_or(Rank::WithoutClaim)
    }

    /// The peer may have booted, and its pods may have changed meanwhile.
    pub fn forget_peer(&mut self) {
        (self.theirs, self.told, self.round) = (None, None, self.round + 1);
    }

    /// Takes the peer's list, and returns this node's.
    pub fn exchange(&mut self, theirs: List, config: &Config) -> List {
        if !config.workloads.keep_images {
            return Some(Vec::new());
        }
        self.round += 1;
        self.end_exchange(self.round, self.own.clone(), theirs);
        self.own.clone()
    }

    pub(super) fn is_exchanged(&self) -> bool {
        self.told.as_ref() == Some(&self.own)
    }

    pub(super) fn begin_exchange(&self) -> (List, u64) {
        (self.own.clone(), self.round)
    }

    /// Of two exchanges that cross, either answer may be the older one. So another one follows, unless they agree.
    pub(super) fn end_exchange(&mut self, round: u64, told: List, mut theirs: List) {
        theirs.iter_mut().for_each(|all| all.truncate(MOST));
        let agrees = self.theirs == theirs && self.told.as_ref() == Some(&told);
        self.theirs = theirs.or(self.theirs.take());
        self.told = (round == self.round || agrees).then_some(told);
    }
}

pub(super) fn find_conditions(
    lists: &Lists,
    duty: Option<Duty>,
    config: &Config,
) -> Vec<Condition> {
    let duty = duty.filter(|_| config.workloads.keep_images);
    let Some((duty, peer)) = duty.zip(config.peer_node()) else {
        return Vec::new();
    };
    let peer = &peer.name;
    let why = match (&lists.last_look, &lists.theirs) {
        (Some(Ok((view, pull))), Some(theirs)) => {
            // The keeper does not look while it copies.
            let view = View {
                theirs: Some(theirs.clone()),
                ..view.clone()
            };
            let arriving = lists.progress.as_ref().map(|(name, done, all)| {
                let [done, all] = [done.load(Ordering::Relaxed), *all].map(rounded_size);
                IMAGE_TRANSFER.raise(format!(
                    "it is copying an image from {peer}: {name}, {done} of {all}"
                ))
            });
            return view
                .find_conditions(peer, pull)
                .into_iter()
                .chain(arriving)
                .collect();
        }
        (Some(Err(why)), _) => why.clone(),
        (_, None) => format!("{peer} has yet to say which its pods have"),
        (None, _) => "the agent has only just started".into(),
    };
    let has_claims = |all: &Vec<Needed>| all.iter().any(|one| one.rank > Rank::WithoutClaim);
    let matters = duty == Duty::Spare
        && lists
            .theirs
            .as_ref()
            .map_or(config.storage.is_some(), has_claims);
    let unchecked = IMAGES_UNCHECKED
        .raise(format!("it has not checked its container images: {why}"))
        .with_remedy("if this lasts, `two-node-ha plan` on both nodes says why");
    Vec::from_iter(matters.then_some(unchecked))
}
