//! The diagnostics of each mistake: `bad/NN-name.toml`, with `NN-name.expected` beside it.
//! `UPDATE_GOLDEN=1 cargo test -p two-node-ha-config diagnostics::` writes them again.

use std::path::{Path, PathBuf};

use two_node_ha_config::*;

fn cases() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/bad");
    let mut all: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|e| e.unwrap().path())
        .filter(|p| p.extension().is_some_and(|e| e == "toml"))
        .collect();
    all.sort();
    assert!(all.len() >= 50);
    all
}

/// Reads the file's bytes, as each program does.
fn read_case(case: &Path) -> Result<Parsed, Diagnostics> {
    let bytes = std::fs::read(case).unwrap();
    let name = case.file_name().unwrap().to_str().unwrap();
    parse_with_warnings(decode(&bytes, name)?, name, Host::Any)
}

fn diagnostics(case: &Path) -> Diagnostics {
    match read_case(case) {
        Ok(parsed) => parsed.warnings,
        Err(d) => d,
    }
}

#[test]
fn each_mistake_is_reported_with_its_position_and_remedy() {
    let update = std::env::var_os("UPDATE_GOLDEN").is_some();
    let mut wrong = Vec::new();
    for case in cases() {
        let found = diagnostics(&case);
        assert!(!found.is_empty(), "{}: nothing found", case.display());
        let expected = case.with_extension("expected");
        let have = found.to_string();
        if update {
            std::fs::write(&expected, &have).unwrap();
        }
        let want = std::fs::read_to_string(&expected).unwrap_or_default();
        if have != want {
            wrong.push(format!("{}:\n{have}", case.display()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_place_lies_in_the_file() {
    for case in cases() {
        let bytes = std::fs::read(&case).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        for d in diagnostics(&case).items() {
            let line = text.split('\n').nth(d.line - 1);
            let line = line.unwrap_or_else(|| panic!("{}: {d:?}", case.display()));
            assert!(
                d.column <= line.chars().count() + 1,
                "{}: {d:?}",
                case.display()
            );
        }
    }
}

#[test]
fn only_warnings_leave_a_configuration() {
    for case in cases() {
        let name = case.file_name().unwrap().to_str().unwrap();
        let warns = name.contains("warning");
        assert_eq!(read_case(&case).is_ok(), warns, "{name}");
    }
}

#[test]
fn no_diagnostic_shows_a_password() {
    for case in cases() {
        let shown = diagnostics(&case);
        assert!(!shown.to_string().contains("hunter2"), "{}", case.display());
        let json = serde_json::to_string(&shown).unwrap();
        assert!(!json.contains("hunter2"), "{}", case.display());
    }
}

const GOOD: &str = "\
[[node]]
name = \"haone\"
address = \"10.0.0.1\"
[[node]]
name = \"hatwo\"
hostname = \"node-b\"
address = \"10.0.0.2\"
[volume]
backing_file = \"/opt/x\"
[fencing]
mode = \"constraint\"
";

#[test]
fn a_host_that_is_neither_node_is_reported_with_a_remedy() {
    let told = |host| parse(GOOD, "x.toml", host).unwrap_err().to_string();
    assert_eq!(
        told(Host::Hostname("haone.example.com")),
        "error: this host is called `haone.example.com`, which is neither of the two nodes
 --> x.toml:2:8
  |
2 | name = \"haone\"
  |        ^^^^^^^
  = help: if this host is `haone`, write hostname = \"haone.example.com\" in its [[node]]
"
    );
    assert!(told(Host::Hostname("elsewhere")).contains("the nodes are `haone` and `hatwo`"));
    assert!(told(Host::Node("node-b")).contains("there is no node `node-b`"));
}

#[test]
fn bytes_that_are_not_utf_8_are_reported_with_their_place() {
    let bytes = b"[cluster]\nname = \"h\xff\"\n";
    let d = decode(bytes, "x.toml").unwrap_err();
    assert_eq!((d.items()[0].line, d.items()[0].column), (2, 10));
    assert!(d.to_string().contains("save the file as UTF-8"));
    assert_eq!(decode(b"a = 1", "x.toml"), Ok("a = 1"));
}

#[test]
fn the_json_has_all_but_the_source_line() {
    let d = parse("[volume]\nsise = 1\n", "x.toml", Host::Any).unwrap_err();
    let json: serde_json::Value =
        serde_json::from_str(&serde_json::to_string(&d).unwrap()).unwrap();
    assert_eq!(json["file"], "x.toml");
    let unknown = json["diagnostics"]
        .as_array()
        .unwrap()
        .iter()
        .find(|d| d["key"] == "volume.sise")
        .unwrap();
    assert_eq!(unknown["severity"], "error");
    assert_eq!(unknown["line"], 2);
    assert_eq!(unknown["column"], 1);
    assert_eq!(unknown["width"], 4);
    assert_eq!(unknown["help"], "did you mean `size`?");
    assert!(unknown.get("source").is_none());
}

#[test]
fn a_mark_at_the_beginning_and_ends_of_line_as_on_windows_are_no_mistake() {
    let text = format!("\u{feff}{}", GOOD.replace('\n', "\r\n"));
    let text = decode(text.as_bytes(), "x.toml").unwrap();
    assert!(parse(text, "x.toml", Host::Any).is_ok());
}

#[test]
fn a_password_in_a_file_that_others_may_read_is_reported_with_its_place_and_not_shown() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("x.toml");
    let told = |params: &str, mode| {
        std::fs::write(
            &file,
            format!("{GOOD}[[fencing.device]]\nparams = {{ ip = \"x\", {params} }}\n"),
        )
        .unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
        readable_passwords(&file, "x.toml").map(|d| d.to_string())
    };
    for param in ["password", "passwd", "snmp_priv_passwd"] {
        let params = format!("{param} = \"hunter2\"");
        for mode in [0o644, 0o640, 0o604] {
            let told = told(&params, mode).unwrap();
            assert!(told.contains("chmod 600 x.toml"), "{told}");
            assert!(told.contains("x.toml:13:"), "{told}");
            assert!(!told.contains("hunter2"), "{told}");
        }
        assert_eq!(told(&params, 0o600), None);
    }
    for harmless in ["password_script = \"/x\"", "password = \"change me\""] {
        assert_eq!(told(harmless, 0o644), None);
    }
}
