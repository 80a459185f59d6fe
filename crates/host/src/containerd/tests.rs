use std::fs;
use std::sync::Arc;

use proptest::prelude::*;
use serde_json::{Value, json};
use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::Distribution;
use two_node_ha_planner::images::Blob;
use two_node_ha_planner::keepers::images::INCOMING;
use two_node_ha_planner::world;

use super::import::Archive;
use super::*;

fn digest(digit: char) -> Digest {
    format!("sha256:{}", String::from_iter([digit; 64]))
        .try_into()
        .unwrap()
}

/// A line as ctr 1.7 prints it.
fn line(name: &str, digit: char, labels: &str) -> String {
    format!(
        "{name} application/vnd.oci.image.index.v1+json {} 2.1 MiB linux/386,linux/amd64 {labels} \n",
        digest(digit)
    )
}

fn write(paths: &Paths, file: &str, text: &str) {
    let file = paths.at(Path::new(file));
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

fn with_containerd(runner: &Scripted, test: impl FnOnce(&Containerd<'_>)) {
    let root = tempfile::tempdir().unwrap();
    test(&Containerd::find(runner, &world::config(), &Paths::rooted(root.path().into())).unwrap());
}

/// The words after the namespace of each call.
fn list_commands(runner: &Scripted) -> Vec<String> {
    let calls = runner.calls().into_iter().map(|call| call.to_string());
    calls
        .filter_map(|call| Some(call.split_once(" k8s.io ")?.1.to_owned()))
        .collect()
}

#[test]
fn microk8s_has_its_own_paths() {
    let (root, runner, mut config) = (
        tempfile::tempdir().unwrap(),
        Scripted::new(),
        world::config(),
    );
    let paths = Paths::rooted(root.path().into());
    (config.k8s.distribution, config.k8s.snap) = (Distribution::MICROK8S, "microk8s".into());
    let arguments = "--config ${SNAP_DATA}/args/containerd.toml\n--root ${SNAP_COMMON}/var/lib/containerd\n--address ${SNAP_COMMON}/run/containerd.sock\n";
    write(
        &paths,
        "/var/snap/microk8s/current/args/containerd",
        arguments,
    );
    let containerd = Containerd::find(&runner, &config, &paths).unwrap();
    assert_eq!(
        containerd
            .call()
            .to_string()
            .replace(root.path().to_str().unwrap(), ""),
        "/snap/microk8s/current/bin/ctr --address /var/snap/microk8s/common/run/containerd.sock --namespace k8s.io"
    );
    assert!(
        containerd
            .root()
            .ends_with("var/snap/microk8s/common/var/lib/containerd")
    );
    assert!(
        containerd
            .settings
            .ends_with("var/snap/microk8s/current/args/containerd.toml")
    );
}

/// From the dump of containerd 1.7, with a second runtime.
const FIRST_DUMP: &str = r#"version = 2
[plugins]
  [plugins."io.containerd.grpc.v1.cri"]
    sandbox_image = "mirror:5000/pause:2"
    [plugins."io.containerd.grpc.v1.cri".containerd]
      snapshotter = "overlayfs"
        [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.kata-fc]
          snapshotter = "devmapper"
    [plugins."io.containerd.grpc.v1.cri".registry]
      config_path = "/etc/hosts.d"
"#;

const SECOND_DUMP: &str = "version = 3
[plugins]
  [plugins.'io.containerd.cri.v1.images']
    snapshotter = 'overlayfs'
    [plugins.'io.containerd.cri.v1.images'.pinned_images]
      sandbox = 'mirror:5000/pause:2'
    [plugins.'io.containerd.cri.v1.images'.registry]
      config_path = '/etc/hosts.d:/etc/docker/certs.d'
  [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.kata-fc]
    snapshotter = 'devmapper'
";

#[test]
fn the_settings_are_those_that_containerd_prints_and_not_those_of_a_second_runtime() {
    let expected = Settings {
        sandbox: "mirror:5000/pause:2".to_owned().try_into().ok(),
        snapshotter: Some("overlayfs".into()),
        hosts: Some("/etc/hosts.d".into()),
    };
    for (code, dump, is_read) in [
        (0, FIRST_DUMP, true),
        (0, SECOND_DUMP, true),
        (0, "no such command", false),
        (1, "", false),
    ] {
        let runner = Scripted::new().answer("", code, dump);
        with_containerd(&runner, |containerd| {
            assert_eq!(
                containerd.read_settings().ok().as_ref(),
                is_read.then_some(&expected)
            );
        });
        assert!(runner.calls()[0].ends_with("/etc/containerd/config.toml config dump"));
    }
}

#[test]
fn a_layer_that_was_never_downloaded_is_named_with_the_pull_that_fetches_it() {
    let root = tempfile::tempdir().unwrap();
    let (paths, config) = (Paths::rooted(root.path().into()), world::config());
    let bin = format!("{}/snap/k8s/current/bin", root.path().display());
    let listed = line("localhost:5000/db:1", 'a', "-");
    let runner = Scripted::new()
        .answer(&format!("{bin}/containerd"), 0, FIRST_DUMP)
        .answer(&format!("{bin}/ctr"), 0, listed);
    let blob = |digit| json!({"digest": digest(digit), "size": 1});
    let manifest = json!({"config": blob('b'), "layers": [blob('c')]});
    let blobs = "/var/lib/containerd/io.containerd.content.v1.content/blobs";
    write(
        &paths,
        &format!("{blobs}/{}", digest('a').path()),
        &manifest.to_string(),
    );
    let containerd = Containerd::find(&runner, &config, &paths).unwrap();
    assert!(
        containerd.list().unwrap()["localhost:5000/db:1"]
            .arrived
            .is_some()
    );
    let said = containerd
        .open_blobs(&digest('a'), &[digest('c')])
        .unwrap_err()
        .to_string();
    let pull = format!(
        "--hosts-dir /etc/hosts.d localhost:5000/db@{}`",
        digest('a')
    );
    assert!(
        said.contains("another image has unpacked") && said.ends_with(&pull),
        "{said}"
    );
}

#[test]
fn only_our_own_pins_are_removed() {
    let pinned = "io.cri-containerd.image=managed,io.cri-containerd.pinned=pinned";
    let table = [
        "REF TYPE DIGEST SIZE PLATFORMS LABELS\n".into(),
        line("loose", 'a', "-"),
        line("pause", 'b', pinned),
        line("shop", 'c', &format!("{pinned},two-node-ha/pinned=true")),
    ];
    let runner = Scripted::new().answer("", 0, table.concat());
    with_containerd(&runner, |containerd| {
        let pins = Vec::from_iter(containerd.list().unwrap().into_values().map(|one| one.pin));
        assert_eq!(pins, [Pin::Absent, Pin::Foreign, Pin::Ours]);
        containerd.unpin_all().unwrap();
    });
    assert_eq!(
        list_commands(&runner)[2..],
        ["images label -- shop io.cri-containerd.pinned= two-node-ha/pinned="]
    );
}

#[test]
fn a_clean_up_removes_an_images_id_only_with_its_last_name() {
    for (name, removed) in [
        ('a', INCOMING.to_owned()),
        ('b', format!("sha256:1 {INCOMING}")),
    ] {
        let table = [
            line(INCOMING, 'a', "-"),
            line("sha256:1", 'a', "-"),
            line("sha256:2", 'b', "-"),
            line("shop", name, "-"),
        ];
        let runner = Scripted::new().answer("", 0, table.concat());
        with_containerd(&runner, |containerd| {
            containerd.clean_up(&digest('a'), &["-7"]).unwrap()
        });
        assert_eq!(
            list_commands(&runner)[1..],
            [
                "leases delete --sync -- -7".into(),
                format!("images delete --sync -- {removed}")
            ]
        );
    }
}

#[test]
fn only_ctr_2_is_told_to_work_by_itself_and_a_sandboxs_lease_is_not_listed() {
    for (version, is_told) in [("v1.6.39", false), ("1.7.24~ds1", false), ("v2.1.5", true)] {
        let runner = Scripted::new().answer(
            "",
            0,
            format!("ctr github.com/containerd/containerd {version}\n"),
        );
        with_containerd(&runner, |containerd| {
            assert_eq!(
                containerd.choose_local().unwrap().len(),
                usize::from(is_told)
            )
        });
    }
    let leases = "ID CREATED AT LABELS\n417-a 2027-01-05T06:00:00Z containerd.io/gc.expire=2027-01-06T06:00:00Z\n5e5e 2027-01-05T06:00:00Z -\n";
    with_containerd(&Scripted::new().answer("", 0, leases), |containerd| {
        assert_eq!(
            containerd.list_leases().unwrap(),
            ["417-a".to_owned()].into()
        );
    });
}

#[test]
fn an_index_is_described_by_this_machines_manifest_and_no_other_blob_is_opened() {
    let (own, other) = if cfg!(target_arch = "x86_64") {
        ("amd64", "arm64")
    } else {
        ("arm64", "amd64")
    };
    let runner = Scripted::new().answer("", 0, format!("{}\n", digest('e')));
    with_containerd(&runner, |containerd| {
        let store = |digit, content: Value| {
            let file = format!(
                "/var/lib/containerd/io.containerd.content.v1.content/blobs/{}",
                digest(digit).path()
            );
            write(containerd.paths, &file, &content.to_string());
        };
        let blob = |digit| json!({"digest": digest(digit), "size": 1});
        let entry = |digit, architecture: &str| json!({"digest": digest(digit), "size": 1, "platform": {"os": "linux", "architecture": architecture}});
        store(
            'a',
            json!({"manifests": [entry('b', other), entry('9', own), entry('c', own)]}),
        );
        store('b', json!({"config": blob('f')}));
        store(
            'c',
            json!({"config": blob('d'), "layers": [blob('e'), blob('8'), blob('8')]}),
        );
        for digit in ['d', 'e', 'f'] {
            store(digit, json!(1));
        }
        let image = containerd.describe(&digest('a')).unwrap();
        assert_eq!(image.platform, Some(format!("linux/{own}")));
        assert_eq!(
            image.target.media_type,
            "application/vnd.oci.image.index.v1+json"
        );
        let lacking = containerd
            .list_lacking(&image)
            .unwrap()
            .into_iter()
            .map(|blob| blob.digest);
        assert_eq!(Vec::from_iter(lacking), ['a', 'c', 'd', '8'].map(digest));
        let open = |digits: &[char]| {
            containerd.open_blobs(
                &digest('a'),
                &Vec::from_iter(digits.iter().copied().map(digest)),
            )
        };
        assert_eq!(open(&['a', 'c', 'd', 'e']).unwrap().len(), 4);
        assert!(matches!(open(&['f']), Err(Error::Unrelated(_))));
        assert!(matches!(open(&['d', 'd']), Err(Error::Unrelated(_))));
        store('7', json!({"manifests": [blob('7')]}));
        assert!(matches!(
            containerd.describe(&digest('7')),
            Err(Error::Incomplete(_))
        ));
    });
}

#[test]
fn the_archive_has_the_blobs_and_one_name_and_does_not_end_if_a_blob_is_short() {
    let blob = |digit, size| Blob {
        media_type: "a".into(),
        digest: digest(digit),
        size,
    };
    let archive = Archive {
        target: blob('a', 3),
        blobs: vec![blob('a', 3), blob('b', 512)],
        progress: Arc::default(),
    };
    let (sent, mut written) = ([&b"abc"[..], &[7; 512]].concat(), Vec::new());
    archive.write(&mut &sent[..], &mut written).unwrap();
    let mut read = tar::Archive::new(&written[..]);
    let files = Vec::from_iter(read.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        (
            entry.path().unwrap().display().to_string(),
            std::io::read_to_string(&mut entry).unwrap(),
        )
    }));
    assert_eq!(
        files[0],
        (format!("blobs/{}", digest('a').path()), "abc".into())
    );
    assert_eq!(
        (files[1].1.len(), &*files[2].0, &*files[3].0),
        (512, "oci-layout", "index.json")
    );
    assert!(files[3].1.contains(INCOMING));
    written.clear();
    assert!(archive.write(&mut &sent[..100], &mut written).is_err());
    assert!(!String::from_utf8_lossy(&written).contains("index.json"));
}

proptest! {
    #[test]
    fn no_text_makes_a_reader_panic(text in "(sha256:|[ ,=<%:.0-9aGié\\n]){0,30}") {
        prop_assert!(read_list(&text).is_empty());
    }
}

#[test]
fn a_clean_up_removes_the_part_of_a_blob_whose_name_a_power_cut_has_taken() {
    with_containerd(&Scripted::new().answer("", 0, ""), |containerd| {
        let ingests = containerd
            .root()
            .join("io.containerd.content.v1.content/ingest");
        for (directory, name, age) in [
            ("cut", "", 60),
            ("named", "k8s.io/1/layer", 60),
            ("new", "", 0),
        ] {
            let directory = ingests.join(directory);
            std::fs::create_dir_all(&directory).unwrap();
            std::fs::write(directory.join("ref"), name).unwrap();
            let changed = std::time::SystemTime::now() - Duration::from_secs(age);
            std::fs::File::open(directory)
                .unwrap()
                .set_modified(changed)
                .unwrap();
        }
        let image = format!("sha256:{}", "a".repeat(64)).try_into().unwrap();
        containerd.clean_up(&image, &[]).unwrap();
        assert_eq!(
            list_files(&ingests),
            ["named", "new"].map(|name| ingests.join(name))
        );
    });
}
