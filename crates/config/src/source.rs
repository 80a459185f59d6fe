//! Maps byte offsets in the file to lines and columns, and redacts lines for display.

use std::cell::OnceCell;
use std::ops::Range;

use toml::Spanned;
use toml::de::DeValue;

use crate::keys::{KEYS, TABLES};

/// The placeholder for redacted text.
const HIDDEN: char = '…';

/// Maximum length of a displayed line, in bytes. A longer line is unreadable, and would be printed once for every error
/// in it.
const MAX_SHOWN_BYTES: usize = 512;

pub(crate) struct Source<'a> {
    pub(crate) text: &'a str,
    /// Byte offset of each line's first byte. Computed lazily for the first diagnostic, so a valid file never pays for
    /// it.
    starts: OnceCell<Vec<usize>>,
    /// Byte ranges that are safe to display: keys and public values.
    open: Vec<Range<usize>>,
    /// Byte ranges of values that may be secrets.
    hidden: Vec<Range<usize>>,
}

/// The position of a span.
pub(crate) struct Place {
    pub(crate) line: usize,
    pub(crate) column: usize,
    pub(crate) width: usize,
}

/// A line with possible secrets redacted.
pub(crate) struct VisibleLine {
    pub(crate) text: String,
    /// The characters of `text` that the span covers; none if the line could not be parsed.
    pub(crate) mark: Option<Range<usize>>,
}

impl VisibleLine {
    /// Redacts a line down to its key (`key …`). A known table header stays whole; any other line becomes `…`.
    pub(crate) fn key_alone(line: &str) -> Self {
        let text = match key_of(line) {
            _ if is_header_of_ours(line.trim()) => line.trim().to_owned(),
            Some(key) => format!("{key} {HIDDEN}"),
            None => HIDDEN.to_string(),
        };
        Self { text, mark: None }
    }
}

impl<'a> Source<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self {
            text,
            starts: OnceCell::new(),
            open: Vec::new(),
            hidden: Vec::new(),
        }
    }

    /// Marks bytes that may be shown, unless they are hidden as well.
    pub(crate) fn show(&mut self, span: Range<usize>) {
        self.open.push(span);
    }

    /// Marks bytes that must not be shown.
    pub(crate) fn hide(&mut self, span: Range<usize>) {
        self.hidden.push(span);
    }

    /// Marks the value of a public key as safe to display. A table is unexpected here, so its values are hidden.
    pub(crate) fn show_value(&mut self, value: &Spanned<DeValue<'_>>) {
        match value.get_ref() {
            DeValue::Array(items) => items.iter().for_each(|item| self.show_value(item)),
            DeValue::Table(_) => self.hide_value(value),
            _ => self.show(value.span()),
        }
    }

    /// Hides a value that may be a secret. The keys of a table are shown.
    pub(crate) fn hide_value(&mut self, value: &Spanned<DeValue<'_>>) {
        match value.get_ref() {
            DeValue::Table(table) => {
                for (key, value) in table.iter() {
                    self.show(key.span());
                    self.hide_value(value);
                }
            }
            _ => self.hide(value.span()),
        }
    }

    fn starts(&self) -> &[usize] {
        self.starts.get_or_init(|| {
            let newlines = self.text.bytes().enumerate().filter(|(_, b)| *b == b'\n');
            std::iter::once(0)
                .chain(newlines.map(|(i, _)| i + 1))
                .collect()
        })
    }

    /// Index, from 0, of the line with the byte `offset`. A newline belongs to the line that it ends.
    pub(crate) fn line_of(&self, offset: usize) -> usize {
        self.starts().partition_point(|s| *s <= offset).max(1) - 1
    }

    pub(crate) fn lines(&self) -> usize {
        self.starts().len()
    }

    /// The bytes of line `index` without its end.
    pub(crate) fn line_span(&self, index: usize) -> Range<usize> {
        let starts = self.starts();
        let start = starts.get(index).copied().unwrap_or(self.text.len());
        let end = starts.get(index + 1).map_or(self.text.len(), |s| s - 1);
        let line = &self.text[start..end];
        start..start + line.strip_suffix('\r').unwrap_or(line).len()
    }

    /// The position after the last line with any text, where a missing table would be added.
    pub(crate) fn end(&self) -> Range<usize> {
        let end = self.text.trim_end().len();
        end..end
    }

    /// The position of `span`. If the span covers several lines, it is clipped to the first.
    pub(crate) fn place(&self, span: Range<usize>) -> Place {
        let mut start = span.start.min(self.text.len());
        while !self.text.is_char_boundary(start) {
            start -= 1;
        }
        let index = self.line_of(start);
        let line = self.line_span(index);
        let start = start.min(line.end);
        let mut end = span.end.clamp(start, line.end);
        while !self.text.is_char_boundary(end) {
            end += 1;
        }
        Place {
            line: index + 1,
            column: self.text[line.start..start].chars().count() + 1,
            width: self.text[start..end].chars().count().max(1),
        }
    }

    /// The line in which `span` begins, redacted for display on a terminal.
    ///
    /// The line shows keys, the syntax of TOML, and the values of this schema's keys that have no secret
    /// ([`Key::is_public`](crate::Key::is_public)). Everything else becomes `…`: other values, comments (which may have
    /// an old password), and whatever could not be parsed.
    pub(crate) fn shown(&self, span: Range<usize>) -> VisibleLine {
        let line = self.line_span(self.line_of(span.start));
        let text = &self.text[line.clone()];
        if text.len() > MAX_SHOWN_BYTES {
            return VisibleLine::key_alone(text);
        }
        let header = is_header(text.trim());
        let within = |spans: &[Range<usize>], at: usize| spans.iter().any(|s| s.contains(&at));
        // The file may have many spans; only those of this line matter.
        let here = |spans: &[Range<usize>]| -> Vec<Range<usize>> {
            let touches = |s: &&Range<usize>| s.start < line.end && s.end > line.start;
            spans.iter().filter(touches).cloned().collect()
        };
        let (open, hidden) = (here(&self.open), here(&self.hidden));
        let mut out = String::new();
        let mut count = 0;
        let mut mark: Option<Range<usize>> = None;
        // The end of the text that the last `…` replaces: a hidden value, or text that could not be parsed.
        let mut gap: Option<usize> = None;
        for (i, c) in text.char_indices() {
            let at = line.start + i;
            let secret = hidden.iter().find(|s| s.contains(&at));
            let known = secret.is_none() && (header || within(&open, at));
            let seen = known || secret.is_none() && gap.is_none() && is_toml(c);
            let position = if seen {
                gap = None;
                let control = c.is_control() && c != '\t';
                out.push(if control {
                    char::REPLACEMENT_CHARACTER
                } else {
                    c
                });
                count += 1;
                count - 1
            } else {
                let end = secret.map_or(line.end, |s| s.end);
                // Keep the `#`, so that the reader can tell that the redacted text is a comment.
                let comment = c == '#' && secret.is_none() && gap.is_none();
                if comment {
                    out.push_str("# ");
                    count += 2;
                }
                if gap.is_none() {
                    out.push(HIDDEN);
                    count += 1;
                }
                gap = Some(end);
                count - 1
            };
            // Redaction stops at the end of a hidden value. For unparsable text, it stops at the next parsed token.
            if gap.is_some_and(|end| end <= at + c.len_utf8()) {
                gap = None;
            }
            if (span.start..span.end.max(span.start + 1)).contains(&at) {
                let start = mark.as_ref().map_or(position, |m| m.start);
                mark = Some(start..position + 1);
            }
        }
        VisibleLine {
            text: out,
            mark: Some(mark.unwrap_or(count..count + 1)),
        }
    }

    /// The line with the byte `offset`.
    pub(crate) fn line_at(&self, offset: usize) -> &'a str {
        &self.text[self.line_span(self.line_of(offset))]
    }
}

/// Whether the character is syntax of TOML, and not part of a key or a value.
fn is_toml(c: char) -> bool {
    matches!(c, ' ' | '\t' | '=' | ',' | '.' | '[' | ']' | '{' | '}')
}

/// Whether the text is `[table]` or `[[table]]` with plain names.
pub(crate) fn is_header(text: &str) -> bool {
    let inner = text.trim_start_matches('[').trim_end_matches(']');
    text.starts_with('[') && text.ends_with(']') && is_name(inner.trim())
}

/// Whether the text is the header of a table of this schema.
pub(crate) fn is_header_of_ours(text: &str) -> bool {
    let name = text.trim_matches(['[', ']']).trim();
    is_header(text) && TABLES.iter().any(|table| table.name == name)
}

/// Whether the text is a bare key, possibly with dots.
pub(crate) fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 80
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b))
}

/// The key at the start of a line. A bare word could be part of a secret, so it counts only if it is a known key or a
/// value follows it. (`QUJD==` is Base64 rather than a key.)
pub(crate) fn key_of(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let end = line.find(|c: char| !(c.is_ascii_alphanumeric() || "._-".contains(c)));
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    if !is_name(name) {
        return None;
    }
    let ours = name.rsplit('.').next().unwrap_or(name);
    if KEYS.iter().any(|k| k.name() == ours) {
        return Some(name);
    }
    let value = rest.trim_start().strip_prefix(['=', ':'])?.trim();
    (!value.is_empty() && !value.starts_with('=')).then_some(name)
}
