//! The error of a system call on a file.

use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

/// A system call on a file or a directory has failed.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing} {}: {source}", show_path(path))]
pub struct FileError {
    /// A verb, such as `read`.
    pub doing: &'static str,
    /// Its object.
    pub path: PathBuf,
    /// The kernel's answer.
    pub source: io::Error,
}

/// Adds the operation and its object to an I/O error, for `map_err`.
pub fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError {
        doing,
        path: path.to_owned(),
        source,
    }
}

/// A path for a message. Anybody may have chosen its names, so it is escaped, and a long one loses its middle.
#[must_use]
pub fn show_path(path: &Path) -> String {
    /// So many characters stay at either end.
    const END: usize = 100;
    let mut shown = Vec::new();
    for chunk in path.as_os_str().as_bytes().utf8_chunks() {
        shown.extend(chunk.valid().chars().map(|c| match c {
            '"' | '\'' | '\\' => c.to_string(),
            _ => c.escape_debug().to_string(),
        }));
        shown.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    if shown.len() > 2 * END {
        shown.splice(END..shown.len() - END, ["…".to_owned()]);
    }
    shown.concat()
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    #[test]
    fn a_path_is_escaped_and_shortened_in_an_error() {
        let path = [
            &b"/it's/\x1b[2J\n\xff/"[..],
            "grün\u{202e}".as_bytes(),
            &[b'd'; 4000],
            b"/end",
        ]
        .concat();
        let error = io_error("read", OsStr::from_bytes(&path).as_ref())(io::Error::other("no"));
        let text = error.to_string();
        assert!(
            text.starts_with(r"cannot read /it's/\u{1b}[2J\n\xff/grün\u{202e}ddd"),
            "{text}"
        );
        assert!(text.ends_with("dd/end: no") && text.len() < 260, "{text}");
    }
}
