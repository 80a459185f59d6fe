//! Unmounts the datastore's volume. The voter's release has come before, unless the voter has never started.

use std::io;
use std::path::Path;

use super::private_mounts::to_unmount;
use super::unmount::{Device, unmount_all};
use super::{LogThread, storage};

/// Returns once the host has no mount of the device, however long that takes. The kernel refuses to unmount what is in
/// use, so processes are looked for only then.
pub fn unmount(device: Device, point: &Path, log: &LogThread) {
    let attempt = || -> io::Result<usize> {
        let list = two_node_ha_host::proc_text::read("/proc/self/mountinfo")?;
        unmount_all(&to_unmount(&list, &[device].into())?)
    };
    if let Err(error) = attempt() {
        log.warn(format!("the volume cannot be unmounted yet: {error}"));
        storage::run(device, point, log);
    }
}
