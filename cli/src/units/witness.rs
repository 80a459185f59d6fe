//! `two-node-ha witness`: what the cluster's units and the quorum device call.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_command::{Runner, System};
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_disk::remove_file_if_there;
use two_node_ha_drbd::{Resource, query};
use two_node_ha_node::Paths;
use two_node_ha_render::witness::WATCHDOG_LINK;

use crate::config_file::{Selection, site};
use crate::failure::Failure;
use crate::health::copy::{self, Freshness};
use crate::output::{failed, finished};
use crate::setup::watchdog;
use crate::witness::waiver;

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
    /// Wait for the other node, and have the witness count again after `alone`
    Rejoin,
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
        Command::Rejoin => {
            while waiver::end(&System::new()) != Ok(true) {
                std::thread::sleep(Duration::from_secs(5));
            }
            outln!("the other node is back, and the witness counts again");
            ExitCode::SUCCESS
        }
        Command::Prefer(selection) => match is_preferred(selection) {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::FAILURE,
            Err(error) => failed(error),
        },
    }
}

fn link(paths: &Paths, device: Option<&Path>) -> Result<(), Failure> {
    let device = match device {
        Some(device) => device.to_owned(),
        None => watchdog::provide(paths, &System::new())?,
    };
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

fn is_preferred(selection: &Selection) -> Result<bool, Failure> {
    let site = site(selection)?;
    let name = &site.config.volume.resource;
    Ok(match copy::attached(&site.runner, name)? {
        Some(resource) => should_win(&resource, site.paths.peer_without_copy().exists()),
        // Pacemaker starts DRBD only with a quorum.
        None => copy::look(&site.runner, name)?.is_some_and(|copy| copy.worth == Freshness::Newest),
    })
}

/// The voter wins, unless only the spare has a good copy.
fn should_win(resource: &Resource, peer_without_copy: bool) -> bool {
    resource.is_uptodate() && (resource.is_primary() || peer_without_copy)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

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
    fn a_node_without_a_good_copy_never_wins_and_a_spare_only_against_such_a_one() {
        for (role, disk, peer_without_copy, wins) in [
            ("Primary", "UpToDate", false, true),
            ("Secondary", "UpToDate", false, false),
            ("Secondary", "UpToDate", true, true),
            ("Primary", "Diskless", false, false),
            ("Primary", "Inconsistent", true, false),
            ("Secondary", "Consistent", true, false),
        ] {
            let state = two_node_ha_drbd::parse_events2(&format!(
                "exists resource name:r0 role:{role} suspended:no\nexists device name:r0 volume:0 minor:0 disk:{disk}\nexists -\n"
            ));
            let state = state.unwrap();
            assert_eq!(
                should_win(state.resource("r0").unwrap(), peer_without_copy),
                wins,
                "{role} {disk}"
            );
        }
    }
}
