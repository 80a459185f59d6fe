//! Names the characters in a value that cannot be seen, or look like others.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Fault, Reader};
use crate::confusable;
use crate::diag::Severity;
use crate::readable_passwords::is_password;

impl Reader<'_> {
    /// Call it last. An error about a value with such a character names that instead. A value that passed gets a warning
    /// if the character cannot be seen; a typographic quote or dash may be meant.
    pub(crate) fn name_unseen_characters<'t>(&mut self, table: &'t DeTable<'t>) {
        if self.source.text.is_ascii() {
            return;
        }
        let mut left: Vec<_> = values(table).collect();
        while let Some(value) = left.pop().filter(|_| !self.is_full()) {
            match value.get_ref() {
                DeValue::Table(table) => left.extend(values(table)),
                DeValue::Array(items) => left.extend(items.iter()),
                DeValue::String(_) => self.name_first_in(value.span()),
                _ => {}
            }
        }
    }

    fn name_first_in(&mut self, value: std::ops::Range<usize>) {
        let text = self.source.text.get(value.clone()).unwrap_or_default();
        let Some((at, odd)) = confusable::find(text) else {
            return;
        };
        let start = value.start + at;
        let span = start..start + odd.character.len_utf8();
        let fault = Fault::from(format!("the value contains {odd}"))
            .public("the value contains a character that looks like another, or cannot be seen")
            .help(odd.help);
        let is_about_it =
            |d: &crate::Diagnostic| d.severity == Severity::Error && d.begins_in(&value);
        if let Some(index) = self.found.iter().position(is_about_it) {
            let key = self.found.remove(index).key;
            self.report(Severity::Error, span, key, fault);
        } else if odd.is_blank() {
            self.report(Severity::Warning, span, None, fault);
        }
    }
}

/// Without passwords, which may contain any character, and of which none is told.
fn values<'t>(table: &'t DeTable<'t>) -> impl Iterator<Item = &'t Spanned<DeValue<'t>>> {
    let others = table.iter().filter(|(key, _)| !is_password(key.get_ref()));
    others.map(|(_, value)| value)
}
