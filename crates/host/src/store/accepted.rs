//! The accepted (last known good) configuration: an exact copy of the last file that an agent started with.
//!
//! Agent, commands, handlers and generator use this copy while the file in `/etc` cannot be used
//! (`two_node_ha_config::choose`).

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use two_node_ha_config::FileContent;
use two_node_ha_disk::{self as disk, atomic};

/// Stores `bytes` at `path`, readable by root only and durable. A power cut leaves the old or the new file. An equal
/// file is not replaced, so that its time stays the time of acceptance. Returns whether the file was replaced.
pub fn keep(path: &Path, bytes: &[u8]) -> io::Result<bool> {
    if is_kept(path, bytes) {
        return Ok(false);
    }
    if let Some(parent) = path.parent() {
        disk::private_directory(parent)?;
    }
    atomic::replace(path, bytes)?;
    Ok(true)
}

fn is_kept(path: &Path, bytes: &[u8]) -> bool {
    let same = match two_node_ha_config::read(path, "").content {
        FileContent::Read { bytes: kept, .. } => kept == bytes,
        FileContent::Missing | FileContent::Unreadable(_) => false,
    };
    same && std::fs::symlink_metadata(path)
        .is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o077 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::rc::Rc;
    use std::time::{Duration, UNIX_EPOCH};
    use two_node_ha_disk::effects;
    use two_node_ha_disk::power::{self, Loss};

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn the_accepted_configuration_is_readable_only_by_root() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state/accepted.toml");
        assert!(keep(&path, b"one").unwrap());
        assert_eq!(std::fs::read(&path).unwrap(), b"one");
        assert_eq!(mode(&path), 0o600);
        assert_eq!(mode(path.parent().unwrap()), 0o700);
    }

    #[test]
    fn the_same_bytes_leave_the_time_of_their_acceptance_and_others_replace_them() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("accepted.toml");
        keep(&path, b"one").unwrap();
        let then = UNIX_EPOCH + Duration::from_secs(1_000_000);
        let file = std::fs::File::open(&path).unwrap();
        file.set_modified(then).unwrap();
        assert!(!keep(&path, b"one").unwrap());
        assert_eq!(std::fs::metadata(&path).unwrap().modified().unwrap(), then);
        assert!(keep(&path, b"two").unwrap());
        assert_eq!(std::fs::read(&path).unwrap(), b"two");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_file_that_others_may_read_is_made_private_although_its_bytes_are_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("accepted.toml");
        std::fs::write(&path, "one").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(keep(&path, b"one").unwrap());
        assert_eq!(mode(&path), 0o600);
    }

    /// Cuts the power before the nth change. Returns false if there were fewer changes.
    fn cut(nth: u64, loss: Loss) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("accepted.toml");
        keep(&path, b"the old configuration").unwrap();
        power::plug_in(
            &dir.path().join("attic"),
            loss,
            Rc::new(|_, _| ()),
            BTreeSet::new(),
        );
        power::cut_at(Some(nth));
        let result = keep(&path, b"the new configuration");
        let Some((_, change)) = power::off() else {
            assert!(result.unwrap());
            // The file was reported as durable, so a power cut during later changes must not affect it.
            power::cut_at(Some(1));
            let next =
                ["one", "two"].map(|name| effects::make_directory(&dir.path().join(name), 0o700));
            assert!(next[1].is_err() && power::off().is_some());
            power::back();
            power::cut_at(None);
            assert_eq!(std::fs::read(&path).unwrap(), b"the new configuration");
            return false;
        };
        power::back();
        power::cut_at(None);
        let found = String::from_utf8(std::fs::read(&path).unwrap()).unwrap();
        assert!(
            found == "the old configuration" || found == "the new configuration",
            "cut at {nth} ({change}): {found}"
        );
        assert_eq!(mode(&path), 0o600);
        true
    }

    #[test]
    fn a_power_cut_while_it_is_replaced_leaves_the_old_or_the_new() {
        let cuts = |loss| (1..).take_while(|nth| cut(*nth, loss)).count();
        assert!(cuts(Loss::Nothing) >= 2);
        // Everything is synced before the file gets its name. So a cut loses only what is changed after the end.
        assert_eq!(cuts(Loss::Unsynced), 0);
    }
}
