//! Warnings about values that work now but may break after the next boot or the next refresh of the snap.

use crate::distribution::Distribution;
use crate::reader::{Fault, Reader};
use crate::schema::{Backing, Config};

/// Warns about an unstable device name such as `/dev/sdb`, and about an unsupported snap track.
pub(crate) fn warnings(r: &mut Reader<'_>, c: &Config) {
    for (volume, key) in c
        .volumes()
        .zip(["volume.backing_device", "storage.backing_device"])
    {
        let Backing::Device(path) = &volume.backing else {
            continue;
        };
        let path = path.to_str().unwrap_or_default();
        if changes(path) && r.usable(&[key]) {
            let fault = Fault::from(format!(
                "`{path}` may be another disk after the next boot: the kernel numbers them as it finds them"
            ))
            .public("the kernel may give that name to another disk at the next boot")
            .help(format!(
                "write a persistent name: `udevadm info --query=symlink {path}` lists them, those in disk/by-id and \
                 disk/by-partlabel among them"
            ));
            r.warning_at(key, 0, fault);
        }
    }
    let channel = &c.k8s.snap_channel;
    let minor = minor(channel);
    let (tracks, datastore) = (&c.k8s.distribution.tracks, c.k8s.datastore());
    if minor.is_some_and(|minor| !tracks.contains(&minor)) && r.usable(&["k8s.snap_channel"]) {
        let (least, most) = (tracks.start(), tracks.end());
        let fault = match c.k8s.distribution == Distribution::K8S_DQLITE {
            true => Fault::from(format!(
                "the snap of `{channel}` has no {datastore}, the datastore of this configuration"
            )),
            false => Fault::from(format!(
                "two-node-ha does not know the {datastore} of `{channel}`"
            )),
        };
        let other = match c.k8s.datastore_given || c.k8s.distribution.is_microk8s() {
            true => "",
            false => "; if the cluster runs etcd: datastore = \"etcd\"",
        };
        let fault = fault
            .public("that channel is not supported with this datastore")
            .help(format!(
                "the tracks 1.{least} to 1.{most} are supported: snap_channel = \"{}\"{other}",
                c.k8s.distribution.newest_channel()
            ));
        r.warning_at("k8s.snap_channel", 0, fault);
    }
}

/// `N` of `1.N-classic/stable`, if the channel has such a name.
fn minor(channel: &str) -> Option<u32> {
    let rest = channel.strip_prefix("1.")?;
    let end = rest.find(|c: char| !c.is_ascii_digit());
    rest[..end.unwrap_or(rest.len())].parse().ok()
}

/// Whether the device name depends on the kernel's probe order.
fn changes(path: &str) -> bool {
    let Some(name) = path.strip_prefix("/dev/") else {
        return false;
    };
    let letters = |prefix: &str| {
        let rest = name.strip_prefix(prefix);
        rest.is_some_and(|rest| {
            rest.starts_with(|c: char| c.is_ascii_lowercase()) && !rest.contains('/')
        })
    };
    let number = |prefix: &str| {
        let rest = name.strip_prefix(prefix);
        rest.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    ["sd", "vd", "xvd", "hd"].into_iter().any(letters)
        || ["nvme", "mmcblk", "dm-", "loop"].into_iter().any(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_the_kernel_counts_up_are_known_and_others_let_be() {
        for path in [
            "/dev/sda",
            "/dev/sdab3",
            "/dev/nvme0n1p2",
            "/dev/vdb",
            "/dev/dm-3",
        ] {
            assert!(changes(path), "{path}");
        }
        for path in [
            "/dev/disk/by-id/x",
            "/dev/vg0/drbd0",
            "/dev/mapper/vg0-drbd0",
            "/dev/md/data",
            "/dev/sd/drbd0",
            "/dev/nvme-data",
        ] {
            assert!(!changes(path), "{path}");
        }
    }

    #[test]
    fn the_version_of_a_channel_is_read_and_a_name_let_be() {
        assert_eq!(minor("1.36-classic/stable"), Some(36));
        assert_eq!(minor("1.35"), Some(35));
        for name in ["latest/edge", "2.1/stable", "1.x"] {
            assert_eq!(minor(name), None);
        }
    }
}
