//! Snapshots of a logical volume.

use std::fs;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};

use crate::error::Error;

/// Default time limit for LVM's programs.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// A logical volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    /// The volume group's name.
    pub group: String,
    /// The logical volume's name.
    pub name: String,
    /// Size in bytes.
    pub size: u64,
    /// Free space in the volume's thin pool, or else in its group, in bytes.
    pub free: u64,
    /// Whether the volume lies in a thin pool, where snapshots need no size.
    pub thin: bool,
}

/// Whether a block device is a logical volume, by its device number. The answer comes from device-mapper's files in
/// sysfs, without any program.
pub fn is_volume(root: &Path, rdev: u64) -> bool {
    let (major, minor) = (nix::sys::stat::major(rdev), nix::sys::stat::minor(rdev));
    let uuid = root.join(format!("sys/dev/block/{major}:{minor}/dm/uuid"));
    fs::read(uuid).is_ok_and(|uuid| uuid.starts_with(b"LVM-"))
}

/// The call that lists the logical volume with this device number, and all thin pools. The query uses the device number
/// because LVM refuses most of a volume's paths, such as those in `/dev/disk`.
pub fn volume_query(rdev: u64, deadline: Duration) -> Call {
    let (major, minor) = (nix::sys::stat::major(rdev), nix::sys::stat::minor(rdev));
    let wanted = format!("(lv_kernel_major={major}&&lv_kernel_minor={minor})||segtype=thin-pool");
    Call::new("lvs", deadline)
        .args(["--noheadings", "--nosuffix", "--units", "b"])
        .args(["--separator", "|"])
        .args([
            "--options",
            "vg_name,lv_name,lv_size,vg_free,segtype,pool_lv,data_percent",
        ])
        .args(["--select", &wanted])
}

/// A line of [`volume_query`]'s output.
struct Row<'a> {
    group: &'a str,
    name: &'a str,
    size: u64,
    group_free: u64,
    kind: &'a str,
    pool: &'a str,
    used_percent: &'a str,
}

impl<'a> Row<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.split('|').map(str::trim);
        Some(Self {
            group: fields.next().filter(|group| !group.is_empty())?,
            name: fields.next().filter(|name| !name.is_empty())?,
            size: fields.next()?.parse().ok()?,
            group_free: fields.next()?.parse().ok()?,
            kind: fields.next()?,
            pool: fields.next().unwrap_or_default(),
            used_percent: fields.next().unwrap_or_default(),
        })
    }

    /// The bytes that are certainly free in a thin pool. LVM rounds the percentage to two decimals.
    fn pool_free(&self) -> Option<u64> {
        let (whole, hundredths) = self.used_percent.split_once('.')?;
        let used: u64 = format!("{whole}{hundredths:0<2}").parse().ok()?;
        Some(self.size / 10_000 * 9_999_u64.saturating_sub(used))
    }
}

/// Parses the output of [`volume_query`].
pub fn parse(text: &str) -> Option<Volume> {
    let rows = || text.lines().filter_map(Row::parse);
    let volume = rows().find(|row| row.kind != "thin-pool")?;
    let thin = volume.kind == "thin";
    let free = if thin {
        rows()
            .find(|row| row.group == volume.group && row.name == volume.pool)?
            .pool_free()?
    } else {
        volume.group_free
    };
    Some(Volume {
        group: volume.group.to_owned(),
        name: volume.name.to_owned(),
        size: volume.size,
        free,
        thin,
    })
}

/// The call that creates a read-only snapshot. The snapshot is large enough for the whole volume, because one that
/// overflows becomes invalid without any message.
pub fn snapshot_creation(volume: &Volume, snapshot: &str, deadline: Duration) -> Call {
    let call = Call::new("lvcreate", deadline)
        .args(["--snapshot", "--permission", "r", "--yes"])
        .args(["--addtag", "two-node-ha"]);
    let call = if volume.thin {
        call.args(["--setactivationskip", "n"])
    } else {
        call.args(["--extents", "100%ORIGIN"])
    };
    call.args(["--name", snapshot])
        .args([format!("{}/{}", volume.group, volume.name)])
}

/// Space that a snapshot needs: the volume's size and, outside a thin pool, some for its own tables. A thin snapshot takes
/// its space as the volume is overwritten. If the pool ran full then, DRBD would get the write error.
pub fn needed(volume: &Volume) -> u64 {
    if volume.thin {
        volume.size
    } else {
        volume.size.saturating_add(volume.size / 50)
    }
}

/// The call that removes a snapshot (`VG/LV`).
pub fn snapshot_removal(snapshot: &str, deadline: Duration) -> Call {
    Call::new("lvremove", deadline).args(["--yes", snapshot])
}

/// Runs a call and returns its standard output.
pub fn run(runner: &dyn Runner, call: &Call) -> Result<String, Error> {
    let output = succeed(runner, call).map_err(Error::Lvm)?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn volume(thin: bool) -> Volume {
        Volume {
            group: "vg0".into(),
            name: "drbd0".into(),
            size: 1 << 30,
            free: 3 << 30,
            thin,
        }
    }

    #[test]
    fn the_volume_is_read_from_lvs() {
        let text = "  vg0|drbd0|1073741824|3221225472|linear||\n";
        assert_eq!(parse(text), Some(volume(false)));
        for text in [
            "",
            "vg0|drbd0",
            "|drbd0|1|1|linear",
            "vg0|drbd0|1g|1|linear",
        ] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn a_thin_volume_has_the_free_space_of_its_own_pool() {
        let free = |used: &str| {
            let text = format!(
                "  a|pool|9000000|7|thin-pool||0.00\n  vg0|other|9000000|7|thin-pool||0.00\n  \
                 vg0|pool|1000000|7|thin-pool||{used}\n  vg0|t|500000|7|thin|pool|100.00\n"
            );
            parse(&text)
                .filter(|volume| volume.thin)
                .map(|volume| volume.free)
        };
        assert_eq!(free("66.67"), Some(333_200));
        assert_eq!(free("100.00"), Some(0));
        assert_eq!(free(""), None);
    }

    #[test]
    fn a_snapshot_is_read_only_and_cannot_overflow() {
        assert_eq!(
            snapshot_creation(&volume(false), "r0-x", SECOND).to_string(),
            "lvcreate --snapshot --permission r --yes --addtag two-node-ha --extents 100%ORIGIN \
             --name r0-x vg0/drbd0"
        );
        assert!(needed(&volume(false)) > 1 << 30);
    }

    #[test]
    fn a_thin_snapshot_has_no_size_and_is_active() {
        assert_eq!(
            snapshot_creation(&volume(true), "r0-x", SECOND).to_string(),
            "lvcreate --snapshot --permission r --yes --addtag two-node-ha --setactivationskip n \
             --name r0-x vg0/drbd0"
        );
        assert_eq!(needed(&volume(true)), 1 << 30);
    }

    #[test]
    fn the_question_and_the_removal_name_one_volume() {
        assert_eq!(
            volume_query(nix::sys::stat::makedev(254, 5), SECOND).to_string(),
            "lvs --noheadings --nosuffix --units b --separator | --options \
             vg_name,lv_name,lv_size,vg_free,segtype,pool_lv,data_percent \
             --select (lv_kernel_major=254&&lv_kernel_minor=5)||segtype=thin-pool"
        );
        assert_eq!(
            snapshot_removal("vg0/r0-x", SECOND).to_string(),
            "lvremove --yes vg0/r0-x"
        );
    }
}
