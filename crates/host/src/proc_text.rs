//! Reads the files of `/proc`, in which the name of a mount, a file or a process may have any bytes.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

pub fn read(file: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&std::fs::read(file)?))
}

/// A byte that is not UTF-8 becomes `\ooo`, as the kernel writes a blank or a backslash in a mount's name (proc(5)).
pub fn decode(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().iter().map(|byte| format!("\\{byte:03o}")));
    }
    text
}

/// Replaces each `\ooo` by its byte.
pub fn unescape(field: &str) -> PathBuf {
    let mut parts = field.split('\\');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let byte = part.get(..3).and_then(|it| u8::from_str_radix(it, 8).ok());
        bytes.push(byte.unwrap_or(b'\\'));
        bytes.extend(part[byte.map_or(0, |_| 3)..].bytes());
    }
    OsString::from_vec(bytes).into()
}
