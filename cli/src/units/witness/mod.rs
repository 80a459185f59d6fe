//! `two-node-ha witness`: what the cluster's units and the quorum device call.

mod heuristic;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_command::{Runner, System};
use two_node_ha_config::Witness;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_disk::remove_file_if_there;
use two_node_ha_drbd::query;
use two_node_ha_host::systemctl;
use two_node_ha_host::wait;
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::consent;
use two_node_ha_planner::keepers::quorum::{may_ask_witness, plan_handover};
use two_node_ha_quorum as quorum;
use two_node_ha_render::witness::WATCHDOG_LINK;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output::{failed, finished};
use two_node_ha_site::setup::watchdog;

#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Link the watchdog that sbd is to use
    Watchdog {
        /// By default the first hardware watchdog that is free, or else softdog
        device: Option<PathBuf>,
    },
    /// Exit with 0 if this node should win when the nodes lose each other
    Prefer(Selection),
    /// Mark the copy of the volume as unconfirmed, if DRBD is up before Pacemaker
    Doubt(Selection),
    /// Exit with 0 if the quorum device may start
    Gate(Selection),
    /// Give the peer a quorum of its own, if Corosync is about to stop
    HandOver(Selection),
}

pub fn run(command: &Command) -> ExitCode {
    match command {
        Command::Watchdog { device } => finished(link(&Paths::from_env(), device.as_deref())),
        Command::Doubt(selection) => {
            let (paths, runner) = (Paths::from_env(), &System::new());
            finished(match site(selection) {
                Ok(site) => site.config.volumes().try_for_each(|volume| {
                    doubt(&paths.for_volume(volume), runner, Some(&volume.resource))
                }),
                Err(_) => doubt(&paths, runner, None),
            })
        }
        Command::Gate(selection) => match site(selection).map(|site| may_start_device(&site)) {
            // Without a configuration nothing is known of the data, and the agent starts nothing later.
            Ok(true) | Err(_) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::FAILURE,
        },
        Command::HandOver(selection) => finished(site(selection).and_then(|site| hand_over(&site))),
        Command::Prefer(selection) => {
            match site(selection).and_then(|site| heuristic::is_preferred(&site)) {
                Ok(true) => ExitCode::SUCCESS,
                Ok(false) => ExitCode::FAILURE,
                Err(error) => failed(error),
            }
        }
    }
}

fn link(paths: &Paths, device: Option<&Path>) -> Result<(), Failure> {
    // The unit has read sbd's settings.
    let timeout = std::env::var("SBD_WATCHDOG_TIMEOUT")
        .ok()
        .and_then(|seconds| seconds.parse().ok());
    let device = watchdog::provide(
        paths,
        &System::new(),
        device,
        timeout.map(Duration::from_secs),
    )?;
    let link = paths.at(Path::new(WATCHDOG_LINK));
    remove_file_if_there(&link)
        .and_then(|()| std::os::unix::fs::symlink(&device, &link))
        .map_err(|error| format!("linking {}: {error}", link.display()))?;
    outln!("sbd uses {}", device.display());
    Ok(())
}

/// DRBD counts as up unless it is known to be down.
fn doubt(paths: &Paths, runner: &dyn Runner, resource: Option<&str>) -> Result<(), Failure> {
    let unconfirmed = Unconfirmed::new(&paths.run_of_volume());
    unconfirmed.enable()?;
    let is_down = |name| query::now(runner).is_ok_and(|state| state.resource(name).is_none());
    if !resource.is_some_and(is_down) {
        unconfirmed.mark("pacemaker-start")?;
    }
    Ok(())
}

/// Corosync first has to find a peer that runs. Else this node could take the vote from it, and have it reset.
fn may_start_device(site: &Site) -> bool {
    let Site {
        paths,
        config,
        runner,
        ..
    } = site;
    let has_consent = || consent::is_given(&paths.run(), quorum::CONSENT);
    let look = |has_only_copy| {
        let votes = quorum::read_votes(runner, quorum::COMMAND);
        votes.is_ok_and(|votes| may_ask_witness(&votes, has_only_copy, has_consent()))
    };
    let within = config
        .witness
        .as_ref()
        .map_or(Duration::ZERO, Witness::peer_wait);
    let found = wait::until(wait::deadline(within), Duration::from_millis(500), || {
        Ok::<_, ()>(look(false).then_some(()))
    });
    let may = found == Ok(Some(())) || look(quorum::has_only_copy(paths, config));
    if !may {
        outln!("the witness is not asked yet: `two-node-ha plan` says why");
    }
    may
}

fn hand_over(site: &Site) -> Result<(), Failure> {
    let Site {
        paths,
        config,
        runner,
        peer,
        ..
    } = site;
    let words = [
        "show",
        "--property=ActiveState,Job",
        "corosync.service",
        "pacemaker.service",
    ];
    let answer = systemctl::run(runner, words, quorum::COMMAND).map_err(String::from)?;
    if !quorum::has_witness(paths) || !is_leaving(&answer) {
        return Ok(());
    }
    if quorum::read_votes(runner, quorum::COMMAND)
        .map_err(String::from)?
        .peer()
        .is_none()
    {
        return Ok(());
    }
    wait_for_keepers(runner, quorum::COMMAND);
    let known = match paths.peer_returns_votes().exists() {
        true => Ok(()),
        false => quorum::get_to_know_peer(paths, &*runner.peer(paths, config, peer), config),
    };
    known
        .and_then(|()| quorum::hand_over(runner))
        .map_err(|why| {
            format!(
                "{} does not get this node's vote, and needs the witness's: {why}",
                peer.name
            )
        })?;
    outln!(
        "{} has this node's vote, and needs no witness until this node is back",
        peer.name
    );
    Ok(())
}

/// Just after a rejoin, the peer's agent may be about to change a key, which would take back the votes that the peer gets here.
fn wait_for_keepers(runner: &dyn Runner, within: Duration) {
    let _ = wait::until(wait::deadline(within), Duration::from_millis(500), || {
        let votes = quorum::read_votes(runner, quorum::COMMAND)?;
        let is_early = votes.are_settling() && !plan_handover(&votes).is_empty();
        Ok::<_, quorum::Error>((!is_early).then_some(()))
    });
}

/// Whether Corosync runs and is to stop, and Pacemaker has ended, by the answer of `systemctl show`.
fn is_leaving(answer: &str) -> bool {
    let (corosync, pacemaker) = answer.split_once("\n\n").unwrap_or_default();
    let has = |unit: &str, wanted| unit.lines().any(|line| line == wanted);
    has(corosync, "ActiveState=active")
        && !has(corosync, "Job=")
        && has(pacemaker, "ActiveState=inactive")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};

    use super::*;

    #[test]
    fn a_copy_is_marked_at_the_start_of_pacemaker_unless_drbd_is_known_to_be_down() {
        for (resource, code, is_marked) in [
            (Some("r0"), 0, true),
            (Some("r1"), 0, false),
            (Some("r1"), 20, true),
            (None, 0, true),
        ] {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::rooted(root.path().into());
            let runner = Scripted::new()
                .file("/sys/module/drbd/version", "8.4.11")
                .answer(
                    "drbdsetup events2",
                    code,
                    "exists resource name:r0 role:Secondary suspended:no\nexists -\n",
                );
            doubt(&paths, &runner, resource).unwrap();
            let unconfirmed = Unconfirmed::new(&paths.run());
            assert_eq!(unconfirmed.is_marked(), is_marked, "{resource:?} {code}");
            assert!(unconfirmed.directory().exists());
        }
    }

    #[test]
    fn the_handover_waits_while_the_keepers_are_at_work_but_not_for_a_peer_that_leaves() {
        for (peer, looks) in [("2 A,V,NMW", 2), ("1 NR", 2), ("1 A,V,NMW", 1), ("0 NR", 1)] {
            let is_first = AtomicBool::new(true);
            let runner = Scripted::new().answer_with("corosync-quorumtool", move |_| {
                let peer = match is_first.swap(false, Ordering::SeqCst) {
                    true => peer,
                    false => "1 A,V,NMW",
                };
                let votes = format!(
                    "Quorate: Yes\nExpected votes: 3\nMembership information\n1 1 A,V,NMW one (local)\n2 {peer} two"
                );
                Ok(Output {
                    exit: Exit::Code(0),
                    stdout: votes.into(),
                    stderr: Vec::new(),
                })
            });
            wait_for_keepers(&runner, Duration::from_secs(3600));
            assert_eq!(runner.calls().len(), looks, "{peer}");
        }
    }

    #[test]
    fn the_vote_is_handed_over_only_if_corosync_is_about_to_stop_without_pacemaker() {
        let is = |job, pacemaker| {
            is_leaving(&format!(
                "ActiveState=active\nJob={job}\n\nActiveState={pacemaker}\nJob=\n"
            ))
        };
        assert!(is("7", "inactive"));
        assert!(!is("", "inactive") && !is("7", "active") && !is("7", "failed"));
    }
}
