//! Copies one image from the peer's containerd into this node's.

use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use two_node_ha_command::Interrupt;
use two_node_ha_config::rounded_size;
use two_node_ha_disk::effects;
use two_node_ha_host::containerd::import::{Archive, Import};
use two_node_ha_host::containerd::{self, Containerd};
use two_node_ha_host::store::image_transfer::ImageTransfer;
use two_node_ha_host::store::{self, Record as _};
use two_node_ha_kube::kubelet::DiskThresholds;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Client;
use two_node_ha_planner::images::{Description, Digest, MOST, Name};
use two_node_ha_protocol::peer::{Order, Request, Response, VERSION};

use super::room::{Disk, estimate_size};
use super::{read_boot, read_record};
use crate::keepers::keeper::Context;

/// The pause between two looks at the free space, and at `ctr`.
const WATCH: Duration = Duration::from_millis(100);
/// The same for DRBD, which takes a program.
const WATCH_DRBD: Duration = Duration::from_secs(2);
/// How long a transfer may stand still.
const STALL: Duration = Duration::from_secs(120);
/// How long `ctr` may unpack.
const UNPACKING: Duration = Duration::from_secs(3600);
const LONGEST: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("it goes on once {0}")]
    GaveWay(String),
    #[error(
        "it needs about {} in {directory}, where {} are left before the kubelet would delete images or evict pods (`df -h {directory}`)",
        rounded_size(*needed), rounded_size(*room)
    )]
    NoRoom {
        needed: u64,
        room: u64,
        directory: String,
    },
    #[error("it is not known how much space the kubelet wants free: {0}")]
    NoThresholds(String),
    #[error("{0}")]
    Peer(String),
    #[error("the peer's processor is {0}, and its images do not run here")]
    OtherMachine(String),
    #[error("{0} has made no progress for minutes")]
    Stalled(&'static str),
    #[error(transparent)]
    Containerd(#[from] containerd::Error),
    #[error(transparent)]
    Record(#[from] store::Error),
    #[error("{0}: {1}")]
    Io(&'static str, #[source] std::io::Error),
}

impl Error {
    /// Whether the layers that have arrived have to go.
    pub fn spoils(&self) -> bool {
        !matches!(
            self,
            Self::GaveWay(_) | Self::NoThresholds(_) | Self::Peer(_)
        )
    }
}

/// What has to happen before a transfer may use the link and the disks.
pub fn find_obstacle(cx: &Context<'_>) -> Option<String> {
    if cx.board.health().duty.is_none() {
        return Some("this node's role is settled".into());
    }
    let Ok(state) = cx.read_drbd() else {
        return Some("DRBD answers".into());
    };
    cx.config
        .volumes()
        .find_map(|volume| match state.resource(&volume.resource) {
            Some(one) if one.resyncing() => {
                Some(format!("the resync of {} is over", volume.resource))
            }
            Some(one) if one.peer_connected() => None,
            _ => (!volume.is_storage()).then(|| "DRBD is connected".into()),
        })
}

fn describe(image: &Digest, cx: &Context<'_>) -> Result<Description, Error> {
    let order = Order::DescribeImage {
        image: image.clone(),
    };
    let within = cx.config.peer.connect_timeout.saturating_mul(2);
    match cx.outside.peer.ask(
        &Request::Order {
            version: VERSION,
            order,
        },
        within,
    ) {
        Ok(Response::Description(found)) if found.machine != std::env::consts::ARCH => {
            Err(Error::OtherMachine(found.machine))
        }
        Ok(Response::Description(found))
            if found.target.digest == *image && found.parts.len() <= MOST =>
        {
            Ok(found)
        }
        other => Err(explain(other)),
    }
}

fn explain(answer: Result<Response, client::Error>) -> Error {
    Error::Peer(match answer {
        Ok(Response::Refused { reason }) => reason,
        Ok(_) => "the peer has answered with something else".into(),
        Err(error) => error.to_string(),
    })
}

/// Leaves the image under a name of its own, unpacked and on the disk, and its record as complete. `least_room` is
/// what earlier attempts have shown.
pub fn fetch(
    containerd: &Containerd<'_>,
    name: &Name,
    image: &Digest,
    least_room: u64,
    kubelet: &DiskThresholds,
    cx: &Context<'_>,
) -> Result<(), Error> {
    let description = describe(image, cx)?;
    let blobs = containerd.list_lacking(&description)?;
    let rank = cx.board.images().find_rank(image);
    let measure_room = || match Disk::measure(containerd.root()) {
        Ok(disk) => Ok(disk.find_room(kubelet, rank)),
        Err(error) => Err(Error::Io("measuring containerd's disk", error)),
    };
    let (needed, room) = (estimate_size(&blobs).max(least_room), measure_room()?);
    let no_room = |needed, room| Error::NoRoom {
        needed,
        room,
        directory: containerd.root().display().to_string(),
    };
    if needed > room || room == 0 {
        return Err(no_room(needed.max(1), room));
    }
    let begun = read_record(cx).filter(|record| record.image == *image && !record.complete);
    let is_first = begun.is_none();
    let mut record = match begun {
        Some(record) => record,
        None => ImageTransfer::begin(image, &read_boot(cx), containerd.list_leases()?),
    };
    record.write(&cx.paths.image_transfer())?;

    let size = blobs
        .iter()
        .fold(0, |sum: u64, blob| sum.saturating_add(blob.size));
    let archive = Archive {
        target: description.target.clone(),
        blobs,
        progress: Arc::default(),
    };
    cx.board.images().progress = Some((name.clone(), Arc::clone(&archive.progress), size));
    let began = Instant::now();
    let check_room = || match measure_room()? {
        // The estimate was too low, or another program has filled the disk. So the next attempt waits for twice as much.
        0 => Err(no_room(needed.saturating_mul(2), 0)),
        _ => Ok(()),
    };
    let mut import = receive(containerd, &description, archive, &check_room, cx)?;
    // A takeover does not end this: its pod needs the image unpacked.
    let unpacking = Instant::now();
    while import.poll().transpose()?.is_none() {
        check_room()?;
        if unpacking.elapsed() > UNPACKING {
            return Err(Error::Stalled("unpacking"));
        }
        std::thread::sleep(WATCH);
    }
    effects::sync_all(containerd.root())
        .map_err(|error| Error::Io("flushing containerd's disk", error))?;
    record.complete = true;
    // A `ctr` that ends by itself deletes its lease.
    record.earlier_leases.take_if(|_| is_first);
    record.write(&cx.paths.image_transfer())?;
    tracing::info!(
        "copied {} of the image {name} in {:.1} s",
        rounded_size(size),
        began.elapsed().as_secs_f64()
    );
    Ok(())
}

/// Passes the peer's blobs to `ctr`, and returns once that has all of them.
fn receive(
    containerd: &Containerd<'_>,
    image: &Description,
    archive: Archive,
    check_room: &dyn Fn() -> Result<(), Error>,
    cx: &Context<'_>,
) -> Result<Import, Error> {
    let peer = cx
        .config
        .peer_node()
        .ok_or_else(|| Error::Peer("this node has no peer".into()))?;
    let (stop, progress) = (Interrupt::default(), Arc::clone(&archive.progress));
    let client = Client::new(cx.config, peer, cx.paths).interrupted_by(&stop);
    let request = Request::Blobs {
        version: VERSION,
        image: image.target.digest.clone(),
        blobs: archive
            .blobs
            .iter()
            .map(|blob| blob.digest.clone())
            .collect(),
    };
    let (import, mut input) = containerd.begin_import(image)?;
    // At the end of its input `ctr` would give up what it has. So this is closed only after `ctr` is killed.
    let _open = input
        .as_fd()
        .try_clone_to_owned()
        .map_err(|error| Error::Io("holding the input of ctr", error))?;
    let mut import = import;
    let host = peer.name.clone();
    let pass_on =
        move |answer: &Response, from: &mut dyn std::io::BufRead| match answer {
            Response::Taken => (archive.write(from, &mut input).and_then(|()| input.flush()))
                .map_err(|error| client::Error::Ssh {
                    host,
                    complaint: format!("the transfer has ended early: {error}"),
                }),
            _ => Ok(()),
        };
    let (answer, watched) = std::thread::scope(|scope| {
        let call = scope.spawn(|| client.call(&request, LONGEST, pass_on));
        let (mut looked, mut moved) = (Instant::now(), (0, Instant::now()));
        let mut watch = || {
            while !call.is_finished() {
                check_room()?;
                if looked.elapsed() > WATCH_DRBD || cx.board.health().duty.is_none() {
                    find_obstacle(cx).map_or(Ok(()), |why| Err(Error::GaveWay(why)))?;
                    looked = Instant::now();
                }
                match progress.load(Ordering::Relaxed) {
                    done if done > moved.0 => moved = (done, Instant::now()),
                    _ if moved.1.elapsed() > STALL => return Err(Error::Stalled("the transfer")),
                    _ => {}
                }
                std::thread::sleep(WATCH);
            }
            Ok(())
        };
        let watched = watch();
        stop.set(true);
        (call.join(), watched)
    });
    watched?;
    match answer.map_err(|_| Error::Peer("the transfer has failed".into()))? {
        Ok(Response::Taken) => Ok(import),
        other => {
            // If `ctr` has failed, that is the cause.
            std::thread::sleep(WATCH);
            import.poll().transpose()?;
            Err(explain(other))
        }
    }
}

/// Removes what a transfer has left, and then its record.
pub fn clean_up(
    containerd: &Containerd<'_>,
    record: &ImageTransfer,
    cx: &Context<'_>,
) -> Result<(), Error> {
    let mut leases = Vec::new();
    if let Some(earlier) = &record.earlier_leases {
        // `ctr` does not say which lease is its own. A pull that loses its lease here fails, and the kubelet repeats it.
        leases.extend(containerd.list_leases()?.difference(earlier).cloned());
    }
    containerd.clean_up(
        &record.image,
        &Vec::from_iter(leases.iter().map(|id| &**id)),
    )?;
    two_node_ha_disk::remove_file_if_there(&cx.paths.image_transfer())
        .map_err(|error| Error::Io("removing the record of the transfer", error))
}
