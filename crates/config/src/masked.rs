//! The configuration without secrets, for a report to somebody else.

use std::collections::BTreeSet;

use toml::de::DeTable;

use crate::parse::build;
use crate::reader::Reader;
use crate::schema::Host;
use crate::source::{Source, VisibleLine};

/// Redacts a configuration line by line. Keys and public values ([`Key::is_public`](crate::Key::is_public)) remain;
/// other values and comments become `…`. If the text is not valid TOML, all values are redacted.
#[must_use]
pub fn without_secrets(text: &str) -> String {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut reader = Reader::new(Source::new(text), Vec::new(), BTreeSet::new());
    // Called only for its side effect: it marks the spans that are safe to show. Validation errors are ignored.
    build(&mut reader, table.get_ref(), Host::Any);
    let source = reader.source;
    let mut out = String::new();
    for (index, line) in text.lines().enumerate() {
        if !line.trim().is_empty() {
            let shown = if errors.is_empty() {
                source.shown(source.line_span(index))
            } else {
                VisibleLine::key_alone(line)
            };
            out += shown.text.trim_end();
        }
        out.push('\n');
    }
    out
}
