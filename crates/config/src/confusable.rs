//! Characters that look like others, or are invisible. Word processors, web pages and chats put them in place of the
//! characters that TOML needs.

use std::fmt;

const INVISIBLE: &str = "an invisible character";

/// A look-alike or invisible character.
pub(crate) struct Confusable {
    pub(crate) character: char,
    /// A description for the error message, such as "a typographic quotation mark".
    pub(crate) name: &'static str,
    /// The character to type instead.
    pub(crate) help: &'static str,
}

impl Confusable {
    fn of(character: char) -> Option<Self> {
        let (name, help) = named(character)?;
        Some(Self {
            character,
            name,
            help,
        })
    }

    /// Whether it shows as nothing, or as a space.
    pub(crate) fn is_blank(&self) -> bool {
        self.character.is_whitespace() || self.name == INVISIBLE
    }
}

impl fmt::Display for Confusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (U+{:04X})", self.name, u32::from(self.character))
    }
}

/// Finds the first confusable character of a value, and its position.
pub(crate) fn find(text: &str) -> Option<(usize, Confusable)> {
    // Emoji and several scripts join their characters by U+200C and U+200D.
    let joins = |at: usize, c| {
        matches!(c, '\u{200C}' | '\u{200D}')
            && text[..at].ends_with(|before: char| !before.is_ascii())
    };
    let mut others = text
        .char_indices()
        .filter(|(at, c)| !c.is_ascii() && !joins(*at, *c));
    others.find_map(|(at, c)| Some((at, Confusable::of(c)?)))
}

/// Finds the first confusable character of a line, and its position. Ignores characters in comments, and in properly
/// closed strings; in an unclosed string, one may have been meant as the closing quote.
pub(crate) fn first(line: &str) -> Option<(usize, Confusable)> {
    let mut within = None;
    // The first confusable character in the most recently opened string.
    let mut inside = None;
    for (at, c) in line.char_indices() {
        let odd = || Some((at, Confusable::of(c)?));
        match (within, c) {
            (Some(quote), c) if c == quote => (within, inside) = (None, None),
            (Some(_), _) => inside = inside.or_else(odd),
            (None, '"' | '\'') => within = Some(c),
            (None, '#') => return None,
            (None, _) => {
                if let Some(found) = odd() {
                    return Some(found);
                }
            }
        }
    }
    inside
}

fn named(c: char) -> Option<(&'static str, &'static str)> {
    Some(match c {
        '\u{201C}'..='\u{201F}' | '\u{AB}' | '\u{BB}' | '\u{FF02}' => {
            ("a typographic quotation mark", "type a plain one: \"")
        }
        '\u{2018}'..='\u{201B}' | '\u{2039}' | '\u{203A}' | '\u{FF07}' => {
            ("a typographic quotation mark", "type a plain one: \" or '")
        }
        '\u{A0}' | '\u{2000}'..='\u{200A}' | '\u{202F}' | '\u{205F}' | '\u{3000}' => (
            "a space that is not a plain one",
            "it looks like a space: type one in its place",
        ),
        '\u{FEFF}'
        | '\u{200B}'..='\u{200F}'
        | '\u{2060}'..='\u{2064}'
        | '\u{AD}'
        | '\u{202A}'..='\u{202E}' => (INVISIBLE, "delete it; retyping the line is the surest way"),
        '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{FF0D}' => {
            ("a dash that is not a plain one", "type a plain one: -")
        }
        '\u{FF1D}' => ("an equals sign of full width", "type a plain one: ="),
        '\r' | '\u{2028}' | '\u{2029}' | '\u{85}' => (
            "an end of line that TOML does not know",
            "delete it, and press enter",
        ),
        _ => return None,
    })
}
