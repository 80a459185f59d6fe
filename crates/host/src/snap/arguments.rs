//! The file with the arguments of one of the snap's services: a line `--name=value` or `--name="value"` for each.

use std::io;
use std::path::Path;

/// The text of such a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Arguments(pub String);

impl Arguments {
    /// A service that was never set up has no file, and no arguments.
    pub fn read(file: &Path) -> Result<Self, String> {
        match std::fs::read_to_string(file) {
            Ok(text) => Ok(Self(text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(format!("reading {}: {error}", file.display())),
        }
    }

    /// The value of an argument. If it is repeated, the last value wins, as it does for the service.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.lines().rev().find_map(|line| value(line, name))
    }

    /// Each argument with its dashes, and its value. One without a value is a switch that is on.
    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        let lines = self
            .0
            .lines()
            .map(str::trim)
            .filter(|line| line.starts_with('-'));
        lines.map(|line| match line.split_once(['=', ' ']) {
            Some((name, value)) => (name, value.trim().trim_matches(['"', '\''])),
            None => (line, "true"),
        })
    }

    /// As [`Self::all`], with each value as it has to stand between double quotes. The snap puts it there as it is, and bash
    /// reads the file. The error is the number of a line that is not one argument.
    pub fn list_for_double_quotes(&self) -> Result<Vec<(&str, String)>, usize> {
        let lines = self
            .0
            .trim_start_matches('\u{feff}')
            .lines()
            .map(str::trim)
            .zip(1..);
        let arguments = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        arguments
            .map(|(line, number)| {
                let (name, rest) = line.split_at(line.find(['=', ' ', '\t']).unwrap_or(line.len()));
                let value = match (rest.strip_prefix('='), rest.trim_start()) {
                    (Some(value), _) => requote(value),
                    (None, rest) if rest.is_empty() || rest.starts_with('#') => Some("true".into()),
                    (None, rest) => requote(rest).filter(|_| !rest.starts_with("--")),
                };
                value
                    .filter(|_| name.starts_with('-'))
                    .map(|value| (name, value))
                    .ok_or(number)
            })
            .collect()
    }

    /// Replaces or adds an argument.
    pub fn set(&mut self, name: &str, new: &str) {
        self.set_plain(name, &format!("\"{new}\""));
    }

    /// The same, without quotes around the value.
    pub fn set_plain(&mut self, name: &str, new: &str) {
        let line = format!("--{name}={new}\n");
        let others = self.0.lines().filter(|line| value(line, name).is_none());
        self.0 = others.chain([line.as_str()]).collect::<Vec<_>>().join("\n");
    }
}

/// One word of bash, for use between double quotes. Variables stay variables. `None` if more than a comment follows it.
fn requote(text: &str) -> Option<String> {
    let (mut word, mut quote, mut rest) = (String::new(), None, text.chars());
    while let Some(next) = rest.next() {
        let literal = match (quote, next) {
            (None, '"' | '\'') => {
                quote = Some(next);
                continue;
            }
            (Some(open), _) if open == next => {
                quote = None;
                continue;
            }
            (None, ' ' | '\t') => {
                return rest.as_str().trim_start().starts_with('#').then_some(word);
            }
            (None, '\\') => rest.next()?,
            (Some('\''), _) => next,
            (_, '\\') => {
                word.extend([next, rest.next()?]);
                continue;
            }
            _ => {
                word.push(next);
                continue;
            }
        };
        word.extend("\"$`\\".contains(literal).then_some('\\'));
        word.push(literal);
    }
    quote.is_none().then_some(word)
}

fn value<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let rest = line.trim().strip_prefix("--")?.strip_prefix(name)?;
    Some(
        rest.strip_prefix(['=', ' '])?
            .trim()
            .trim_matches(['"', '\'']),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bash_reads_a_requoted_value_as_it_has_read_the_original() {
        let lines = [
            "--a=plain",
            "--a=",
            "--a=2 # a comment",
            r#"--a="two words""#,
            r#"--a='{"b": "$c\d`"}'"#,
            r#"--a="say \"$SNAP\"""#,
            r#"--a=$SNAP/it\'s\ \$"x"'y'"#,
        ];
        let read = |line: &str| {
            let script = r#"SNAP=/snap; declare -a all="($1
            )"; printf '%s\n' "${all[@]}""#;
            let said = std::process::Command::new("bash")
                .args(["-c", script, "-", line])
                .output();
            String::from_utf8(said.unwrap().stdout).unwrap()
        };
        for line in lines {
            let file = Arguments(format!("\u{feff}# first\r\n\r\n  {line}\r\n"));
            let [(name, value)] = &file.list_for_double_quotes().unwrap()[..] else {
                panic!("{line}")
            };
            assert!(read(line).starts_with("--a="), "{line}");
            assert_eq!(read(&format!("{name}=\"{value}\"")), read(line));
        }
        for line in ["--a=1 --b=2", "--a --b", "--a=\"open", "--a=b\\", "value"] {
            assert_eq!(
                Arguments(format!("--z\n{line}")).list_for_double_quotes(),
                Err(2),
                "{line}"
            );
        }
    }

    #[test]
    fn an_argument_is_found_by_its_whole_name_with_or_without_quotes() {
        let mut arguments = Arguments("--a=old\n--a=\"b=c\"\r\n--a-state new\n#--d=1".into());
        assert_eq!(
            ["a", "a-state", "d"].map(|name| arguments.get(name)),
            [Some("b=c"), Some("new"), None]
        );
        arguments.set("a", "e");
        assert_eq!(arguments.0, "--a-state new\n#--d=1\n--a=\"e\"\n");
    }
}
