//! The files with the password and the keys, and what of them no message may have.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_config::find_possible_password;

use crate::error::Error;

/// No message has the path, in whose place somebody may have written the secret.
pub fn read(key: &'static str, path: &Path) -> Result<Vec<u8>, Error> {
    let refuse = |why: &str| Error::Secret(key, why.into());
    let unreadable = |error| refuse(&format!("cannot be read: {error}. Both nodes need it"));
    let (file, mut bytes) = (path.metadata().map_err(unreadable)?, Vec::new());
    if !file.is_file() || file.len() == 0 || file.len() > 64 << 10 {
        return Err(refuse(
            "is empty, is no regular file, or has more than 64 KiB",
        ));
    } else if file.mode() & 0o077 != 0 {
        return Err(refuse("is open to other users: `chmod 600` it"));
    }
    File::open(path)
        .and_then(|mut file| file.read_to_end(&mut bytes))
        .map_err(unreadable)?;
    Ok(bytes)
}

/// Whether a password file has a line such as `RESTIC_PASSWORD=…`. A password in base64 may end with `=`.
pub fn has_variables(password: &[u8]) -> bool {
    let is_variable = |line: &str| {
        let line = line.trim_start_matches('\u{feff}').trim();
        let parts = line.strip_prefix("export ").unwrap_or(line).split_once('=');
        parts.is_some_and(|(name, value)| {
            let is_name = name
                .trim()
                .chars()
                .all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
            is_name && name.len() > 3 && !value.trim_matches('=').is_empty()
        })
    };
    String::from_utf8_lossy(password).lines().any(is_variable)
}

/// Takes secrets out of a program's words.
#[derive(Default)]
pub struct Censor {
    texts: Vec<String>,
    /// The runs of letters and digits in the passwords of URLs. Go quotes, encodes and cuts those in many ways.
    words: Vec<String>,
}

impl Censor {
    pub fn add_url(&mut self, url: &str) {
        let Some(password) = find_possible_password(url) else {
            return;
        };
        for spelling in [password.to_owned(), decode(password)] {
            let words = spelling.split(|c: char| !c.is_alphanumeric());
            self.words
                .extend(words.filter(|word| !word.is_empty()).map(String::from));
            self.texts.push(spelling);
        }
    }

    pub fn add_variable(&mut self, name: &str, value: &str) {
        self.add_url(value);
        let is_secret = ["SECRET", "PASS", "KEY", "TOKEN", "SAS"]
            .iter()
            .any(|word| name.contains(word));
        if is_secret && value.len() > 3 {
            self.texts.push(value.into());
        }
    }

    pub fn apply(&self, line: &str) -> String {
        let line = (self.texts.iter()).fold(line.to_owned(), |line, text| line.replace(text, "…"));
        let pieces = line.split_inclusive(|c: char| !c.is_alphanumeric());
        let hide = |piece: &str| {
            let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
            // The digits of an escape such as `%2F` join the word behind it.
            let is_secret =
                |own: &String| own == word || word.get(2..) == Some(own) && own.len() > 2;
            match self.words.iter().any(is_secret) {
                true => format!("…{}", &piece[word.len()..]),
                false => piece.to_owned(),
            }
        };
        pieces.map(hide).collect()
    }
}

fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part
            .get(..2)
            .and_then(|digits| u8::from_str_radix(digits, 16).ok())
        {
            Some(byte) => bytes.extend([&[byte], &part.as_bytes()[2..]].concat()),
            None => bytes.extend([b"%", part.as_bytes()].concat()),
        }
    }
    String::from_utf8_lossy(&bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_piece_of_a_password_is_left_however_it_is_quoted() {
        let mut censor = Censor::default();
        censor.add_variable("https_proxy", "http://me:Sesame/Open%21now@proxy:3128");
        censor.add_variable("AWS_SECRET_ACCESS_KEY", "abc+def");
        for line in [
            "invalid port \":Sesame\" after host",
            "parse \"http://me:Sesame%2FOpen!now@proxy\"",
            "path /Open%21now@proxy, key abc+def",
        ] {
            let left = censor.apply(line);
            assert!(
                ["Sesame", "Open", "now", "abc"]
                    .iter()
                    .all(|part| !left.contains(part)),
                "{left}"
            );
        }
        assert_eq!(
            censor.apply("proxy:3128 is unknown"),
            "proxy:3128 is unknown"
        );
    }

    #[test]
    fn lines_of_variables_are_told_from_a_password() {
        let files = [
            "RESTIC_PASSWORD=a\n",
            "# keys\nexport AWS_KEY='b'",
            "QUJDRA==\n",
            "e=mc2 horse",
            "secret",
        ];
        assert_eq!(
            files.map(|file| has_variables(file.as_bytes())),
            [true, true, false, false, false]
        );
    }
}
