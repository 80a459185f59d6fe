use proptest::prelude::*;
use two_node_ha_trees::{Attribute, Entry, Reader, Writer};

fn entry(path: &[u8]) -> Entry {
    Entry {
        path: path.into(),
        mode: 0o40_755,
        ..Entry::default()
    }
}

fn write(entries: &[Entry]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes).unwrap();
    entries.iter().for_each(|entry| writer.add(entry).unwrap());
    writer.finish().unwrap();
    bytes
}

fn read(bytes: &[u8]) -> Result<Vec<Entry>, String> {
    let entries = Reader::new(bytes).and_then(Iterator::collect);
    entries.map_err(|why| why.to_string())
}

fn list_sample() -> [Entry; 2] {
    let file = Entry {
        mode: 0o100_640,
        user: 33,
        group: 26,
        seconds: -7,
        nanoseconds: 9,
        length: 8192,
        holes: 4096,
        digest: b"digest".into(),
        target: b"target".into(),
        device: 3,
        first_name: b"first".into(),
        attributes: vec![Attribute {
            name: b"user.a".into(),
            value: b"b".into(),
        }],
        ..entry(b"\xff")
    };
    [entry(b""), file]
}

#[test]
fn a_description_keeps_its_form_and_a_newer_one_is_refused() {
    let fixtures = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
    let bytes = write(&list_sample());
    fixtures.assert_current(1, "files.txt", &bytes.escape_ascii().to_string());
    assert_eq!(
        read(&[b"Welcome", &bytes[..]].concat()),
        Ok(list_sample().into())
    );
    assert!(
        read(b"two-node-ha files 2\n")
            .unwrap_err()
            .contains("newer")
    );
}

#[test]
fn the_digest_of_a_file_stays_as_backups_have_it() {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("a"), [&[0; 4096][..], &[7; 5000]].concat()).unwrap();
    let file = Entry {
        length: 9096,
        ..entry(b"a")
    };
    let digest = two_node_ha_trees::digest(root.path(), &file, &|| true).unwrap();
    let fixtures = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
    fixtures.assert_current(1, "digest.txt", &digest.escape_ascii().to_string());
}

#[test]
fn a_path_that_leaves_the_top_or_its_order_is_refused() {
    for path in ["", "..", "/etc", "a/../..", "a//b", "a/.", "0"] {
        let bytes = write(&[entry(b""), entry(b"a"), entry(path.as_bytes())]);
        assert!(
            read(&bytes).unwrap_err().contains("out of its place"),
            "{path}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_description_that_is_cut_is_an_error_and_a_damaged_one_no_panic(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut bytes = write(&list_sample());
        let at = at.index(bytes.len());
        prop_assert!(read(&bytes[..at]).is_err());
        bytes[at] = byte;
        let _ = read(&bytes);
    }
}
