//! Keeps the images of the pods that would move to this node: it has them with the peer's digests, and pinned.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Next, take};
use crate::condition::{Condition, Kind};
use crate::images::{Digest, IMAGE_MISSING, Name, Needed, Rank, warn_of_newer};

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
    /// When this node got that image, in seconds since 1970.
    pub arrived: Option<u64>,
    pub pin: Pin,
}

/// All of them.
pub type Store = BTreeMap<String, Stored>;

/// What each tag meant when it last meant the same on both nodes.
pub type Agreed = BTreeMap<Name, Digest>;

/// How full containerd's file system is, by the kubelet's thresholds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Space {
    /// There is room for the images of pods without a claim.
    #[default]
    Ample,
    /// Their pins are neither set nor removed, so that none comes and goes with each file. That also holds while the
    /// thresholds are not known.
    Scarce,
    /// The kubelet is about to delete images, or to evict pods.
    Exhausted,
}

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
    pub agreed: Agreed,
    pub space: Space,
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
    /// Replaces the record of the tags.
    Record(Agreed),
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
            Self::Record(_) => "record which tags mean the same on both nodes".into(),
        }
    }
}

impl View {
    /// The images of the peer's pods that this node lacks, or has in an older version. The most needed one is first.
    #[must_use]
    pub fn list_missing(&self) -> Vec<&Needed> {
        let mut missing = self.list_different();
        missing.retain(|one| !self.has_newer(one));
        missing.sort_by_key(|one| std::cmp::Reverse(one.rank));
        missing
    }

    /// The images of the peer's pods that this node lacks, or has with another digest and for no pod of the same rank.
    fn list_different(&self) -> Vec<&Needed> {
        let own = self.own.iter().flatten();
        let ranks: BTreeMap<_, _> = own.map(|one| (&one.name, one.rank)).collect();
        let differs = |one: &&Needed| match (self.store.get(one.name.as_str()), &one.digest) {
            (None, digest) => digest.is_some() || one.runs,
            // Otherwise both nodes would take the other's image, for ever.
            (Some(stored), Some(digest)) => {
                stored.digest != *digest && ranks.get(&one.name) < Some(&one.rank)
            }
            (Some(_), None) => false,
        };
        self.theirs.iter().flatten().filter(differs).collect()
    }

    /// Whether this node's image of that name may be newer than the peer's, which is another one.
    fn has_newer(&self, theirs: &Needed) -> bool {
        let Some(stored) = self.store.get(theirs.name.as_str()) else {
            return false;
        };
        match self.agreed.get(&theirs.name) {
            Some(agreed) if *agreed == stored.digest => false,
            Some(agreed) if Some(agreed) == theirs.digest.as_ref() => true,
            // Only if both tags have changed, or have never agreed, the nodes' clocks decide.
            _ => (stored.arrived.zip(theirs.arrived)).is_none_or(|(here, there)| here >= there),
        }
    }

    /// The record with the tags that agree now, and without those that this node no longer has.
    fn update_agreed(&self) -> Agreed {
        let mut agreed = self.agreed.clone();
        agreed.retain(|name, _| self.store.contains_key(name.as_str()));
        agreed.extend(self.theirs.iter().flatten().filter_map(|one| {
            let digest = &self.store.get(one.name.as_str())?.digest;
            (one.digest.as_ref() == Some(digest)).then(|| (one.name.clone(), digest.clone()))
        }));
        agreed
    }

    /// The names that only the peer's pods without a claim need.
    fn list_dispensable(&self) -> BTreeSet<&str> {
        let mut names = self.list_kept();
        for one in self.own.iter().chain(&self.theirs).flatten() {
            if one.rank > Rank::WithoutClaim {
                names.remove(one.name.as_str());
            }
        }
        names
    }

    /// Those of these names that this node has, with that pin.
    fn select_by_pin<'a>(&self, names: impl IntoIterator<Item = &'a str>, pin: Pin) -> Vec<String> {
        let has_pin = |name: &&str| self.store.get(*name).is_some_and(|one| one.pin == pin);
        names
            .into_iter()
            .filter(has_pin)
            .map(str::to_owned)
            .collect()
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

    /// What is wrong, for the status. `pull` is the command that pulls an image on this node.
    #[must_use]
    pub fn find_conditions(&self, peer: &str, pull: &str) -> Vec<Condition> {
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
                "remove that cause, or bring the image here yourself: `{pull} {}`, or `images import`",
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
        let mut newer = self.list_different();
        newer.retain(|one| self.has_newer(one));
        let newer = Vec::from_iter(newer.iter().map(|one| one.name.as_str()));
        let is_exhausted = self.space == Space::Exhausted && !self.list_dispensable().is_empty();
        let give_way = Kind::warning("images-give-way", "A container image is missing")
            .raise(format!(
                "its disk is so full that the kubelet may delete the images of {peer}'s pods without a claim"
            ))
            .with_remedy("free some space on the file system of containerd's directory");
        let found = [
            find_stuck(&vital, IMAGE_MISSING).or(coming),
            find_stuck(&others, not_copied),
            (!newer.is_empty()).then(|| warn_of_newer(&newer, peer)),
            is_exhausted.then_some(give_way),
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
    let (mut kept, knows_pods) = (
        view.list_kept(),
        view.own.is_some() && view.theirs.is_some(),
    );
    let dispensable = view.list_dispensable();
    if view.space != Space::Ample {
        kept.retain(|name| !dispensable.contains(name));
    }
    let in_the_way = view.select_by_pin(dispensable, Pin::Ours);
    if view.space == Space::Exhausted && knows_pods && !in_the_way.is_empty() {
        return take(
            Step::Unpin(in_the_way),
            "the disk is nearly full, and no pod with a claim needs that",
        );
    }
    let loose = view.select_by_pin(kept, Pin::Absent);
    if !loose.is_empty() {
        return take(
            Step::Pin(loose),
            "the kubelet deletes images that no container uses",
        );
    }
    if !view.expired.is_empty() && knows_pods {
        return take(
            Step::Unpin(view.expired.clone()),
            "no pod that would move here needs that any more",
        );
    }
    let agreed = view.update_agreed();
    if agreed != view.agreed {
        return take(
            Step::Record(agreed),
            "that tells later on which node a tag has changed",
        );
    }
    decide_copy(view)
}

/// What is next for the images that are missing.
fn decide_copy(view: &View) -> Next<Step> {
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
