//! The keys of the storage for applications.

use super::{PORT, key};
use crate::keys::Key;
use crate::keys::Kind::{Boolean, Choice, Duration, Integer, Path, Size, Text};

/// The table `storage`.
pub(super) const KEYS: &[Key] = &[
    key("storage.backing_file", Path, "A file that holds this node's copy. Exactly one of this and storage.backing_device is given.")
        .optional("\"/opt/drbd1-backstore\""),
    key("storage.backing_device", Path, "A partition or logical volume that holds this node's copy.")
        .optional("\"/dev/disk/by-partlabel/drbd1\""),
    key("storage.size", Size, "The size of the backing file, all of which is allocated. The size can be raised later, and not \
     lowered.")
        .optional("\"100GiB\""),
    key("storage.resource", Text, "The name of the DRBD resource.").default("\"r1\""),
    key("storage.device", Path, "The DRBD device.").default("\"/dev/drbd1\""),
    key("storage.port", PORT, "DRBD's TCP port.").default("7789"),
    key("storage.mount_point", Path, "Where the voter mounts the storage. Each PersistentVolume contains this path, so the path cannot \
     change.")
        .default("\"/mnt/drbd1\""),
    key("storage.class", Text, "The name of the StorageClass.").default("\"two-node-ha\""),
    key("storage.default_class", Boolean, "Whether this is the default StorageClass, which a PersistentVolumeClaim gets if it names no class.")
        .more("Default: true, unless another class than the snap's own local one is marked as the default.")
        .optional("true"),
    key("storage.reclaim", Choice(&["retain", "delete"]), "The reclaim policy: what becomes of the data when its PersistentVolumeClaim is deleted. A change applies to new claims only.")
        .default("\"retain\""),
    key("storage.stop_timeout", Duration, "How long the pods may take to end before a move. Then their containers are killed.")
        .default("\"1min\""),
    key("storage.snapshot_schedule", Choice(&["off", "hourly", "daily", "weekly"]), "How often the voter takes a snapshot of all claims.")
        .more("Such snapshots give way when their room is needed. See two-node-ha-storage(7).")
        .default("\"off\""),
    key("storage.snapshot_keep", Integer(1, 1000), "How many of those snapshots stay. Snapshots that a person has taken are not counted.")
        .default("24"),
];
