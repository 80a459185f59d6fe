//! Passwords in a file that other users may read.

use std::path::Path;

use toml::de::{DeTable, DeValue};

use crate::diag::{Diagnostic, Diagnostics, Severity};
use crate::file::{self, FileContent};
use crate::keys::KEYS;
use crate::location::find_password;
use crate::source::Source;

/// The password in the example file.
const PLACEHOLDER: &str = "change me";

/// Reports the passwords of fence devices, and those in the URLs of any key, if the group or other users can read the
/// file at `path`. `name` is the file's name in messages.
/// Returns `None` for an unreadable file or invalid TOML, which are reported elsewhere (see
/// [`parse`](crate::parse)).
#[must_use]
pub fn readable_passwords(path: &Path, name: &str) -> Option<Diagnostics> {
    if !file::others_may_read(path) {
        return None;
    }
    let FileContent::Read { bytes, .. } = file::read(path, name).content else {
        return None;
    };
    let text = std::str::from_utf8(&bytes).ok()?;
    let (root, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        return None;
    }
    let mut source = Source::new(text);
    let mut found = Vec::new();
    let mut report = |span, key: &str| {
        let what = "others may read this file, and it contains a password";
        let help = format!(
            "`chmod 600 {name}`; if others have been on this machine, change the password, too"
        );
        let d = Diagnostic::new(Severity::Error, span, what.to_owned(), what);
        found.push(d.with(Some(key.to_owned()), Some(help)));
    };
    for key in KEYS.iter().filter(|key| !key.is_public()) {
        let table = root.get_ref().get(key.table());
        let given = table.and_then(|table| table.get_ref().as_table()?.get_key_value(key.name()));
        let Some((name, value)) = given else { continue };
        let words = value.get_ref().as_str().unwrap_or_default();
        // A command may have several URLs, and may take a password from elsewhere.
        let has_password = match key.name() {
            "command" => words
                .split_whitespace()
                .filter_map(find_password)
                .any(|it| !it.contains('$')),
            _ => find_password(words).is_some(),
        };
        if has_password {
            source.show(name.span());
            source.hide_value(value);
            report(name.span(), key.path);
        }
    }
    let fencing = root.get_ref().get("fencing");
    let devices =
        fencing.and_then(|it| it.get_ref().as_table()?.get("device")?.get_ref().as_array());
    for device in devices.iter().flat_map(|all| all.iter()) {
        let Some(device) = device.get_ref().as_table() else {
            continue;
        };
        device.iter().for_each(|(key, _)| source.show(key.span()));
        let Some(DeValue::Table(params)) = device.get("params").map(|params| params.get_ref())
        else {
            continue;
        };
        for (key, value) in params.iter() {
            source.show(key.span());
            source.hide_value(value);
        }
        let secret = params.iter().find(|(key, value)| {
            is_password(key.get_ref()) && value.get_ref().as_str() != Some(PLACEHOLDER)
        });
        if let Some((key, _)) = secret {
            report(key.span(), "fencing.device.params");
        }
    }
    (!found.is_empty()).then(|| Diagnostics::new(name, &source, found))
}

/// Whether this parameter of a fence agent is a password. `password_script` names a program, and is no secret.
pub(crate) fn is_password(param: &str) -> bool {
    ["passw", "secret", "token"]
        .iter()
        .any(|word| param.contains(word))
        && !param.ends_with("_script")
        && !param.ends_with("_file")
}
