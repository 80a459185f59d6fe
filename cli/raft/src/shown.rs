//! Escapes untrusted text from a state directory or an archive before it is printed.
//!
//! The names of files, databases and members may contain anything. A terminal would execute escape sequences in them,
//! and a line break would forge a line of the output.

use std::fmt::Display;
use std::path::Path;

use two_node_ha_site::output::is_strange;

fn escaped(text: &str, keep: impl Fn(char) -> bool) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if is_strange(c) && !keep(c) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}

/// Escapes text from a file so that it stays on one line.
pub fn shown(text: &str) -> String {
    escaped(text, |_| false)
}

/// A path, on one line.
pub fn path(path: &Path) -> String {
    shown(&path.to_string_lossy())
}

/// Prints a text of several lines.
pub fn print(text: &str) {
    out!("{}", escaped(text, |c| c == '\n'));
}

/// Prints an error on standard error.
pub fn complain(error: &dyn Display) {
    errln!("error: {}", shown(&error.to_string()));
}

#[cfg(test)]
mod tests {
    use super::*;

    const STRANGE: [&str; 5] = [
        "\u{1b}]0;title\u{7}",
        "a\nLOSS      all of it",
        "\u{9b}31m",
        "a\u{202e}b",
        "\u{7f}\r\t",
    ];

    #[test]
    fn nothing_that_a_terminal_obeys_is_shown_raw() {
        for text in STRANGE {
            assert!(!shown(text).chars().any(is_strange), "{text:?}");
        }
        assert_eq!(shown("größer (µ) 日本"), "größer (µ) 日本");
        assert_eq!(shown("\u{1b}[31m"), "\\u{1b}[31m");
    }
}
