//! Finds slips in a line for sh(1). It is no parser: a line that passes may still be wrong.

use std::collections::BTreeMap;

const USUAL: [&str; 6] = ["HOME", "HOSTNAME", "PATH", "PWD", "RANDOM", "USER"];

/// Why the shell would wait for more. The reason never quotes the line, which may contain a secret.
pub(crate) fn find_unfinished(line: &str) -> Option<&'static str> {
    // The bracket behind a pattern of `case` would be taken for the end of `$(`.
    if line.contains("$(") && line.contains("case ") {
        return None;
    }
    // What closes each construct that is open, the innermost last.
    let mut open = Vec::new();
    // The last two characters outside of quotes and comments, of which the last is no space.
    let (mut before, mut last, mut previous) = (' ', ' ', ' ');
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        match (open.last().copied(), c) {
            (Some(end), c) if c == end => drop(open.pop()),
            (Some('\''), _) => {}
            (_, '\\') => drop(chars.next()),
            // Between backticks and in `${…}`, the shells differ in what a quote means.
            (Some('`' | '}'), _) => {}
            (_, '`' | '"') => open.push(c),
            (_, '$') => open.extend(chars.next_if(|next| matches!(next, '(' | '{')).map(closing)),
            (Some('"'), _) => {}
            (_, '\'' | '(') => open.push(closing(c)),
            (_, '#') if " ;&|()<>".contains(previous) => break,
            _ => {}
        }
        if c != ' ' {
            (before, last) = (previous, c);
        }
        previous = c;
    }
    match (open.last(), before, last) {
        (Some('"'), ..) => Some("a double quote is not closed"),
        (Some('\''), ..) => Some("a single quote is not closed"),
        (Some('`'), ..) => Some("a backtick is not closed"),
        (Some(_), ..) => Some("a bracket is not closed"),
        (None, _, '|' | '>' | '<') | (None, '&', '&') => Some("it ends with an operator"),
        (None, ..) => None,
    }
}

/// The variables that the line reads, and that are neither `given`, nor usual, nor named elsewhere in it. A line that
/// reads a file of variables may have any.
pub(crate) fn list_unset<'a>(line: &'a str, given: &[&str]) -> Vec<&'a str> {
    let is_break = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let mut unread = BTreeMap::<&str, usize>::new();
    line.split(is_break)
        .for_each(|word| *unread.entry(word).or_default() += 1);
    let (mut quote, mut chars) = (None, line.char_indices());
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (Some('\''), _) => {}
            (_, '\\') => drop(chars.next()),
            (None, '\'' | '"') => quote = Some(c),
            (_, '$') => {
                let rest = &line[at + 1..];
                let name = rest
                    .strip_prefix('{')
                    .unwrap_or(rest)
                    .split(is_break)
                    .next()
                    .unwrap_or_default();
                let is_plain = !rest.starts_with('{') || rest[1 + name.len()..].starts_with('}');
                unread
                    .entry(name)
                    .and_modify(|count| *count = count.saturating_sub(is_plain.into()));
            }
            _ => {}
        }
    }
    let is_set = |name: &str| {
        given.contains(&name) || USUAL.contains(&name) || !name.starts_with(char::is_alphabetic)
    };
    let sources = line.split([';', '&', '(']).any(|command| {
        matches!(
            command.split_whitespace().next(),
            Some("." | "source" | "eval")
        )
    });
    unread
        .into_iter()
        .filter(|(name, count)| !sources && *count == 0 && !is_set(name))
        .map(|(name, _)| name)
        .collect()
}

fn closing(c: char) -> char {
    match c {
        '(' => ')',
        '{' => '}',
        quote => quote,
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use proptest::prelude::*;
    use proptest::test_runner::Config;

    use super::*;

    /// With `-n` the shell runs nothing.
    fn is_parsed(line: &str) -> bool {
        let mut shell = Command::new("sh");
        shell.args(["-n", "-c", line]).stderr(Stdio::null());
        shell.status().unwrap().success()
    }

    #[test]
    fn the_usual_slips_are_found_and_the_usual_commands_pass() {
        for line in [
            "mail -s \"$SUBJECT root",
            "echo it's",
            "echo `date",
            "cat >$(date +%F",
            "cat >${BACKUP_NAME",
            "gzip | ",
            "true &&",
            "cat >",
            "mail -s \"$SUBJECT\" root",
            "echo \"$(echo \"it's\")\" \\' '\"' a#b # it's",
            "case $SEVERITY in well) ;; *) wall;; esac",
            "echo \"$(case $S in a) echo \"it's\";; esac)\"",
            "sleep 1 & ",
            "echo \\|",
        ] {
            assert_eq!(find_unfinished(line).is_none(), is_parsed(line), "{line}");
        }
    }

    #[test]
    fn only_a_variable_that_nothing_sets_is_found() {
        for line in ["cp $FILE .", "cp \"it's ${FILE}\" $FILE", "cat >$NAME_old"] {
            assert_eq!(list_unset(line, &["NAME"]).len(), 1, "{line}");
        }
        for line in [
            "cat >$HOME/${NAME}_$$.$1",
            "f=a; cat $f",
            "awk '$NF' \\$X ${Y:-a} $(date)",
            ". /etc/keys; up $KEY",
            "$é${",
        ] {
            assert!(list_unset(line, &["NAME"]).is_empty(), "{line}");
        }
    }

    proptest! {
        #![proptest_config(Config { cases: 500, failure_persistence: None, ..Config::default() })]

        #[test]
        fn no_line_is_said_to_lack_a_variable_that_it_sets(line in r#"(a |[ "'${}\\é]){0,12}"#) {
            prop_assert!(list_unset(&["a=1; ", &line].concat(), &[]).is_empty());
        }

        #[test]
        fn no_line_that_the_shell_parses_is_called_unfinished(line in r#"a [a "'`$()\\#|&>]{0,9}"#) {
            prop_assert!(find_unfinished(&line).is_none() || !is_parsed(&line));
        }
    }
}
