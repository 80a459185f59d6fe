//! Grows a volume of a pair that runs: backing file, DRBD, file system.
//!
//! The plan follows from the sizes alone. It needs neither the datastore nor a free block on the volume.

use std::time::{Duration, Instant};

use two_node_ha_config::{PATH, Volume, format_size};
use two_node_ha_disk::growing::SMALLEST_STEP;
use two_node_ha_drbd::query;
use two_node_ha_health::picture_of;
use two_node_ha_host::systemd::RESTART_OF_THE_AGENT;
use two_node_ha_host::volume_size::{self, STORAGE_GROWING, Sizes, UNFINISHED};
use two_node_ha_host::wait;
use two_node_ha_node::Paths;
use two_node_ha_site::waiting::waiting_for;

use crate::pair::{ThisNode, lock_and_ask_peer};
use crate::procedure;
use crate::procedure::Options;
use crate::tasks::{Answer, Growth, HERE, Measured, Nodes, Replica, THERE, Task};

/// What the backing file leaves free on its file system. A node with a full disk cannot take over.
pub(super) const RESERVE: u64 = 256 << 20;
/// How long the nodes may disagree about the volume without a resync.
const AGREE: Duration = Duration::from_secs(120);
const RESYNC: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Files,
    Drbd,
    FileSystem,
    Agents,
}

/// Of work on both nodes. The greatest of several counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    NotDue,
    Done,
    Left,
}

/// Refuses a size that was lowered below that of the backing file.
pub(super) fn check_size(paths: &Paths, volume: &Volume) -> Result<(), String> {
    let sizes = Sizes::read(paths, volume, false);
    let Some(Err(why)) = sizes.map(|sizes| refuse_to_shrink(volume, &sizes)) else {
        return Ok(());
    };
    // A pair may always have had a larger file than its configuration says.
    if volume_size::configured_in(&paths.accepted(), volume)
        .is_some_and(|size| Some(size) != volume.backing.size())
    {
        return Err(format!("nothing was applied: {why}"));
    }
    errln!("warning: {why}");
    Ok(())
}

/// Grows the volume if that is due.
pub(super) fn apply(
    options: &Options,
    this: &ThisNode,
    volume: &Volume,
) -> Result<Outcome, String> {
    let site = &this.site;
    let Some(sizes) = Sizes::read(&site.paths, volume, false) else {
        return Ok(Outcome::NotDue);
    };
    let is_unfinished = || {
        picture_of(site).conditions().iter().any(|one| {
            one.is(if volume.is_storage() {
                STORAGE_GROWING
            } else {
                UNFINISHED
            })
        })
    };
    if sizes.condition(volume).is_none() && !is_unfinished() {
        return Ok(Outcome::NotDue);
    }
    if this.toml.is_empty() {
        outln!("left: {} grows only by {PATH} itself", volume.kind());
        return Ok(Outcome::Left);
    }
    // The other changes may be what brings the peer back.
    let drbd = query::now(&site.runner).unwrap_or_default();
    if let Err(why) = require_replica(volume, Replica::of(drbd.resource(&volume.resource))) {
        outln!("left: {why}");
        return Ok(Outcome::Left);
    }
    let _lock = lock_and_ask_peer(site)?;
    Nodes::with_agents(site, &this.toml, |nodes| grow(options, nodes, volume))
}

fn grow(options: &Options, nodes: &Nodes<'_>, volume: &Volume) -> Result<Outcome, String> {
    if let Err(why) = require_peer(nodes, volume) {
        outln!("left: {} grows on both nodes at once. {why}", volume.kind());
        return Ok(Outcome::Left);
    }
    let refused = |why| format!("nothing was applied: {why}");
    let check = || plan(volume, nodes.names, &measure(nodes, volume)?);
    let steps = check().map_err(refused)?;
    if !options.approve(&steps)? {
        return Ok(Outcome::Left);
    }
    // The question may have stood for hours.
    check().map_err(refused)?;
    procedure::take(&steps, |step| take(nodes, volume, *step)).map_err(|why| {
        format!(
            "{} has not finished growing: {why}\nRun the same command again to resume",
            volume.kind()
        )
    })?;
    let [one, other] = measure(nodes, volume)?.map(|node| node.sizes);
    outln!("{} has {} MiB", volume.kind(), one.drbd >> 20);
    if one.disk.abs_diff(other.disk) >= SMALLEST_STEP {
        let smaller = nodes.names[usize::from(other.disk < one.disk)];
        outln!(
            "for more, extend {} on {smaller}, and run this again",
            volume.backing.path().display()
        );
    }
    Ok(Outcome::Done)
}

/// Fails until the other node has been told the same size, and can grow to it.
fn require_peer(nodes: &Nodes<'_>, volume: &Volume) -> Result<(), String> {
    let peer = nodes.names[THERE];
    let theirs = measure_one(nodes, THERE, volume).map_err(|why| {
        format!("{why}. Once the agent on {peer} runs, in this version, run this again")
    })?;
    match theirs.has_configuration || volume.backing.size().is_none() {
        true => Ok(()),
        false => Err(format!(
            "{peer} has another {PATH}: copy the file there, and type `two-node-ha apply` there"
        )),
    }
}

fn refuse_to_shrink(volume: &Volume, sizes: &Sizes) -> Result<(), String> {
    let Some(size) = volume.backing.size().filter(|size| *size < sizes.disk) else {
        return Ok(());
    };
    let (path, disk) = (volume.backing.path().display(), format_size(sizes.disk));
    Err(format!(
        "{table}.size is {}, {path} has {disk}, and a volume cannot shrink. Write `size = \"{disk}\"` into [{table}] of {PATH}",
        format_size(size),
        table = volume.kind().table()
    ))
}

fn require_replica(volume: &Volume, replica: Replica) -> Result<(), String> {
    let until = match replica {
        Replica::Equal | Replica::Resyncing => return Ok(()),
        Replica::Verifying => "DRBD has finished comparing the copies",
        Replica::Missing => "DRBD has both copies",
    };
    Err(format!(
        "{} cannot grow until {until}: see `two-node-ha status`, and run this again",
        volume.kind()
    ))
}

fn check_node(volume: &Volume, node: &Measured) -> Result<(), String> {
    require_replica(volume, node.replica)?;
    let (kind, table) = (volume.kind(), volume.kind().table());
    if volume.backing.size().is_some() && !node.has_configuration {
        return Err(format!(
            "it has another {PATH}, and {kind} grows on both nodes at once: copy the file there"
        ));
    }
    let Some(size) = node.sizes.wanted(volume) else {
        return Ok(());
    };
    let (path, disk) = (volume.backing.path().display(), node.sizes.disk);
    if size - disk < SMALLEST_STEP {
        return Err(format!(
            "{path} has {}, and grows by at least {}: raise {table}.size",
            format_size(disk),
            format_size(SMALLEST_STEP)
        ));
    }
    if node.room < size + RESERVE {
        return Err(format!(
            "{path} cannot grow to {}: its file system lacks {} MiB. Make room (`df -h {path}`, `{}`), or lower {table}.size",
            format_size(size),
            (size + RESERVE - node.room).div_ceil(1 << 20),
            kind.command("copies list")
        ));
    }
    Ok(())
}

fn find_mounted(volume: &Volume, seen: &[Measured; 2]) -> Result<usize, String> {
    let mounted = seen
        .iter()
        .position(|node| node.sizes.file_system.is_some());
    mounted.ok_or_else(|| format!("{} grows only while it is mounted for writing, and no node has it so: see `two-node-ha status`", volume.kind()))
}

fn plan(
    volume: &Volume,
    names: [&str; 2],
    seen: &[Measured; 2],
) -> Result<Vec<(Step, String)>, String> {
    for (name, node) in names.iter().zip(seen) {
        check_node(volume, node).map_err(|why| format!("{name}: {why}"))?;
    }
    let primary = find_mounted(volume, seen)?;
    let mut steps = Vec::new();
    if let Some(size) = seen.iter().find_map(|node| node.sizes.wanted(volume)) {
        let (path, size) = (volume.backing.path().display(), format_size(size));
        steps.push((
            Step::Files,
            format!("extend {path} to {size} on both nodes"),
        ));
    }
    let secondary = names[1 - primary];
    steps.push((
        Step::Drbd,
        format!(
            "grow DRBD's device; until it has copied the new part, {secondary} cannot take over"
        ),
    ));
    steps.push((
        Step::FileSystem,
        format!(
            "grow the file system on {}, which cannot be undone",
            names[primary]
        ),
    ));
    if seen.iter().any(|node| !node.is_accepted) {
        steps.push((
            Step::Agents,
            "restart the agents; that moves and stops nothing".into(),
        ));
    }
    Ok(steps)
}

fn take(nodes: &Nodes<'_>, volume: &Volume, step: Step) -> Result<(), String> {
    let primary = find_mounted(volume, &wait_until_equal(nodes, volume)?)?;
    match step {
        Step::Files => nodes.both(|_| task(volume, Growth::File)).map(drop),
        Step::Drbd => {
            // The secondary first: then the volume is never larger than the disk that may have to take it over.
            nodes.ask(1 - primary, &task(volume, Growth::Drbd))?;
            nodes.ask(primary, &task(volume, Growth::Drbd))?;
            wait_until_equal(nodes, volume).map(drop)
        }
        Step::FileSystem => nodes
            .ask(primary, &task(volume, Growth::FileSystem))
            .map(drop),
        Step::Agents => {
            // The restart ends the channel on which its answer would come.
            let asked = nodes.ask(THERE, &Task::RestartAgent);
            wait::until_ok(RESTART_OF_THE_AGENT, || {
                let refusal = asked.clone().err().unwrap_or_default();
                measure_one(nodes, THERE, volume)?
                    .is_accepted
                    .then_some(())
                    .ok_or(refusal)
            })?;
            nodes.ask(HERE, &Task::RestartAgent).map(drop)
        }
    }
}

fn wait_until_equal(nodes: &Nodes<'_>, volume: &Volume) -> Result<[Measured; 2], String> {
    let _waiting = waiting_for(format!(
        "DRBD to make both copies of {} equal",
        volume.kind()
    ));
    let mut since = Instant::now();
    let mut was_equal = false;
    let equal = wait::until(wait::deadline(RESYNC), nodes.pause, || {
        let seen = measure(nodes, volume)?;
        let is_equal = seen.iter().all(|node| node.replica == Replica::Equal)
            && seen[0].sizes.drbd == seen[1].sizes.drbd;
        if seen.iter().any(|node| node.replica == Replica::Resyncing) {
            since = Instant::now();
        } else if since.elapsed() > AGREE {
            return Err(
                "DRBD does not make both copies equal: see `two-node-ha status`".to_owned(),
            );
        }
        // Twice, because DRBD shows the new size a moment before it begins the resync.
        Ok((std::mem::replace(&mut was_equal, is_equal) && is_equal).then_some(seen))
    })?;
    equal.ok_or_else(|| "DRBD is still copying: run this again after its resync".into())
}

fn task(volume: &Volume, growth: Growth) -> Task {
    let resource = volume.resource.clone();
    Task::Grow { resource, growth }
}

fn measure(nodes: &Nodes<'_>, volume: &Volume) -> Result<[Measured; 2], String> {
    Ok([
        measure_one(nodes, HERE, volume)?,
        measure_one(nodes, THERE, volume)?,
    ])
}

fn measure_one(nodes: &Nodes<'_>, which: usize, volume: &Volume) -> Result<Measured, String> {
    match nodes.ask(which, &task(volume, Growth::Measure))? {
        Answer::Measured(measured) => Ok(measured),
        _ => Err(nodes.nonsense(which)),
    }
}

#[cfg(test)]
mod tests;
