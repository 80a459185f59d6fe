//! A file grows beneath the kernel's own loop device.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

use crate::bench::Bench;
use two_node_ha_loopdev::{detach, extend, use_whole_file};

const OLD: u64 = 1 << 20;
const NEW: u64 = 6 << 20;

fn extended() -> Option<Bench> {
    let bench = Bench::new("backing")?;
    bench.attach().unwrap();
    extend(&bench.host, &bench.file, NEW, &|| false).unwrap();
    Some(bench)
}

/// Of the file and of its device.
fn sizes(bench: &Bench) -> [u64; 2] {
    [&bench.file, &bench.link()].map(|path| {
        let bytes = fs::read(path).unwrap();
        assert!(bytes.starts_with(&vec![0x5a; 1 << 20]));
        bytes.len() as u64
    })
}

fn boot(bench: &Bench) {
    detach(&bench.host, &bench.file).unwrap();
    bench.attach().unwrap();
}

#[test]
fn a_file_grows_without_holes_before_its_device_and_never_shrinks() {
    let Some(bench) = extended() else { return };
    bench.attach().unwrap();
    assert_eq!(sizes(&bench), [NEW, OLD]);
    assert!(bench.file.metadata().unwrap().blocks() * 512 >= NEW);
    use_whole_file(&bench.host, &bench.file).unwrap();
    extend(&bench.host, &bench.file, OLD, &|| false).unwrap();
    assert_eq!(sizes(&bench), [NEW, NEW]);
    boot(&bench);
    assert_eq!(sizes(&bench), [NEW, NEW]);
}

#[test]
fn a_boot_or_a_failure_takes_back_what_the_device_has_not_seen() {
    let Some(bench) = extended() else { return };
    boot(&bench);
    assert_eq!(sizes(&bench), [OLD, OLD]);
    extend(&bench.host, &bench.file, NEW, &|| true).unwrap_err();
    assert_eq!(sizes(&bench), [OLD, OLD]);
}

#[test]
fn a_mark_that_was_left_cuts_off_no_metadata_at_the_new_end() {
    let Some(bench) = extended() else { return };
    let file = File::options().write(true).open(&bench.file).unwrap();
    file.write_all_at(b"DRBD", NEW - 4096).unwrap();
    boot(&bench);
    assert_eq!(sizes(&bench), [NEW, NEW]);
}

#[test]
fn a_mark_that_was_left_does_not_shorten_a_new_file() {
    let Some(bench) = extended() else { return };
    fs::write(&bench.file, vec![0; 6 << 20]).unwrap();
    boot(&bench);
    assert_eq!(bench.file.metadata().unwrap().len(), NEW);
}
