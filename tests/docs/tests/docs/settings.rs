//! Each line of configuration in the manual and the changelog, given to the parser of `check`. Most stand alone in a sentence,
//! so they are put into a configuration in which their key has a meaning.

use std::fs;

use two_node_ha_config::{Host, KEYS, TABLES, parse};
use two_node_ha_docs::{displays, fenced, plain, read, repository};

/// A blank line ends a table.
const NODES: &str = r#"[[node]]
name = "haone"
address = "192.0.2.1"

[[node]]
name = "hatwo"
address = "192.0.2.2"

[volume]
backing_file = "/opt/drbd0-backstore""#;

const DEVICES: &str = r#"[[fencing.device]]
node = "haone"
agent = "fence_ipmilan"

[[fencing.device]]
node = "hatwo"
agent = "fence_ipmilan""#;

/// The tables that are optional, each with the keys that it requires.
const OPTIONAL: &str = r#"[witness]
address = "192.0.2.9"

[[address]]
ip = "192.0.2.100/24"

[backup]
repository = "/srv/restic"
password_file = "/etc/two-node-ha.restic"

[storage]
backing_file = "/opt/drbd1-backstore"
size = "2GiB""#;

/// Parameters of fence agents, which the manual shows without the `params` around them.
const PARAMETERS: [&str; 2] = ["systems_uri", "pcmk_reboot_timeout"];

fn list_pages() -> Vec<String> {
    let mut pages = Vec::new();
    for directory in [".", "docs", "docs/guides", "man"] {
        for entry in fs::read_dir(repository().join(directory)).unwrap() {
            let path = entry.unwrap().path();
            if path.is_file() && (directory == "man" || path.extension() == Some("md".as_ref())) {
                let name = path.file_name().unwrap().to_string_lossy();
                pages.push(format!("{directory}/{name}"));
            }
        }
    }
    pages
}

/// The table that a line such as `[[node]]` opens.
fn read_header(line: &str) -> Option<&str> {
    let name = line.split('#').next()?.trim().strip_prefix('[')?;
    Some(name.strip_suffix(']')?.trim_matches(['[', ']']))
}

/// The words of a line of mdoc, without its macros and the punctuation at its end.
fn strip_macros(line: &str) -> String {
    let words = line.trim_start_matches('.').split(' ');
    let macros = ["Dl", "It", "Li", "No", "Pq", "Ql", "Va"];
    let words: Vec<_> = words.filter(|word| !macros.contains(word)).collect();
    plain(words.join(" ").trim_end_matches([' ', '.', ',', ':', ';']))
}

/// Each `NAME = VALUE` in the sentences of a page. Below a table's heading, the name gets that table.
fn find_settings(page: &str, text: &str) -> Vec<(String, String)> {
    let mut quoted: Vec<(Option<&str>, String)> = Vec::new();
    let mut table = None;
    for line in text.lines() {
        if !page.starts_with("man/") {
            let spans = line.split('`').skip(1).step_by(2);
            quoted.extend(spans.map(|span| (None, span.to_owned())));
        } else if line.starts_with(".Ss ") || line.starts_with(".Sh ") {
            table = read_header(&line[4..]);
        } else if line.starts_with('.') {
            let own = table.filter(|_| line.starts_with(".Dl "));
            quoted.push((own, strip_macros(line)));
        }
    }
    let is_of_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "._".contains(c);
    let settings = quoted.iter().filter_map(|(table, words)| {
        let (name, value) = words.split_once(" = ")?;
        let path = table.map_or_else(|| name.to_owned(), |table| format!("{table}.{name}"));
        name.chars().all(is_of_name).then(|| (path, value.into()))
    });
    settings.collect()
}

/// Sets a key in the first table of that name.
fn set(config: &str, table: &str, name: &str, value: &str) -> String {
    let mut tables: Vec<String> = config.split("\n\n").map(String::from).collect();
    let is_wanted = |text: &&mut String| text.lines().next().and_then(read_header) == Some(table);
    let line = format!("{name} = {value}");
    match tables.iter_mut().find(is_wanted) {
        Some(text) => {
            let old = format!("{name} = ");
            let kept = text.lines().filter(|line| !line.starts_with(&old));
            *text = kept.chain([&*line]).collect::<Vec<_>>().join("\n");
        }
        None => tables.push(format!("[{table}]\n{line}")),
    }
    tables.join("\n\n")
}

/// Some keys exclude others, and some need others.
fn list_configurations() -> impl Iterator<Item = String> {
    let usual = format!("{NODES}\n\n{DEVICES}");
    let on_device = usual.replace("backing_file = \"/opt/", "backing_device = \"/dev/");
    let with_cable = usual.replace(".2.2\"", ".2.2\"\ncable_address = \"203.0.113.2\"");
    let with_all = format!("{NODES}\n\n{OPTIONAL}");
    [usual, on_device, with_cable, with_all].into_iter()
}

/// The errors of the first text, unless one of the texts is valid.
fn refuse(texts: impl Iterator<Item = String>) -> Option<String> {
    let errors: Option<Vec<_>> = texts
        .map(|text| parse(&text, "the manual", Host::Any).err())
        .collect();
    Some(
        errors?
            .first()
            .map_or_else(|| "no such key".into(), ToString::to_string),
    )
}

fn refuse_setting(name: &str, value: &str) -> Option<String> {
    if PARAMETERS.contains(&name) {
        return refuse_setting("params", &format!("{{ {name} = {value} }}"));
    }
    let keys = KEYS
        .iter()
        .filter(|key| [key.path, key.name()].contains(&name));
    refuse(keys.flat_map(|key| {
        list_configurations().map(|config| set(&config, key.table(), key.name(), value))
    }))
}

#[test]
fn each_setting_in_a_sentence_or_in_the_list_of_keys_is_accepted() {
    let (mut count, mut refused) = (0, Vec::new());
    for page in list_pages() {
        for (name, value) in find_settings(&page, &read(&page)) {
            count += 1;
            let why = refuse_setting(&name, &value);
            refused.extend(why.map(|why| format!("{page}: {name} = {value}\n{why}")));
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
    assert!(count > KEYS.len(), "only {count} settings were found");
}

#[test]
fn each_block_of_tables_is_accepted() {
    let (mut count, mut refused) = (0, Vec::new());
    let is_ours = |name: &str| TABLES.iter().any(|table| table.name == name);
    for page in list_pages() {
        let text = read(&page).replace(".Bd -unfilled", ".Bd -literal");
        for block in fenced(&text, "toml").into_iter().chain(displays(&text)) {
            if block.lines().filter_map(read_header).any(is_ours) {
                count += 1;
                let added = list_configurations().map(|config| format!("{config}\n{block}"));
                let why = refuse(added.chain([block.clone()]));
                refused.extend(why.map(|why| format!("{page}:\n{block}{why}")));
            }
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
    assert!(count > 15, "only {count} blocks were found");
}

#[test]
fn a_wrong_setting_is_found_in_each_notation_and_refused() {
    for (page, text) in [
        ("CHANGELOG.md", "Set `agent.move_after = 5` on both."),
        ("README.md", "Set `agent.move_later = 0`."),
        ("man/a.8", ".Va agent.move_after No = 5 ."),
        ("man/a.8", ".Pq Va fencing.mode No = \\(dqoff\\(dq"),
        ("man/a.8", ".Ql append_only = yes ,"),
        ("man/a.5", ".Ss [drbd]\n.Dl keep = 7"),
    ] {
        let found = find_settings(page, text);
        assert_eq!(found.len(), 1, "{text}");
        assert!(refuse_setting(&found[0].0, &found[0].1).is_some(), "{text}");
    }
}
