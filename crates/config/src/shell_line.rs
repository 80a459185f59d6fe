//! Finds the slips that leave a line for sh(1) unfinished. It is no parser: a line that passes may still be wrong.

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

    proptest! {
        #![proptest_config(Config { cases: 500, failure_persistence: None, ..Config::default() })]

        #[test]
        fn no_line_that_the_shell_parses_is_called_unfinished(line in r#"a [a "'`$()\\#|&>]{0,9}"#) {
            prop_assert!(find_unfinished(&line).is_none() || !is_parsed(&line));
        }
    }
}
