//! Adds the storage to a pair that runs. Pacemaker gets it last, so until then the same command goes on.

use std::time::Duration;

use two_node_ha_config::{Backing, Config, Host, PATH, Storage, Volume, decode, parse};
use two_node_ha_health::doctor::STORAGE;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_pacemaker::Change;
use two_node_ha_site::Site;
use two_node_ha_site::setup::cluster;
use two_node_ha_site::setup::cluster::ClusterState;
use two_node_ha_site::setup::{change, swap};
use two_node_ha_site::witness;

use super::Outcome;
use super::growth::RESERVE;
use crate::pair::ThisNode;
use crate::procedure;
use crate::procedure::Options;
use crate::tasks::{
    Answer, BackingDevice, Configuration, Content, NodeState, Nodes, Overwrite, Task,
};
use crate::until_both::until_both;

const CONNECT: Duration = Duration::from_secs(60);
const MOUNT: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy)]
enum Step {
    Files,
    Disks,
    Agents,
    FileSystem,
    Pacemaker,
}

pub(super) fn is_added_by(change: &Change) -> bool {
    change.drifts.iter().any(|drift| {
        drift.is_whole() && !drift.surplus && drift.owner.as_deref() == Some(Storage::ROLE)
    })
}

/// The change of Pacemaker's resources, if it adds the storage.
fn find_addition(site: &Site) -> Option<Change> {
    site.config.storage.as_ref()?;
    match cluster::state(&site.runner, &site.config, &cluster::wanted(&site.config)) {
        ClusterState::Drift(change) => Some(change).filter(is_added_by),
        _ => None,
    }
}

/// The configuration that the agent runs with.
pub(super) fn accepted(site: &Site) -> Option<Config> {
    let bytes = std::fs::read(site.paths.accepted()).ok()?;
    parse(decode(&bytes, PATH).ok()?, PATH, Host::Any).ok()
}

/// Refuses another resource, device or mount point for a storage that is in use.
pub(super) fn check_unchanged(site: &Site) -> Result<(), String> {
    let (Some(Storage { volume: old, .. }), Some(Storage { volume: new, .. })) = (
        accepted(site).and_then(|config| config.storage),
        &site.config.storage,
    ) else {
        return Ok(());
    };
    let place = |volume: &Volume| {
        let (device, point) = (volume.device.display(), volume.mount_point.display());
        format!("{}, as {device} on {point}", volume.resource)
    };
    let (old, new) = (place(&old), place(new));
    if old == new || find_addition(site).is_some() {
        return Ok(());
    }
    Err(format!(
        "nothing was applied: the storage is {old}, and cannot become {new}. Put that back into {PATH}"
    ))
}

/// Adds the storage if that is due.
pub fn add(options: &Options, this: &ThisNode, typed: &[Overwrite]) -> Result<Outcome, String> {
    let site = &this.site;
    let Some((storage, change)) = site.config.storage.as_ref().zip(find_addition(site)) else {
        return Ok(Outcome::NotDue);
    };
    let refused = |why| format!("the storage was not added: {why}");
    let picture = picture_of(site);
    check_pair(this, &picture, &change).map_err(refused)?;
    let pair = this.log_in(options.ssh.as_deref())?;
    let (nodes, volume) = (pair.nodes(), &storage.volume);
    let overwrite = nodes.names.map(|name| {
        typed
            .iter()
            .any(|one| one.node == name && one.path == volume.backing.path())
    });
    let (machines, disks) = (nodes.look()?, nodes.with_storage(|nodes| nodes.look())?);
    for which in 0..2 {
        check_machine(&machines[which])
            .and_then(|()| check_disk(volume, &disks[which], overwrite[which]))
            .map_err(|why| refused(format!("{}: {why}", nodes.names[which])))?;
    }
    check_sectors(&disks).map_err(refused)?;
    let [one, other] = [0, 1].map(|which| {
        let verb = match &disks[which].backing {
            _ if overwrite[which] => "OVERWRITE",
            Some(found) if found.drbd.is_some() => "keep the data of",
            _ => "prepare",
        };
        format!(
            "{verb} {} on {}",
            volume.backing.path().display(),
            nodes.names[which]
        )
    });
    let steps = [
        (
            Step::Files,
            format!(
                "write DRBD's resource {} on both nodes, with TCP port {}",
                volume.resource, storage.port
            ),
        ),
        (
            Step::Disks,
            format!("{one}, and {other}; a new file is written whole"),
        ),
        (
            Step::Agents,
            "restart the agents; that moves and stops nothing".into(),
        ),
        (
            Step::FileSystem,
            "connect the two copies, and make XFS unless it is there".into(),
        ),
        (
            Step::Pacemaker,
            "have Pacemaker mount it on the voter".into(),
        ),
    ];
    out!("Pacemaker:\n{}", super::lines(&change.drifts));
    if !options.approve(&steps)? {
        return Ok(Outcome::Left);
    }
    let mut made = Vec::new();
    procedure::take(&steps, |step| match step {
        Step::Files => nodes.both(|_| Task::StorageFiles).map(drop),
        Step::Disks => nodes
            .with_storage(|nodes| make_disks(nodes, overwrite))
            .map(|both| made.extend(both)),
        Step::Agents => {
            (0..2).try_for_each(|which| nodes.ask(which, &Task::RestartAgent).map(drop))
        }
        Step::FileSystem => nodes.with_storage(|nodes| {
            make_file_system(nodes, usize::from(!picture.is_voter_here()), &made)
        }),
        Step::Pacemaker => change::make(
            &site.runner,
            &site.config,
            &cluster::wanted(&site.config),
            &change,
        ),
    })
    .map_err(|why| format!("{why}\nRun the same command again to resume"))?;
    until_both(site, MOUNT, |pair| {
        pair.voter().is_some_and(|voter| voter.serves_storage())
    })
    .map_err(|why| why.to_string())?;
    outln!(
        "the storage is mounted. A claim gets it by `storageClassName: {}`{}",
        storage.class,
        if storage.default_class == Some(false) {
            ""
        } else {
            ", or by naming no class unless you have chosen another default"
        }
    );
    Ok(Outcome::Done)
}

fn check_pair(this: &ThisNode, picture: &PairStatus, change: &Change) -> Result<(), String> {
    let Site { config, paths, .. } = &this.site;
    if this.toml.is_empty() {
        Err(format!("that is done only by {PATH} itself"))
    } else if witness::is_unapplied(config, paths)
        || !change.held.is_empty()
        || change.drifts.iter().any(|drift| drift.restarts)
    {
        Err(format!(
            "{PATH} has other changes, which come first. Take [storage] out, apply them, and put it back"
        ))
    } else if picture.voter().is_none() {
        Err(format!("{} See `two-node-ha status`", picture.outlook().1))
    } else {
        swap::require_agent_on_peer(&this.site, change)
    }
}

fn check_machine(node: &NodeState) -> Result<(), String> {
    if node.configuration != Configuration::Same {
        return Err(format!(
            "it has another {PATH}, and both nodes get the storage at once: copy the file there"
        ));
    }
    node.lacks
        .iter()
        .find(|lack| lack.check == STORAGE)
        .map_or(Ok(()), |lack| Err(lack.words.clone()))
}

fn check_disk(volume: &Volume, node: &NodeState, overwrite: bool) -> Result<(), String> {
    let (name, path) = (&node.node, volume.backing.path().display());
    match (&node.backing, &volume.backing) {
        (None, Backing::Device(_)) => Err(format!("there is no {path}")),
        (None, Backing::File { size, .. }) if node.free < size + RESERVE => Err(format!(
            "{path} takes {} MiB: make room, or lower storage.size",
            size >> 20
        )),
        (
            Some(BackingDevice {
                drbd: None,
                content: Content::Data(what) | Content::FileSystem(what),
                ..
            }),
            _,
        ) if !overwrite => Err(format!(
            "{path} holds {what}, which would be lost. If it is not needed: --overwrite {name}:{path}"
        )),
        _ => Ok(()),
    }
}

/// XFS writes what the voter's disk allows, and DRBD passes that on as it is.
fn check_sectors([one, other]: &[NodeState; 2]) -> Result<(), String> {
    match one.sector.zip(other.sector) {
        Some((here, there)) if here != there => Err(format!(
            "its disk has sectors of {here} bytes on {}, and of {there} on {}. Use disks with the same; for LUKS: cryptsetup \
             luksFormat --sector-size 512",
            one.node, other.node
        )),
        _ => Ok(()),
    }
}

fn make_disks(nodes: &Nodes<'_>, overwrite: [bool; 2]) -> Result<[Answer; 2], String> {
    for which in (0..2).filter(|which| overwrite[*which]) {
        nodes.ask(which, &Task::Down)?;
        nodes.make_empty_copy(which, true)?;
        nodes.ask(which, &Task::Wipe)?;
    }
    nodes.both(|_| Task::Backing { overwrite: false })
}

/// The task that gives two new copies their first generation. If either has had one, only DRBD may choose between them.
fn first_generation(made: &[Answer]) -> Option<Task> {
    let mut nothing_to_copy = true;
    for answer in made {
        match answer {
            Answer::Backing(BackingDevice {
                drbd: Some(drbd),
                content,
                ..
            }) if drbd.just_created => nothing_to_copy &= *content == Content::Zero,
            _ => return None,
        }
    }
    Some(Task::Equal { nothing_to_copy })
}

/// A first resync goes on in the background.
fn make_file_system(nodes: &Nodes<'_>, voter: usize, made: &[Answer]) -> Result<(), String> {
    nodes.both(|_| Task::Up)?;
    nodes.wait_until_connected(voter, CONNECT, &mut |words| outln!("{words}"))?;
    first_generation(made)
        .into_iter()
        .chain([Task::FileSystem])
        .try_for_each(|task| nodes.ask(voter, &task).map(drop))
}

#[cfg(test)]
mod tests {
    use two_node_ha_copies::Generation;

    use super::*;

    fn made(content: Content, just_created: bool) -> Answer {
        let drbd = Generation {
            drbd: String::new(),
            current: String::new(),
            others: Vec::new(),
            device: String::new(),
            consistent: false,
            up_to_date: false,
            just_created,
        };
        Answer::Backing(BackingDevice {
            size: 1,
            drbd: Some(drbd),
            content,
        })
    }

    #[test]
    fn two_disks_with_different_sectors_are_refused() {
        let check = |sectors: [u64; 2]| {
            check_sectors(&sectors.map(|sector| NodeState {
                sector: Some(sector),
                ..crate::tasks::fresh("haone", true)
            }))
        };
        assert_eq!(check([4096, 4096]), Ok(()));
        assert!(check([512, 4096]).unwrap_err().contains("--sector-size"));
    }

    #[test]
    fn a_copy_is_forced_only_on_a_new_one_and_skipped_only_between_zeros() {
        let beside = |other| first_generation(&[made(Content::Zero, true), other]);
        assert_eq!(
            beside(made(Content::Zero, true)),
            Some(Task::Equal {
                nothing_to_copy: true
            })
        );
        assert_eq!(
            beside(made(Content::Blank, true)),
            Some(Task::Equal {
                nothing_to_copy: false
            })
        );
        assert_eq!(beside(made(Content::FileSystem("xfs".into()), false)), None);
    }
}
