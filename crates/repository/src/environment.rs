//! `backup.environment_file`. A value is what a shell would make of it, and a line is refused if that would take more than
//! removing its quotes.

use std::iter::Peekable;
use std::str::Chars;

/// The line is not shown: it may have a key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("has a line, number {0}, that {1}")]
pub struct BadLine(pub usize, pub &'static str);

const EXPANDS: &str = "a shell would expand: write the value itself, in single quotes";
const NO_VARIABLE: &str = "is not NAME=VALUE";

pub fn parse(bytes: &[u8]) -> Result<Vec<(String, String)>, BadLine> {
    let text = String::from_utf8_lossy(bytes)
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let mut reader = Reader {
        rest: text.chars().peekable(),
        line: 1,
    };
    let mut all = Vec::new();
    loop {
        reader.take_while(|c| c.is_whitespace() || c == '\u{feff}');
        let line = reader.line;
        match reader.rest.peek() {
            None => return Ok(all),
            // systemd's files have both.
            Some('#' | ';') => drop(reader.take_while(|c| c != '\n')),
            Some(_) => reader
                .read_line(&mut all)
                .map_err(|why| BadLine(line, why))?,
        }
    }
}

struct Reader<'a> {
    rest: Peekable<Chars<'a>>,
    line: usize,
}

fn is_blank(c: char) -> bool {
    c == ' ' || c == '\t'
}

fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

impl Reader<'_> {
    fn take_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        let c = self.rest.next_if(|c| is_wanted(*c))?;
        self.line += usize::from(c == '\n');
        Some(c)
    }

    fn take_while(&mut self, is_wanted: impl Fn(char) -> bool) -> String {
        std::iter::from_fn(|| self.take_if(&is_wanted)).collect()
    }

    /// Passes over blanks, and returns whether only a comment is left of the line.
    fn is_at_end(&mut self) -> bool {
        let has_blanks = !self.take_while(is_blank).is_empty();
        self.rest
            .peek()
            .is_none_or(|c| *c == '\n' || *c == '#' && has_blanks)
    }

    fn read_line(&mut self, all: &mut Vec<(String, String)>) -> Result<(), &'static str> {
        let mut name = self.take_while(is_of_name);
        let mut is_bare = self.is_at_end();
        if name == "export" && !is_bare && self.rest.peek() != Some(&'=') {
            name = self.take_while(is_of_name);
            is_bare = self.is_at_end();
            if is_bare && all.iter().any(|(known, _)| *known == name) {
                return Ok(());
            }
        }
        if self
            .rest
            .peek()
            .is_some_and(|c| ['\0', char::REPLACEMENT_CHARACTER].contains(c))
        {
            return Err("is not UTF-8");
        } else if name.is_empty() || is_bare || self.take_if(|c| c == '=').is_none() {
            return Err(NO_VARIABLE);
        }
        let mut value = String::new();
        if !self.is_at_end() {
            value = self.read_word()?;
            if !self.is_at_end() {
                return Err("goes on after its value: put a value with a space into single quotes");
            }
        }
        if value.contains(['\0', char::REPLACEMENT_CHARACTER]) {
            return Err("is not UTF-8");
        }
        all.push((name, value));
        Ok(())
    }

    fn read_word(&mut self) -> Result<String, &'static str> {
        let (mut word, mut quote, mut may_be_home) = (String::new(), None, true);
        while let Some(c) = self.take_if(|c| quote.is_some() || !is_blank(c) && c != '\n') {
            let next = self.rest.peek().copied();
            match (quote, c) {
                (Some(open), _) if c == open => quote = None,
                (Some('\''), _) => word.push(c),
                (None, '\'' | '"') => quote = Some(c),
                (_, '\\') if quote.is_none() || next.is_some_and(|it| "$`\"\\\n".contains(it)) => {
                    let escaped = self.take_if(|_| true).ok_or("ends with a backslash")?;
                    word.extend(Some(escaped).filter(|it| *it != '\n'));
                }
                (_, '`') => return Err(EXPANDS),
                (_, '$') if next.is_some_and(|it| begins_expansion(it, quote)) => {
                    return Err(EXPANDS);
                }
                (None, '~') if may_be_home => return Err(EXPANDS),
                (None, ';' | '&' | '|' | '<' | '>' | '(' | ')') => {
                    return Err(
                        "a shell would take for a command: put the value into single quotes",
                    );
                }
                (None, '“' | '„' | '‘' | '”' | '’') => {
                    return Err("has typographic quotes");
                }
                (None, '\u{a0}' | '\u{200b}') => {
                    return Err("has an invisible character outside of quotes");
                }
                _ => word.push(c),
            }
            may_be_home = c == ':';
        }
        quote.map_or(Ok(word), |_| Err("does not end with its quote"))
    }
}

/// Whether a `$` before this character is more than itself.
fn begins_expansion(next: char, quote: Option<char>) -> bool {
    is_of_name(next) || "{([@*#?-$!\\".contains(next) || quote.is_none() && "'\"".contains(next)
}
