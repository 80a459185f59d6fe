//! Any archive is read without a panic, and gives only keys of Kubernetes, in their order.
#![no_main]

use flate2::Compression;
use flate2::read::GzEncoder;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|tar: &[u8]| {
    let mut last = Vec::new();
    let _ = two_node_ha_backup::read(GzEncoder::new(tar, Compression::none()), |entry| {
        assert!(entry.key.starts_with(b"/") && entry.key > last);
        last = entry.key;
        Ok(())
    });
});
