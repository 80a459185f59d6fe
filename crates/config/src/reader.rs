//! Reads typed values from the parsed TOML. Every getter reports an error and continues, so that one run finds all
//! errors of a file.
//!
//! A getter returns `None` if there is no usable value: the key is missing and has no default, or its value is invalid.
//! The caller may then use any value in its place, because a file with an error never becomes a `Config`.

mod tables;
mod values;

use std::collections::BTreeSet;
use std::ops::Range;

use toml::de::{DeTable, DeValue};

use crate::diag::{Diagnostic, Severity};
use crate::keys::{Key, TABLES};
use crate::source::Source;

/// The mistake in a value, and what to write instead.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) message: String,
    pub(crate) help: Option<String>,
    /// A fixed version of the message that never quotes the file, for unit files and the journal.
    pub(crate) public: &'static str,
}

impl From<String> for Fault {
    fn from(message: String) -> Self {
        Self {
            message,
            help: None,
            public: "the value cannot be used",
        }
    }
}

impl From<&'static str> for Fault {
    fn from(message: &'static str) -> Self {
        Self::from(message.to_owned()).public(message)
    }
}

impl Fault {
    pub(crate) fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    pub(crate) fn public(mut self, words: &'static str) -> Self {
        self.public = words;
        self
    }

    /// Redacts `value`, which may be a secret, from the message and the help text.
    fn without(mut self, value: &str) -> Self {
        if !value.is_empty() {
            self.message = self.message.replace(value, "…");
        }
        // The help may quote a corrected form of the value, so drop the help if it shares any word with the value.
        let words = value.split(|c: char| !c.is_ascii_alphanumeric());
        let help = self.help.take();
        self.help = help.filter(|help| !words.filter(|w| !w.is_empty()).any(|w| help.contains(w)));
        self
    }
}

/// A rule for one string.
pub(crate) type Check = fn(&str) -> Result<(), Fault>;

/// A table of the file, or one item of an array of tables.
#[derive(Clone)]
pub(crate) struct Section<'t> {
    table: Option<&'t DeTable<'t>>,
    keys: &'static [Key],
    name: &'static str,
    index: usize,
    span: Range<usize>,
}

/// Where a key's value is in the file, and whether the value is valid.
struct Place {
    path: &'static str,
    index: usize,
    /// The position of the key's value; `None` if it is missing.
    span: Option<Range<usize>>,
    usable: bool,
}

pub(crate) struct Reader<'s> {
    pub(crate) source: Source<'s>,
    pub(crate) found: Vec<Diagnostic>,
    /// The value of each key that has a path.
    pub(crate) paths: Vec<(&'static str, String)>,
    places: Vec<Place>,
    headers: Vec<(&'static str, usize, Range<usize>)>,
    /// The lines with syntax errors. Further errors about these lines, or about keys that they may contain, are
    /// suppressed.
    broken: BTreeSet<usize>,
    /// Names suggested as "did you mean" for a typo. They are not additionally reported as missing.
    misspelt: BTreeSet<&'static str>,
}

impl<'s> Reader<'s> {
    pub(crate) fn new(source: Source<'s>, found: Vec<Diagnostic>, broken: BTreeSet<usize>) -> Self {
        Self {
            source,
            found,
            paths: Vec::new(),
            places: Vec::new(),
            headers: Vec::new(),
            broken,
            misspelt: BTreeSet::new(),
        }
    }

    /// Whether the file has no syntax errors. Otherwise a key that seems missing may be on an unparsable line.
    pub(crate) fn is_all_toml(&self) -> bool {
        self.broken.is_empty()
    }

    /// Whether to report this key as missing. False if the file has a syntax error, or a probable misspelling of the
    /// key or its table.
    pub(crate) fn absence_is_error(&self, key: &str) -> bool {
        let table = key.rsplit_once('.').map_or(key, |(table, _)| table);
        self.is_all_toml() && !self.misspelt.contains(key) && !self.misspelt.contains(table)
    }

    /// Whether the error limit is reached. A 1 MiB file may have an error in every byte, and the boot waits for the
    /// parser.
    pub(crate) fn is_full(&self) -> bool {
        self.found.len() >= 1000
    }

    fn is_broken(&self, span: &Range<usize>) -> bool {
        !self.is_all_toml() && self.broken.contains(&self.source.line_of(span.start))
    }

    // ---- reporting -------------------------------------------------------------------------

    pub(crate) fn report(
        &mut self,
        severity: Severity,
        span: Range<usize>,
        key: Option<String>,
        fault: Fault,
    ) {
        if self.is_full() || self.is_broken(&span) {
            return;
        }
        let d = Diagnostic::new(severity, span, fault.message, fault.public);
        self.found.push(d.with(key, fault.help));
    }

    /// Reports an error at the value of the key `path`, or at its table's header if the key is unset. `index` selects
    /// the item in an array of tables such as `[[node]]`.
    pub(crate) fn error_at(&mut self, path: &'static str, index: usize, fault: impl Into<Fault>) {
        let span = self.span(path, index);
        self.report(Severity::Error, span, Some(path.to_owned()), fault.into());
    }

    pub(crate) fn warning_at(&mut self, path: &'static str, index: usize, fault: impl Into<Fault>) {
        let span = self.span(path, index);
        self.report(Severity::Warning, span, Some(path.to_owned()), fault.into());
    }

    /// Reports a mistake that released versions have taken. It is an error for `check`, and stops no running pair.
    pub(crate) fn object_at(&mut self, path: &'static str, fault: Fault) {
        let before = self.found.len();
        self.warning_at(path, 0, fault);
        self.found[before..]
            .iter_mut()
            .for_each(Diagnostic::mark_as_objection);
    }

    /// Whether all of these values are free of errors, which is the precondition for cross-key rules.
    pub(crate) fn usable(&self, paths: &[&'static str]) -> bool {
        self.places
            .iter()
            .all(|p| p.usable || !paths.contains(&p.path))
    }

    /// Whether the file has a value for that key.
    pub(crate) fn given(&self, path: &'static str, index: usize) -> bool {
        self.places
            .iter()
            .any(|p| p.path == path && p.index == index && p.span.is_some())
    }

    /// Marks a key as invalid or missing, so that cross-key rules skip it.
    pub(crate) fn mark_unusable(&mut self, path: &'static str, index: usize) {
        let place = self
            .places
            .iter_mut()
            .find(|p| p.path == path && p.index == index);
        match place {
            Some(place) => place.usable = false,
            None => self.places.push(Place {
                path,
                index,
                span: None,
                usable: false,
            }),
        }
    }

    fn span(&self, path: &'static str, index: usize) -> Range<usize> {
        // A path without a dot is a table.
        let table = path.rsplit_once('.').map_or(path, |(table, _)| table);
        let place = self
            .places
            .iter()
            .find(|p| p.path == path && p.index == index);
        place
            .and_then(|p| p.span.clone())
            .or_else(|| {
                let header = self
                    .headers
                    .iter()
                    .find(|(name, i, _)| *name == table && *i == index);
                header.map(|(_, _, span)| span.clone())
            })
            .unwrap_or_else(|| self.source.end())
    }

    /// The 1-based line number of a value, for cross-references such as "remove this line or line 7".
    pub(crate) fn line(&self, path: &'static str, index: usize) -> usize {
        self.source.line_of(self.span(path, index).start) + 1
    }

    fn reject(&mut self, s: &Section<'_>, key: &'static Key, span: Range<usize>, fault: Fault) {
        self.mark_unusable(key.path, s.index);
        self.report(Severity::Error, span, Some(key.path.to_owned()), fault);
    }
}

/// The header of a table, as it is written: `[volume]`, `[[node]]`.
fn header(name: &str) -> String {
    if TABLES.iter().any(|t| t.name == name && t.array) {
        format!("[[{name}]]")
    } else {
        format!("[{name}]")
    }
}

/// The value's type for error messages ("found a string"). They never quote the value, which may be a secret.
fn article(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "a string",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a number with a fraction",
        DeValue::Boolean(_) => "a boolean",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "an array",
        DeValue::Table(_) => "a table",
    }
}
