use std::process::Command;

use two_node_ha_planner::condition::expect_raised;

use super::*;

fn put(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn configure(paths: &Paths, size: &str) -> Volume {
    let text = format!(
        "{}\n[volume]\nbacking_file = \"/opt/b\"\nsize = \"{size}\"\n",
        two_node_ha_sample::NODES_UNFENCED
    );
    put(&paths.config(), &text);
    parse(&text, PATH, Host::Any).unwrap().volume
}

fn run(words: &[&str], last: &Path) -> bool {
    let output = Command::new(words[0]).args(&words[1..]).arg(last).output();
    output.is_ok_and(|output| output.status.success())
}

#[test]
fn each_layer_that_has_yet_to_grow_is_a_condition() {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    let resize = |name: &str, mib: u64| {
        put(
            &root.path().join(format!("sys/class/block/{name}/size")),
            &(mib << 11).to_string(),
        );
    };
    let volume = configure(&paths, "64MiB");
    let found = || Vec::from_iter(check(&paths, &volume, true));
    let device = paths.at(&volume.device);
    let format = |mib: u64| {
        File::create(&device).unwrap().set_len(mib << 20).unwrap();
        assert!(run(&["/sbin/mkfs.ext4", "-q"], &device));
    };
    put(&paths.at(volume.backing.device()), "");
    format(60);
    resize("lodrbd", 64);
    resize("drbd0", 63);
    record_metadata(&paths, &volume, 64 << 20, "AB").unwrap();
    assert_eq!(found(), []);

    configure(&paths, "128MiB");
    let raised = expect_raised("size-unapplied", &found());
    assert!(raised.advice().contains("`two-node-ha apply`"));
    resize("lodrbd", 128);
    expect_raised("growth-unfinished", &found());
    record_metadata(&paths, &volume, 128 << 20, "AB").unwrap();
    assert_eq!(found(), [], "a disk may be larger than the peer's");
    resize("drbd0", 127);
    let raised = expect_raised("growth-unfinished", &found());
    assert!(raised.describe().contains("60 of 127 MiB"));
    assert_eq!(check(&paths, &volume, false), None);
    format(127);
    assert_eq!(found(), []);
}

#[test]
fn a_mounted_xfs_is_measured_right_after_it_has_grown() {
    two_node_ha_sample::skip_without!(ROOT, XFS);
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    let volume = configure(&paths, "400MiB");
    let (device, point) = (paths.at(&volume.device), paths.at(&volume.mount_point));
    put(&device, "");
    fs::create_dir_all(&point).unwrap();
    File::create(&device).unwrap().set_len(400 << 20).unwrap();
    if !run(&["mkfs.xfs", "-d", "size=320m"], &device)
        || !run(&["mount", device.to_str().unwrap()], &point)
    {
        two_node_ha_sample::skip::report("no XFS can be mounted here");
        return;
    }
    let before = file_system_size(&paths, &volume);
    run(&["xfs_growfs", "-d"], &point);
    let after = file_system_size(&paths, &volume);
    assert!(run(&["umount", "--lazy"], &point));
    assert_eq!((before, after), (Some(320 << 20), Some(400 << 20)));
}
