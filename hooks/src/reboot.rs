//! Resets this node at once. Nothing is synced, unmounted or stopped, since each of these could wait for the lost
//! device. The effect is that of a power cut, which everything on the node has to survive anyway.

use std::fs::OpenOptions;
use std::io::Write;

use crate::root::Root;

/// Writing `b` to this file reboots the system immediately (magic SysRq).
const TRIGGER: &str = "/proc/sysrq-trigger";

/// Resets the node. Returns only under a test root, or with an error if the kernel refuses.
pub fn now(root: &Root) -> Result<(), String> {
    // Root may write to this file whatever kernel.sysrq says.
    let triggered = OpenOptions::new()
        .write(true)
        .open(root.path(TRIGGER))
        .and_then(|mut trigger| trigger.write_all(b"b"));
    match triggered {
        Err(_) if root.is_real() => rustix::system::reboot(rustix::system::RebootCommand::Restart)
            .map_err(|error| format!("the kernel does not reset this node: {error}")),
        Err(error) => Err(format!("writing {TRIGGER}: {error}")),
        Ok(()) => Ok(()),
    }
}
