#![no_main]

#[path = "../../src/survey.rs"]
mod survey;

use std::io::Cursor;

use survey::{Limits, survey};
use tar::Header;

const LIMITS: Limits = Limits {
    members: 1000,
    bytes: 1 << 20,
};

fn check(bytes: &[u8]) {
    let Ok(found) = survey(bytes, LIMITS) else {
        return;
    };
    assert!(found.members <= LIMITS.members && found.bytes <= LIMITS.bytes);
    // What the library makes of an archive that was let through is no more than was said.
    let mut archive = tar::Archive::new(Cursor::new(bytes));
    let (mut members, mut size) = (0, 0_u64);
    for entry in archive.entries().expect("it is at its beginning") {
        let Ok(entry) = entry else { break };
        let kind = entry.header().entry_type();
        members += 1;
        if kind.is_file() || kind.is_gnu_sparse() {
            size = size.saturating_add(entry.size());
        }
    }
    assert!(members <= found.members, "{members} members, {found:?}");
    assert!(size <= found.bytes, "{size} bytes, {found:?}");
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    check(bytes);
    // A change of a header is seldom one of its sum as well: without this, little else would be tried.
    let mut summed = bytes.to_vec();
    for block in summed.chunks_exact_mut(512) {
        let mut header = Header::new_old();
        header.as_mut_bytes().copy_from_slice(block);
        if header.as_bytes().iter().any(|byte| *byte != 0) {
            header.set_cksum();
            block.copy_from_slice(header.as_bytes());
        }
    }
    check(&summed);
});
