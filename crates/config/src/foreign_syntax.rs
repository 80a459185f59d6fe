//! Explains TOML syntax errors that come from other formats, such as YAML's `key: value`, `//` comments or git's
//! conflict markers. Applied only to lines that failed to parse.

use crate::source::key_of;

/// A construct from another configuration format.
pub(crate) struct ForeignSyntax {
    /// A description of the mistake that never quotes the line.
    pub(crate) what: &'static str,
    /// The correct syntax.
    pub(crate) help: String,
}

fn slip(what: &'static str, help: impl Into<String>) -> ForeignSyntax {
    ForeignSyntax {
        what,
        help: help.into(),
    }
}

/// Whether the file looks like JSON, so that one error can be reported instead of one per line.
pub(crate) fn is_json(text: &str) -> bool {
    text.trim_start_matches('\u{feff}')
        .trim_start()
        .starts_with('{')
}

/// The hint for a text that is JSON.
pub(crate) fn json() -> ForeignSyntax {
    slip(
        "this is JSON",
        "in TOML each item of `node` is a [[node]], and below it \"name\": \"x\" is name = \"x\"; \
         /usr/share/doc/two-node-ha/two-node-ha.toml.example is an example",
    )
}

/// Checks an unparsable line for a conflict marker, `key: value`, a non-TOML comment or a quoting mistake.
pub(crate) fn of(line: &str) -> Option<ForeignSyntax> {
    let text = line.trim();
    let marker = ["<<<<<<<", "|||||||", "=======", ">>>>>>>"]
        .iter()
        .find_map(|marker| text.strip_prefix(marker));
    if marker.is_some_and(|rest| rest.is_empty() || rest.starts_with(' ')) {
        return Some(slip(
            "a conflict marker, as git leaves them",
            "keep one of the two versions, and remove the lines with <<<<<<<, ======= and >>>>>>>",
        ));
    }
    if let Some(key) = before_colon(text) {
        let help = format!("write {key} = …, and a string in quotes: {key} = \"…\"");
        return Some(slip("a colon in the place of the equals sign", help));
    }
    in_strings(line).filter(|_| !has_bare_text(text))
}

/// Whether the value is a text without its quotes, in which `//`, `;` and quotes are no mistakes of their own.
pub(crate) fn has_bare_text(line: &str) -> bool {
    let Some((_, value)) = line.split_once('=').filter(|_| key_of(line).is_some()) else {
        return false;
    };
    let word = value
        .trim_start()
        .split([' ', '\t', ';'])
        .next()
        .unwrap_or_default();
    word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && !word.starts_with("//")
        && !["true", "false"].contains(&word.split('/').next().unwrap_or(word))
        && !word.contains(['"', '\''])
}

/// The key of `name: value` and `"name": value`.
fn before_colon(line: &str) -> Option<&str> {
    let (key, _) = line.split_once(':')?;
    let key = key.trim().trim_matches('"');
    // A bare word may be part of a secret. Mention the word only if a value follows it, or if it is a known key.
    (key_of(line.trim_start_matches('"')) == Some(key)).then_some(key)
}

/// Finds a `//`, `/*` or `;` comment, an invalid backslash escape, or an unescaped quote inside a string.
fn in_strings(line: &str) -> Option<ForeignSyntax> {
    let backslash = || {
        slip(
            "a backslash in double quotes, where it begins an escape",
            "write the value in single quotes, in which it is a backslash: '…'",
        )
    };
    // Strings over several lines have their own rules.
    if line.contains("\"\"\"") || line.contains("'''") {
        return None;
    }
    let mut within = None;
    let mut escaped_quote = false;
    let mut rest = line.chars();
    while let Some(c) = rest.next() {
        match (within, c) {
            (Some('"'), '\\') => match rest.next() {
                Some('"') => escaped_quote = true,
                Some('b' | 't' | 'n' | 'f' | 'r' | 'e' | '\\' | 'x' | 'u' | 'U') => {}
                _ => return Some(backslash()),
            },
            (Some(quote), c) if c == quote => {
                within = None;
                let next = rest.as_str().trim_start().chars().next();
                if next.is_some_and(|c| !",]}#=.:/;".contains(c)) {
                    return Some(slip(
                        "a quote within a string of the same quotes",
                        "write the value in the other kind of quotes, '…' in place of \"…\"; one that holds both, \
                         in '''…'''",
                    ));
                }
            }
            (Some(_), _) => {}
            (None, '"' | '\'') => within = Some(c),
            (None, '#') => return None,
            (None, '/') if rest.as_str().starts_with(['/', '*']) => return Some(comment()),
            (None, ';') => return Some(comment()),
            (None, _) => {}
        }
    }
    // The backslash has escaped the quote that should end the string.
    (within.is_some() && escaped_quote).then(backslash)
}

fn comment() -> ForeignSyntax {
    slip("a comment of another language", "a comment begins with #")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_syntax_of_other_formats_is_recognized() {
        for (line, kind) in [
            ("<<<<<<< HEAD", "conflict"),
            ("=======", "conflict"),
            (">>>>>>> 1234 (a commit)", "conflict"),
            ("name: haone", "colon"),
            ("  name : \"haone\",", "colon"),
            ("\"address\": \"10.0.0.1\"", "colon"),
            ("// the volume", "comment"),
            ("size = \"2GiB\" // enough", "comment"),
            ("size = \"2GiB\" ; enough", "comment"),
            (r#"p = { password = "pass\word" }"#, "backslash"),
            (r#"p = { password = "word\" }"#, "backslash"),
            (r#"p = { password = "pa"ss" }"#, "quote"),
            ("p = { password = 'it's' }", "quote"),
        ] {
            let found = of(line).map(|slip| slip.what);
            assert!(
                found.is_some_and(|what| what.contains(kind)),
                "{line}: {found:?}"
            );
        }
        for line in [
            "",
            "name = haone",
            "repository = s3:https://nas.example.org/k8s",
            "command = logger hello; true",
            "name = \"a//b;c\" # x",
            "# it's a comment; \"and\\no more",
        ] {
            assert!(of(line).is_none(), "{line}");
        }
    }
}
