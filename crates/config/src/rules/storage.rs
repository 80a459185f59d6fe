//! Rules for `[storage]`, which may share nothing with the datastore's volume. Its paths and its port are checked with
//! the others.

use crate::reader::{Fault, Reader};
use crate::schema::{Config, Storage};

const FILE: &str = "storage.backing_file";
const DEVICE: &str = "storage.backing_device";
const SIZE: &str = "storage.size";

/// Checks that the storage has either a file with a size, or a device.
pub(crate) fn check_backing(r: &mut Reader<'_>) {
    let (key, what, help) = match [FILE, DEVICE, SIZE].map(|key| r.given(key, 0)) {
        [true, true, _] => (
            DEVICE,
            "the storage is either in a file or on a device, not in both",
            "remove this line or `backing_file`",
        ),
        [false, false, _] if r.absence_is_error(FILE) && r.absence_is_error(DEVICE) => (
            FILE,
            "[storage] lacks its `backing_file` or `backing_device`",
            "add, for example, backing_device = \"/dev/vg0/drbd1\"",
        ),
        [true, false, false] if r.absence_is_error(SIZE) => (
            FILE,
            "the storage's file has no `size`",
            "add, for example, size = \"100GiB\"; it can grow later",
        ),
        [false, true, true] => (
            SIZE,
            "`size` means nothing for a backing_device",
            "remove it",
        ),
        _ => return,
    };
    r.error_at(key, 0, Fault::from(what).help(help));
}

pub(super) fn check(r: &mut Reader<'_>, c: &Config) {
    let Some(storage) = &c.storage else { return };
    let (one, other) = (&storage.volume, &c.volume);
    let mut refuse = |is_wrong: bool, keys: [&'static str; 2], what: &str| {
        if is_wrong && r.usable(&keys) {
            let at = keys[usize::from(!r.given(keys[0], 0))];
            r.error_at(at, 0, format!("`{}` and `{}` {what}", keys[0], keys[1]));
        }
    };
    // The ids of fence-peer's constraints have the name, and then a dash.
    let [a, b] = [one, other].map(|volume| format!("{}-", volume.resource));
    refuse(
        a.starts_with(&b) || b.starts_with(&a),
        ["storage.resource", "volume.resource"],
        "have to differ, also before a dash",
    );
    refuse(
        one.minor == other.minor,
        ["storage.device", "volume.device"],
        "are the same",
    );
    let disks = match one.backing.size() {
        Some(_) => ["storage.device", "volume.loop_symlink"],
        None => [DEVICE, "volume.backing_device"],
    };
    refuse(
        one.backing.device() == other.backing.device(),
        disks,
        "lead to the same disk",
    );

    let p = &c.pacemaker;
    for (key, name) in [
        ("pacemaker.drbd_resource", &p.drbd_resource),
        ("pacemaker.drbd_clone", &p.drbd_clone),
        ("pacemaker.fs_resource", &p.fs_resource),
        ("pacemaker.failover_resource", &p.failover_resource),
    ] {
        if [Storage::DRBD, Storage::CLONE, Storage::ROLE].contains(&name.as_str()) {
            r.error_at(key, 0, format!("`{name}` is a resource of the storage"));
        }
    }
    if c.fencing.promote_without_fencing {
        let fault =
            Fault::from("both nodes could write to the storage, and files cannot be merged")
                .help("remove this line, or [storage]");
        r.error_at("fencing.promote_without_fencing", 0, fault);
    }
}
