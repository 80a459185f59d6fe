//! Words for a shell.

/// The shell for a line of the configuration, and its arguments before that line. It is bash in POSIX mode, which takes
/// what was written for dash or for bash.
pub const PLAIN: (&str, [&str; 6]) = (
    "/bin/bash",
    ["--posix", "+o", "pipefail", "-c", AS_DASH, "sh"],
);

/// The same, but a pipeline fails with any of its stages. Ubuntu's dash cannot do that.
pub const WITH_PIPEFAIL: (&str, [&str; 6]) = (
    "/bin/bash",
    ["--posix", "-o", "pipefail", "-c", AS_DASH, "sh"],
);

/// Runs `$1` with the `echo` of dash, which knows both `-n` and `\n`. That of bash in POSIX mode knows only one of them,
/// whatever its options are.
const AS_DASH: &str = r#"echo() { local IFS=' ' end='\n'; if [ "${1-}" = -n ]; then end=; shift; fi; printf "%b$end" "$*"; }; eval "set --; $1""#;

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
    fn a_line_of_the_configuration_has_the_echo_of_dash() {
        for (shell, arguments) in [PLAIN, WITH_PIPEFAIL] {
            let line = r#"IFS=:; echo -n a b; echo 'c\td' %s; echo; echo "$#""#;
            let output = Command::new(shell)
                .args(arguments)
                .arg(line)
                .output()
                .unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), "a bc\td %s\n\n0\n");
        }
    }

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
