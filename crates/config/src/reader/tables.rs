//! Looks up TOML tables, and reports unknown tables and keys.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Fault, Place, Reader, Section, article, header};
use crate::diag::Severity;
use crate::keys::{Key, TABLES, keys_of, retired};
use crate::suggest;

impl Reader<'_> {
    /// Reports tables that this schema does not have.
    pub(crate) fn root(&mut self, root: &DeTable<'_>) {
        for (name, value) in root.iter() {
            let text = name.get_ref().as_ref();
            self.source.show(name.span());
            if TABLES.iter().any(|t| t.name == text) {
                continue;
            }
            self.source.hide_value(value);
            if self.is_full() {
                continue;
            }
            let close = suggest::closest(text, TABLES.iter().map(|t| t.name))
                .or_else(|| find_by_other_name(text));
            // `[[device]]` and `[[fence.device]]` lack the outer table, or misspell it.
            let mut inner = value
                .get_ref()
                .as_table()
                .into_iter()
                .flat_map(|table| table.keys());
            let close = close
                .or_else(|| closest_inner_table(text))
                .or_else(|| inner.find_map(|key| closest_inner_table(key.get_ref())));
            self.misspelt.extend(close);
            let help = close
                .map(|t| format!("did you mean `{t}`?"))
                .or_else(|| self.elsewhere(text, ""));
            let what = if matches!(value.get_ref(), DeValue::Table(_) | DeValue::Array(_)) {
                "unknown table"
            } else {
                "a key outside of any table:"
            };
            let fault = Fault {
                message: format!("{what} `{text}`"),
                help,
                public: "a table or key that is unknown",
            };
            self.report(Severity::Error, name.span(), Some(text.to_owned()), fault);
        }
    }

    /// The table `name` of `parent`, which may be absent.
    pub(crate) fn section<'t>(
        &mut self,
        parent: Option<&'t DeTable<'t>>,
        name: &'static str,
    ) -> Section<'t> {
        let mut section = Section {
            table: None,
            keys: keys_of(name),
            name,
            index: 0,
            span: self.source.end(),
        };
        if let Some(value) = parent.and_then(|p| p.get(name)) {
            match value.get_ref() {
                DeValue::Table(_) => section = self.open(value, name, 0),
                other => {
                    let fault = Fault::from(format!(
                        "`{name}` must be a table, found {}",
                        article(other)
                    ))
                    .help(format!("write [{name}]"));
                    // Its keys may well be there.
                    self.misspelt.insert(name);
                    self.report(Severity::Error, value.span(), Some(name.to_owned()), fault);
                }
            }
        }
        section
    }

    /// The items of the array of tables `name`.
    pub(crate) fn sections<'t>(
        &mut self,
        value: Option<&'t Spanned<DeValue<'t>>>,
        name: &'static str,
    ) -> Vec<Section<'t>> {
        let Some(value) = value else {
            return Vec::new();
        };
        let fault = |other: &DeValue<'_>| {
            Fault::from(format!(
                "`{name}` must be an array of tables, found {}",
                article(other)
            ))
            .help(format!("write [[{name}]], once for each"))
        };
        match value.get_ref() {
            DeValue::Array(items) => {
                let mut sections = Vec::new();
                for item in items.iter() {
                    if item.get_ref().is_table() {
                        sections.push(self.open(item, name, sections.len()));
                    } else {
                        let fault = fault(item.get_ref());
                        self.report(Severity::Error, item.span(), Some(name.to_owned()), fault);
                    }
                }
                sections
            }
            other => {
                self.report(
                    Severity::Error,
                    value.span(),
                    Some(name.to_owned()),
                    fault(other),
                );
                // If the user wrote `[name]` instead of `[[name]]`, still validate its keys.
                if other.is_table() {
                    vec![self.open(value, name, 0)]
                } else {
                    Vec::new()
                }
            }
        }
    }

    fn open<'t>(
        &mut self,
        value: &'t Spanned<DeValue<'t>>,
        name: &'static str,
        index: usize,
    ) -> Section<'t> {
        let keys = keys_of(name);
        let section = Section {
            table: value.get_ref().as_table(),
            keys,
            name,
            index,
            span: value.span(),
        };
        self.headers.push((name, index, value.span()));
        for (key, value) in section.table.into_iter().flat_map(|t| t.iter()) {
            let text = key.get_ref().as_ref();
            self.source.show(key.span());
            let known = keys.iter().find(|k| k.name() == text);
            if known.is_some_and(Key::is_public) {
                self.source.show_value(value);
            } else if !is_table(name, text) {
                self.source.hide_value(value);
            }
            if let Some(known) = known {
                self.places.push(Place {
                    path: known.path,
                    index,
                    span: Some(value.span()),
                    usable: true,
                });
            } else if let Some(retired) = retired(name, text) {
                let fault = Fault::from(format!("`{text}` has no meaning any more"))
                    .public("it has no meaning any more")
                    .help(format!("remove the line: {}", retired.became));
                let path = Some(format!("{name}.{text}"));
                self.report(Severity::Warning, key.span(), path, fault);
            } else if !is_table(name, text) && !self.is_full() {
                let close = suggest::closest(text, keys.iter().map(Key::name));
                let meant = keys.iter().find(|key| Some(key.name()) == close);
                let table = closest_inner_table(text).filter(|t| t.starts_with(name));
                self.misspelt.extend(meant.map(|key| key.path).or(table));
                let help = close
                    .map(|k| format!("did you mean `{k}`?"))
                    .or_else(|| table.map(|t| format!("did you mean `{}`?", header(t))))
                    .or_else(|| self.elsewhere(text, name))
                    .unwrap_or_else(|| {
                        let all: Vec<_> = keys.iter().map(Key::name).collect();
                        format!("{} has the keys {}", header(name), all.join(", "))
                    });
                let fault = Fault::from(format!("unknown key `{text}` in {}", header(name)))
                    .public("an unknown key")
                    .help(help);
                self.report(
                    Severity::Error,
                    key.span(),
                    Some(format!("{name}.{text}")),
                    fault,
                );
            }
        }
        section
    }

    /// A hint for an unknown key that belongs in another table, or is a variable of `two-node-ha.sh`, the script that
    /// this project replaces.
    fn elsewhere(&self, text: &str, table: &str) -> Option<String> {
        let keys = || TABLES.iter().flat_map(|t| keys_of(t.name));
        if let Some(key) = keys().find(|k| k.name() == text && k.table() != table) {
            return Some(format!("`{text}` belongs to {}", header(key.table())));
        }
        if text.len() < 4 {
            return None;
        }
        let upper = text.to_ascii_uppercase();
        let key = keys().find(|k| {
            let mut words = k.script.into_iter().flat_map(|s| s.split(", "));
            words.any(|w| w == upper)
        })?;
        Some(format!("{upper} of the script is `{}` here", key.path))
    }
}

/// Whether `parent` has a sub-table `name`.
fn is_table(parent: &str, name: &str) -> bool {
    TABLES
        .iter()
        .any(|t| t.name.split_once('.') == Some((parent, name)))
}

/// The table within another one whose last part this name most likely was meant to be.
fn closest_inner_table(name: &str) -> Option<&'static str> {
    TABLES.iter().map(|t| t.name).find(|path| {
        let inner = path.split_once('.').map(|(_, inner)| inner);
        suggest::closest(name, inner.into_iter()).is_some()
    })
}

/// The table that other programs know by this name.
fn find_by_other_name(name: &str) -> Option<&'static str> {
    match name.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
        "qdevice" | "qnetd" | "quorum" | "quorumdevice" | "arbiter" | "tiebreaker" | "sbd"
        | "watchdog" => Some("witness"),
        "storageclass" | "pv" | "pvc" | "claims" => Some("storage"),
        "vip" | "floatingip" | "virtualip" => Some("address"),
        _ => None,
    }
}
