//! A file that a released version accepted stays valid. `released/README` describes the files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_config::*;

const SMALLEST: [(&str, &[&str]); 5] = [
    ("[[node]]", &["name = \"haone\"", "address = \"10.0.0.1\""]),
    ("[[node]]", &["name = \"hatwo\"", "address = \"10.0.0.2\""]),
    ("[volume]", &["backing_file = \"/opt/drbd0-backstore\""]),
    (
        "[[fencing.device]]",
        &[
            "node = \"haone\"",
            "agent = \"fence_ipmilan\"",
            "delay = \"5s\"",
        ],
    ),
    (
        "[[fencing.device]]",
        &["node = \"hatwo\"", "agent = \"fence_ipmilan\""],
    ),
];

/// The tables that are optional, with what their other keys need.
const OPTIONAL: [(&str, &[&str]); 2] = [
    ("[witness]", &["address = \"10.0.0.9\""]),
    (
        "[storage]",
        &[
            "backing_file = \"/opt/drbd1-backstore\"",
            "size = \"10GiB\"",
        ],
    ),
];

/// The smallest file with `path = value` in the first table that has the key.
fn with(path: &str, value: &str) -> String {
    let (table, name) = path.rsplit_once('.').unwrap();
    let headers = [format!("[{table}]"), format!("[[{table}]]")];
    let line = format!("{name} = {value}\n");
    let mut out = String::new();
    let mut done = false;
    let needed = OPTIONAL
        .into_iter()
        .filter(|(header, _)| *header == headers[0]);
    for (header, keys) in SMALLEST.into_iter().chain(needed) {
        let here = !done && headers.iter().any(|h| h == header);
        out += &format!("{header}\n");
        for key in keys {
            let given = key.split(' ').next().unwrap();
            let rival = name == "backing_device" && given == "backing_file";
            if !(here && (given == name || rival)) {
                out += &format!("{key}\n");
            }
        }
        if here {
            out += &line;
            done = true;
        }
    }
    if !done {
        out += &format!("{}\n{line}", headers[0]);
    }
    out
}

fn released(ending: &str) -> Vec<(PathBuf, String)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let mut all: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|e| e == ending))
        .map(|path| (path.clone(), std::fs::read_to_string(path).unwrap()))
        .collect();
    all.sort();
    all
}

#[test]
fn each_key_and_value_that_a_released_version_accepted_is_accepted() {
    let lists = released("values");
    assert!(lists.len() >= 2);
    let mut refused = String::new();
    for (list, text) in lists {
        // The later lists have only the new keys.
        let least = match list.file_stem().unwrap().to_str().unwrap() {
            "5f117f05" => 45,
            "395a7fc9" => 39,
            "3240fb3c" => 7,
            _ => 400,
        };
        assert!(text.lines().count() > least, "{}", list.display());
        for line in text.lines() {
            let (path, value) = line.split_once(" = ").unwrap();
            if let Err(why) = parse(&with(path, value), line, Host::Any) {
                refused += &format!("{}: {line}\n{why}\n", list.display());
            }
        }
    }
    assert!(refused.is_empty(), "{refused}");
}

#[test]
fn each_whole_file_that_a_released_version_accepted_is_accepted() {
    let files = released("toml");
    assert!(files.len() >= 8);
    for (file, text) in files {
        let name = file.file_name().unwrap().to_str().unwrap();
        if let Err(why) = parse(&text, name, Host::Any) {
            panic!("{why}");
        }
    }
}

#[test]
fn the_example_of_9ec99dc_warns_only_of_retired_keys_and_a_short_time() {
    let text = include_str!("../released/9ec99dc.toml");
    let parsed = parse_with_warnings(text, "x.toml", Host::Any).unwrap();
    let said: Vec<_> = parsed
        .warnings
        .items()
        .iter()
        .map(|d| d.key.as_deref().unwrap())
        .collect();
    let wanted = [
        "drbd.ready_timeout",
        "pacemaker.failover_start_timeout",
        "k8s.recovery_dir",
        "k8s.k8sd_path",
        "k8s.k8s_path",
        "k8s.k8sd_log_level",
        "k8s.recover_timeout",
        "peer.ready_timeout",
        "agent.keep_tarballs",
    ];
    assert_eq!(said, wanted);
    let shown = parsed.warnings.to_string();
    assert!(!shown.contains("did you mean"), "{shown}");
    // 1 min for a silent peer, 2 min for each of two databases, 1 min 30 s until they answer.
    let least = Duration::from_secs(60 + 2 * 120 + 90);
    let used = parsed.config.pacemaker.failover_start_timeout;
    assert_eq!(used, least + Duration::from_secs(1));
}

#[test]
fn a_takeover_by_k8sd_is_accepted_and_reported_as_native() {
    let text = with("k8s.recovery", "\"k8sd\"");
    let parsed = parse_with_warnings(&text, "x.toml", Host::Any).unwrap();
    let plain = parse(&with("k8s.snap", "\"k8s\""), "x.toml", Host::Any).unwrap();
    assert_eq!(parsed.config, plain);
    let said = parsed.warnings.to_string();
    assert!(
        said.contains("`recovery` has no meaning any more"),
        "{said}"
    );
    assert!(said.contains("`k8sd cluster-recover` is not run"), "{said}");
}
