//! What is wrong with this machine, by its files alone. No decision depends on these conditions. They are read when
//! somebody asks for a status, so an idle agent stays asleep.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod hung_drbd;
mod updates;

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_config::Config;
use two_node_ha_host::store::hold;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_host::store::last_move::LastMove;
use two_node_ha_host::store::notified::Memory;
use two_node_ha_host::{certificates, disk_health};
use two_node_ha_network as network;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;
use two_node_ha_release::SecondMount;

/// DRBD's kernel module cannot run fence-peer, or any other handler.
pub const HANDLERS_OFF: Kind = Kind::degraded("handlers-off", "DRBD calls no handler");

/// The node does not go on alone until its peer has confirmed its copy.
pub const COPY_UNCONFIRMED: Kind = Kind::degraded("copy-unconfirmed", "A copy is not confirmed");

const PROGRAM: &str = "/usr/bin/two-node-ha";
const HELPER: &str = "/sys/module/drbd/parameters/usermode_helper";

/// All conditions. The volume is looked at only if `has_volume`; `now` is in Unix seconds.
pub fn find(paths: &Paths, config: &Config, has_volume: bool, now: u64) -> Vec<Condition> {
    let mut all = find_unfinished_commands(paths);
    all.extend(
        paths
            .paused()
            .exists()
            .then(two_node_ha_quorum::pause::raise_maintenance),
    );
    all.extend(check_handlers(paths));
    all.extend(crate::hung_drbd::check(paths));
    all.extend(find_full_disks(paths, config, has_volume));
    all.extend(find_second_mount(paths, config));
    all.extend(two_node_ha_host::backing_disk::check(paths, &config.volume));
    all.extend(two_node_ha_host::volume_size::check(
        paths,
        &config.volume,
        has_volume,
    ));
    all.extend(check_certificates(paths, config, now));
    all.extend(network::LastInterfaces::load(paths).find_conditions(paths, network::can_bind));
    all.extend(LastMove::load(paths).and_then(|last| last.raise(now)));
    all.extend(updates::find_conditions(paths));
    // The schedule has begun with the configuration, or with the package whose default it is.
    let (file, program) = (
        paths.accepted().metadata(),
        paths.at(Path::new(PROGRAM)).metadata(),
    );
    let installed = program.map_or(0, |program| program.ctime());
    let configured = file
        .ok()
        .map(|file| file.mtime().max(installed).unsigned_abs());
    all.extend(LastBackup::of(paths).condition(config.backup.schedule, configured, now));
    all.extend(
        has_volume
            .then(|| LastBackup::check_sent(paths, config, configured, now))
            .flatten(),
    );
    all.extend(
        Memory::of(paths)
            .condition()
            .filter(|_| config.notify.is_on()),
    );
    all
}

fn find_unfinished_commands(paths: &Paths) -> Vec<Condition> {
    let marks = [
        (
            paths.restoring(),
            Kind::warning("restoring", "A restore has not finished"),
            hold::WARNING,
        ),
        (
            paths.rotating(),
            Kind::warning("rotating", "A rotation of the keys has not finished"),
            "`two-node-ha rotate` is under way, or was interrupted: the nodes may have different keys",
        ),
        (
            paths.readdressing(),
            Kind::warning("readdressing", "A change of addresses has not finished"),
            "`two-node-ha readdress` is under way, or was interrupted",
        ),
        (
            paths.former_config(),
            Kind::warning("relocating", "A volume is to move to another disk"),
            "`two-node-ha apply` is moving a volume to another disk, or was interrupted",
        ),
    ];
    let present = marks.into_iter().filter(|(mark, ..)| mark.exists());
    present.map(|(_, kind, what)| kind.raise(what)).collect()
}

/// DRBD 9 knows the value `disabled`. To 8.4 it is a program that does not exist, with the same effect.
pub fn check_handlers(paths: &Paths) -> Option<Condition> {
    let text = std::fs::read_to_string(paths.at(Path::new(HELPER))).ok()?;
    // The kernel adds one newline. A second one is part of the name, as `echo` leaves it.
    let helper = text.strip_suffix('\n').unwrap_or(&text);
    if helper.starts_with('/') && paths.at(Path::new(helper)).is_file() {
        return None;
    }
    let condition = HANDLERS_OFF.raise(format!(
        "its DRBD calls no handler: usermode_helper is {helper:?}, so after a failure nothing tells DRBD that the \
         other node is fenced"
    ));
    Some(condition.with_remedy(format!(
        "`printf /sbin/drbdadm >{HELPER}`, and take the option out of wherever the module is loaded"
    )))
}

fn find_full_disks(paths: &Paths, config: &Config, has_volume: bool) -> Vec<Condition> {
    let all = disk_health::find_troubles(paths, config, has_volume);
    all.iter()
        .map(disk_health::DiskTrouble::condition)
        .collect()
}

fn find_second_mount(paths: &Paths, config: &Config) -> Option<Condition> {
    let second = SecondMount::here(config, paths)?;
    let kind = Kind::warning("second-mount", "The volume is mounted a second time");
    Some(
        kind.raise(printable(&second.outlook()))
            .with_remedy(printable(&second.remedy())),
    )
}

fn check_certificates(paths: &Paths, config: &Config, now: u64) -> Option<Condition> {
    let all = certificates::all(paths, config);
    let kind = if all.first()?.at <= now {
        Kind::warning("certificate-expired", "A certificate expires")
    } else {
        Kind::warning("certificate-expires", "A certificate expires")
    };
    let condition = kind.raise(certificates::expiring(&all, now)?);
    let mut due = certificates::due(&all, now).iter();
    let renewal = due.find_map(|one| certificates::renewal(&one.file, paths, config));
    Some(condition.with_remedy(renewal.unwrap_or_default()))
}

#[cfg(test)]
mod tests;
