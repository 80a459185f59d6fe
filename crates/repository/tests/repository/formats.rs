use proptest::prelude::*;
use serde_json::json;
use two_node_ha_repository::catalog::{Backup, Catalog, list_expired};
use two_node_ha_repository::environment::{BadLine, parse};
use two_node_ha_repository::manifest::{Manifest, Saved, is_claim_name};
use two_node_ha_repository::sender::Sender;
use two_node_ha_sample::contract::fixtures;
use two_node_ha_versioned::Versioned as _;

#[test]
fn the_manifest_keeps_its_form() {
    let (mut manifest, fixtures) = (Manifest::default(), fixtures(env!("CARGO_MANIFEST_DIR")));
    manifest.claims.push(Saved {
        claim: "shop/db".into(),
        volume: "pvc-1".into(),
        size: 9,
        needs: 8,
        files: 2,
        bytes: 7,
        frozen: true,
        template: json!({"accessModes": ["ReadWriteOnce"]}),
        description: None,
    });
    manifest
        .missing
        .insert("shop/lost".into(), "it has no data".into());
    let mut described = manifest.clone();
    described.claims[0].description = Some(0);
    fixtures.assert_current(
        Manifest::VERSION,
        "claims-described.json",
        &serde_json::to_string_pretty(&described).unwrap(),
    );
    assert_eq!(
        Manifest::from_json(fixtures.read(1, "claims.json").as_bytes()).unwrap(),
        manifest
    );
    assert_eq!(
        ["a/b.c", "a/..", "a/*", "a/b/c", "/a", "a"].map(is_claim_name),
        [true, false, false, false, false, false]
    );
}

#[test]
fn only_a_whole_backup_pushes_a_whole_one_out() {
    let all = [
        "datastore uid=burnt",
        "datastore",
        "datastore missing=1",
        "datastore",
        "claims",
        "datastore has=1",
        "datastore repaired",
    ];
    let all = (1..).zip(all).map(|(day, tags)| json!({"id": "a1", "hostname": "ha", "tags": Vec::from_iter(format!("{tags} uid=own backup=2027010{day}T000000Z").split(' '))}));
    let catalog = Catalog::parse(json!(Vec::from_iter(all)).to_string().as_bytes()).unwrap();
    let list_days = |cluster: &str, missing, keep| {
        let new = Backup {
            cluster: cluster.into(),
            uid: "own".into(),
            missing,
            ..Backup::default()
        };
        let is_own = |one: &&Backup| one.cluster == new.cluster && one.uid == new.uid;
        list_expired(catalog.backups.iter().rev().filter(is_own), &new, keep)
            .iter()
            .map(|one| &one.name[7..8])
            .collect::<String>()
    };
    assert_eq!(
        [
            list_days("ha", 0, 2),
            list_days("ha", 1, 2),
            list_days("ha", 0, 1),
        ],
        ["6532", "53", "765432"]
    );
}

#[test]
fn a_bad_line_of_the_environment_is_named_and_not_shown() {
    for bad in [
        &b"secret"[..],
        b"A=\"secret",
        b"A=$(cat /etc/token)",
        b"A=\"${B}\"",
        b"A=`b`",
        b"A=two words",
        b"A=a&b",
        b"A=~/key",
        b"export A",
        b"A\0=\0",
        "A=“a”".as_bytes(),
    ] {
        assert!(
            matches!(
                parse(&[b"# Schl\xfcssel\n", bad].concat()),
                Err(BadLine(2, _))
            ),
            "{bad:?}"
        );
    }
}

#[test]
fn the_record_of_the_sender_keeps_its_form() {
    let text = fixtures(env!("CARGO_MANIFEST_DIR")).read(1, "backup-site.json");
    let sender = Sender::from_json(text.as_bytes()).unwrap();
    assert_eq!(serde_json::to_string(&sender).unwrap(), text.trim());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_variable_is_read_however_it_is_saved(start in "\u{feff}?(# keys\r\n)?(export )?", sign in " ?= ?", quote in "['\"]?", value in "[a-z/+=ä][a-z/+=#]{0,9}", end in "([ \t]# old)? ?\r?\n?") {
        prop_assert_eq!(parse(format!("{start}KEY{sign}{quote}{value}{quote}{end}").as_bytes()), Ok(vec![("KEY".into(), value)]));
    }

    #[test]
    fn a_value_that_is_taken_is_what_bash_and_dash_make_of_it(pieces in prop::collection::vec(r#"[a:=#*~$!{}]|\\[a$"'\\ \n]|'[a$"\\ \n]{0,2}'|"([a$' #\n]|\\[a$"\\\n]){0,2}"|[ \t]#"#, 0..5)) {
        let text = format!("KEY={}\n", pieces.concat());
        for shell in ["bash", "dash"] {
            let Ok(read) = parse(text.as_bytes()) else { break };
            let said = std::process::Command::new(shell).args(["-c", &format!("{text}printf %s \"$KEY\"")]).output().unwrap();
            prop_assert_eq!(&read[0].1, &String::from_utf8(said.stdout).unwrap(), "{:?}", text);
        }
    }
}
