//! Tests of `info.yaml` and `cluster.yaml`. Go's yaml.v2 has written the fixtures, with go-dqlite's tags.
#![allow(clippy::unwrap_used)]

use std::os::unix::fs::PermissionsExt;

use two_node_ha_dqlite::{
    NodeInfo, Role, WriteError, format_cluster, format_info, parse_cluster, parse_info,
    read_cluster, read_info, write_cluster, write_info,
};

fn node(id: u64, address: &str, role: Role) -> NodeInfo {
    NodeInfo {
        id,
        address: address.to_owned(),
        role,
    }
}

#[test]
fn go_dqlites_yaml_is_read_and_written_back_byte_for_byte() {
    for (text, expected) in [
        (
            include_str!("../fixtures/info-ipv4.yaml"),
            node(3_297_041_220_608_546_238, "10.0.0.1:9000", Role::Voter),
        ),
        (
            include_str!("../fixtures/info-ipv6.yaml"),
            node(u64::MAX, "[fd00::1]:9000", Role::Spare),
        ),
    ] {
        assert_eq!(parse_info(text).unwrap(), expected);
        assert_eq!(format_info(&expected), text);
    }
    let expected = [
        node(3_297_041_220_608_546_238, "10.0.0.1:9000", Role::Voter),
        node(1, "[fd00::2]:9000", Role::StandBy),
        node(0, "10.0.0.3:9000", Role::Spare),
    ];
    let text = include_str!("../fixtures/cluster.yaml");
    assert_eq!(parse_cluster(text).unwrap(), expected);
    assert_eq!(format_cluster(&expected), text);
    let text = include_str!("../fixtures/cluster-empty.yaml");
    assert_eq!(parse_cluster(text).unwrap(), []);
    assert_eq!(format_cluster(&[]), text);
}

#[test]
fn the_order_of_older_versions_comments_and_a_persons_quotes_are_read() {
    let text = "# edited\n- Address: \"10.0.0.1:9000\" # primary\n  ID: 7\n  Role: 0\n\
                - {ID: 8, Address: 10.0.0.2:9000, Role: 2}\n";
    assert_eq!(
        parse_cluster(text).unwrap(),
        [
            node(7, "10.0.0.1:9000", Role::Voter),
            node(8, "10.0.0.2:9000", Role::Spare)
        ]
    );
}

#[test]
fn a_key_of_a_later_version_does_not_stop_a_failover() {
    let text = "ID: 7\nLabels:\n  zone: [a, b]\nAddress: 10.0.0.1:9000\nRole: 0\n";
    assert_eq!(
        parse_info(text).unwrap(),
        node(7, "10.0.0.1:9000", Role::Voter)
    );
}

#[test]
fn a_mistake_is_named_and_never_read_as_a_zero() {
    let node = |id, address, role| format!("ID: {id}\nAddress: {address}\nRole: {role}\n");
    let address = "10.0.0.1:9000";
    for (text, problem) in [
        (String::new(), "empty"),
        ("# nothing\n".into(), "empty"),
        ("- ID: 1\n".into(), "line 1"),
        ("hello\n".into(), "line 1"),
        ("Address: 10.0.0.1:9000\nRole: 0\n".into(), "`ID`"),
        ("ID: 1\nRole: 0\n".into(), "`Address`"),
        ("ID: 1\nAddress: 10.0.0.1:9000\n".into(), "`Role`"),
        (node("", address, "0"), "line "),
        (node("-1", address, "0"), "line 1"),
        (node("18446744073709551616", address, "0"), "line 1"),
        (node("1.0", address, "0"), "line 1"),
        (node("1", address, ""), "line "),
        (node("1", address, "3"), "0 is voter"),
        (node("1", "10.0.0.1", "0"), "neither host:port nor"),
        (node("1", "fd00::1:9000", "0"), "neither host:port nor"),
        (node("1", "[fd00::1]", "0"), "line 2"),
        (node("1\nID: 2", address, "0"), "line 2"),
        (node("1", address, "0\n---\nID: 2"), "documents"),
        (node("1", address, "0\0"), "control character"),
    ] {
        let error = parse_info(&text).unwrap_err().to_string();
        assert!(error.contains(problem), "{text:?}: {error}");
    }
    for text in ["", "\n", "null\n", "-\n", &node("1", address, "0")] {
        parse_cluster(text).unwrap_err();
    }
}

#[test]
fn files_are_private_and_absence_is_no_error() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(read_info(dir.path()).unwrap(), None);
    assert_eq!(read_cluster(dir.path()).unwrap(), None);
    let voter = node(7, "10.0.0.1:9000", Role::Voter);
    write_info(dir.path(), &voter).unwrap();
    write_cluster(dir.path(), std::slice::from_ref(&voter)).unwrap();
    assert_eq!(read_info(dir.path()).unwrap(), Some(voter.clone()));
    assert_eq!(read_cluster(dir.path()).unwrap(), Some(vec![voter]));
    for entry in dir.path().read_dir().unwrap() {
        let entry = entry.unwrap();
        assert_eq!(
            entry.metadata().unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert!(matches!(
            entry.file_name().to_str(),
            Some("info.yaml" | "cluster.yaml")
        ));
    }
}

#[test]
fn yaml_that_dqlite_could_not_read_is_not_written() {
    let dir = tempfile::tempdir().unwrap();
    let wrong = node(7, "10.0.0.1\nRole: 2", Role::Voter);
    let error = write_info(dir.path(), &wrong).unwrap_err();
    assert!(matches!(error, WriteError::Address(_)), "{error}");
    assert_eq!(read_info(dir.path()).unwrap(), None);
}

#[test]
fn a_file_that_makes_no_sense_is_named() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("info.yaml"), "ID: x\n").unwrap();
    let error = read_info(dir.path()).unwrap_err().to_string();
    assert!(error.contains("info.yaml"), "{error}");
    assert!(error.contains("line 1"), "{error}");
    std::fs::write(dir.path().join("info.yaml"), vec![b'a'; 100_000]).unwrap();
    assert!(read_info(dir.path()).is_err());
}

#[test]
fn a_file_that_cannot_be_read_or_written_is_named_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("info.yaml")).unwrap();
    let error = read_info(dir.path()).unwrap_err().to_string();
    assert!(error.contains("info.yaml: Is a directory"), "{error}");
    let missing = dir.path().join("missing");
    let me = node(7, "10.0.0.1:9000", Role::Voter);
    let error = write_info(&missing, &me).unwrap_err().to_string();
    assert!(error.contains("info.yaml: No such file"), "{error}");
}

proptest::proptest! {
    #[test]
    fn every_node_survives_being_written_and_read(
        id: u64,
        address in "([a-z0-9][a-z0-9.-]{0,20}|\\[fd00::[0-9a-f]{1,4}\\]):[1-9][0-9]{0,3}",
        role in 0u64..3,
    ) {
        let expected = node(id, &address, Role::from_yaml(role).unwrap());
        proptest::prop_assert_eq!(&parse_info(&format_info(&expected)).unwrap(), &expected);
        let cluster = [expected.clone(), expected];
        proptest::prop_assert_eq!(parse_cluster(&format_cluster(&cluster)).unwrap(), cluster);
    }

    #[test]
    fn no_text_makes_the_parser_panic(text in ".{0,300}") {
        let _ = parse_info(&text);
        let _ = parse_cluster(&text);
    }

    #[test]
    fn no_yaml_like_text_makes_the_parser_panic(
        text in "([-:?,\\[\\]{}#&*!|>'\"%@` \t\n0-9aID\u{e9}]|ID: |Role: |- |\n  ){0,120}"
    ) {
        let _ = parse_info(&text);
        let _ = parse_cluster(&text);
    }
}
