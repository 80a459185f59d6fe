//! What holds for every key with a path, unless it is excepted here: the file lasts, and is on no replicated volume.

use crate::names::{NOT_KEPT, within};
use crate::reader::{Fault, Reader};
use crate::schema::Config;

/// Devices, and a file that is written anew all the time.
const MAY_BE_FLEETING: [&str; 8] = [
    "volume.device",
    "volume.backing_device",
    "volume.loop_symlink",
    "storage.device",
    "storage.backing_device",
    "witness.watchdog",
    "metrics.textfile",
    "k8s.kubeconfig",
];
const MOUNT_POINTS: [&str; 2] = ["volume.mount_point", "storage.mount_point"];

/// Only warnings, since released versions have taken such paths. A key that has a diagnostic gets no further one.
pub(super) fn warn(r: &mut Reader<'_>, c: &Config) {
    let repository = c.backup.repository.as_ref();
    let directory = repository.and_then(|own| own.directory()?.to_str());
    let mut all = std::mem::take(&mut r.paths);
    all.extend(directory.map(|path| ("backup.repository", path.to_owned())));
    for (key, path) in all {
        if !r.given(key, 0) || r.found.iter().any(|one| one.key.as_deref() == Some(key)) {
            continue;
        }
        let mut fleeting = NOT_KEPT.into_iter().chain(["/dev"]);
        let is_replicated = (c.volumes())
            .any(|volume| within(&path, volume.mount_point.to_str().unwrap_or_default()));
        if MOUNT_POINTS.contains(&key) {
            continue;
        } else if is_replicated && r.usable(&MOUNT_POINTS) {
            let fault =
                Fault::from("it would be on a replicated volume, which only the voter mounts");
            r.warning_at(key, 0, fault.help("name a place on this node's own disk"));
        } else if let Some(top) =
            fleeting.find(|top| within(&path, top) && !MAY_BE_FLEETING.contains(&key))
        {
            let fault = Fault::from(format!(
                "files in {top} do not last: a reboot, or the system's clean-up, removes them"
            ))
            .public("its files do not last")
            .help("name a place on a disk, or leave the key out");
            r.warning_at(key, 0, fault);
        }
    }
}
