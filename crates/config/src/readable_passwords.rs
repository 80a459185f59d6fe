//! Passwords in a file that other users may read.

use std::path::Path;

use toml::de::{DeTable, DeValue};

use crate::diag::{Diagnostic, Diagnostics, Severity};
use crate::file::{self, FileContent};
use crate::source::Source;

/// The password in the example file.
const PLACEHOLDER: &str = "change me";

/// Reports the fence device passwords in the file at `path` if its group or other users can read it. `name` is the
/// file's name in messages. Returns `None` for an unreadable file or invalid TOML, which are reported elsewhere (see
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
    let fencing = root.get_ref().get("fencing")?.get_ref().as_table()?;
    let devices = fencing.get("device")?.get_ref().as_array()?;
    let mut source = Source::new(text);
    let mut found = Vec::new();
    for device in devices.iter() {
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
            let what = "others may read this file, and it contains a password";
            let help = format!(
                "`chmod 600 {name}`; if others have been on this machine, change the password, too"
            );
            let d = Diagnostic::new(Severity::Error, key.span(), what.to_owned(), what);
            found.push(d.with(Some("fencing.device.params".to_owned()), Some(help)));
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
