//! No secret of a configuration is shown, wherever it is and whatever is wrong around it.

use two_node_ha_config::*;

const GOOD: &str = r#"[[node]]
name = "haone"
address = "10.0.0.1"
[[node]]
name = "hatwo"
address = "10.0.0.2"
[volume]
backing_file = "/opt/x"
[fencing]
mode = "constraint"
"#;

const SECRET: &str = "S3CRET";

/// Lines that a typing mistake may leave in the file, each with the secret in it.
const SLIPS: &[&str] = &[
    "password: S3CRET",
    "password S3CRET",
    "S3CRET",
    "pw = S3CRET",
    "pw = \"S3CRET\"",
    "pw = { a = \"S3CRET\" }",
    "pw = [\"x\", \"S3CRET\"]",
    "pw.a.b = \"S3CRET\"",
    "shared_secret_file = \"S3CRET\"",
    "shared_secret_file = \"/etc/../S3CRET\"",
    "shared_secret_file = S3CRET",
    "shared_secret_file = [\"S3CRET\"]",
    "port = \"S3CRET",
    "port = { password = \"S3CRET\" }",
    "port = 0 # it was S3CRET",
    "port = 7788 password = \"S3CRET\"",
    "\"port\" S3CRET",
    "[S3CRET",
    "[drbd] password = S3CRET",
    "port = 7788, S3CRET",
    "port = \"\"\"\nS3CRET\n\"",
    "pw = '''\nS3CRET\n'''",
    "port = [\n\"S3CRET\"\n]",
    "verify_alg = [ # S3CRET\n1 ]",
    "\u{201c}port\u{201d} = S3CRET",
    "\u{a0}password = S3CRET",
    "S3CRET =",
    "S3CRET==",
    "MIIES3CRET/QUJD=",
    "port = 7788 # S3CRET\nport = 7788 # S3CRET",
];

fn with(slip: &str) -> String {
    format!("{GOOD}[drbd]\n{slip}\n")
}

#[test]
fn of_a_line_that_is_not_understood_nothing_is_shown_but_its_place_and_its_key() {
    for slip in SLIPS {
        let text = with(slip);
        let found = parse_with_warnings(&text, "x.toml", Host::Any).unwrap_err();
        let shown = format!("{found}{}", serde_json::to_string(&found).unwrap());
        // A key may be shown, and the text before a `=` counts as one.
        if !matches!(*slip, "S3CRET =") {
            assert!(!shown.contains(SECRET), "{slip}:\n{shown}");
        }
        assert!(shown.contains("--> x.toml:"), "{slip}:\n{shown}");
    }
}

#[test]
fn a_value_that_may_be_a_secret_is_shown_in_no_message() {
    for (table, line) in [
        ("peer", "ssh_options = [\"-oProxyCommand=S3CRET\"]"),
        ("peer", "ssh_options = [\"A=S3CRET\", \"A=S3CRET\"]"),
        ("peer", "ssh_options = [\"S3CRET\"]"),
        ("peer", "ssh_options = \"S3CRET\""),
        ("notify", "webhook = \"chat.example.org/S3CRET\""),
        ("notify", "webhook = \"https:///S3CRET\""),
        ("notify", "webhook = \"https://chat.example.org/ S3CRET\""),
        ("notify", "command = [\"page\", \"S3CRET\"]"),
        ("notify", "command = \" \"\nwebhook = \"https://x/S3CRET\""),
        ("backup", "command = \"PASSWORD=S3CRET\\trestic\""),
        ("drbd", "shared_secret_file = \"S3CRET/\""),
        ("drbd", "shared_secret_file = \"/S3CRET/.\""),
        ("drbd", "shared_secret_file = \"/mnt/drbd0/S3CRET\""),
    ] {
        let text = format!("{GOOD}[{table}]\n{line}\n");
        let found = parse_with_warnings(&text, "x.toml", Host::Any).unwrap_err();
        let shown = format!("{found}{}", serde_json::to_string(&found).unwrap());
        assert!(!shown.contains(SECRET), "{line}:\n{shown}");
    }
}

#[test]
fn units_and_the_journal_quote_only_our_keys_from_the_file() {
    let mut slips: Vec<String> = SLIPS.iter().map(|slip| with(slip)).collect();
    for (good, bad) in [
        ("haone", "S3CRET"),
        ("10.0.0.1", "S3CRET"),
        ("/opt/x", "S3CRET"),
        ("constraint", "S3CRET"),
        ("[volume]", "[S3CRET]"),
        ("mode", "S3CRET"),
        ("[volume]", "[volume]\nresource = \"S3CRET S3CRET\""),
    ] {
        slips.push(GOOD.replace(good, bad));
    }
    for text in slips {
        let host = Host::Hostname("elsewhere");
        let found = |text: &str| ConfigFile {
            name: "x.toml".into(),
            content: FileContent::Read {
                bytes: text.as_bytes().to_vec(),
                modified: None,
            },
        };
        let neither = choose(&found(&text), || found(&text), host).unwrap_err();
        let mut said = format!(
            "{}{}{}",
            neither.public(),
            neither.broken.brief(),
            neither.accepted.unwrap()
        );
        let fallback = choose(&found(&text), || found(GOOD), Host::Hostname("haone"));
        if let Ok(ChosenConfig {
            fallback: Some(fallback),
            ..
        }) = fallback
        {
            said += &fallback.warning();
            said += &fallback.changed();
        }
        assert!(!said.contains(SECRET), "{text}:\n{said}");
        assert!(said.contains("x.toml:"), "{text}:\n{said}");
    }
}

#[test]
fn the_file_that_goes_into_a_report_has_its_settings_and_no_secret() {
    let device = "[[fencing.device]]\nnode = \"haone\"\n\
                  params = { ip = \"S3CRET\", password = \"S3CRET\" } # S3CRET\n";
    let shown = without_secrets(&format!("{GOOD}\n{device}"));
    assert!(!shown.contains(SECRET), "{shown}");
    // The file is shown line by line, so that a message about line 13 makes sense.
    assert!(shown.starts_with(GOOD), "{shown}");
    assert!(
        shown.contains("params = { ip = …, password = … } # …\n"),
        "{shown}"
    );

    for slip in SLIPS {
        // A key may always be shown, and so may the value of a key that has no secret.
        if matches!(*slip, "S3CRET =" | "port = [\n\"S3CRET\"\n]") {
            continue;
        }
        let text = with(slip);
        let shown = without_secrets(&text);
        assert!(!shown.contains(SECRET), "{slip}:\n{shown}");
        assert_eq!(shown.lines().count(), text.lines().count(), "{slip}");
    }
}
