//! `[storage]`

use two_node_ha_config::{Config, Host, LossAction, parse};

fn read(before: &str, table: &str) -> Result<Config, String> {
    let text = format!(
        "node = [{{ name = 'a', address = '192.0.2.1' }}, {{ name = 'b', address = '192.0.2.2' }}]
        volume.backing_device = '/dev/vg/a'\nfencing.mode = 'constraint'\n{before}\n[storage]\n{table}"
    );
    parse(&text, "f", Host::Any).map_err(|errors| errors.to_string())
}

const DISK: &str = "backing_device = '/dev/vg/b'\n";

#[test]
fn the_storage_shares_nothing_with_the_volume() {
    for (before, disk, more, words) in [
        ("", "", "", "lacks its `backing_file`"),
        ("", "", "backing_file = '/opt/b'", "has no `size`"),
        (
            "",
            "",
            "backing_file = '/mnt/drbd0/b'\nsize = '1GiB'",
            "overlap",
        ),
        ("", "", "backing_device = '/dev/vg/a'", "the same disk"),
        ("", DISK, "backing_file = '/opt/b'", "not in both"),
        ("", DISK, "size = '1GiB'", "means nothing"),
        ("", DISK, "resource = 'r0-data'", "have to differ"),
        ("", DISK, "device = '/dev/drbd0'", "are the same"),
        ("", DISK, "port = 7788", "both TCP port"),
        ("", DISK, "mount_point = '/mnt/drbd0/b'", "overlap"),
        ("", DISK, "mount_point = '/mnt/a b'", "only letters"),
        ("", DISK, "class = 'Fast'", "name of a class"),
        (
            "backup.directory = '/mnt/drbd1/b'",
            DISK,
            "",
            "on the storage",
        ),
        (
            "pacemaker.fs_resource = 'storage_fs'",
            DISK,
            "",
            "of the storage",
        ),
        (
            "fencing.promote_without_fencing = true",
            DISK,
            "",
            "cannot be merged",
        ),
    ] {
        let said = read(before, &format!("{disk}{more}")).unwrap_err();
        assert!(
            said.contains(words) && said.matches("error:").count() == 1,
            "{words}: {said}"
        );
    }
}

#[test]
fn a_disk_of_the_storage_that_fails_resets_no_node() {
    let own = read("hooks.on_local_io_error = 'reboot'", DISK)
        .unwrap()
        .for_storage()
        .unwrap();
    assert_eq!(
        (own.volume.minor, own.hooks.on_local_io_error),
        (1, LossAction::None)
    );
}
