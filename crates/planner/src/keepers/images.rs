//! Keeps the images of the pods that would move to this node: it has them with the peer's digests, and pinned.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Next, take};
use crate::condition::{Condition, Kind};
use crate::images::{Digest, IMAGE_MISSING, Name, Needed, Rank};

/// The name under which an image arrives. It gets the pod's name only once it is whole and on the disk.
pub const INCOMING: &str = "two-node-ha.invalid/incoming:latest";
/// How long an image stays pinned without a pod. A pod that moves or restarts is gone for a while.
pub const GRACE: Duration = Duration::from_secs(120);
/// The pause between two looks at containerd's database.
const LOOKS: Duration = Duration::from_secs(5);
/// The same on a node without one.
const RARE_LOOKS: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pin {
    Absent,
    Ours,
    /// containerd pins the sandbox, and an administrator may pin more.
    Foreign,
}

/// One name in containerd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    pub digest: Digest,
    pub pin: Pin,
}

/// All of them.
pub type Store = BTreeMap<String, Stored>;

/// How far a transfer has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// It can go on with the layers that it has.
    Partial,
    /// What it has left cannot be trusted, or takes room that is needed.
    Spoilt,
    Complete,
}

/// Why a node does not look at its images.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pause {
    NoRole,
    Takeover,
}

#[derive(Debug, Clone, Default)]
pub struct View {
    /// `workloads.keep_images`
    pub is_off: bool,
    pub pause: Option<Pause>,
    /// Whether containerd has a database.
    pub has_runtime: bool,
    /// The images of this node's pods, once they are known.
    pub own: Option<Vec<Needed>>,
    /// Those of the peer's pods.
    pub theirs: Option<Vec<Needed>>,
    pub is_exchange_due: bool,
    pub store: Store,
    /// The transfer that has left something in containerd.
    pub transfer: Option<(Digest, Stage)>,
    /// What a transfer has to give way to.
    pub obstacle: Option<String>,
    /// Why the last attempt at an image has failed, until the next one is due.
    pub setbacks: BTreeMap<Digest, String>,
    /// The images with our pin that no pod has needed for the [`GRACE`].
    pub expired: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Tells the peer the images of this node's pods, and gets those of its pods.
    Exchange,
    Fetch(Name, Digest),
    /// Gives an image that this node has the pod's name.
    Tag {
        from: String,
        name: Name,
        digest: Digest,
    },
    /// Removes what the transfer has left, and its record.
    CleanUp,
    Pin(Vec<String>),
    Unpin(Vec<String>),
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Exchange => "exchange the lists of images with the peer".into(),
            Self::Fetch(name, digest) => format!("copy the image {name} ({digest}) from the peer"),
            Self::Tag { name, digest, .. } => format!("let {name} mean {digest}"),
            Self::CleanUp => "remove what the transfer of an image has left".into(),
            Self::Pin(names) => format!("pin {}", names.join(", ")),
            Self::Unpin(names) => format!("unpin {}", names.join(", ")),
        }
    }
}

impl View {
    /// The images of the peer's pods that this node lacks, or has with another digest. The most needed one is first.
    #[must_use]
    pub fn list_missing(&self) -> Vec<&Needed> {
        let own = self.own.iter().flatten();
        let ranks: BTreeMap<_, _> = own.map(|one| (&one.name, one.rank)).collect();
        let is_missing = |one: &&Needed| match (self.store.get(one.name.as_str()), &one.digest) {
            (None, digest) => digest.is_some() || one.runs,
            // Otherwise both nodes would take the other's image, for ever.
            (Some(stored), Some(digest)) => {
                stored.digest != *digest && ranks.get(&one.name) < Some(&one.rank)
            }
            (Some(_), None) => false,
        };
        let mut missing = Vec::from_iter(self.theirs.iter().flatten().filter(is_missing));
        missing.sort_by_key(|one| std::cmp::Reverse(one.rank));
        missing
    }

    /// The names that are to be pinned. The kubelet also deletes the image of a pod that it has just evicted here.
    #[must_use]
    pub fn list_kept(&self) -> BTreeSet<&str> {
        let own = self.own.iter().flatten();
        let own = own.filter(|one| one.rank > Rank::WithoutClaim);
        let all = own.chain(self.theirs.iter().flatten());
        all.map(|one| one.name.as_str()).collect()
    }

    /// A name under which this node has the whole of that image.
    fn find_whole(&self, digest: &Digest) -> Option<&str> {
        let is_arriving = matches!(&self.transfer, Some((own, stage)) if own == digest && *stage != Stage::Complete);
        let mut names = self.store.iter().filter(|(_, one)| one.digest == *digest);
        names
            .find(|(name, _)| !is_arriving || !is_transient(name))
            .map(|(name, _)| &**name)
    }

    /// What is wrong, for the status.
    #[must_use]
    pub fn find_conditions(&self, peer: &str, ctr: &str) -> Vec<Condition> {
        let explain = |one: &Needed| match &one.digest {
            None => Some(format!("{peer} no longer has that image either")),
            Some(digest) => self.setbacks.get(digest).cloned(),
        };
        let name = |one: &Needed| {
            let lacks = match self.store.contains_key(one.name.as_str()) {
                true => "has another version of",
                false => "lacks",
            };
            format!("it {lacks} the image of the pod {}: {}", one.pod, one.name)
        };
        let by_hand = |one: &Needed| {
            format!(
                "remove that cause, or bring the image here yourself: `{ctr} images pull {}`, or `images import`",
                one.name
            )
        };
        let missing = self.list_missing();
        let (vital, others): (Vec<&Needed>, Vec<_>) = missing
            .iter()
            .partition(|one| one.rank > Rank::WithoutClaim);
        let find_stuck = |all: &[&Needed], kind: Kind| {
            let (one, why) = all.iter().find_map(|one| Some((one, explain(one)?)))?;
            let what = format!("{}. It cannot be copied: {why}", name(one));
            Some(kind.raise(what).with_remedy(by_hand(one)))
        };
        let coming = vital.first().map(|one| {
            let remedy = match &self.obstacle {
                Some(obstacle) => format!("wait: it is copied from {peer} once {obstacle}"),
                None => format!("wait until it has been copied from {peer}"),
            };
            IMAGE_MISSING.raise(name(one)).with_remedy(remedy)
        });
        let not_copied = Kind::warning("image-not-copied", "A container image is missing");
        let found = [
            find_stuck(&vital, IMAGE_MISSING).or(coming),
            find_stuck(&others, not_copied),
        ];
        found.into_iter().flatten().collect()
    }
}

/// Whether a transfer makes this name: its own, or the image's ID, which containerd adds for the kubelet.
#[must_use]
pub fn is_transient(name: &str) -> bool {
    name == INCOMING || name.starts_with("sha256:")
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    match view.pause {
        Some(Pause::NoRole) => return Next::Rest("the node's services have yet to run"),
        Some(Pause::Takeover) => return Next::Wait("the takeover goes first".into(), LOOKS),
        None => {}
    }
    if matches!(view.transfer, Some((_, Stage::Spoilt))) {
        return take(Step::CleanUp, "it cannot go on");
    }
    let kept = view.list_kept().into_iter();
    let loose = kept.filter(|name| {
        view.store
            .get(*name)
            .is_some_and(|one| one.pin == Pin::Absent)
    });
    let loose = Vec::from_iter(loose.map(str::to_owned));
    if !loose.is_empty() {
        return take(
            Step::Pin(loose),
            "the kubelet deletes images that no container uses",
        );
    }
    let missing = view.list_missing().into_iter();
    let missing = Vec::from_iter(missing.filter_map(|one| Some((one, one.digest.as_ref()?))));
    let due = || {
        missing
            .iter()
            .filter(|(_, digest)| !view.setbacks.contains_key(digest))
    };
    let explain = |one: &Needed| format!("the pod {} has it on the peer", one.pod);
    for (one, digest) in due() {
        if let Some(from) = view.find_whole(digest) {
            let (from, name, digest) = (from.into(), one.name.clone(), (*digest).clone());
            return Next::Take(Step::Tag { from, name, digest }, explain(one));
        }
    }
    if let Some((digest, stage)) = &view.transfer {
        let is_wanted = missing.iter().any(|(_, wanted)| *wanted == digest);
        let is_in_the_way = view.setbacks.contains_key(digest) && due().next().is_some();
        // After a restart of the agent, the peer has yet to say what its pods need.
        if view.theirs.is_some() && (!is_wanted || is_in_the_way) {
            let why = match stage {
                Stage::Complete => "the image has arrived",
                _ => "it does not go on",
            };
            return take(Step::CleanUp, why);
        }
    }
    if view.is_exchange_due {
        return take(Step::Exchange, "the peer may not have the current one");
    }
    let begun = due().find(|(_, digest)| {
        view.transfer
            .as_ref()
            .is_some_and(|(own, _)| own == *digest)
    });
    if let Some((one, digest)) = begun.or_else(|| due().next()) {
        return match &view.obstacle {
            Some(obstacle) => Next::Wait(format!("{} is copied once {obstacle}", one.name), LOOKS),
            None => Next::Take(
                Step::Fetch(one.name.clone(), (*digest).clone()),
                explain(one),
            ),
        };
    }
    if !view.expired.is_empty() && view.own.is_some() && view.theirs.is_some() {
        return take(
            Step::Unpin(view.expired.clone()),
            "no pod that would move here needs that any more",
        );
    }
    if view.is_off {
        return Next::Rest("workloads.keep_images is off");
    }
    match missing
        .iter()
        .find_map(|(one, digest)| Some((one, view.setbacks.get(digest)?)))
    {
        Some((one, why)) => Next::Blocked(format!("{} cannot be copied: {why}", one.name), LOOKS),
        None => Next::Wait(
            "no image has to be copied from the peer".into(),
            if view.has_runtime { LOOKS } else { RARE_LOOKS },
        ),
    }
}

#[cfg(test)]
mod tests;
