//! The keys in two-node-ha.toml(5) are written from the table of keys.
//! `UPDATE_GOLDEN=1 cargo test -p two-node-ha-config manual::` writes them again.

use two_node_ha_config::*;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../man/two-node-ha.toml.5");

/// The comment lines around the keys.
const BEGIN: &str = "\
.\\\" Written from crates/config/src/keys; do not edit. To write it again:
.\\\" UPDATE_GOLDEN=1 cargo test -p two-node-ha-config manual::
";
const END: &str = ".\\\" End of what is written from crates/config/src/keys.\n";

/// The longest line of text.
const WIDTH: usize = 110;

/// Punctuation that stands behind a word, and is an argument of its own behind a macro.
const PUNCTUATION: [char; 4] = ['.', ',', ';', ':'];

/// Special characters of mdoc in an argument of a macro.
fn escaped(text: &str) -> String {
    text.replace('"', "\\(dq")
        .replace("--", "\\-\\-")
        .replace('…', "\\[u2026]")
}

/// The macro for a word, with its argument.
fn marked(word: &str) -> Option<String> {
    if key(word).is_some() {
        return Some(format!(".Va {word}"));
    }
    let (name, section) = word.strip_suffix(')')?.split_once('(')?;
    (!name.is_empty() && section.len() == 1).then(|| format!(".Xr {name} {section}"))
}

/// Lines of mdoc.
#[derive(Default)]
struct Lines {
    done: String,
    /// The line of text that is being filled.
    open: String,
}

impl Lines {
    fn end(&mut self) {
        if !self.open.is_empty() {
            self.done += &std::mem::take(&mut self.open);
            self.done.push('\n');
        }
    }

    fn word(&mut self, word: &str) {
        if self.open.len() + 1 + word.len() > WIDTH {
            self.end();
        }
        if !self.open.is_empty() {
            self.open.push(' ');
        }
        self.open += word;
        // mdoc wants each sentence to begin a line.
        if word.ends_with('.') {
            self.end();
        }
    }

    fn macro_line(&mut self, line: &str, punctuation: &str) {
        self.end();
        self.done += line;
        for mark in punctuation.chars() {
            self.done.push(' ');
            self.done.push(mark);
        }
        self.done.push('\n');
    }
}

/// A paragraph of the table. Keys, manual pages and text in backticks get their macros.
fn paragraph(text: &str) -> String {
    let mut lines = Lines::default();
    let mut parts = text.split('`');
    let mut plain = parts.next().unwrap();
    loop {
        for word in plain.split_whitespace() {
            let bare = word.trim_end_matches(PUNCTUATION);
            match marked(bare) {
                Some(line) => lines.macro_line(&line, &word[bare.len()..]),
                None => lines.word(word),
            }
        }
        let Some(typed) = parts.next() else { break };
        let rest = parts.next().unwrap();
        plain = rest.trim_start_matches(PUNCTUATION);
        assert!(
            plain.is_empty() || plain.starts_with(' '),
            "`{typed}`{rest}"
        );
        let punctuation = &rest[..rest.len() - plain.len()];
        lines.macro_line(&format!(".Ql {}", escaped(typed)), punctuation);
    }
    lines.end();
    lines.done
}

fn kind(kind: Kind) -> String {
    match kind {
        Kind::Text => "String.".to_owned(),
        Kind::Choice(choices) => {
            let quoted: Vec<_> = choices.iter().map(|c| format!("\"{c}\"")).collect();
            format!("One of {}.", quoted.join(", "))
        }
        Kind::Duration => "Duration.".to_owned(),
        Kind::Size => "Size.".to_owned(),
        Kind::Path => "Absolute path.".to_owned(),
        Kind::Address => "IP address.".to_owned(),
        Kind::Addresses => "Array of IP addresses.".to_owned(),
        Kind::Texts => "Array of strings.".to_owned(),
        Kind::Integer(from, to) => format!("Whole number, {from} to {to}."),
        Kind::Boolean => "Boolean.".to_owned(),
        Kind::Params => "Table.".to_owned(),
    }
}

fn item(key: &Key) -> String {
    let default = match (key.default, key.derived) {
        _ if key.required => "Required, for example:\n".to_owned(),
        (Some(_), _) => "Default:\n".to_owned(),
        (None, Some(derived)) => format!("Default: {derived}.\nExample:\n"),
        (None, None) => "No default.\nExample:\n".to_owned(),
    };
    let mut out = format!(".It Va {}\n{}\n{default}", key.path, kind(key.kind));
    out += &format!(".Dl {} = {}\n", key.name(), escaped(key.example));
    let join = if key.more.contains("\n\n") {
        "\n\n"
    } else {
        " "
    };
    let text = [key.doc, key.more].join(join);
    let paragraphs: Vec<_> = text.split("\n\n").map(paragraph).collect();
    out += &paragraphs.join(".Pp\n");
    if let Some(script) = key.script {
        out += &format!("Replaces\n.Ql {} .\n", escaped(script));
    }
    out
}

fn keys() -> String {
    let mut out = String::new();
    for table in TABLES {
        let name = table.name;
        out += &match table.array {
            true => format!(".Ss [[{name}]]\n"),
            false => format!(".Ss [{name}]\n"),
        };
        out += &paragraph(table.doc);
        out += ".Bl -tag -width Ds\n";
        for key in KEYS.iter().filter(|key| key.table() == name) {
            out += &item(key);
        }
        out += ".El\n";
    }
    out
}

#[test]
fn the_manual_says_of_each_key_what_the_table_of_keys_says() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (have, after) = rest.split_once(END).unwrap();
    let want = keys();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(PAGE, format!("{before}{BEGIN}{want}{END}{after}")).unwrap();
    } else if have != want {
        let differs = have.lines().zip(want.lines()).find(|(a, b)| a != b);
        panic!("man/two-node-ha.toml.5 differs from the table of keys: {differs:?}");
    }
}

#[test]
fn keys_manual_pages_and_typed_text_get_their_macros() {
    let text = "Run `two-node-ha check --json`, see drbd.port and drbd.conf(5). `[]` is \"none\".";
    let lines = [
        "Run",
        ".Ql two-node-ha check \\-\\-json ,",
        "see",
        ".Va drbd.port",
        "and",
        ".Xr drbd.conf 5 .",
        ".Ql []",
        "is \"none\".",
    ];
    assert_eq!(paragraph(text), lines.join("\n") + "\n");
}
