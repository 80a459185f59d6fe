//! `two-node-ha copies restore`
//!
//! On connecting, DRBD compares the generation identifiers of both sides (`drbd_uuid_compare` and `drbd_sync_handshake`
//! in drbd_receiver.c). The restored identifiers are older, so a resync would overwrite the restored data. If the
//! common ancestor has dropped out of the history (two entries on 8.4), DRBD instead reports unrelated data and
//! disconnects. `invalidate` on the peer does not help, because DRBD checks for unrelated data first.
//!
//! Recreating the peer's metadata works on both 8.4 and 9: a side with fresh metadata receives a full sync from any
//! side that has data. DRBD's manual uses the same procedure for a replaced disk.

use two_node_ha_command::{Call, describe_error, succeed};
use two_node_ha_copies::{
    Copy, CopyReason, Limits, Record, Restored, Target, generation_on, holders, lead,
};
use two_node_ha_drbd::{DiskState, query};
use two_node_ha_health::picture_of;
use two_node_ha_host::systemd::JOB;
use two_node_ha_host::volume_size::record_metadata;
use two_node_ha_planner::keepers::lead::Lead;
use two_node_ha_procedures::commands::alone::lost_disk::find_loss;
use two_node_ha_site::VolumeSite;
use two_node_ha_site::failure::Failure;

use super::progress::Bar;
use super::{copies, loops};

/// The state of the resource on this node.
pub struct Drbd {
    /// Whether the resource is primary.
    pub primary: bool,
    /// Whether the resource has its disk.
    pub attached: bool,
}

/// The resource on this node; `None` when it is down.
pub fn state(site: &VolumeSite) -> Result<Option<Drbd>, String> {
    let state = query::now(&site.runner).map_err(|error| describe_error(&error))?;
    let resource = state.resource(&site.config.volume.resource);
    Ok(resource.map(|resource| Drbd {
        primary: resource.is_primary(),
        attached: resource
            .volumes
            .iter()
            .any(|volume| volume.disk != DiskState::Diskless),
    }))
}

/// Restores a copy on this node. Returns a text that lists the next steps.
pub fn run(site: &VolumeSite, name: &str, yes: bool, keep: bool) -> Result<String, Failure> {
    let copy = copies(site).get(name).map_err(Failure::of)?;
    let said = put_back(site, &copy, yes, keep)?;
    if find_loss(picture_of(&site.pair).peer(), site.kind).is_some() {
        return Ok(said + &advise_beside_lost_disk(site));
    }
    Ok(said + &next(site, &copy))
}

/// Restores a copy on this node, and returns a report.
pub fn put_back(site: &VolumeSite, copy: &Copy, yes: bool, keep: bool) -> Result<String, Failure> {
    let name = &copy.name;
    let copies = copies(site);
    let resource = copies.resource();
    if state(site)?.is_some_and(|drbd| drbd.attached) {
        if site.config.volume.is_storage() {
            return Err(format!(
                "{resource} is up on this node. First: crm resource stop {}",
                site.config.pacemaker.drbd_clone
            )
            .into());
        }
        return Err(format!(
            "{resource} is up on this node and has its disk. --both handles that and all later steps; \
             two-node-ha-copies(8) has the steps"
        )
        .into());
    }
    let backing = copies.backing();
    let loops = loops(site, backing)?;
    let mut paths = vec![backing];
    paths.extend(loops.iter().map(|path| path.as_path()));
    if let Some(holder) = holders(&paths).first() {
        return Err(format!(
            "{} is open in {} (process {})",
            backing.display(),
            holder.name,
            holder.pid
        )
        .into());
    }
    if !yes {
        return Err(format!(
            "this would replace the data of {resource} on this node by {name}, of {}; the other node's newer data \
             is lost when it is made to follow. Add --yes to proceed",
            copy.record.made
        )
        .into());
    }
    // The target stays claimed until the restore ends, so neither DRBD nor a mount can open it meanwhile.
    let target = Target::claim(backing, &loops).map_err(Failure::of)?;
    let kept = if keep {
        let mut bar = Bar::new("saving the current data");
        let kept = copies.make(CopyReason::BeforeRestore, Limits::default(), &mut bar);
        drop(bar);
        let kept = kept.map_err(|refused| {
            format!(
                "nothing was changed: the current data cannot be saved: {refused}. `{}` makes \
                 room; --no-copy skips the copy",
                site.kind.command("copies drop")
            )
        })?;
        Some(kept)
    } else {
        None
    };
    let mut bar = Bar::new("restoring");
    let restored = copies.restore(copy, &target, &mut bar);
    drop(bar);
    drop(target);
    let restored = restored.map_err(|error| {
        format!("{error}; DRBD does not attach partly restored data: run the restore again")
    })?;
    if restored.has_grown {
        move_metadata(site, copy).map_err(|why| {
            format!("{name} is restored, but {} has grown since, and DRBD's metadata was not moved to its end: {why}. Run the restore again", site.kind)
        })?;
    }
    // The peer keeps away from an older copy that nobody has chosen.
    if let Err(error) = lead::write(&site.paths.lead(), Lead::Chosen) {
        errln!("warning: {error}");
    }
    Ok(done(copy, kept.as_ref(), restored))
}

/// Moves the metadata of a copy from before a growth to the end of the disk.
fn move_metadata(site: &VolumeSite, copy: &Copy) -> Result<(), String> {
    let volume = &site.config.volume;
    let generation = generation_on(&copy.path).ok_or("the copy's metadata cannot be read")?;
    record_metadata(&site.paths, volume, copy.record.size, &generation.device)?;
    let call = Call::new("drbdadm", JOB).args(["check-resize", &volume.resource]);
    let moved = succeed(&site.runner, &call);
    match generation_on(&site.paths.at(volume.backing.device())) {
        Some(_) => Ok(()),
        None => Err(moved
            .err()
            .unwrap_or_else(|| format!("`{call}` has not found it"))),
    }
}

/// Whether DRBD will sync from the restored data without `primary --force`. A copy taken before a resync is `Outdated`.
/// DRBD 8.4 syncs a blank peer from such a copy, but DRBD 9 leaves both sides `Outdated`.
pub fn is_a_source(record: &Record) -> bool {
    let generation = record.generation.as_ref();
    record.consistent == Some(true) && generation.is_some_and(|generation| generation.up_to_date)
}

fn done(copy: &Copy, kept: Option<&Copy>, restored: Restored) -> String {
    let kept = kept.map_or_else(String::new, |kept| {
        format!("The previous data is in {}.\n", kept.name)
    });
    format!(
        "{} is restored: {} of {} bytes differed, all were compared.\n{kept}",
        copy.name, restored.written, restored.size,
    )
}

/// The other node's disk stays as it is, since it may come back with the newest data.
fn advise_beside_lost_disk(site: &VolumeSite) -> String {
    let start = match site.config.volume.is_storage() {
        true => format!("crm resource start {}", site.config.pacemaker.drbd_clone),
        false => format!("crm node online {}", site.me.name),
    };
    let (alone, peer) = (site.kind.command("alone"), &site.peer.name);
    format!(
        "\n{peer} has lost the disk with the newer data. To serve what was restored:\n\n{start}\n{alone} --give-up {peer}\n"
    )
}

/// Describes the manual steps that must follow. `--both` runs them automatically.
fn next(site: &VolumeSite, copy: &Copy) -> String {
    let resource = &site.config.volume.resource;
    let make = site.kind.command("copies make");
    let (this, other) = (&site.me.name, &site.peer.name);
    let force = if is_a_source(&copy.record) {
        String::new()
    } else {
        format!(
            "{this}:  drbdadm primary --force {resource} && drbdadm secondary {resource}\n        (DRBD did not \
             consider this data current, and would not take it as a source)\n"
        )
    };
    let (stopped, end) = match site.config.volume.is_storage() {
        true => (
            "the storage",
            "crm resource start storage_drbd_clone\n\n\
                 If the other node is lost for good: start it now, and then `two-node-ha alone --storage`",
        ),
        false => (
            "Pacemaker",
            "systemctl start pacemaker\n\n\
             The databases are then older than both nodes remember, and the agents wait: see two-node-ha-copies(8)",
        ),
    };
    format!(
        "\nDRBD considers the other node's data newer: if they connect now, it overwrites what was\n\
         restored. So, with {stopped} stopped on both nodes:\n\n\
         {other}:  {make}\n        (saves the data that would be lost there)\n\
         {other}:  drbdadm down {resource}; drbdadm create-md --force {resource}\n        (forgets that it has \
         newer data)\n\
         {this}:  drbdadm up {resource}\n\
         {force}{other}:  drbdadm up {resource}\n\
         {this}:  drbdadm status {resource}\n        (must say SyncSource here; if not: drbdadm disconnect \
         {resource}, at once)\n\
         both:   when it is UpToDate/UpToDate, {end}.\n"
    )
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use two_node_ha_copies::{Generation, Method};

    use super::*;

    fn copied(consistent: bool, up_to_date: bool) -> Record {
        Record {
            format: 1,
            resource: "r0".into(),
            time: 0,
            made: String::new(),
            why: CopyReason::BeforeResync,
            method: Method::Sparse,
            backing: PathBuf::new(),
            size: 0,
            disk_state: None,
            consistent: Some(consistent),
            generation: Some(Generation {
                drbd: "9".into(),
                current: String::new(),
                others: Vec::new(),
                device: String::new(),
                consistent,
                up_to_date,
                just_created: false,
            }),
            snapshot: None,
            checksum: None,
            took_ms: 0,
        }
    }

    #[test]
    fn only_data_that_was_whole_and_current_is_a_source_without_being_forced() {
        assert!(is_a_source(&copied(true, true)));
        assert!(!is_a_source(&copied(true, false)));
        assert!(!is_a_source(&copied(false, false)));
        let mut unknown = copied(true, true);
        unknown.generation = None;
        assert!(!is_a_source(&unknown));
    }
}
