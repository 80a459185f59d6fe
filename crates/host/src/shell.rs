//! Words for a shell.

/// The shell for a line of the configuration: as /bin/sh, but a pipeline fails with any of its stages. Ubuntu's dash
/// cannot do that.
pub const WITH_PIPEFAIL: (&str, [&str; 6]) = (
    "/bin/bash",
    ["--posix", "-O", "xpg_echo", "-o", "pipefail", "-c"],
);

/// Quotes a word for a shell, so that it stays unchanged.
pub fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_=./,:@".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_gives_each_word_back_as_it_was() {
        for word in [
            "",
            "--since=2026-12-24 18:00",
            "it's",
            "$HOME;`id`",
            "a*?\\\"",
            "-n",
        ] {
            let line = format!("printf %s {}", quoted(word));
            let output = Command::new("sh").args(["-c", &line]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), word, "{line}");
        }
        assert_eq!(quoted("two-node-ha"), "two-node-ha");
    }
}
