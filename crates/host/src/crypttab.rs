//! The encrypted devices of crypttab(5), and whether one of them keeps a volume from its disk.

use std::path::Path;

use two_node_ha_config::Volume;
use two_node_ha_node::Paths;

const MAPPER: &str = "/dev/mapper";

/// Each name, and whether a boot unlocks that device.
fn list_entries(paths: &Paths) -> Vec<(String, bool)> {
    let text = std::fs::read(paths.at(Path::new("/etc/crypttab"))).unwrap_or_default();
    let read = |line: &str| {
        let mut fields = line.split_whitespace();
        let name = fields.next().filter(|name| !name.starts_with('#'))?;
        let is_manual = fields
            .nth(2)
            .is_some_and(|options| options.split(',').any(|one| one == "noauto"));
        Some((name.to_owned(), !is_manual))
    };
    String::from_utf8_lossy(&text)
        .lines()
        .filter_map(read)
        .collect()
}

pub fn has_entries(paths: &Paths) -> bool {
    !list_entries(paths).is_empty()
}

/// The name of a locked device, while the volume's disk is missing. Nothing shows what a locked device holds, so for a file or
/// a logical volume it is the first one that the boot should have unlocked.
pub fn find_lock(paths: &Paths, volume: &Volume) -> Option<String> {
    let (disk, mut locked) = (volume.backing.path(), list_entries(paths));
    locked.retain(|(name, _)| !paths.at(&Path::new(MAPPER).join(name)).exists());
    let is_disk = |(name, _): &&(String, bool)| Path::new(MAPPER).join(name) == disk;
    let (name, _) =
        (locked.iter().find(is_disk)).or(locked.iter().find(|(_, is_automatic)| *is_automatic))?;
    // Last, because a look at a disk may hang.
    (!paths.at(disk).exists()).then(|| name.clone())
}

#[cfg(test)]
mod tests {
    use two_node_ha_config::Backing;

    use super::*;

    #[test]
    fn a_missing_disk_is_put_down_to_a_locked_device_that_may_hold_it() {
        let root = tempfile::tempdir().unwrap();
        let (paths, mut volume) = (
            Paths::rooted(root.path().into()),
            two_node_ha_planner::world::config().volume,
        );
        let write = |path: &str, text: &str| {
            let path = paths.at(Path::new(path));
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        assert!(!has_entries(&paths) && find_lock(&paths, &volume).is_none());
        write(
            "/etc/crypttab",
            "# name\r\n\r\nusb /dev/sdx none luks,noauto\r\nroot /dev/sda2\r\n\tdata /dev/sdb none nofail\r\n",
        );
        write("/dev/mapper/root", "");
        assert_eq!(find_lock(&paths, &volume).as_deref(), Some("data"));
        write("/dev/mapper/data", "");
        assert_eq!(find_lock(&paths, &volume), None);
        volume.backing = Backing::Device("/dev/mapper/usb".into());
        assert_eq!(find_lock(&paths, &volume).as_deref(), Some("usb"));
        volume.backing = Backing::Device("/dev/mapper/root".into());
        write("/etc/crypttab", "other /dev/sdc");
        assert_eq!(find_lock(&paths, &volume), None, "the disk is there");
    }
}
