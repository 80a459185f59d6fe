//! Characters that look like others, or are invisible. Word processors, web pages and chats put them in place of the
//! characters that TOML needs.

/// A look-alike or invisible character.
pub(crate) struct Confusable {
    pub(crate) character: char,
    /// A description for the error message, such as "a typographic quotation mark".
    pub(crate) name: &'static str,
    /// The character to type instead.
    pub(crate) help: &'static str,
}

/// Finds the first confusable character of a line, and its position. Ignores characters in comments, and in properly
/// closed strings; in an unclosed string, one may have been meant as the closing quote.
pub(crate) fn first(line: &str) -> Option<(usize, Confusable)> {
    let mut within = None;
    // The first confusable character in the most recently opened string.
    let mut inside = None;
    for (at, c) in line.char_indices() {
        let odd = || {
            let (name, help) = named(c)?;
            let character = c;
            Some((
                at,
                Confusable {
                    character,
                    name,
                    help,
                },
            ))
        };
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
        | '\u{202A}'..='\u{202E}' => (
            "an invisible character",
            "delete it; retyping the line is the surest way",
        ),
        '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{FF0D}' => {
            ("a dash that is not a plain one", "type a plain one: -")
        }
        '\u{FF1D}' => ("an equals sign of full width", "type a plain one: ="),
        '\u{2028}' | '\u{2029}' | '\u{85}' => (
            "an end of line that TOML does not know",
            "delete it, and press enter",
        ),
        _ => return None,
    })
}
