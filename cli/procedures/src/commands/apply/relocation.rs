//! Moves the volumes to other disks. One node after the other is put on standby, and gets its copy from the other one.

use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_config::{Config, PATH};
use two_node_ha_health::picture_of;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;

use super::Outcome;
use crate::commands::maintenance;
use crate::pair::ThisNode;
use crate::procedure;
use crate::procedure::Options;
use crate::serving::until_both_serve;
use crate::tasks::relocation::{Progress, Relocation, find_config_in_force};
use crate::tasks::{Answer, HERE, Nodes, Overwrite, THERE, Task};
use crate::until_both::until_spare;

/// For a move of the voter, and for a node to become the spare.
const SETTLING_TIMEOUT: Duration = Duration::from_secs(900);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(300);

/// With the index of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Prepare(usize),
    Standby(usize),
    Switch(usize),
    Copy(usize),
    Finish(usize),
}

/// Moves the volumes if that is due on this node.
pub(super) fn apply(
    options: &Options,
    this: &ThisNode,
    typed: &[Overwrite],
) -> Result<Outcome, Failure> {
    let config = &this.site.config;
    let Some(in_force) = find_config_in_force(&this.site.paths, config) else {
        return Ok(Outcome::NotDue);
    };
    let refused = |why| format!("nothing was applied:\n{why}");
    if this.toml.is_empty() {
        return Err(refused(format!(
            "a volume moves to another disk only by {PATH} itself"
        ))
        .into());
    }
    let (mut site, pair) = (
        this.site.with_config(in_force)?,
        this.log_in(options.ssh.as_deref())?,
    );
    let nodes = pair.nodes();
    let overwrite = nodes.names.map(|name| {
        Vec::from_iter(
            typed
                .iter()
                .filter(|one| one.node == name)
                .map(|one| one.path.clone()),
        )
    });
    errln!("checking both nodes …");
    let seen = look(&nodes, &overwrite)?;
    let picture = picture_of(&site);
    // The node that was being moved is no spare.
    let may_begin = match seen.iter().any(|node| node.is_begun) {
        true => picture.voter().is_some(),
        false => picture.has_spare(),
    };
    if !may_begin {
        return Err(refused(format!("{} See `two-node-ha status`", picture.outlook().1)).into());
    }
    let steps = plan(
        config,
        nodes.names,
        &seen,
        usize::from(picture.is_voter_here()),
    )
    .map_err(refused)?;
    if !options.approve(&steps)? {
        return Ok(Outcome::Left);
    }
    let relocate = |which, task| nodes.ask(which, &Task::Relocate(task)).map(drop);
    procedure::take(&steps, |step| -> Result<(), Failure> {
        match *step {
            Step::Prepare(which) => relocate(which, Relocation::Prepare { overwrite: overwrite[which].clone() })?,
            Step::Standby(which) => maintenance::put_on_standby(&site, site.node(nodes.names[which])?, SETTLING_TIMEOUT)?,
            Step::Switch(which) => {
                relocate(which, Relocation::Switch)?;
                if which == HERE {
                    site = this.site.clone();
                }
            }
            Step::Copy(which) => copy(&site, &nodes, which)?,
            Step::Finish(which) => relocate(which, Relocation::Finish)?,
        }
        Ok(())
    })
    .map_err(|failure| failure.with_help("run the same command again to resume; see two-node-ha-runbook(7), \"A volume is to move to another disk\""))?;
    for (name, node) in nodes.names.iter().zip(&seen) {
        for path in node
            .former
            .iter()
            .filter(|disk| !disk.is_file)
            .map(|disk| disk.path.display())
        {
            outln!(
                "{path} on {name} is not used any more, and still has the data. To erase it: blkdiscard --force --zeroout {path}"
            );
        }
    }
    outln!("both nodes have their copies on the new disks");
    Ok(Outcome::Done)
}

fn look(nodes: &Nodes<'_>, overwrite: &[Vec<PathBuf>; 2]) -> Result<[Progress; 2], String> {
    match nodes.both(|which| {
        Task::Relocate(Relocation::Look {
            overwrite: overwrite[which].clone(),
        })
    })? {
        [Answer::Relocation(one), Answer::Relocation(other)] => Ok([one, other]),
        _ => Err(nodes.nonsense(THERE)),
    }
}

fn plan(
    config: &Config,
    names: [&str; 2],
    seen: &[Progress; 2],
    spare: usize,
) -> Result<Vec<(Step, String)>, String> {
    let obstacles = (0..2).flat_map(|which| {
        seen[which]
            .obstacles
            .iter()
            .map(move |why| format!("{}: {why}", names[which]))
    });
    let obstacles = Vec::from_iter(obstacles);
    if !obstacles.is_empty() {
        return Err(obstacles.join("\n"));
    }
    let name_new_disks = |node: &Progress| {
        let moving = config.volumes().filter(|volume| {
            node.former
                .iter()
                .any(|disk| disk.is_storage == volume.is_storage())
        });
        Vec::from_iter(
            moving
                .map(|volume| format!("{} for {}", volume.backing.path().display(), volume.kind())),
        )
        .join(", and ")
    };
    let mut steps = Vec::new();
    // This node's record is the first to come and the last to go, so that the command resumes where it was typed.
    for which in [HERE, THERE]
        .into_iter()
        .filter(|which| !seen[*which].is_accepted)
    {
        let words = format!("{}: EMPTY {}", names[which], name_new_disks(&seen[which]));
        steps.push((Step::Prepare(which), words));
    }
    for which in [spare, 1 - spare]
        .into_iter()
        .filter(|which| !seen[*which].former.is_empty())
    {
        let (name, other) = (names[which], names[1 - which]);
        if !seen[which].is_switched {
            let words = match which == spare {
                true => format!(
                    "{name}: put it on standby; until its copy is whole, nobody can take over from {other}"
                ),
                false => format!(
                    "{name}: move the voter to {other}, which interrupts the API and the pods with claims; then put {name} on standby"
                ),
            };
            steps.push((Step::Standby(which), words));
            steps.push((
                Step::Switch(which),
                format!("{name}: have DRBD use {}", name_new_disks(&seen[which])),
            ));
        }
        steps.push((
            Step::Copy(which),
            format!("{name}: put it into service, and copy the data from {other}"),
        ));
    }
    for which in [THERE, HERE]
        .into_iter()
        .filter(|which| seen[*which].is_begun || !seen[*which].is_accepted)
    {
        let files = seen[which].former.iter().filter(|disk| disk.is_file);
        let files: String = files
            .map(|disk| format!("{} and ", disk.path.display()))
            .collect();
        let words = format!(
            "{}: DELETE {files}the copies from before earlier resyncs",
            names[which]
        );
        steps.push((Step::Finish(which), words));
    }
    Ok(steps)
}

fn copy(site: &Site, nodes: &Nodes<'_>, which: usize) -> Result<(), Failure> {
    nodes.ask(which, &Task::RestartAgent)?;
    maintenance::take_in(site, site.node(nodes.names[which])?)?;
    let wait = |nodes: &Nodes<'_>| {
        let say = &mut |words: &str| outln!("{words}");
        nodes.wait_until_connected(which, CONNECTION_TIMEOUT, say)?;
        nodes.wait_until_equal(1 - which, say)
    };
    wait(nodes)?;
    if site.config.storage.is_some() {
        nodes.with_storage(wait)?;
    }
    until_spare(site, SETTLING_TIMEOUT)?;
    until_both_serve(site)
}
