//! Text from another machine, made safe to print.
//!
//! The peer's texts end up on a terminal, in the journal, and in the `STATUS=` that systemd reads line by line. systemd
//! would take a newline in them for a message of this agent, and a terminal would execute an escape sequence. So texts
//! are escaped where they are received, and no later code has to think of it.

use std::borrow::Cow;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The length in bytes at which a text is truncated. This fits a journald field and a screen, and is well above the
/// longest text that an agent sends (a few hundred bytes).
pub const MAX_BYTES: usize = 4096;

/// Marks the place where a text was cut.
const CUT: char = '…';

/// A value from another machine. When it is deserialized, each text in it becomes [`printable`], including the names of
/// fields and keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Printable<T>(pub T);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Printable<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = sanitized(Value::deserialize(from)?);
        // An error quotes the value, which is printable by now.
        T::deserialize(value)
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

/// Makes every text in the value printable. serde_json's nesting limit bounds the recursion.
fn sanitized(value: Value) -> Value {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => value,
        Value::String(text) => Value::String(match printable(&text) {
            Cow::Borrowed(_) => text,
            Cow::Owned(shown) => shown,
        }),
        Value::Array(values) => Value::Array(values.into_iter().map(sanitized).collect()),
        Value::Object(fields) => Value::Object(
            fields
                .into_iter()
                .map(|(key, value)| (printable(&key).into_owned(), sanitized(value)))
                .collect(),
        ),
    }
}

/// The text on one line, without characters that a terminal executes or hides: they are escaped, as in `\n` and
/// `\u{1b}`. The result has at most [`MAX_BYTES`]; a text that is printable already stays as it is.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    if text.len() <= MAX_BYTES && !text.chars().any(is_hidden) {
        return Cow::Borrowed(text);
    }
    let mut out = String::new();
    for c in text.chars() {
        let before = out.len();
        if is_hidden(c) {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
        if out.len() > MAX_BYTES {
            // An escape is kept whole or not at all.
            out.truncate(before);
            while out.len() + CUT.len_utf8() > MAX_BYTES {
                out.pop();
            }
            out.push(CUT);
            break;
        }
    }
    Cow::Owned(out)
}

/// The beginning of what another program has printed, [`printable`], and short enough to be quoted within a sentence.
#[must_use]
pub fn excerpt(printed: &[u8]) -> String {
    const MAX_CHARS: usize = 200;
    let text = String::from_utf8_lossy(printed);
    let mut chars = text.trim().chars();
    let mut beginning: String = chars.by_ref().take(MAX_CHARS).collect();
    beginning.extend(chars.next().map(|_| CUT));
    printable(&beginning).into_owned()
}

/// Whether a character is a control character (C0 or C1), ends a line in Unicode, changes the direction of the text, or
/// is invisible. With such characters a text can be displayed misleadingly.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c,
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn line_breaks_and_terminal_controls_are_escaped() {
        for (said, shown) in [
            ("busy\nREADY=1", "busy\\nREADY=1"),
            ("\u{1b}]0;root\u{7}", "\\u{1b}]0;root\\u{7}"),
            ("\u{9b}2J", "\\u{9b}2J"),
            ("a\r\tb\0", "a\\r\\tb\\u{0}"),
            ("a\u{2028}b\u{85}c", "a\\u{2028}b\\u{85}c"),
            ("\u{202e}drawkcab", "\\u{202e}drawkcab"),
            ("ha\u{200b}one", "ha\\u{200b}one"),
            ("Schlüssel – 鍵 …", "Schlüssel – 鍵 …"),
        ] {
            assert_eq!(printable(said), shown);
            assert_eq!(printable(shown), shown, "twice changes nothing");
        }
    }

    #[test]
    fn a_text_is_cut_at_its_limit_between_two_characters_and_stays_so() {
        for text in [
            "x".repeat(MAX_BYTES + 1),
            "ü".repeat(MAX_BYTES),
            "\u{1b}".repeat(MAX_BYTES),
            format!("{}\n", "x".repeat(MAX_BYTES)),
        ] {
            let short = printable(&text).into_owned();
            assert!(short.len() <= MAX_BYTES && short.len() > MAX_BYTES - 12);
            assert!(short.ends_with(CUT));
            assert_eq!(printable(&short), short);
        }
        let whole = "x".repeat(MAX_BYTES);
        assert_eq!(printable(&whole), whole);
    }

    #[test]
    fn every_text_of_a_value_is_made_plain_its_keys_and_the_words_of_an_error_too() {
        type Form = BTreeMap<String, Vec<Option<String>>>;
        let text = r#"{"a\nb": ["c\u001b[2J", null, "d"]}"#;
        let Printable(form) = serde_json::from_str::<Printable<Form>>(text).unwrap();
        let expected = Form::from([(
            "a\\nb".into(),
            vec![Some("c\\u{1b}[2J".into()), None, Some("d".into())],
        )]);
        assert_eq!(form, expected);

        #[derive(Debug, Deserialize)]
        enum Known {}
        let why = serde_json::from_str::<Printable<Known>>("\"a\\u001b[2J\"").unwrap_err();
        assert!(why.to_string().contains("`a\\u{1b}[2J`"), "{why}");
    }
}
