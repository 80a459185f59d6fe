//! Lets the agents start the databases of an older copy of the volume, which a person has chosen.

use std::path::Path;
use std::time::Duration;

use two_node_ha_host::store::Record;
use two_node_ha_host::wait;
use two_node_ha_planner::record::{Epoch, Phase};
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::offline_volume::HARMLESS;

const UNMOUNT: Duration = Duration::from_secs(60);
const SOON: Duration = Duration::from_millis(200);

/// Whether a volume whose epoch is the highest gets a new one, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Renewal {
    Always,
    /// The takeover may add another epoch, and a peer without a disk trusts no epoch that is two ahead of its own.
    IfOlder,
}

/// Begins an epoch after `highest` on the volume, whose DRBD is primary here. The agents refuse a volume whose epoch is
/// older than one in their journals. `run` runs a program on this node.
pub fn renew_epoch(
    site: &Site,
    (highest, renewal): (u64, Renewal),
    run: impl Fn(&[&str]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let Site { paths, config, .. } = site;
    let device = config.volume.device.display().to_string();
    let point = paths.mount_point(config).display().to_string();
    if run(&["findmnt", "--noheadings", &point]).is_err() {
        run(&mount(&device, &point))?;
    }
    let noted = begin_epoch(&paths.epoch(config), highest, renewal);
    // The agent may be reading on the volume for a moment.
    let mut busy = Failure::from("");
    let unmounted = wait::until(wait::deadline(UNMOUNT), SOON, || {
        Ok::<_, Failure>(run(&["umount", &point]).map_err(|why| busy = why).ok())
    })?;
    unmounted.ok_or(busy)?;
    Ok(noted?)
}

/// The command that mounts the volume so that the new epoch can be recorded on it.
fn mount<'a>(device: &'a str, point: &'a str) -> [&'a str; 5] {
    ["mount", "-o", HARMLESS, device, point]
}

/// Sets the volume's epoch to `highest + 1`, and marks every database as awaiting a takeover.
fn begin_epoch(record: &Path, highest: u64, renewal: Renewal) -> Result<(), String> {
    let epoch = Epoch::read(record).map_err(|error| error.to_string())?;
    let mut epoch = epoch.ok_or_else(|| {
        format!(
            "there is no {}: the copy is from before the databases were on the volume",
            record.display()
        )
    })?;
    if renewal == Renewal::IfOlder && epoch.epoch >= highest {
        return Ok(());
    }
    epoch.epoch = highest.saturating_add(1);
    for phase in epoch.databases.values_mut() {
        *phase = Phase::Pending;
    }
    epoch.write(record).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world::first_epoch;

    use super::*;

    #[test]
    fn nothing_on_a_volume_that_is_put_back_can_be_run_meanwhile() {
        let line = mount("/dev/drbd0", "/mnt/drbd0").join(" ");
        assert_eq!(line, "mount -o nosuid,nodev,noexec /dev/drbd0 /mnt/drbd0");
    }

    #[test]
    fn older_databases_get_an_epoch_that_no_node_has_seen() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("epoch.json");
        assert!(
            begin_epoch(&record, 7, Renewal::Always)
                .unwrap_err()
                .starts_with("there is no ")
        );
        first_epoch("hatwo").write(&record).unwrap();
        begin_epoch(&record, 7, Renewal::Always).unwrap();
        let epoch = Epoch::read(&record).unwrap().unwrap();
        assert_eq!((epoch.epoch, epoch.owner.as_str()), (8, "hatwo"));
        assert!(!epoch.is_complete());
        for (highest, renewed) in [(8, 8), (9, 10)] {
            begin_epoch(&record, highest, Renewal::IfOlder).unwrap();
            assert_eq!(Epoch::read(&record).unwrap().unwrap().epoch, renewed);
        }
    }
}
