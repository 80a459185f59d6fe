//! A split brain of the storage. Files have no log by which to advise, so a person chooses.

use std::process::ExitCode;
use std::time::Duration;

use serde_json::json;
use two_node_ha_config::Storage;
use two_node_ha_pacemaker::ban;
use two_node_ha_planner::observation::Role;
use two_node_ha_protocol::storage::StorageStatus;

use super::resolve::Args;
use crate::commands::pair::{Options, take};
use crate::commands::until_both::until_both;
use crate::config_file::site;
use crate::failure::Failure;
use crate::health::picture::PairStatus;
use crate::health::picture_of;
use crate::pair::ThisNode;
use crate::setup::cluster;
use crate::site::Site;
use crate::{exit, output};

const COMMAND: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy)]
enum Step {
    Ban,
    Copy,
    Discard,
}

/// This node first.
fn sides(picture: &PairStatus) -> Option<[&StorageStatus; 2]> {
    Some([picture.me().storage()?, picture.peer().storage()?])
}

fn is_split(picture: &PairStatus) -> Option<bool> {
    Some(sides(picture)?.iter().any(|side| side.split_brain))
}

/// The calls of drbdadm, each with its node. DRBD refuses to disconnect what is StandAlone, and to connect what is not.
fn plan_discard(loser: usize, is_standalone: [bool; 2]) -> Vec<(usize, &'static [&'static str])> {
    let (winner, mut calls) = (1 - loser, Vec::<(_, &[_])>::new());
    if !is_standalone[loser] {
        calls.push((loser, &["disconnect"]));
    }
    calls.push((loser, &["connect", "--discard-my-data"]));
    if is_standalone[winner] {
        calls.push((winner, &["connect"]));
    }
    calls
}

pub(super) fn show(site: &Site, as_json: bool) -> Result<ExitCode, Failure> {
    site.for_storage()?;
    let picture = picture_of(site);
    let (words, code) = match is_split(&picture) {
        None => (
            "an agent does not report its storage: see `two-node-ha status`",
            exit::UNFINISHED,
        ),
        Some(false) => ("the storage has no split brain", 0),
        Some(true) => (
            "Both nodes have written to the storage, and the pods use the copy that is Primary.\n\
             To give one up, after a copy of it: two-node-ha split-brain resolve --storage --keep NODE",
            exit::SPLIT,
        ),
    };
    if as_json {
        let sides = picture
            .nodes
            .each_ref()
            .map(|node| json!({"node": node.name, "storage": node.storage()}));
        out!(
            "{}",
            output::json(&json!({"format": 1, "split_brain": is_split(&picture), "sides": sides}))?
        );
        return Ok(code.into());
    }
    for node in &picture.nodes {
        if let Some(own) = node.storage() {
            let changed = own
                .out_of_sync_kib
                .map(|kib| format!("; up to {kib} KiB have changed"))
                .unwrap_or_default();
            outln!("{}: {}{changed}", node.name, own.drbd.summary);
        }
    }
    outln!("{words}");
    Ok(code.into())
}

pub(super) fn resolve(args: &Args) -> Result<ExitCode, Failure> {
    let this = ThisNode::new(site(&args.selection.selection)?, String::new());
    let (site, within) = (&this.site, Duration::from_secs(args.timeout));
    let (resource, name) = (
        site.for_storage()?.config.volume.resource,
        &site.other(&args.keep)?.name,
    );
    let pair = this.log_in(args.ssh.as_deref())?;
    let (nodes, loser) = (pair.nodes(), usize::from(*name != site.me.name));
    let wait_for = |is: &dyn Fn([&StorageStatus; 2]) -> bool| {
        until_both(site, within, |picture| sides(picture).is_some_and(is))
    };
    let drbdadm = |which, words: &[&str]| {
        nodes.run(
            which,
            &[&["drbdadm"], words, &[&resource]].concat(),
            COMMAND,
        )
    };

    if is_split(&picture_of(site))
        .ok_or("nothing was done: both agents have to answer; see `two-node-ha status`")?
    {
        let mut steps = vec![(
            Step::Ban,
            format!(
                "keep the storage off {name}; if that is the voter, pods with claims wait until the end"
            ),
        )];
        steps.extend(
            (!args.without_copy).then(|| (Step::Copy, format!("make a copy of {name}'s storage"))),
        );
        steps.push((
            Step::Discard,
            format!("OVERWRITE {name}'s storage with {}'s", args.keep),
        ));
        let options = Options {
            ssh: None,
            dry_run: args.dry_run,
            yes: args.yes,
        };
        if !options.approve(&steps)? {
            return Ok(ExitCode::SUCCESS);
        }
        take(&steps, |step| match step {
            Step::Ban => {
                let ban = ban(Storage::GIVEN_UP, Storage::CLONE, name);
                cluster::load(
                    &site.runner,
                    &format!("<configuration><constraints>{ban}</constraints></configuration>"),
                )?;
                wait_for(&|sides| sides[loser].drbd.role == Role::Secondary)
            }
            Step::Copy => nodes
                .command(loser, &["copies", "make", "--storage"])
                .map_err(|why| {
                    format!("{why}\nRun this again with more room, or with --without-copy").into()
                }),
            Step::Discard => {
                let is_standalone = sides(&picture_of(site))
                    .ok_or(
                        "an agent no longer answers: see `two-node-ha status`, and run this again",
                    )?
                    .map(|side| side.drbd.alone);
                for (which, words) in plan_discard(loser, is_standalone) {
                    drbdadm(which, words)
                        .map_err(|why| format!("{why}\nRun the same command again to resume"))?;
                }
                wait_for(&|sides| sides.iter().all(|side| side.drbd.connected))
            }
        })?;
    } else {
        return show(site, false);
    }
    if let Err(why) = wait_for(&|sides| sides.iter().all(|side| side.drbd.equal)) {
        errln!("{why}");
        return Ok(exit::UNFINISHED.into());
    }
    outln!("both copies of the storage are the same");
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_loser_discards_and_drbd_refuses_no_call_whichever_side_has_given_up() {
        for before in [[true, true], [true, false], [false, true], [false, false]] {
            for loser in 0..2 {
                let (mut is_standalone, mut discards) = (before, [false; 2]);
                for (which, words) in plan_discard(loser, before) {
                    assert_eq!(is_standalone[which], words[0] == "connect", "{before:?}");
                    is_standalone[which] = !is_standalone[which];
                    discards[which] = words.contains(&"--discard-my-data");
                }
                assert_eq!(
                    (is_standalone, discards),
                    ([false; 2], [loser == 0, loser == 1])
                );
            }
        }
    }
}
