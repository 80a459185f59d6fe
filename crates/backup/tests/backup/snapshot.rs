//! The fixture is from `etcdctl snapshot save` of etcd 3.6: the ConfigMaps 100 to 199, of which 100 was changed and 101
//! deleted; a Secret of several pages; an Event with a lease; and a key that is not of Kubernetes.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};

use proptest::prelude::*;
use proptest::test_runner::Config;
use two_node_ha_backup::{Error, Origin, Snapshot, read, write};

fn fixture() -> Vec<u8> {
    let (packed, mut bytes) = (include_bytes!("../fixtures/snapshot-3.6.db.gz"), Vec::new());
    flate2::read::GzDecoder::new(&packed[..])
        .read_to_end(&mut bytes)
        .unwrap();
    bytes
}

fn keys(bytes: &[u8]) -> Result<BTreeMap<String, String>, Error> {
    let (mut file, mut backup, mut all) =
        (tempfile::tempfile().unwrap(), Vec::new(), BTreeMap::new());
    file.write_all(bytes).unwrap();
    write(&Snapshot::open(&file)?, Origin::default(), b"", &mut backup)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    read(&backup[..], |entry| {
        all.insert(text(&entry.key), text(&entry.value));
        Ok(())
    })
    .unwrap();
    Ok(all)
}

#[test]
fn a_snapshot_gives_the_newest_value_of_each_lasting_key_also_without_its_checksum() {
    let mut wanted: BTreeMap<_, _> = (102..200)
        .map(|n| {
            (
                format!("/registry/configmaps/shop/{n}"),
                format!("{n:0100}"),
            )
        })
        .collect();
    wanted.insert("/registry/configmaps/shop/100".into(), "later".into());
    wanted.insert("/registry/secrets/shop/large".into(), "0".repeat(10_000));
    let bytes = fixture();
    assert_eq!(keys(&bytes).unwrap(), wanted);
    assert_eq!(keys(&bytes[..bytes.len() - 32]).unwrap(), wanted);
}

#[test]
fn a_snapshot_that_is_cut_off_or_changed_is_refused() {
    let mut bytes = fixture();
    for end in (0..bytes.len() - 32).step_by(256) {
        assert!(keys(&bytes[..end]).is_err(), "{end}");
    }
    bytes[30_000] ^= 1;
    assert!(keys(&bytes).unwrap_err().to_string().contains("checksum"));
}

proptest! {
    #![proptest_config(Config { failure_persistence: None, ..Config::default() })]

    #[test]
    fn a_database_with_wrong_pages_is_refused_or_gives_a_sound_backup(
        changes in prop::collection::vec((0..18_usize, 0..96_usize, prop_oneof![0..18_u8, any::<u8>()]), 1..4),
    ) {
        let mut bytes = fixture();
        bytes.truncate(bytes.len() - 32);
        for (page, at, byte) in changes {
            bytes[page * 4096 + at] = byte;
        }
        prop_assert!(matches!(keys(&bytes), Ok(_) | Err(Error::Damaged(_) | Error::Foreign(_))));
    }
}
