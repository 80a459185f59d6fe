use std::os::unix::fs::MetadataExt as _;

use serde_json::json;
use two_node_ha_config::FloatingAddress;
use two_node_ha_planner::world::etcd_config;

use super::*;

#[test]
fn a_join_gets_what_the_administrator_has_set_and_nothing_of_the_old_membership() {
    let root = tempfile::tempdir().unwrap();
    let (paths, mut config) = (Paths::rooted(root.path().into()), etcd_config());
    config.nodes[0].address = [192, 0, 2, 1].into();
    config.addresses.push(FloatingAddress {
        ip: "2001:db8::100".parse().unwrap(),
        prefix: 64,
        nic: None,
    });
    let arguments = |name| config.k8s.arguments_file(name);
    for (file, text) in [
        (
            arguments("kube-apiserver"),
            "--advertise-address=\"192.0.2.1\"\n--oidc-issuer-url=https://192.0.2.10\n--profiling\n\
                 --encryption-provider-config=/etc/keys.yaml\n--audit-log-path=/var/log/audit\n",
        ),
        (
            arguments("etcd"),
            "--initial-cluster-state=new\n--name=haone\n--listen-peer-urls=https://192.0.2.1:2380\n",
        ),
        (arguments("kubelet"), "--max-pods 250\n"),
        (arguments("conf.d/policy.yaml"), "rules: []\n"),
        (
            arguments("conf.d/auth-token-webhook.conf"),
            "server: 192.0.2.1\n",
        ),
        ("/etc/keys.yaml".into(), ""),
        ("/var/log/audit".into(), ""),
        (
            config.k8s.pki_dir.join("apiserver.crt"),
            include_str!("../../../../../tests/fixtures/certificates/with-names.crt"),
        ),
    ] {
        fs::create_dir_all(paths.at(&file).parent().unwrap()).unwrap();
        fs::write(paths.at(&file), text).unwrap();
    }
    let mut wanted = json!({
        "extra-sans": ["2001:db8::100", "2001:db8::7", "k8s.example.org"],
        "extra-node-config-files": {"policy.yaml": "rules: []\n"},
        "extra-node-kube-apiserver-args": {
            "--audit-log-path": "/var/log/audit",
            "--encryption-provider-config": "/etc/keys.yaml",
            "--oidc-issuer-url": "https://192.0.2.10",
            "--profiling": "true",
        },
    });
    let read =
        |options: &JoinOptions| serde_json::from_str::<Value>(&options.settings().options).unwrap();
    let peers = JoinOptions::for_the_peer(&paths, &config).unwrap();
    assert_eq!(read(&peers), wanted);
    assert_eq!(
        peers.other_files(&paths, &config),
        [Path::new("/etc/keys.yaml")]
    );
    wanted["extra-node-kubelet-args"] = json!({"--max-pods": "250"});
    wanted["extra-sans"] = json!(["2001:db8::100", "2001:db8::7", "haone", "k8s.example.org"]);
    assert_eq!(
        read(&JoinOptions::to_join_again(&paths, &config).unwrap()),
        wanted
    );
}

#[test]
fn what_a_join_neither_carries_nor_brings_is_named() {
    let root = tempfile::tempdir().unwrap();
    let (paths, config) = (Paths::rooted(root.path().into()), etcd_config());
    let (arguments, pki) = (|name| config.k8s.arguments_file(name), &config.k8s.pki_dir);
    let server = "--advertise-address=10.0.0.1\n--oidc-issuer-url=https://10.0.0.1\n--service-account-key-file=/old\n\
                      --service-account-key-file=/etc/kubernetes/pki/serviceaccount.key\n\
                      --encryption-provider-config=/etc/kubernetes/pki/keys.yaml\n";
    for (file, text) in [
        (arguments("kube-apiserver"), server),
        (
            arguments("containerd-env"),
            "HTTPS_PROXY=hunter2\nNO_PROXY=10.0.0.1",
        ),
        (pki.join("serviceaccount.key"), ""),
        (pki.join("keys.yaml"), ""),
    ] {
        fs::create_dir_all(paths.at(&file).parent().unwrap()).unwrap();
        fs::write(paths.at(&file), text).unwrap();
    }
    let options = JoinOptions::to_join_again(&paths, &config).unwrap();
    assert_eq!(
        options.other_files(&paths, &config),
        [pki.join("keys.yaml")]
    );
    assert_eq!(
        options.uncarried,
        [
            "kube-apiserver's --oidc-issuer-url, which names a node's address",
            "kube-apiserver's --service-account-key-file, but for its last value",
            "the file /var/snap/k8s/common/args/containerd-env",
        ]
    );
}

const ARGUMENTS: &str = "/var/snap/k8s/common/args";
const BASE_FILE: &str = "/var/snap/k8s/common/lock/.containerd-base-dir";

fn create_node(files: &[(&str, &[u8])]) -> (tempfile::TempDir, Paths) {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    for (file, bytes) in files {
        let file = paths.at(&Path::new(ARGUMENTS).join(file));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, bytes).unwrap();
    }
    (root, paths)
}

#[test]
fn each_version_of_the_snap_gets_the_option_from_which_it_makes_the_same_directory_for_containerd()
{
    for (stored, version, option) in [
        ("/srv/k8s-containerd", Some("v1.32.9"), Ok(Some("/srv"))),
        ("/srv/k8s-containerd\n", Some("v1.35.1"), Ok(Some("/srv"))),
        ("/k8s-containerd", Some("v1.35.1"), Ok(Some("/"))),
        (
            "/srv/k8s-containerd",
            Some("v1.36.0"),
            Ok(Some("/srv/k8s-containerd")),
        ),
        ("/", None, Ok(None)),
        ("/srv/my-k8s-containerd", Some("v1.35.1"), Err(())),
        ("/srv/k8s-containerd", None, Err(())),
    ] {
        let (_root, paths) = create_node(&[(BASE_FILE, stored.as_bytes())]);
        for read in [JoinOptions::to_join_again, JoinOptions::for_the_peer] {
            let settings = read(&paths, &etcd_config())
                .unwrap()
                .settings()
                .adapt_to(version);
            let options = settings.map(|one| serde_json::from_str::<Value>(&one.options).unwrap());
            let found = options
                .as_ref()
                .map(|all| all["containerd-base-dir"].as_str());
            assert_eq!(found.map_err(drop), option, "{stored} {version:?}");
        }
    }
}

#[test]
fn what_a_removal_deletes_comes_back_and_a_new_machine_gets_only_the_mirrors() {
    let [main, mirror, runtime] = [
        "config.toml",
        "hosts.d/docker.io/hosts.toml",
        "conf.d/gpu.toml",
    ]
    .map(|name| format!("/srv/k8s-containerd/etc/containerd/{name}"));
    let (_root, before) = create_node(&[
        (BASE_FILE, b"/srv/k8s-containerd"),
        (&main, b"own"),
        (&mirror, b"ca = \"/etc/mirror.crt\""),
        (&runtime, b"address = '10.0.0.1:1338'"),
        ("/etc/mirror.crt", b""),
        ("containerd-env", b"HTTPS_PROXY=hunter2"),
        ("conf.d/audit/policy.yaml", b""),
        ("conf.d/carried-as-an-option", b""),
        ("kubelet", b"--v=2"),
    ]);
    let config = etcd_config();
    let list = |paths: &Paths| kept_files::list(paths, Path::new("/")).unwrap();
    let files = JoinOptions::to_join_again(&before, &config).unwrap().files;
    let settings = JoinOptions::to_join_again(&before, &config)
        .unwrap()
        .settings();
    assert_eq!(
        settings.list_files_with_addresses(&config),
        [Path::new(&runtime)]
    );
    let (_root, after) = create_node(&[]);
    files.write_missing(&after).unwrap();
    assert_eq!(
        list(&after),
        [
            &runtime,
            &main,
            &mirror,
            "conf.d/audit/policy.yaml",
            "containerd-env"
        ]
        .map(|file| Path::new(ARGUMENTS).join(file))
    );
    let mode = |file: &Path| after.at(file).metadata().unwrap().mode() & 0o777;
    let mirror = Path::new(&mirror);
    assert_eq!(
        [mode(mirror), mode(mirror.parent().unwrap())],
        [0o600, 0o700]
    );
    assert!(!files.restore_overwritten(&after).unwrap());
    fs::write(after.at(main.as_ref()), "the snap's").unwrap();
    assert!(files.restore_overwritten(&after).unwrap());
    assert_eq!(fs::read(after.at(main.as_ref())).unwrap(), b"own");

    let peers = JoinOptions::for_the_peer(&before, &config).unwrap();
    assert_eq!(
        Vec::from_iter(peers.files.iter().map(|(file, _)| file)),
        [mirror]
    );
    assert_eq!(
        peers.other_files(&before, &config),
        [Path::new("/etc/mirror.crt")]
    );
    assert_eq!(
        peers.uncarried,
        [
            format!("the file {ARGUMENTS}/containerd-env"),
            format!("the file {runtime}")
        ]
    );
    let (_root, prepared) = create_node(&[(mirror.to_str().unwrap(), b"its own")]);
    peers.files.write_missing(&prepared).unwrap();
    assert_eq!(fs::read(prepared.at(mirror)).unwrap(), b"its own");
}

#[test]
fn a_node_whose_services_would_not_start_after_the_join_is_refused() {
    let (_root, paths) = create_node(&[("kubelet", b"--v=2\n--a=1 --b=2")]);
    let why = JoinOptions::to_join_again(&paths, &etcd_config()).unwrap_err();
    assert!(why.contains("args/kubelet:2: a join cannot"), "{why}");
}

#[test]
fn files_of_any_kind_and_size_come_back_from_the_copy_of_the_arguments() {
    let (main, config) = ("/etc/containerd/config.toml", etcd_config());
    let (_root, paths) = create_node(&[
        ("kubelet", b"--v=2"),
        ("etcd-env", b"ETCD_LISTEN=10.0.0.1"),
        ("large", &vec![b'x'; 1 << 20]),
        ("plugins/program", b"\xff"),
        (main, b"own"),
    ]);
    let arguments = paths.at(ARGUMENTS.as_ref());
    let program = arguments.join("plugins/program");
    fs::set_permissions(
        &program,
        std::os::unix::fs::PermissionsExt::from_mode(0o750),
    )
    .unwrap();
    let options = JoinOptions::to_join_again(&paths, &config).unwrap();
    assert_eq!(
        options.uncarried,
        [format!("the file {ARGUMENTS}/etcd-env")]
    );
    assert!(
        options
            .files
            .iter()
            .any(|(file, _)| file == Path::new(main))
    );
    fs::rename(&arguments, paths.at("/copy".as_ref())).unwrap();
    put_files_back(&paths, &config, "/copy".as_ref()).unwrap();
    assert_eq!(
        kept_files::list(&paths, ARGUMENTS.as_ref()).unwrap(),
        ["large", "plugins/program"].map(|name| Path::new(ARGUMENTS).join(name))
    );
    assert_eq!(program.metadata().unwrap().mode() & 0o777, 0o750);
}
