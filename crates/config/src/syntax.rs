//! Reports lines that are not TOML.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use toml::de::{DeTable, DeValue, Error};

use crate::confusable;
use crate::diag::{Diagnostic, Severity};
use crate::foreign_syntax;
use crate::keys::{KEYS, Kind};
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
    if foreign_syntax::is_json(source.text) {
        let slip = foreign_syntax::json();
        let start = source.text.find('{').unwrap_or(0);
        let message = format!("not TOML: {}", slip.what);
        let d = Diagnostic::new(Severity::Error, start..start + 1, message, NOT_TOML);
        found.push(d.not_understood().with(None, Some(slip.help)));
        return ((0..source.lines()).collect(), String::new());
    }
    let table = DeTable::parse_recoverable(source.text).0;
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
            found.push(diagnostic(source, table.get_ref(), error, span));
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

fn diagnostic(
    source: &Source<'_>,
    root: &DeTable<'_>,
    error: &Error,
    span: Range<usize>,
) -> Diagnostic {
    let message = error.message();
    if message == "duplicate key" {
        let key = source.text.get(span.clone()).unwrap_or_default();
        let key = key.trim().to_owned();
        let d = Diagnostic::new(
            Severity::Error,
            span.clone(),
            format!("`{key}` is given twice"),
            "a key or a table is given twice",
        )
        .not_understood();
        let first = first_key(root, key.trim_matches(['"', '\'']), span.start)
            .map(|at| source.line_of(at))
            .or_else(|| first_header(source, span.start));
        let help = first.map(|line| format!("it is on line {} already", line + 1));
        return d.with(Some(key), help);
    }
    let line = source.line_at(span.start);
    let key = source::key_of(line).map(str::to_owned);
    if let Some((at, confusable)) = confusable::first(line) {
        let start = source.line_span(source.line_of(span.start)).start + at;
        let span = start..start + confusable.character.len_utf8();
        let message = format!("not TOML: {confusable}");
        let d = Diagnostic::new(Severity::Error, span, message, NOT_TOML).not_understood();
        return d.with(key, Some(confusable.help.to_owned()));
    }
    if let Some(slip) = foreign_syntax::of(line) {
        let message = format!("not TOML: {}", slip.what);
        let d = Diagnostic::new(Severity::Error, span, message, NOT_TOML).not_understood();
        return d.with(key, Some(slip.help));
    }
    let message = format!("not TOML: {message}");
    let d = Diagnostic::new(Severity::Error, span.clone(), message, NOT_TOML).not_understood();
    d.with(key, help(source, &span))
}

/// Help for the two most common mistakes: a string without quotes, and another language's word for true or false.
fn help(source: &Source<'_>, span: &Range<usize>) -> Option<String> {
    let line = source.line_at(span.start);
    let key = source::key_of(line)?;
    let (before, value) = line.split_once('=')?;
    let value = value.split('#').next()?.trim();
    if value.is_empty() || before.trim() != key {
        return None;
    }
    let truth = [
        ("true", true),
        ("yes", true),
        ("on", true),
        ("false", false),
        ("no", false),
        ("off", false),
    ]
    .into_iter()
    .find(|(word, _)| value.eq_ignore_ascii_case(word));
    if let (Some((_, truth)), true) = (truth, is_boolean(key)) {
        return Some(format!("write {key} = {truth}"));
    }
    let bare =
        !value.contains(['"', '\'', '[', ']', '{', '}']) || foreign_syntax::has_bare_text(line);
    bare.then(|| format!("strings need quotes: {key} = \"…\""))
}

fn is_boolean(name: &str) -> bool {
    let name = name.rsplit('.').next().unwrap_or(name);
    let mut keys = KEYS.iter().filter(|key| key.name() == name).peekable();
    keys.peek().is_some() && keys.all(|key| key.kind == Kind::Boolean)
}

/// The position of the last key called `name` before the byte `before`, in all tables.
fn first_key(table: &DeTable<'_>, name: &str, before: usize) -> Option<usize> {
    let mut last = None;
    for (key, value) in table.iter() {
        let at = key.span().start;
        if key.get_ref() == name && at < before {
            last = last.max(Some(at));
        }
        let inner = match value.get_ref() {
            DeValue::Table(t) => first_key(t, name, before),
            DeValue::Array(items) => items
                .iter()
                .filter_map(|v| first_key(v.get_ref().as_table()?, name, before))
                .max(),
            _ => None,
        };
        last = last.max(inner);
    }
    last
}

/// The earlier line with the same table header as the line with the byte `at`.
fn first_header(source: &Source<'_>, at: usize) -> Option<usize> {
    let header = |line: usize| {
        let text = &source.text[source.line_span(line)];
        text.split('#').next().unwrap_or_default().trim()
    };
    let line = source.line_of(at);
    let name = header(line);
    if !name.starts_with('[') {
        return None;
    }
    (0..line).find(|l| header(*l) == name)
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
