//! The backing device in udev: the rule that reports it, and what is known about it.

use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;
use std::time::Duration;
use std::{fs, io, iter};

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::{Backing, Volume};
use two_node_ha_disk::{atomic, remove_file_if_there};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::disk::Disk;
use udev::{Device, DeviceType};

use crate::keepers::keeper::Found;

const RULE: &str = include_str!("../../../../udev-rules/backing-device.rules.in");
const RELOAD: Duration = Duration::from_secs(10);

/// `None` also for a device that udev has not finished with: its event follows.
pub fn find(paths: &Paths, volume: &Volume) -> Option<Found> {
    let node = paths.at(volume.backing.path()).metadata().ok();
    let node = node.filter(|node| node.file_type().is_block_device())?;
    let device = Device::from_devnum(DeviceType::Block, node.rdev())
        .ok()
        .filter(Device::is_initialized)?;
    let property = |names: &[&str]| {
        let value = names.iter().find_map(|name| device.property_value(name))?;
        Some(value.to_string_lossy().into_owned())
    };
    // The kernel counts the appearances of whole disks, since Linux 5.15.
    let sequence = iter::once(device.clone())
        .chain(device.parent())
        .find_map(|one| {
            Some(
                one.attribute_value("diskseq")?
                    .to_string_lossy()
                    .into_owned(),
            )
        });
    let appeared = sequence.or_else(|| property(&["USEC_INITIALIZED"]));
    Some(Found {
        disk: Disk {
            model: property(&["ID_MODEL", "DM_NAME"]),
            serial: property(&[
                "ID_SCSI_SERIAL",
                "ID_SERIAL_SHORT",
                "ID_SERIAL",
                "DM_UUID",
                "MD_UUID",
            ]),
            appearance: format!("{} {}", node.rdev(), appeared.unwrap_or_default()),
        },
        is_held: device
            .syspath()
            .join(format!("holders/drbd{}", volume.minor))
            .exists(),
    })
}

/// A character that means something in a rule is matched by `?`.
fn rule(resource: &str, device: &Path) -> String {
    let name = device
        .strip_prefix("/dev")
        .unwrap_or(device)
        .to_string_lossy();
    let name = name.replace(|c: char| c.is_control() || "\"\\*[]|@".contains(c), "?");
    RULE.replace("@RESOURCE@", resource)
        .replace("@NAME@", &name)
}

/// Gives udev the rule for a backing device. A backing file has none.
pub fn install_rule(paths: &Paths, volume: &Volume, runner: &dyn Runner) -> Result<(), String> {
    let path = paths.udev_rule(volume);
    let failed = |error: io::Error| format!("changing {}: {error}", path.display());
    let Backing::Device(device) = &volume.backing else {
        return remove_file_if_there(&path).map_err(failed);
    };
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .map_err(failed)?;
    atomic::replace_with_mode(&path, rule(&volume.resource, device).as_bytes(), 0o644)
        .map_err(failed)?;
    succeed(
        runner,
        &Call::new("udevadm", RELOAD).args(["control", "--reload"]),
    )
    .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_a_disk_neither_ends_its_rule_nor_widens_it() {
        let rule = rule("r0", Path::new("/dev/disk/by-label/a\\x20\"|*"));
        assert!(
            rule.contains("\nSYMLINK==\"disk/by-label/a?x20???\", "),
            "{rule}"
        );
    }
}
