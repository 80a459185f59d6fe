//! `two-node-ha copies mount`

use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_copies::{Copy, Method};
use two_node_ha_disk as disk;
use two_node_ha_site::VolumeSite;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::offline_volume::HARMLESS;

use super::copies;

/// Timeout for a mount, which reads a superblock.
const DEADLINE: Duration = Duration::from_secs(60);

/// Mounts a copy, read-only, until it is unmounted or the node restarts.
pub fn run(site: &VolumeSite, name: &str, dir: Option<&Path>) -> Result<String, Failure> {
    let copy = copies(site).get(name).map_err(Failure::of)?;
    let dir = match dir {
        Some(dir) => std::path::absolute(dir)
            .map_err(|error| format!("cannot find {}: {error}", dir.display()))?,
        None => site.paths.run().join("copies").join(name),
    };
    prepare(&dir)?;
    let call = call(&copy, &site.config.volume.fstype, &dir);
    succeed(&site.runner, &call)?;
    Ok(format!(
        "{name} is mounted read-only on {}\nThe journal of its file system was not replayed: what \
         was written in the last minutes may be missing here, or look torn. A restore has it.\nWhen done: umount {}\n",
        dir.display(),
        dir.display()
    ))
}

/// Makes the directory, or checks that it is empty: a mount would hide what is in it.
fn prepare(dir: &Path) -> Result<(), String> {
    let of = |error: std::io::Error| format!("cannot use {}: {error}", dir.display());
    if !dir.exists() {
        return disk::private_directory(dir).map_err(of);
    }
    let mut entries = std::fs::read_dir(dir).map_err(of)?;
    match entries.next() {
        None => Ok(()),
        Some(_) => Err(format!(
            "{} is not empty, or something is mounted there already",
            dir.display()
        )),
    }
}

/// Builds the read-only mount command. `noload` and `norecovery` skip the file system's journal replay, which would
/// write. `nouuid` lets XFS mount the copy although the live volume has the same UUID. An image file gets a loop
/// device, which the kernel detaches on unmount.
fn call(copy: &Copy, fstype: &str, dir: &Path) -> Call {
    let mut options = vec!["ro", HARMLESS];
    match fstype {
        "xfs" => options.extend(["norecovery", "nouuid"]),
        _ => options.push("noload"),
    }
    match copy.record.method {
        Method::Reflink | Method::Sparse => options.push("loop"),
        Method::LvmSnapshot => {}
    }
    let paths: [PathBuf; 2] = [copy.path.clone(), dir.to_owned()];
    Call::new("mount", DEADLINE)
        .args(["-t", fstype, "-o", &options.join(",")])
        .args(paths)
}
