//! Diagnostics: what is wrong in a file, where, and what to write instead.

use std::fmt;
use std::ops::Range;

use crate::keys::{TABLES, key as key_of_ours};
use crate::source::{Source, VisibleLine};

/// Maximum number of diagnostics; a longer list would not be read.
const MAX_DIAGNOSTICS: usize = 200;

/// The severity of a [`Diagnostic`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The file cannot be used.
    Error,
    /// The file can be used, but a value reduces safety.
    Warning,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Error => "error",
            Self::Warning => "warning",
        })
    }
}

/// One error or warning.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Diagnostic {
    /// Error or warning.
    pub severity: Severity,
    /// The message: one sentence without its full stop.
    pub message: String,
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1. One past the line's last character if the end of the line is meant.
    pub column: usize,
    /// The number of underlined characters, at least 1.
    pub width: usize,
    /// The key concerned, such as `volume.mount_point`, if there is one.
    pub key: Option<String>,
    /// How to correct the mistake.
    pub help: Option<String>,
    /// The offending line with possible secrets redacted: only keys and public values
    /// ([`Key::is_public`](crate::Key::is_public)) remain. Omitted from the JSON.
    #[serde(skip)]
    pub source: String,
    /// The characters of `source` that are underlined; none if the line could not be parsed.
    #[serde(skip)]
    mark: Option<Range<usize>>,
    /// A fixed version of the message that never quotes the file.
    #[serde(skip)]
    public: &'static str,
    /// The byte range of the offending text in the file.
    #[serde(skip)]
    span: Range<usize>,
    /// Whether the line could be parsed.
    #[serde(skip)]
    understood: bool,
    /// Whether this warning is an error for `check`.
    #[serde(skip)]
    is_objection: bool,
}

impl Diagnostic {
    /// A diagnostic for the bytes `span`. Their line and column are determined once all diagnostics are known.
    pub(crate) fn new(
        severity: Severity,
        span: Range<usize>,
        message: String,
        public: &'static str,
    ) -> Self {
        Self {
            severity,
            message: without_controls(message),
            line: 0,
            column: 0,
            width: 0,
            key: None,
            help: None,
            source: String::new(),
            mark: None,
            public,
            span,
            understood: true,
            is_objection: false,
        }
    }

    pub(crate) fn with(mut self, key: Option<String>, help: Option<String>) -> Self {
        self.key = key.map(without_controls);
        self.help = help.map(without_controls);
        self
    }

    /// Marks the line as unparsable. Only its key is then displayed, because the rest may be a secret.
    pub(crate) fn not_understood(mut self) -> Self {
        self.understood = false;
        self
    }

    pub(crate) fn mark_as_objection(&mut self) {
        self.is_objection = true;
    }

    fn place(&mut self, source: &Source<'_>) {
        let place = source.place(self.span.clone());
        (self.line, self.column, self.width) = (place.line, place.column, place.width);
        let shown = if self.understood {
            source.shown(self.span.clone())
        } else {
            VisibleLine::key_alone(source.line_at(self.span.start))
        };
        (self.source, self.mark) = (shown.text, shown.mark);
    }

    /// Formats the diagnostic for world-readable places (unit files, the journal, the status): the key, if it is known,
    /// and the problem. Never quotes the file.
    #[must_use]
    pub fn public(&self) -> String {
        let ours = |key: &&str| key_of_ours(key).is_some() || TABLES.iter().any(|t| t.name == *key);
        match self.key.as_deref().filter(ours) {
            Some(key) => format!("`{key}`: {}", self.public),
            None => self.public.to_owned(),
        }
    }
}

/// Replaces control characters: names from the file could contain terminal escape sequences.
fn without_controls(text: String) -> String {
    if text.contains(char::is_control) {
        text.replace(char::is_control, "\u{fffd}")
    } else {
        text
    }
}

/// All diagnostics of one file, in the order of the file.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Diagnostics {
    /// The file's name, as the caller gave it.
    file: String,
    diagnostics: Vec<Diagnostic>,
}

impl Diagnostics {
    pub(crate) fn new(file: &str, source: &Source<'_>, mut diagnostics: Vec<Diagnostic>) -> Self {
        diagnostics.sort_by_key(|d| (d.span.start, d.severity));
        if diagnostics.len() > MAX_DIAGNOSTICS {
            // Sort errors first, so that warnings never push an error past the limit.
            diagnostics.sort_by_key(|d| d.severity);
            diagnostics.truncate(MAX_DIAGNOSTICS);
            diagnostics.sort_by_key(|d| d.span.start);
        }
        for diagnostic in &mut diagnostics {
            diagnostic.place(source);
        }
        diagnostics.sort_by_key(|d| (d.line, d.column, d.severity));
        Self {
            file: file.to_owned(),
            diagnostics,
        }
    }

    /// The file's name, as the caller gave it to [`parse`](crate::parse).
    #[must_use]
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Makes errors of the mistakes with which a running pair goes on. Returns whether there are any.
    pub fn raise_objections(&mut self) -> bool {
        let objections = self.diagnostics.iter_mut().filter(|one| one.is_objection);
        objections.map(|one| one.severity = Severity::Error).count() > 0
    }

    /// All diagnostics, in the order of the file.
    #[must_use]
    pub fn items(&self) -> &[Diagnostic] {
        &self.diagnostics
    }

    /// Whether the list of diagnostics is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.diagnostics.is_empty()
    }

    /// The number of errors.
    #[must_use]
    pub fn errors(&self) -> usize {
        self.diagnostics
            .iter()
            .filter(|d| d.severity == Severity::Error)
            .count()
    }

    /// Formats the diagnostics for world-readable places (unit files, the journal, the status), one per line:
    /// `error: FILE:LINE:COLUMN: …`. Never quotes the file ([`Diagnostic::public`]).
    #[must_use]
    pub fn public(&self) -> String {
        self.diagnostics
            .iter()
            .map(|d| {
                let (severity, file, line, column) = (d.severity, &self.file, d.line, d.column);
                format!("{severity}: {file}:{line}:{column}: {}\n", d.public())
            })
            .collect()
    }

    /// Merges two lists of diagnostics for the same file, sorted by position.
    #[must_use]
    pub fn and(mut self, others: Self) -> Self {
        self.diagnostics.extend(others.diagnostics);
        self.diagnostics
            .sort_by_key(|d| (d.line, d.column, d.severity));
        self
    }

    /// Removes the diagnostic of this key that has these public words.
    pub(crate) fn withdraw(&mut self, key: &str, public: &str) {
        self.diagnostics
            .retain(|d| d.key.as_deref() != Some(key) || d.public != public);
    }

    /// Removes the warnings.
    pub(crate) fn without_warnings(mut self) -> Self {
        self.diagnostics.retain(|d| d.severity == Severity::Error);
        self
    }
}

impl fmt::Display for Diagnostics {
    /// Prints all diagnostics like a compiler, each ended by a newline, with a blank line between two.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, d) in self.diagnostics.iter().enumerate() {
            if i > 0 {
                writeln!(f)?;
            }
            let gutter = d.line.to_string().len();
            writeln!(f, "{}: {}", d.severity, d.message)?;
            writeln!(f, "{:gutter$}--> {}:{}:{}", "", self.file, d.line, d.column)?;
            writeln!(f, "{:gutter$} |", "")?;
            writeln!(f, "{} | {}", d.line, d.source)?;
            if let Some(mark) = &d.mark {
                writeln!(f, "{:gutter$} | {}", "", underline(&d.source, mark))?;
            }
            if let Some(help) = &d.help {
                writeln!(f, "{:gutter$} = help: {help}", "")?;
            }
        }
        Ok(())
    }
}

impl std::error::Error for Diagnostics {}

/// The line below the source line: blanks up to the span (a tab stays a tab, so that both have the same width), then
/// the carets.
fn underline(source: &str, mark: &Range<usize>) -> String {
    let mut out = String::new();
    let mut chars = source.chars();
    for c in chars.by_ref().take(mark.start) {
        if c == '\t' {
            out.push('\t');
        } else {
            out.extend(std::iter::repeat_n(' ', columns(c)));
        }
    }
    let carets: usize = chars.take(mark.len()).map(columns).sum();
    out.extend(std::iter::repeat_n('^', carets.max(1)));
    out
}

/// The number of columns that a terminal gives a character: 0 for combining marks, 2 for the wide scripts. This covers
/// only the blocks of Unicode's East Asian Width that matter in names and comments, and not the full table: a wrong
/// answer only shifts a caret.
fn columns(c: char) -> usize {
    match u32::from(c) {
        0x0300..=0x036f | 0x200b..=0x200f | 0x20d0..=0x20ff | 0xfe00..=0xfe0f => 0,
        0x1100..=0x115f
        | 0x2e80..=0xa4cf
        | 0xac00..=0xd7a3
        | 0xf900..=0xfaff
        | 0xfe30..=0xfe6f
        | 0xff00..=0xff60
        | 0xffe0..=0xffe6
        | 0x1f300..=0x1f64f
        | 0x1f680..=0x1f6ff
        | 0x1f900..=0x1f9ff
        | 0x20000..=0x3fffd => 2,
        _ => 1,
    }
}
