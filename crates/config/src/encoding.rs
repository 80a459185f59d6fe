//! Turns the bytes of a file into text.

use crate::diag::{Diagnostic, Diagnostics, Severity};
use crate::source::Source;

/// Reads the bytes of a configuration as UTF-8.
///
/// # Errors
///
/// The file is not UTF-8. The diagnostic points at the first invalid byte.
pub fn decode<'a>(bytes: &'a [u8], name: &str) -> Result<&'a str, Diagnostics> {
    std::str::from_utf8(bytes).map_err(|error| {
        let text = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
        let (at, message) = (text.len()..text.len(), error.to_string());
        let found = Diagnostic::new(Severity::Error, at, message, "it is not UTF-8")
            .not_understood()
            .with(None, Some("save the file as UTF-8".into()));
        Diagnostics::new(name, &Source::new(&text), vec![found])
    })
}
