//! A line diff of two versions of the configuration file, with secrets redacted.
//!
//! The file may be readable only by root, so the diff shows a line in full only if it cannot contain a secret: a table
//! header, or a known public key with a simple value. Other lines are reduced to their key or hidden. The diff for unit
//! files and systemd's journal has no values and no unknown keys.

use std::time::{Duration, Instant};

use similar::{Algorithm, DiffTag, capture_diff_slices_deadline};

use crate::keys::{KEYS, Key};
use crate::readable_passwords::is_password;
use crate::source::{is_header, is_header_of_ours, key_of};

/// The audience of the diff, which determines how much is redacted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The user who has typed a command.
    Terminal,
    /// Any user who can read unit files or the journal, now or later.
    Everybody,
}

/// Maximum number of lines shown. A longer diff only means that the whole file was replaced.
const MAX_LINES: usize = 40;

/// How long the shortest diff is looked for; the boot may be waiting. After that a longer one is shown.
const PATIENCE: Duration = Duration::from_millis(200);

/// Each deleted line as `- 12 | line`, each new one as `+ 12 | line`.
pub(crate) fn lines(before: &[u8], after: &[u8], readers: Audience) -> Vec<String> {
    let (before, after) = (
        String::from_utf8_lossy(before),
        String::from_utf8_lossy(after),
    );
    let old: Vec<&str> = before.lines().collect();
    let new: Vec<&str> = after.lines().collect();
    let mut out = Vec::new();
    for change in changes(&old, &new) {
        let (sign, at, line) = match change {
            Change::Gone(at) => ('-', at, old[at]),
            Change::New(at) => ('+', at, new[at]),
        };
        out.push(format!("{sign}{:4} | {}", at + 1, shown(line, readers)));
    }
    if out.len() > MAX_LINES {
        let more = out.len() - MAX_LINES;
        out.truncate(MAX_LINES);
        out.push(format!("… and {more} more lines"));
    }
    out
}

/// The index of a line that only one of the two texts has.
enum Change {
    Gone(usize),
    New(usize),
}

fn changes(old: &[&str], new: &[&str]) -> Vec<Change> {
    let deadline = Instant::now().checked_add(PATIENCE);
    let all = capture_diff_slices_deadline(Algorithm::Myers, old, new, deadline);
    let differing = all.iter().filter(|part| part.tag() != DiffTag::Equal);
    differing
        .flat_map(|part| {
            part.old_range()
                .map(Change::Gone)
                .chain(part.new_range().map(Change::New))
        })
        .collect()
}

/// Redacts a line for the given audience.
fn shown(line: &str, readers: Audience) -> String {
    let text = line.trim();
    if text.is_empty() {
        return String::new();
    }
    if is_header(text) && (readers == Audience::Terminal || is_header_of_ours(text)) {
        return text.to_owned();
    }
    // A comment may contain an old password, and a line without a key may be part of a multi-line password.
    if text.starts_with('#') {
        return "# …".to_owned();
    }
    let value = |key: &str| text[key.len()..].trim_start().strip_prefix('=');
    match key_of(text).and_then(|key| Some((key, value(key)?))) {
        Some((key, value))
            if readers == Audience::Terminal && is_value_public(key) && is_plain(value.trim()) =>
        {
            text.to_owned()
        }
        Some((key, _)) if readers == Audience::Terminal || is_ours(key) => format!("{key} = …"),
        _ => "… (no key, not shown)".to_owned(),
    }
}

/// Whether the text is exactly one simple value: a string without escapes, a number, a boolean, or a list of these. A
/// trailing comment disqualifies it, because the comment could contain a secret.
fn is_plain(value: &str) -> bool {
    let one = |item: &str| {
        let item = item.trim();
        let quoted = item
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        match quoted {
            Some(text) => !text.contains(['"', '\\', '#']) && !text.contains(char::is_control),
            None => {
                matches!(item, "true" | "false")
                    || !item.is_empty() && item.bytes().all(|b| b.is_ascii_digit())
            }
        }
    };
    match value
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(items) => items
            .split(',')
            .all(|item| item.trim().is_empty() || one(item)),
        None => one(value),
    }
}

fn is_ours(key: &str) -> bool {
    let name = key.rsplit('.').next().unwrap_or(key);
    name == key && KEYS.iter().any(|k| k.name() == name) || crate::keys::key(key).is_some()
}

/// Whether the schema has a key of this name, and its value is safe to display in every table that has such a key.
fn is_value_public(key: &str) -> bool {
    let name = key.rsplit('.').next().unwrap_or(key);
    let mut ours = KEYS.iter().filter(|k| k.name() == name).peekable();
    // `token` is a time in `[corosync]`, and a secret among a fence device's parameters.
    !is_password(name) && ours.peek().is_some() && ours.all(Key::is_public)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_was_changed_is_shown_as_it_was_and_as_it_is_with_its_number() {
        let before = "[volume]\nbacking_file = \"/a\"\nmount_point = \"/mnt/x\"\n[drbd]\n";
        let after = "[volume]\nbacking_file = \"/a\"\nmount_pont = \"/mnt/x\"\n[drbd]\nport = 1\n";
        assert_eq!(
            lines(before.as_bytes(), after.as_bytes(), Audience::Terminal),
            [
                "-   3 | mount_point = \"/mnt/x\"",
                "+   3 | mount_pont = …",
                "+   5 | port = 1"
            ]
        );
        assert!(lines(before.as_bytes(), before.as_bytes(), Audience::Terminal).is_empty());
    }

    #[test]
    fn no_secret_is_shown_however_it_is_written() {
        let secret = "correct horse";
        for text in [
            "password = \"correct horse\"",
            "\"password\" = \"correct horse\"",
            "params = { ip = \"10.0.0.1\", password = \"correct horse\" }",
            "params.password = \"correct horse\"",
            "device = [{ agent = \"x\", params = { passwd = \"correct horse\" } }]",
            "agent = \"fence_x\" password = \"correct horse\"",
            "passwd = \"\"\"\ncorrect horse\n\"\"\"",
            "passwd = '''\ncorrect horse = x'''",
            "passwd = '''\n# correct horse'''",
            "# the BMC's is correct horse",
            "ssh_options = [\"ProxyCommand=sshpass -p 'correct horse' ssh x\"]",
            "[fencing.device.params] # correct horse",
            "[correct horse]",
            "snmp_community = \"correct horse\"",
            "token = \"correct horse\"",
            "login = \"correct horse\"",
            "port = 7788 # correct horse",
            "name = \"haone\" # correct horse",
            "shared_secret_file = \"correct horse\"",
            "port = correct horse",
        ] {
            for (a, b) in [(text, ""), ("", text)] {
                let shown = lines(a.as_bytes(), b.as_bytes(), Audience::Terminal).join("\n");
                assert!(!shown.contains(secret), "{text}: {shown}");
                assert!(!shown.is_empty());
            }
        }
    }

    #[test]
    fn no_line_can_steer_a_terminal_and_bytes_that_are_no_text_do_no_harm() {
        let text = b"name = \"\x1b[31m\"\n\xff\xfe = 1\nport = 1\r\n";
        let shown = lines(b"", text, Audience::Terminal);
        assert_eq!(
            shown,
            [
                "+   1 | name = …",
                "+   2 | … (no key, not shown)",
                "+   3 | port = 1"
            ]
        );
    }

    #[test]
    fn another_file_altogether_ends_in_a_number() {
        let before: String = (0..2000).map(|i| format!("port = {i}\n")).collect();
        let after: String = (0..2000).map(|i| format!("id = {i}\n")).collect();
        let shown = lines(before.as_bytes(), after.as_bytes(), Audience::Terminal);
        assert_eq!(shown.len(), MAX_LINES + 1);
        assert_eq!(shown[MAX_LINES], "… and 3960 more lines");
    }

    /// Applying the lines to the one text gives the other.
    #[test]
    fn the_lines_lead_from_one_text_to_the_other() {
        proptest::proptest!(|(old: Vec<bool>, new: Vec<bool>)| {
            let text = |of: &[bool]| -> Vec<&'static str> {
                of.iter().map(|b| if *b { "port = 1" } else { "id = 1" }).collect()
            };
            let (old, new) = (text(&old), text(&new));
            let mut left = Vec::new();
            let (mut gone, mut fresh) = (Vec::new(), Vec::new());
            for change in changes(&old, &new) {
                match change {
                    Change::Gone(at) => gone.push(at),
                    Change::New(at) => fresh.push(at),
                }
            }
            let mut stays = old.iter().enumerate().filter(|(i, _)| !gone.contains(i));
            for (at, line) in new.iter().enumerate() {
                if fresh.contains(&at) {
                    left.push(*line);
                } else if let Some((_, kept)) = stays.next() {
                    left.push(kept);
                    proptest::prop_assert_eq!(kept, line);
                }
            }
            proptest::prop_assert!(stays.next().is_none());
            proptest::prop_assert_eq!(left, new);
        });
    }
}
