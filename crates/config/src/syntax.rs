//! Reports lines that are not TOML.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use toml::de::{DeTable, Error};

use crate::diag::{Diagnostic, Severity};
use crate::source::{self, Source};

const NOT_TOML: &str = "this line is not TOML";

/// Maximum number of reported lines. A file with more syntax errors is in another format.
const MAX_REPORTED: usize = 50;

/// Maximum number of invalid lines. A file with more is not a configuration, and checking the rest would only delay a
/// boot.
const MAX_INVALID: usize = 1000;

/// Maximum number of passes that remove invalid lines and parse the rest again.
const MAX_ROUNDS: usize = 8;

/// Reports the syntax errors of `source`. Returns the lines (from 0) with errors, and the text with those lines
/// blanked. All other characters keep their positions, so that the remaining keys can still be checked.
pub(crate) fn report(
    source: &Source<'_>,
    errors: &[Error],
    found: &mut Vec<Diagnostic>,
) -> (BTreeSet<usize>, String) {
    let mut broken = BTreeSet::new();
    for error in errors {
        let span = span(error, source);
        let line = source.line_of(span.start);
        // One mistake often gives two errors of the parser.
        if !broken.insert(line) {
            continue;
        }
        if found.len() == MAX_REPORTED {
            let rest = errors.len() - found.len();
            let message = format!("{rest} more like these; is this TOML?");
            let d = Diagnostic::new(Severity::Error, span, message, NOT_TOML);
            found.push(d.not_understood());
        } else if found.len() < MAX_REPORTED {
            let key = source::key_of(source.line_at(span.start)).map(str::to_owned);
            let message = format!("not TOML: {}", error.message());
            let d = Diagnostic::new(Severity::Error, span, message, NOT_TOML);
            found.push(d.not_understood().with(key, None));
        }
    }

    let mut text = Cow::Borrowed(source.text);
    let mut lines: Vec<usize> = broken.iter().copied().collect();
    for _ in 0..MAX_ROUNDS {
        if broken.len() > MAX_INVALID {
            break;
        }
        text = Cow::Owned(blank(source, &text, &mut lines));
        let errors = DeTable::parse_recoverable(&text).1;
        if errors.is_empty() {
            return (broken, text.into_owned());
        }
        lines = errors
            .iter()
            .map(|e| source.line_of(span(e, source).start))
            .collect();
        broken.extend(lines.iter().copied());
    }
    (broken, String::new())
}

fn span(error: &Error, source: &Source<'_>) -> Range<usize> {
    error.span().unwrap_or_else(|| source.end())
}

/// Blanks `lines` in `text`. With an invalid header its whole table is blanked, since its keys would otherwise belong
/// to the table above.
fn blank(source: &Source<'_>, text: &str, lines: &mut Vec<usize>) -> String {
    let starts_table = |line: usize| text[source.line_span(line)].trim_start().starts_with('[');
    lines.sort_unstable();
    lines.dedup();
    for line in lines.clone() {
        if starts_table(line) {
            let next = (line + 1..source.lines()).find(|l| starts_table(*l));
            lines.extend(line + 1..next.unwrap_or(source.lines()));
        }
    }
    lines.sort_unstable();
    lines.dedup();
    let mut out = String::with_capacity(text.len());
    let mut from = 0;
    for line in lines.iter() {
        let span = source.line_span(*line);
        out.push_str(&text[from..span.start]);
        out.extend(std::iter::repeat_n(' ', span.len()));
        from = span.end;
    }
    out.push_str(&text[from..]);
    out
}
