//! Reads records and messages that another version of two-node-ha may have written. The version is checked before any
//! other field, since a newer record may lack or add any of them. This crate does no I/O.

use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

/// A record or message that contains its version.
pub trait Versioned: DeserializeOwned {
    /// The version that this program writes. The program reads this version and all older ones, and refuses newer ones.
    /// A new field that the previous program may ignore does not raise the version.
    const VERSION: u32;

    /// The field that contains the version.
    const FIELD: &'static str = "format";

    /// The remedy shown to the user if the record's version is too new.
    const REMEDY: &'static str = "upgrade two-node-ha here";

    /// Reads a record of any version up to this program's.
    fn from_json(text: &[u8]) -> Result<Self, Unreadable> {
        match Self::value_from_json(text)?.get(Self::FIELD) {
            Some(_) => Ok(serde_json::from_slice(text)?),
            None => Err(Unreadable::Malformed(format!("no {}", Self::FIELD))),
        }
    }

    /// Parses a record as untyped JSON and checks only its version. The version field may be absent, as in version 1 of
    /// some formats.
    fn value_from_json(text: &[u8]) -> Result<Value, Unreadable> {
        let value: Value = serde_json::from_slice(text)?;
        match value.get(Self::FIELD).map(Value::as_u64) {
            Some(None | Some(0)) => Err(Unreadable::Malformed(format!("no valid {}", Self::FIELD))),
            Some(Some(found)) if found > u64::from(Self::VERSION) => Err(Unreadable::Newer {
                found,
                known: Self::VERSION,
                remedy: Self::REMEDY,
            }),
            Some(Some(_)) | None => Ok(value),
        }
    }
}

/// Why a record could not be read. The message of [`Unreadable::Newer`] is worded to follow a file name: "epoch.json
/// has format 2, …".
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unreadable {
    /// The record is invalid in every version. Contains the parser's error.
    #[error("{0}")]
    Malformed(String),
    /// The record is from a newer version of this program.
    #[error("has format {found}, and this version knows {known}: {remedy}")]
    Newer {
        /// The version of the record.
        found: u64,
        /// The newest version that this program knows.
        known: u32,
        /// The remedy shown to the user if the record's version is too new.
        remedy: &'static str,
    },
}

impl Unreadable {
    /// The reason as a full clause ("it has format 2, …"), for a message that has already named the record.
    #[must_use]
    pub fn clause(&self) -> String {
        match self {
            Self::Malformed(detail) => detail.clone(),
            Self::Newer { .. } => format!("it {self}"),
        }
    }
}

impl From<serde_json::Error> for Unreadable {
    fn from(error: serde_json::Error) -> Self {
        Self::Malformed(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    const KNOWN: u32 = 2;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Record {
        node: String,
    }

    impl Versioned for Record {
        const VERSION: u32 = KNOWN;
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Message {
        node: String,
    }

    impl Versioned for Message {
        const VERSION: u32 = KNOWN;
        const FIELD: &'static str = "version";
        const REMEDY: &'static str = "install the same on both nodes";
    }

    #[test]
    fn a_record_of_this_version_and_of_an_older_one_is_read() {
        for format in 1..=KNOWN {
            let text = format!(r#"{{"format": {format}, "node": "haone"}}"#);
            let node = "haone".to_owned();
            assert_eq!(Record::from_json(text.as_bytes()), Ok(Record { node }));
        }
    }

    #[test]
    fn a_newer_record_is_refused_with_both_versions_and_a_remedy_whatever_its_fields_are() {
        let why = Record::from_json(br#"{"format": 3, "node": 7}"#).unwrap_err();
        let said = "has format 3, and this version knows 2: upgrade two-node-ha here";
        assert_eq!(why.to_string(), said);
        assert_eq!(why.clause(), format!("it {said}"));
        let why = Message::from_json(br#"{"version": 3, "format": 1}"#).unwrap_err();
        let said = "has format 3, and this version knows 2: install the same on both nodes";
        assert_eq!(why.to_string(), said);
    }

    #[test]
    fn a_record_without_a_version_is_refused_with_the_same_message_whichever_it_is() {
        for (text, said) in [
            (r#"{"node": "haone"}"#, "no format"),
            ("[]", "no format"),
            (r#"{"format": "2", "node": "haone"}"#, "no valid format"),
            (r#"{"format": 0, "node": "haone"}"#, "no valid format"),
            ("", "EOF while parsing a value at line 1 column 0"),
        ] {
            let why = Record::from_json(text.as_bytes()).unwrap_err();
            assert_eq!(why, Unreadable::Malformed(said.into()), "{text}");
            assert_eq!(why.clause(), said);
        }
        let why = Message::from_json(br#"{"format": 1, "node": "haone"}"#).unwrap_err();
        assert_eq!(why.to_string(), "no version");
    }

    #[test]
    fn the_first_version_of_a_format_may_lack_the_field() {
        let text = br#"{"node": "haone"}"#;
        assert_eq!(Record::value_from_json(text).unwrap()["node"], "haone");
        assert!(Record::value_from_json(br#"{"format": 3}"#).is_err());
    }
}
