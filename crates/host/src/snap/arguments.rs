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
