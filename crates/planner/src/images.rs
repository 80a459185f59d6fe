//! Container images: their names and digests, and what the two agents tell each other about them.

// An item whose name says all has no comment.
#![allow(missing_docs)]

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::condition::{Condition, Kind};
use crate::printable::excerpt;

/// The node lacks an image of a pod with a claim that would move to it.
pub const IMAGE_MISSING: Kind = Kind::degraded("image-missing", "A container image is missing");
/// The node has yet to compare its images with those of the peer's pods.
pub const IMAGES_UNCHECKED: Kind =
    Kind::unknown("images-unchecked", "A container image is missing");
/// The node is copying an image from its peer.
pub const IMAGE_TRANSFER: Kind = Kind::busy("image-transfer", "A container image is missing");
/// A tag means another image on the node than on its peer, and stays, because the peer's is not known to be newer.
const IMAGE_NEWER: Kind = Kind::warning(
    "image-newer",
    "The nodes have different images under one tag",
);

/// The warning about the tags that a node does not give up for those of its peer.
#[must_use]
pub fn warn_of_newer(names: &[&str], peer: &str) -> Condition {
    IMAGE_NEWER
        .raise(format!(
            "it keeps an image of its own under a tag that pods on {peer} use, and they would start here with that image: {}",
            names.join(", ")
        ))
        .with_remedy(format!(
            "if they should not, delete that tag here, and it is copied from {peer}. Otherwise bring the same image to {peer}"
        ))
}

/// Whether that warning is among a node's conditions, and has this tag.
#[must_use]
pub fn is_kept_as_newer(name: &Name, conditions: &[Condition]) -> bool {
    let warnings = conditions.iter().filter(|one| one.is(IMAGE_NEWER));
    warnings
        .filter_map(|one| one.what.rsplit_once(": "))
        .any(|(_, names)| names.split(", ").any(|one| one == name.as_str()))
}

/// The limit of a list of images or of blobs. A node runs some hundred containers, and an image has at most 127 layers.
pub const MOST: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("\"{0}\" is not the name of an image")]
    Name(String),
    #[error("\"{0}\" is not a digest")]
    Digest(String),
}

/// Such as `sha256:` and 64 hexadecimal digits. Both parts are safe as the name of a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(String);

impl TryFrom<String> for Digest {
    type Error = Invalid;

    fn try_from(text: String) -> Result<Self, Invalid> {
        let is_valid = text.split_once(':').is_some_and(|(algorithm, digits)| {
            matches!((algorithm, digits.len()), ("sha256", 64) | ("sha512", 128))
                && digits
                    .bytes()
                    .all(|c| matches!(c, b'0'..=b'9' | b'a'..=b'f'))
        });
        match is_valid {
            true => Ok(Self(text)),
            false => Err(Invalid::Digest(excerpt(text.as_bytes()))),
        }
    }
}

impl Digest {
    /// Its place below `blobs`, in an OCI archive and in containerd's content store.
    #[must_use]
    pub fn path(&self) -> String {
        self.0.replace(':', "/")
    }
}

/// The name under which containerd looks a pod's image up: `postgres` is `docker.io/library/postgres:latest`. It is safe
/// as an argument of a program.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name(String);

impl TryFrom<String> for Name {
    type Error = Invalid;

    fn try_from(text: String) -> Result<Self, Invalid> {
        let invalid = || Invalid::Name(excerpt(text.as_bytes()));
        let is_allowed = |c: u8| c.is_ascii_alphanumeric() || b"._-/:@[]".contains(&c);
        if text.len() > 600 || !text.bytes().all(is_allowed) || text.starts_with(['-', '.', '/']) {
            return Err(invalid());
        }
        if Digest::try_from(text.clone()).is_ok() {
            return Ok(Self(text));
        }
        let (named, digest) = match text.split_once('@') {
            Some((named, digest)) => (
                named,
                Some(Digest::try_from(digest.to_owned()).map_err(|_| invalid())?),
            ),
            None => (&*text, None),
        };
        let is_host = |first: &str| {
            first == "localhost" || first.contains(['.', ':']) || first != first.to_lowercase()
        };
        let (host, rest) = match named.split_once('/') {
            Some(("index.docker.io", rest)) => ("docker.io", rest),
            Some((first, rest)) if is_host(first) => (first, rest),
            _ => ("docker.io", named),
        };
        let (path, tag) = rest.split_once(':').unwrap_or((rest, "latest"));
        if path.split('/').any(str::is_empty) || tag.is_empty() || tag.contains([':', '/']) {
            return Err(invalid());
        }
        let library = match host == "docker.io" && !path.contains('/') {
            true => "library/",
            false => "",
        };
        // A digest makes the tag a comment.
        Ok(Self(match digest {
            Some(digest) => format!("{host}/{library}{path}@{digest}"),
            None => format!("{host}/{library}{path}:{tag}"),
        }))
    }
}

impl Name {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The host, with its port if it has one. Empty for an image's ID.
    #[must_use]
    pub fn registry(&self) -> &str {
        self.0.split_once('/').map_or("", |(host, _)| host)
    }
}

macro_rules! write_as_text {
    ($($type:ident),*) => {$(
        impl From<$type> for String {
            fn from(value: $type) -> Self {
                value.0
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    )*};
}

write_as_text!(Digest, Name);

/// How much a pod depends on its image. If a name means different images on the two nodes, the higher rank decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rank {
    WithoutClaim,
    WithClaim,
    WithClaimOnVoter,
}

/// An image of a pod that would move from its node to the peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needed {
    pub name: Name,
    /// What the name means on the pod's node; `None` if that node lacks the image.
    pub digest: Option<Digest>,
    /// When the pod's node got that image, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrived: Option<u64>,
    pub rank: Rank,
    /// One of the pods of that rank, with its namespace.
    pub pod: String,
    /// Whether that pod runs.
    pub runs: bool,
}

/// One file of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Blob {
    #[serde(default)]
    pub media_type: String,
    pub digest: Digest,
    pub size: u64,
}

/// What an image consists of on the platform of the node that has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// The index or the manifest that the image's name points to.
    pub target: Blob,
    /// All that the target refers to.
    pub parts: Vec<Blob>,
    /// Such as `linux/amd64`, if the target is an index.
    pub platform: Option<String>,
    /// The node's processor, as `uname -m` names it.
    pub machine: String,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Option<String> {
        Name::try_from(text.to_owned()).ok().map(Into::into)
    }

    #[test]
    fn a_name_is_completed_as_containerd_completes_it() {
        let digest = format!("sha256:{}", "0a".repeat(32));
        for (short, whole) in [
            ("postgres", "docker.io/library/postgres:latest"),
            ("postgres:17.2", "docker.io/library/postgres:17.2"),
            ("bitnami/redis:7", "docker.io/bitnami/redis:7"),
            ("index.docker.io/nginx", "docker.io/library/nginx:latest"),
            ("localhost/shop:1", "localhost/shop:1"),
            ("registry:5000/a/b", "registry:5000/a/b:latest"),
            ("[::1]:5000/shop:1", "[::1]:5000/shop:1"),
            (
                &format!("ghcr.io/a:1@{digest}"),
                &format!("ghcr.io/a@{digest}"),
            ),
            (&digest, &digest),
        ] {
            assert_eq!(read(short).as_deref(), Some(whole));
        }
        for bad in [
            "",
            "--help",
            "a b",
            "a:",
            "a//b",
            "a@sha256:1",
            "a\n",
            "/a",
            "é",
        ] {
            assert_eq!(read(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_digest_names_no_other_file() {
        let climbs = format!("sha256:{}a", "../".repeat(21));
        for bad in [&*climbs, "sha256:", &format!("../x:{}", "a".repeat(64))] {
            assert!(Digest::try_from(bad.to_owned()).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn a_complete_name_stays_as_it_is_and_is_no_option(text in "[a-cA./:@_\\[\\]1-]{0,14}") {
            if let Some(name) = read(&text) {
                prop_assert!(!name.starts_with('-'));
                prop_assert_eq!(read(&name), Some(name));
            }
        }
    }
}
