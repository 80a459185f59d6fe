//! The key `k8s.datastore`: what follows from it, how it is added, and a file that has lost it.

use two_node_ha_config::{
    Backing, ConfigFile, Database, Distribution, FileContent, Host, PATH, add_setting, choose,
    parse,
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
            let added = add_setting(&saved(&format!("{LEAST}{rest}")), Distribution::K8S_ETCD);
            assert_eq!(added, Some(saved(&wanted)));
        }
    }
    let without_etcd = format!("{LEAST}k8s.services = [\"k8sd\", \"k8s-dqlite\"]");
    assert_eq!(add_setting(&without_etcd, Distribution::K8S_ETCD), None);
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

#[test]
fn a_file_that_has_lost_its_distribution_leaves_microk8s_in_force() {
    let file = |line: &str| ConfigFile {
        name: PATH.into(),
        content: FileContent::Read {
            bytes: format!("{LEAST}{line}").into_bytes(),
            modified: None,
        },
    };
    let accepted = || file("k8s.distribution = \"microk8s\"");
    for present in ["", "k8s.datastore = \"k8s-dqlite\""] {
        let chosen = choose(&file(present), accepted, Host::Any).unwrap();
        assert_eq!(chosen.config.k8s.distribution, Distribution::MICROK8S);
        let warning = chosen.fallback.unwrap().warning();
        assert!(
            warning.contains("add `distribution = \"microk8s\"`"),
            "{warning}"
        );
    }
}

#[test]
fn what_does_not_fit_microk8s_is_refused_at_its_line() {
    let with = |line: &str| {
        parse(
            &format!("{LEAST}[k8s]\ndistribution = \"microk8s\"\n{line}\n"),
            PATH,
            Host::Any,
        )
    };
    for (line, why) in [
        ("datastore = \"etcd\"", "`k8s.datastore` does not fit"),
        ("snap = \"k8s\"", "`k8s.snap` does not fit"),
        ("k8sd_port = 6400", "`k8s.k8sd_port` does not fit"),
        (
            "k8s_dqlite_dir = \"/srv/backend\"",
            "`k8s.k8s_dqlite_dir` does not fit",
        ),
        ("k8s_dqlite_port = 25000", "is cluster-agent's"),
        (
            "services = [\"daemon-k8s-dqlite\", \"daemon-etcd\"]",
            "`daemon-etcd` ends by itself",
        ),
    ] {
        let errors = with(line).unwrap_err().to_string();
        assert!(errors.contains(why) && errors.contains(line), "{errors}");
    }
    let k8s = with("snap = \"microk8s\"\nk8s_dqlite_port = 19002\nkubeconfig = \"/root/config\"")
        .unwrap()
        .k8s;
    assert_eq!(
        (k8s.k8s_dqlite_port, k8s.kubeconfig.to_str()),
        (19002, Some("/root/config"))
    );
}
