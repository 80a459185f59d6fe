//! The keeper of the images. Each node tells its peer what its own pods run, and copies what the peer's pods run.

mod pods;
mod room;
#[cfg(test)]
pub mod tests;
mod transfer;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use two_node_ha_config::Config;
use two_node_ha_host::containerd::{Containerd, Settings};
use two_node_ha_host::store::Record as _;
use two_node_ha_host::store::image_tags::ImageTags;
use two_node_ha_host::store::image_transfer::ImageTransfer;
use two_node_ha_kube::kubelet::{self, DiskThresholds};
use two_node_ha_node::boot;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::images::{self, Digest, Needed};
use two_node_ha_planner::keepers::images::{
    Agreed, GRACE, Pause, Pin, Space, Stage, Step, Store, View, decide,
};
use two_node_ha_protocol::peer::{Order, Request, Response, VERSION};

use super::board::Board;
use super::health::Duty;
use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;
use room::Disk;

/// How long a new voter leaves its processor and its API server to the pods that start.
const TAKEOVER: Duration = Duration::from_secs(45);
/// The pods and the kubelet's thresholds are read again after so long, and the pods sooner if containerd has changed.
const REREADING: Duration = Duration::from_secs(60);
/// The first pause after a failure. For an image it doubles, up to the longest.
const RETRY: Duration = Duration::from_secs(10);
const LONGEST_RETRY: Duration = Duration::from_secs(600);

/// Why an image has not arrived.
#[derive(Debug)]
struct Setback {
    why: String,
    pause: Duration,
    due: Duration,
    /// The room without which the next attempt would fail, too.
    room: u64,
}

#[derive(Debug, Default)]
pub struct Images {
    was_spare: bool,
    settled_at: Duration,
    /// The images in containerd, and its last change before they were listed.
    store: Option<(Option<SystemTime>, Store)>,
    /// The images of this node's pods without their digests, and when they are read again.
    pods: Option<Vec<Needed>>,
    pods_due: Duration,
    /// containerd's settings with the command that pulls an image, and whether they were read since its last change.
    settings: Option<(Settings, String)>,
    are_settings_current: bool,
    /// The kubelet's last answer, and when it is asked again.
    thresholds: Option<DiskThresholds>,
    thresholds_due: Duration,
    /// The record of the tags, once it has been read.
    agreed: Option<Agreed>,
    exchange_due: Duration,
    setbacks: BTreeMap<Digest, Setback>,
    /// Whether what the transfer has left has to go.
    is_spoilt: bool,
    /// Since when no pod has needed each image with our pin.
    unneeded: BTreeMap<String, Duration>,
}

impl Images {
    fn find_pause(&mut self, cx: &Context<'_>, has_transfer: bool) -> Option<Pause> {
        let duty = cx.board.health().duty;
        if duty == Some(Duty::Voter) && std::mem::take(&mut self.was_spare) {
            self.settled_at = cx.now + TAKEOVER;
        }
        self.was_spare |= duty == Some(Duty::Spare);
        match duty {
            // The pod that is about to start may need the image that has just arrived.
            _ if has_transfer => None,
            None => Some(Pause::NoRole),
            Some(Duty::Voter) if cx.now < self.settled_at => Some(Pause::Takeover),
            Some(_) => None,
        }
    }

    /// Reads what has changed. containerd's database changes with each container, too.
    fn refresh(&mut self, containerd: &Containerd<'_>, cx: &Context<'_>) -> Result<Store, Error> {
        let changed = containerd.read_last_change();
        let known = self.store.take().filter(|(seen, _)| *seen == changed);
        let has_changed = known.is_none();
        let store = match known {
            Some((_, store)) => store,
            None if changed.is_none() => Store::new(),
            None => containerd.list().map_err(Error::local)?,
        };
        self.store = Some((changed, store.clone()));
        let duty = cx
            .board
            .health()
            .duty
            .filter(|_| cx.config.workloads.keep_images);
        let is_due = cx.now >= self.pods_due || has_changed && self.pods.is_some();
        self.are_settings_current &= !has_changed;
        if let Some(duty) = duty.filter(|_| is_due) {
            if changed.is_some() && !self.are_settings_current {
                self.ask_containerd(containerd)?;
            }
            let settings = self.settings.as_ref();
            let sandbox = settings.and_then(|(settings, _)| settings.sandbox.clone());
            let read = pods::read(cx, duty, sandbox);
            self.pods_due = cx.now + if read.is_ok() { REREADING } else { RETRY };
            // The last list stands while the API is away.
            match read {
                Ok(pods) => self.pods = Some(pods),
                Err(why) => tracing::debug!(why, "the images of this node's pods are not known"),
            }
        }
        if duty.is_some()
            && changed.is_some()
            && cx.now >= self.thresholds_due
            && let Err(why) = self.ask_kubelet(cx)
        {
            tracing::debug!(why, "the kubelet's thresholds are not known");
        }
        Ok(store)
    }

    /// The last settings stand while somebody has broken their file.
    fn ask_containerd(&mut self, containerd: &Containerd<'_>) -> Result<(), Error> {
        let read = containerd.read_settings().and_then(|settings| {
            let pull = containerd.advise_pull(&settings)?;
            Ok((settings, pull))
        });
        match read {
            Ok(read) => (self.settings, self.are_settings_current) = (Some(read), true),
            Err(error) if self.settings.is_none() => return Err(Error::local(error)),
            Err(error) => tracing::debug!(%error, "containerd's settings cannot be read"),
        }
        Ok(())
    }

    /// The last answer stands while the kubelet or the API is away.
    fn ask_kubelet(&mut self, cx: &Context<'_>) -> Result<DiskThresholds, String> {
        let asked = read_thresholds(cx);
        self.thresholds_due = cx.now + if asked.is_ok() { REREADING } else { RETRY };
        let thresholds = asked.or_else(|why| self.thresholds.clone().ok_or(why))?;
        if self.thresholds.replace(thresholds.clone()).as_ref() != Some(&thresholds) {
            self.setbacks.clear();
        }
        Ok(thresholds)
    }

    fn look(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let is_off = !cx.config.workloads.keep_images;
        let record = read_record(cx);
        if let Some(pause) = self.find_pause(cx, record.is_some()) {
            return Ok(View {
                pause: Some(pause),
                ..View::default()
            });
        }
        let containerd = find_containerd(cx)?;
        let store = self.refresh(&containerd, cx)?;
        let resolve = |one: &Needed| {
            let stored = store.get(one.name.as_str());
            Needed {
                digest: stored.map(|stored| stored.digest.clone()),
                arrived: stored.and_then(|stored| stored.arrived),
                ..one.clone()
            }
        };
        let own = self
            .pods
            .as_ref()
            .map(|pods| pods.iter().map(resolve).collect());
        let is_connected = !cx.board.is_drbd_apart.load(Ordering::Relaxed);
        let mut view = {
            let mut lists = cx.board.images();
            lists.own = if is_off { Some(Vec::new()) } else { own };
            View {
                is_off,
                has_runtime: containerd.read_last_change().is_some(),
                own: lists.own.clone(),
                theirs: if is_off {
                    Some(Vec::new())
                } else {
                    lists.theirs.clone()
                },
                is_exchange_due: !is_off
                    && !lists.is_exchanged()
                    && is_connected
                    && cx.now >= self.exchange_due,
                store,
                ..View::default()
            }
        };
        view.transfer = record.map(|record| match self.is_spoilt {
            true => (record.image, Stage::Spoilt),
            false => (record.image.clone(), record.find_stage(&read_boot(cx))),
        });
        view.agreed = self.agreed.get_or_insert_with(|| read_agreed(cx)).clone();
        let disk = Disk::measure(containerd.root())
            .ok()
            .zip(self.thresholds.clone());
        view.space = disk
            .as_ref()
            .map_or(Space::Scarce, |(disk, kubelet)| disk.judge(kubelet));
        view.expired = self.list_expired(&view, cx.now);
        let missing = Vec::from_iter(
            view.list_missing()
                .iter()
                .filter_map(|one| one.digest.clone()),
        );
        self.setbacks.retain(|image, _| missing.contains(image));
        if !missing.is_empty() {
            view.obstacle = transfer::find_obstacle(cx);
            let find_room = |image| {
                let rank = cx.board.images().find_rank(image);
                disk.as_ref()
                    .map_or(u64::MAX, |(disk, kubelet)| disk.find_room(kubelet, rank))
            };
            let lasting = self
                .setbacks
                .iter()
                .filter(|(image, one)| cx.now < one.due || find_room(*image) < one.room);
            view.setbacks = lasting
                .map(|(image, one)| (image.clone(), one.why.clone()))
                .collect();
        }
        Ok(view)
    }

    fn list_expired(&mut self, view: &View, now: Duration) -> Vec<String> {
        let (kept, before) = (view.list_kept(), std::mem::take(&mut self.unneeded));
        let ours = view
            .store
            .iter()
            .filter(|(name, one)| one.pin == Pin::Ours && !kept.contains(name.as_str()));
        self.unneeded = ours
            .map(|(name, _)| (name.clone(), before.get(name).copied().unwrap_or(now)))
            .collect();
        let expired = self
            .unneeded
            .iter()
            .filter(|(_, since)| view.is_off || now >= **since + GRACE);
        expired.map(|(name, _)| name.clone()).collect()
    }

    fn exchange(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        let (images, round) = cx.board.images().begin_exchange();
        let order = Order::ExchangeImages {
            images: images.clone(),
        };
        let request = Request::Order {
            version: VERSION,
            order,
        };
        self.exchange_due = cx.now + RETRY;
        let within = cx.config.peer.connect_timeout.saturating_mul(2);
        let theirs = match cx.outside.peer.ask(&request, within)? {
            Response::Images { images } => images,
            Response::Refused { reason } => return Err(Error::peer(reason)),
            other => return Err(Error::peer(format!("the peer answered with {other:?}"))),
        };
        self.exchange_due = cx.now;
        cx.board.images().end_exchange(round, images, theirs);
        Ok(())
    }

    fn note_setback(&mut self, image: &Digest, why: String, room: u64) -> Error {
        let pause = self
            .setbacks
            .get(image)
            .map_or(RETRY, |last| LONGEST_RETRY.min(last.pause * 2));
        let due = super::read_clock() + pause;
        self.setbacks.insert(
            image.clone(),
            Setback {
                why: why.clone(),
                pause,
                due,
                room,
            },
        );
        Error::local(why)
    }

    fn fetch(
        &mut self,
        name: &images::Name,
        image: &Digest,
        cx: &Context<'_>,
    ) -> Result<(), Error> {
        let containerd = find_containerd(cx)?;
        let thresholds = self.ask_kubelet(cx).map_err(transfer::Error::NoThresholds);
        let least_room = self.setbacks.get(image).map_or(0, |last| last.room);
        let fetched = thresholds.and_then(|kubelet| {
            transfer::fetch(&containerd, name, image, least_room, &kubelet, cx)
        });
        cx.board.images().progress = None;
        let Err(error) = fetched else {
            return Ok(());
        };
        self.is_spoilt = error.spoils() && read_record(cx).is_some();
        match error {
            transfer::Error::GaveWay(_) => Err(Error::local(error)),
            transfer::Error::NoRoom { needed, .. } => {
                Err(self.note_setback(image, error.to_string(), needed))
            }
            _ => Err(self.note_setback(image, error.to_string(), 0)),
        }
    }

    /// `seen` is what the decision was made on.
    fn tag(
        &mut self,
        from: &str,
        name: &images::Name,
        image: &Digest,
        seen: &Store,
        cx: &Context<'_>,
    ) -> Result<(), Error> {
        let containerd = find_containerd(cx)?;
        let now = containerd.list().map_err(Error::local)?;
        let [before, now] =
            [seen, &now].map(|store| store.get(name.as_str()).map(|one| &one.digest));
        if before != now {
            return Err(Error::local(format!(
                "{name} has just changed on this node"
            )));
        }
        containerd
            .tag(from, name)
            .map_err(|error| self.note_setback(image, error.to_string(), 0))
    }

    /// A full disk must not hold up the steps that follow. Without the file, the next agent goes by an older record.
    fn record(&mut self, agreed: &Agreed, cx: &Context<'_>) -> Result<(), Error> {
        self.agreed = Some(agreed.clone());
        let written = ImageTags::new(agreed.clone()).write(&cx.paths.image_tags());
        written.map_err(Error::local)
    }

    fn clean_up(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        if let Some(record) = read_record(cx) {
            transfer::clean_up(&find_containerd(cx)?, &record, cx).map_err(Error::local)?;
        }
        self.is_spoilt = false;
        Ok(())
    }
}

pub fn find_conditions(board: &Board, config: &Config) -> Vec<Condition> {
    let duty = board.health().duty;
    super::image_lists::find_conditions(&board.images(), duty, config)
}

fn find_containerd<'a>(cx: &Context<'a>) -> Result<Containerd<'a>, Error> {
    Containerd::find(cx.outside.runner, cx.config, cx.paths).map_err(Error::local)
}

/// A record that cannot be read is none. containerd lets what it was about expire within a day.
fn read_record(cx: &Context<'_>) -> Option<ImageTransfer> {
    ImageTransfer::read(&cx.paths.image_transfer())
        .ok()
        .flatten()
}

/// A record that cannot be read is none, and is written anew.
fn read_agreed(cx: &Context<'_>) -> Agreed {
    let record = ImageTags::read(&cx.paths.image_tags()).ok().flatten();
    record.map(|record| record.agreed).unwrap_or_default()
}

fn read_thresholds(cx: &Context<'_>) -> Result<DiskThresholds, String> {
    let node = cx
        .config
        .this_node()
        .ok_or("this host is neither of the two nodes")?;
    let api = cx.board.view.kubernetes.get_client(cx.config, cx.paths)?;
    Ok(kubelet::read_disk_thresholds(&api, node)?)
}

fn read_boot(cx: &Context<'_>) -> String {
    boot::read_id(cx.paths).unwrap_or_default()
}

impl Keeper for Images {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Images;
    const PAUSE: Duration = Duration::from_secs(5);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let looked = self.look(cx);
        let pull = self
            .settings
            .as_ref()
            .map_or("ctr images pull", |(_, pull)| pull);
        let mut lists = cx.board.images();
        match &looked {
            Ok(view) if view.pause.is_some() => {}
            Ok(view) => lists.last_look = Some(Ok((view.clone(), pull.into()))),
            Err(why) => lists.last_look = Some(Err(why.to_string())),
        }
        looked
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let set_pins = |names: &[String], is_pinned| {
            let containerd = find_containerd(cx)?;
            let set = names
                .iter()
                .try_for_each(|name| containerd.set_pin(name, is_pinned));
            set.map_err(Error::local)
        };
        // The time of a file is too coarse for a change that follows a look at once.
        let seen = self
            .store
            .take_if(|_| !matches!(step, Step::Exchange | Step::Record(_)));
        let seen = seen.map(|(_, store)| store).unwrap_or_default();
        match step {
            Step::Exchange => self.exchange(cx),
            Step::Fetch(name, image) => self.fetch(name, image, cx),
            Step::Tag { from, name, digest } => self.tag(from, name, digest, &seen, cx),
            Step::Record(agreed) => self.record(agreed, cx),
            Step::CleanUp => self.clean_up(cx),
            Step::Pin(names) => set_pins(names, true),
            Step::Unpin(names) => set_pins(names, false),
        }
    }
}
