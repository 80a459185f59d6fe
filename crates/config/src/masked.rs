//! The configuration without secrets, for a report to somebody else.

use std::collections::BTreeSet;

use toml::de::DeTable;

use crate::parse::build;
use crate::reader::Reader;
use crate::schema::Host;
use crate::source::{Source, VisibleLine};

/// The text of a configuration, line by line, without possible secrets. The result contains the keys, and the values of
/// this schema's keys that have no secret ([`Key::is_public`](crate::Key::is_public)). Other values and comments become
/// `…`, and so does everything but the keys if the text is not TOML.
#[must_use]
pub fn without_secrets(text: &str) -> String {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut reader = Reader::new(Source::new(text), Vec::new(), BTreeSet::new());
    // The reader marks what may be shown; whether the values are valid does not matter here.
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
