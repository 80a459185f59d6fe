//! Turns the bytes of a file into text. TOML is UTF-8, but some editors save files in other encodings.

use crate::diag::{Diagnostic, Diagnostics, Severity};
use crate::source::Source;

/// Why the bytes are not valid text.
struct Fault {
    /// The first byte that is wrong.
    at: usize,
    message: String,
    /// A fixed version of the message that never quotes the file.
    public: &'static str,
    /// The encoding of the file, as iconv(1) names it, if it is known.
    encoding: Option<&'static str>,
}

/// Reads the bytes of a configuration as UTF-8.
///
/// # Errors
///
/// The file is not UTF-8. The diagnostic gives the actual encoding, the first invalid position, and how to convert the
/// file.
pub fn decode<'a>(bytes: &'a [u8], name: &str) -> Result<&'a str, Diagnostics> {
    let fault = match (
        utf_16(bytes).or_else(|| zero(bytes)),
        std::str::from_utf8(bytes),
    ) {
        (None, Ok(text)) => return check_line_ends(text, name),
        (Some(fault), _) => fault,
        (None, Err(error)) => {
            let at = error.valid_up_to();
            Fault {
                at,
                message: format!(
                    "the byte 0x{:02x} is not UTF-8; the file seems to be saved as Windows-1252 or Latin-1",
                    bytes[at]
                ),
                public: "it is not UTF-8",
                encoding: Some("WINDOWS-1252"),
            }
        }
    };
    // The bytes before the fault are text, so the diagnostic can point after them.
    let text = std::str::from_utf8(&bytes[..fault.at]).unwrap_or_default();
    let at = text.len()..text.len();
    let help = match fault.encoding {
        Some(encoding) => save(name, encoding),
        None => "the file was damaged, as by a power cut: take the other node's, or \
                 /var/lib/two-node-ha/accepted.toml"
            .to_owned(),
    };
    let d = Diagnostic::new(Severity::Error, at, fault.message, fault.public).not_understood();
    let d = d.with(None, Some(help));
    Err(Diagnostics::new(name, &Source::new(text), vec![d]))
}

/// Refuses a file whose lines all end in CR alone. To TOML it is one line, whose errors would mislead.
fn check_line_ends<'a>(text: &'a str, name: &str) -> Result<&'a str, Diagnostics> {
    let Some(at) = text.find('\r').filter(|_| !text.trim_end().contains('\n')) else {
        return Ok(text);
    };
    if text[at..].starts_with("\r\n") {
        return Ok(text);
    }
    let message = "the lines end in CR alone, and TOML needs LF or CRLF";
    let help = "save it with Unix line ends, in the editor or by: sed -i 's/\\r/\\n/g' FILE";
    let d = Diagnostic::new(Severity::Error, at..at, message.into(), message).not_understood();
    let d = d.with(None, Some(help.into()));
    Err(Diagnostics::new(name, &Source::new(&text[..at]), vec![d]))
}

/// UTF-16 is recognised by its byte order mark, or by a zero in every other byte.
fn utf_16(bytes: &[u8]) -> Option<Fault> {
    let zeros = |first: usize| {
        let start = &bytes[..bytes.len().min(64) & !1];
        let every_other = start.iter().skip(first).step_by(2);
        !start.is_empty() && every_other.clone().all(|byte| *byte == 0)
    };
    let encoding = match (bytes, zeros(0), zeros(1)) {
        ([0xff, 0xfe, ..] | [0xfe, 0xff, ..], ..) => "UTF-16",
        (_, false, true) => "UTF-16LE",
        (_, true, false) => "UTF-16BE",
        _ => return None,
    };
    Some(Fault {
        at: 0,
        message: "the file is saved as UTF-16, and TOML is UTF-8".to_owned(),
        public: "it is saved as UTF-16, and not as UTF-8",
        encoding: Some(encoding),
    })
}

fn zero(bytes: &[u8]) -> Option<Fault> {
    let at = bytes.iter().position(|byte| *byte == 0)?;
    // Invalid UTF-8 before the NUL byte is reported in preference to the NUL.
    std::str::from_utf8(&bytes[..at]).ok()?;
    Some(Fault {
        at,
        message: "there is a NUL byte here, so the file is not TOML".to_owned(),
        public: "it contains a NUL byte: it is not TOML",
        encoding: None,
    })
}

/// The command that saves the file as UTF-8. The new file is created with private permissions, because it may contain a
/// password.
fn save(file: &str, encoding: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    if file.is_empty() || file.starts_with('-') || !file.chars().all(plain) {
        return format!("save it as UTF-8, in the editor or by iconv -f {encoding} -t UTF-8");
    }
    format!(
        "save it as UTF-8, in the editor or by: (umask 077; iconv -f {encoding} -t UTF-8 {file} >{file}.new) && mv \
         {file}.new {file}"
    )
}
