//! A database of etcd that opens becomes a backup.
#![no_main]

use std::io::{self, Write as _};

use two_node_ha_backup::{Origin, Snapshot, write};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    if let Ok(snapshot) = Snapshot::open(&file) {
        write(&snapshot, Origin::default(), b"", io::sink()).unwrap();
    }
});
