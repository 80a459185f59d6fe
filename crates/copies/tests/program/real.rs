//! Tests on real file systems and devices.
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use crate::bench::{Loop, file_system, of_device, of_file, own_mounts, pattern, run, text};
use two_node_ha_copies::{CopyReason, Error, Limits, Method, Progress, Refused, Target};

const MIB: usize = 1 << 20;

/// Runs a test in its own thread, because the mount namespace belongs to the thread.
fn apart(test: impl FnOnce() + Send + 'static) {
    // A skip is reported under the name of its thread.
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let thread = std::thread::Builder::new().name(name).spawn(test);
    thread.unwrap().join().unwrap();
}

fn a_reflink_is_whole_and_stays_when_the_backing_file_changes(kind: &'static str) {
    apart(move || {
        if !own_mounts() {
            return;
        }
        // /dev/shm is used because copies keep a share of their file system free, and /tmp may be too full for that.
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        if !file_system(root.path(), kind, 512 << 20) {
            return;
        }
        let copies = of_file(root.path());
        let before = pattern(40 * MIB);
        fs::write(copies.backing(), &before).unwrap();
        let copy = copies
            .make(CopyReason::BeforeResync, Limits::default(), &mut ())
            .unwrap();
        assert_eq!(copy.record.method, Method::Reflink, "{kind}");
        assert_eq!(copy.record.checksum, None);
        fs::write(copies.backing(), vec![9; 40 * MIB]).unwrap();
        assert_eq!(fs::read(&copy.path).unwrap(), before, "{kind}");
        copies.verify(&copy, &mut ()).unwrap();
        let target = Target::claim(copies.backing(), &[]).unwrap();
        copies.restore(&copy, &target, &mut ()).unwrap();
        assert_eq!(fs::read(copies.backing()).unwrap(), before, "{kind}");
    });
}

#[test]
fn on_btrfs_a_copy_is_a_reflink() {
    two_node_ha_sample::skip_without!(ROOT, BTRFS);
    a_reflink_is_whole_and_stays_when_the_backing_file_changes("btrfs");
}

#[test]
fn on_xfs_a_copy_is_a_reflink() {
    two_node_ha_sample::skip_without!(ROOT, XFS);
    a_reflink_is_whole_and_stays_when_the_backing_file_changes("xfs");
}

#[test]
fn on_btrfs_a_file_that_is_exempt_from_copy_on_write_is_cloned_too() {
    two_node_ha_sample::skip_without!(ROOT, BTRFS, EXT4);
    apart(|| {
        if !own_mounts() {
            return;
        }
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        if !file_system(root.path(), "btrfs", 512 << 20) {
            return;
        }
        let copies = of_file(root.path());
        File::create(copies.backing()).unwrap();
        run("chattr", &["+C", text(copies.backing())]);
        fs::write(copies.backing(), pattern(8 * MIB)).unwrap();
        let copy = copies
            .make(CopyReason::BeforeResync, Limits::default(), &mut ())
            .unwrap();
        assert_eq!(copy.record.method, Method::Reflink);
    });
}

/// A clone takes no space at first, but each block that DRBD writes from then on does.
#[test]
fn no_reflink_is_made_where_the_backing_file_could_then_not_be_written() {
    two_node_ha_sample::skip_without!(ROOT, XFS);
    apart(|| {
        if !own_mounts() {
            return;
        }
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        if !file_system(root.path(), "xfs", 512 << 20) {
            return;
        }
        let copies = of_file(root.path());
        fs::write(copies.backing(), pattern(300 * MIB)).unwrap();
        match copies.make(CopyReason::BeforeResync, Limits::default(), &mut ()) {
            Err(Refused::Space { .. }) => {}
            other => panic!("{other:?}"),
        }
        let left: Vec<_> = fs::read_dir(copies.dir()).unwrap().collect();
        assert_eq!(left.len(), 1, "only the lock: {left:?}");
    });
}

/// Fills the file system while the copy is being made.
struct Filler(std::path::PathBuf, bool);

impl Progress for Filler {
    fn step(&mut self, _: u64, _: u64) {
        if !self.1 {
            self.1 = true;
            let file = File::create(&self.0).unwrap();
            let chunk = vec![1; MIB];
            let mut at = 0;
            while file.write_all_at(&chunk, at).is_ok() {
                at += chunk.len() as u64;
            }
        }
    }
}

#[test]
fn a_file_system_that_fills_up_meanwhile_ends_the_copy_and_gets_its_space_back() {
    two_node_ha_sample::skip_without!(ROOT);
    apart(|| {
        if !own_mounts() {
            return;
        }
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let srv = root.path().join("srv");
        fs::create_dir(&srv).unwrap();
        run(
            "mount",
            &["-t", "tmpfs", "-o", "size=256m", "none", text(&srv)],
        );
        let copies = of_file(root.path());
        fs::write(copies.backing(), vec![5; 64 * MIB]).unwrap();
        let mut filler = Filler(srv.join("filler"), false);
        let refused = copies.make(CopyReason::BeforeResync, Limits::default(), &mut filler);
        assert!(matches!(refused, Err(Refused::Space { .. })), "{refused:?}");
        assert_eq!(copies.list().unwrap().copies, []);
        // The file is truncated instead of removed: another test's child process may still have it open, and then its
        // space would not be freed.
        fs::write(srv.join("filler"), b"").unwrap();
        copies
            .make(CopyReason::BeforeResync, Limits::default(), &mut ())
            .unwrap();
    });
}

#[test]
fn a_full_file_system_is_reported_before_anything_is_written_and_an_older_copy_makes_room() {
    two_node_ha_sample::skip_without!(ROOT);
    apart(|| {
        if !own_mounts() {
            return;
        }
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let srv = root.path().join("srv");
        fs::create_dir(&srv).unwrap();
        run(
            "mount",
            &["-t", "tmpfs", "-o", "size=100m", "none", text(&srv)],
        );
        let copies = of_file(root.path());
        fs::write(copies.backing(), vec![5; 40 * MIB]).unwrap();
        let asked = copies
            .make(CopyReason::Asked, Limits::default(), &mut ())
            .unwrap();
        // The two files take 80 of 100 MiB, and 15 MiB must stay free.
        let refused = copies.make(CopyReason::BeforeResync, Limits::default(), &mut ());
        assert!(matches!(refused, Err(Refused::Space { .. })), "{refused:?}");
        copies.drop_copy(&asked.name).unwrap();
        let first = copies
            .make(CopyReason::BeforeResync, Limits::default(), &mut ())
            .unwrap();
        fs::write(copies.backing(), vec![6; 40 * MIB]).unwrap();
        // The first copy would be removed after this resync. It is removed earlier to make space.
        let second = copies
            .make(CopyReason::BeforeResync, Limits::default(), &mut ())
            .unwrap();
        let listing = copies.list().unwrap();
        assert!(
            listing.copies.iter().all(|copy| copy.name != first.name)
                && listing.copies.iter().any(|copy| copy.name == second.name)
        );
    });
}

#[test]
fn a_device_is_read_past_the_page_cache_and_claimed_for_a_restore() {
    two_node_ha_sample::skip_without!(ROOT, EXT4);
    apart(|| {
        if !own_mounts() {
            return;
        }
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let image = root.path().join("image");
        // Devices need not be a multiple of 4 KiB.
        fs::write(&image, pattern(3 * MIB + 512)).unwrap();
        let device = Loop::over(&image);
        let copies = of_device(root.path(), &device.0);
        let copy = copies
            .make(CopyReason::BeforeResync, Limits::default(), &mut ())
            .unwrap();
        assert_eq!(copy.record.method, Method::Sparse);
        assert_eq!(fs::read(&copy.path).unwrap(), pattern(3 * MIB + 512));
        assert!(
            copy.stored.unwrap() < 2 * MIB as u64 + 65536,
            "{:?}",
            copy.stored
        );

        run("mkfs.ext4", &["-q", text(&device.0)]);
        let at = root.path().join("mnt");
        fs::create_dir(&at).unwrap();
        run("mount", &[text(&device.0), text(&at)]);
        let busy = Target::claim(copies.backing(), &[]).unwrap_err();
        assert!(matches!(busy, Error::NotNow(_)), "{busy}");
        let busy = Target::claim(&image, std::slice::from_ref(&device.0)).unwrap_err();
        assert!(matches!(busy, Error::NotNow(_)), "{busy}");
        run("umount", &[text(&at)]);

        let target = Target::claim(copies.backing(), &[]).unwrap();
        copies.restore(&copy, &target, &mut ()).unwrap();
        // The target is in exclusive use.
        assert!(Target::claim(copies.backing(), &[]).is_err());
        drop(target);
        assert_eq!(fs::read(&image).unwrap(), pattern(3 * MIB + 512));
    });
}
