//! The keepers: what acts beside the machine, by the decisions of [`two_node_ha_planner::keepers`]. Each has a thread,
//! so that none waits for a copy that takes hours or for a program that hangs, and the machine for none (V2).

mod address;
mod backup;
mod board;
pub mod confirmation;
mod connection;
mod controllers;
mod corosync;
mod detour;
mod disk;
pub mod driver;
mod encryption;
mod fitness;
mod floating;
pub mod health;
mod image_lists;
pub mod images;
pub mod keeper;
mod late_disk;
pub mod lead;
mod links;
mod logged;
#[cfg(any(test, feature = "testing"))]
pub mod place;
pub mod quorum;
mod relief;
mod resolution;
pub mod resync;
mod score;
mod stall;
pub mod storage;
#[cfg(test)]
pub mod tests;

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use two_node_ha_command::System;
use two_node_ha_config::{Backing, Config};
use two_node_ha_copies::postponed::Postponed;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_host::disk_counters::has_own_disk;
use two_node_ha_host::oom;
use two_node_ha_network::Kernel;
use two_node_ha_network::probe;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Client;
use two_node_ha_quorum::{has_witness, note_connection};

use crate::thread::spawn;
pub use board::{Board, Name, read_clock};
use driver::{Driven, Scope};
use keeper::{Outside, Source};

/// No event tells of a new connection to the witness.
const WITNESS_LOOKS: Duration = Duration::from_secs(2);
/// How long the agent's start waits for [`Keeper::prepare`](keeper::Keeper::prepare), whose disk may hang.
const PREPARATION: Duration = Duration::from_secs(15);

/// The keepers of this configuration. From now on the handlers leave their marks and requests, in every mode of fencing.
pub fn create(
    config: &Config,
    paths: &Paths,
    board: &Arc<Board>,
) -> Result<Vec<Box<dyn Driven>>, String> {
    let node = Scope::new(config, paths, board);
    let mut all = vec![
        // First, so that its policies precede any keeper's start of DRBD.
        node.drive(encryption::Keys::default()),
        node.drive(corosync::Corosync::default()),
        node.drive(resync::Resync::new(paths)?),
        node.drive(address::Addresses::new(paths)),
        node.drive(detour::Detour),
        node.drive(fitness::Fitness::default()),
        node.drive(relief::Relief::default()),
        node.drive(images::Images::default()),
    ];
    if let Some(manager) = &config.k8s.distribution.manager {
        all.push(node.drive(controllers::Controllers::new(
            config.k8s.unit(manager.service),
        )));
    }
    if !config.addresses.is_empty() {
        all.push(node.drive(floating::Floating::default()));
    }
    all.extend(
        config
            .witness
            .as_ref()
            .map(|_| node.drive(quorum::Quorum::default())),
    );
    for config in config.per_volume() {
        let (volume, scope) = (&config.volume, Scope::new(&config, paths, board));
        Unconfirmed::new(&paths.for_volume(volume).run_of_volume()).enable()?;
        all.push(scope.drive(confirmation::Confirmation::default()));
        all.push(scope.drive(connection::Connection::default()));
        all.push(scope.drive(resolution::Resolution::default()));
        all.push(scope.drive(lead::Lead::default()));
        all.push(scope.drive(late_disk::LateDisk::default()));
        if has_own_disk(paths, volume) {
            all.push(scope.drive(stall::Stall::new(paths, volume)));
        }
        if matches!(volume.backing, Backing::Device(_)) {
            all.push(scope.drive(disk::Disk::new(paths, volume)));
        }
        if volume.is_storage() {
            all.push(scope.drive(storage::Storage::default()));
            all.push(scope.drive(backup::Backup::default()));
        }
    }
    Ok(all)
}

/// Starts their threads. The board must have the storage's trust already, or a ban would be lifted.
pub fn start(
    config: &Arc<Config>,
    paths: &Paths,
    board: &Arc<Board>,
    peer: &Client,
) -> Result<(), String> {
    let mut all = create(config, paths, board)?;
    // These two change no file, and `links` has sockets of its own.
    let node = Scope::new(config, paths, board);
    all.push(node.drive(links::Links::new(probe::count_echoes)));
    all.push(node.drive(score::Score::default()));
    let serving = config.k8s.serving_units();
    spawn("oom", move || {
        if let Err(error) = oom::apply_settings(&System::new(), &serving, Path::new("/proc")) {
            tracing::warn!("{error}");
        }
    })?;
    watch_marks(config, paths, Arc::clone(board))?;
    let told = Arc::clone(board);
    crate::view::encryption::watch(move |source| told.note_change(source))?;
    let told = Arc::clone(board);
    crate::view::network::watch(config, move |source| told.note_change(source))?;
    for mut keeper in all {
        let (peer, (prepared, waiting)) = (peer.clone(), mpsc::channel::<()>());
        spawn(&keeper.name(), move || {
            let outside = Outside {
                runner: &System::new(),
                peer: &peer,
                network: &Kernel,
                find_device: &disk::device::find,
            };
            keeper.prepare(&outside);
            drop(prepared);
            keeper.run(&outside);
        })?;
        let _ = waiting.recv_timeout(PREPARATION);
    }
    if config.witness.is_some() || has_witness(paths) {
        let (config, paths) = (Arc::clone(config), paths.clone());
        spawn("witness", move || {
            loop {
                note_connection(&System::new(), &paths, &config);
                std::thread::sleep(WITNESS_LOOKS);
            }
        })?;
    }
    let (config, paths, board) = (Arc::clone(config), paths.clone(), Arc::clone(board));
    spawn("udev", move || {
        for volume in config.volumes() {
            if let Err(why) = disk::device::install_rule(&paths, volume, &System::new()) {
                tracing::warn!("udev may not report the backing device: {why}");
            }
        }
        board.note_change(Source::Devices);
    })
}

/// Wakes the keepers that a handler leaves files for.
fn watch_marks(config: &Config, paths: &Paths, board: Arc<Board>) -> Result<(), String> {
    let marks = |volume| {
        Unconfirmed::new(&paths.for_volume(volume).run_of_volume())
            .directory()
            .to_owned()
    };
    let news = Inotify::init(InitFlags::IN_CLOEXEC)
        .map_err(|error| format!("watching the handlers' marks: {error}"))?;
    for directory in config
        .volumes()
        .map(marks)
        .chain([Postponed::new(&paths.run()).directory().into()])
    {
        news.add_watch(&directory, AddWatchFlags::IN_CREATE)
            .map_err(|error| format!("watching {}: {error}", directory.display()))?;
    }
    spawn("marks", move || {
        loop {
            if news.read_events().is_err_and(|error| error != Errno::EINTR) {
                std::thread::sleep(Duration::from_secs(1));
            }
            board.note_change(Source::Marks);
        }
    })
}
