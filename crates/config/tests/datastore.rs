//! The key `k8s.datastore`: what follows from it, how it is added, and a file that has lost it.

use two_node_ha_config::{
    Backing, ConfigFile, Database, FileContent, Host, PATH, add_datastore, choose, parse,
};

const LEAST: &str = r#"node = [{ name = "haone", address = "192.0.2.1" }, { name = "hatwo", address = "192.0.2.2" }]
volume.backing_file = "/opt/drbd0-backstore"
fencing.mode = "constraint"
"#;

#[test]
fn the_key_is_added_however_the_file_was_saved_and_no_other_line_changes() {
    for (rest, wanted) in [
        ("", "*\n[k8s]\n+"),
        ("# last", "*# last\n\n[k8s]\n+"),
        ("[k8s]", "*[k8s]\n+"),
        (
            "[ k8s ] # ours\nsnap = \"k8s\"\n[peer]\n",
            "*[ k8s ] # ours\n+snap = \"k8s\"\n[peer]\n",
        ),
        ("k8s.snap = \"k8s\"\n", "k8s.+*k8s.snap = \"k8s\"\n"),
    ] {
        let wanted = wanted
            .replace('*', LEAST)
            .replace('+', "datastore = \"etcd\"\n");
        for (mark, end) in [("", "\n"), ("\u{feff}", "\r\n")] {
            let saved = |text: &str| format!("{mark}{}", text.replace('\n', end));
            let added = add_datastore(&saved(&format!("{LEAST}{rest}")), Database::Etcd);
            assert_eq!(added, Some(saved(&wanted)));
        }
    }
    let without_etcd = format!("{LEAST}k8s.services = [\"k8sd\", \"k8s-dqlite\"]");
    assert_eq!(add_datastore(&without_etcd, Database::Etcd), None);
}

#[test]
fn etcd_gets_a_larger_volume_unless_the_file_names_a_size() {
    for (line, wanted) in [("", 4 << 30), ("volume.size = \"1GiB\"", 1 << 30)] {
        let text = format!("{LEAST}k8s.datastore = \"etcd\"\n{line}");
        let backing = parse(&text, PATH, Host::Any).unwrap().volume.backing;
        assert!(
            matches!(backing, Backing::File { size, .. } if size == wanted),
            "{backing:?}"
        );
    }
}

#[test]
fn a_file_that_has_lost_the_key_leaves_the_accepted_datastore_in_force() {
    let file = |line: &str| ConfigFile {
        name: PATH.into(),
        content: FileContent::Read {
            bytes: format!("{LEAST}{line}").into_bytes(),
            modified: None,
        },
    };
    let (etcd, dqlite) = ("k8s.datastore = \"etcd\"", "k8s.datastore = \"k8s-dqlite\"");
    let chosen = choose(&file(""), || file(etcd), Host::Any).unwrap();
    assert_eq!(chosen.config.k8s.datastore(), Database::Etcd);
    assert!(
        chosen
            .fallback
            .unwrap()
            .warning()
            .contains("add `datastore = \"etcd\"`")
    );
    for (present, accepted) in [(etcd, ""), (dqlite, etcd), ("", dqlite)] {
        let chosen = choose(&file(present), || file(accepted), Host::Any).unwrap();
        assert_eq!(chosen.fallback, None, "{present}");
    }
}
