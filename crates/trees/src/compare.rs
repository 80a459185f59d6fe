//! Pairs the entries of an original with those of its copy.

use std::cmp::Ordering;
use std::fmt;

use crate::entry::{ACL, BLOCK, Entry};
use crate::error::Error;

/// What differs first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aspect {
    Missing,
    Extra,
    Kind,
    /// By the length and the digest, or by the time if a digest is unknown.
    Content,
    Links,
    Target,
    Holes,
    Owner,
    Acl,
    Mode,
    Attributes,
    Time,
}

/// The entries of one path. At least one is there.
#[derive(Debug)]
pub struct Pair {
    pub original: Option<Entry>,
    pub copy: Option<Entry>,
}

impl Pair {
    pub fn find_difference(&self) -> Option<Aspect> {
        let (original, copy) = match (&self.original, &self.copy) {
            (Some(original), Some(copy)) => (original, copy),
            (Some(_), None) => return Some(Aspect::Missing),
            (None, _) => return Some(Aspect::Extra),
        };
        // All else belongs to the inode, and is judged at its first name.
        if !original.first_name.is_empty() && original.first_name == copy.first_name {
            return None;
        }
        let is_time_same = self.is_time_same();
        let is_content_same = match original.digest.is_empty() || copy.digest.is_empty() {
            true => is_time_same || !original.has_content(),
            false => original.digest == copy.digest,
        };
        // A file system needs blocks for the list of a file's extents, and for its attributes.
        let overhead = 2 * BLOCK + original.length.saturating_sub(original.holes) / 64;
        let attributes = original.attributes.iter().map(|one| one.value.len() as u64);
        let overhead = overhead
            + attributes
                .map(|size| size.next_multiple_of(BLOCK))
                .sum::<u64>();
        let are_acls_same = || {
            let [one, other] = [original, copy].map(|entry| entry.attributes.iter());
            Iterator::eq(
                one.filter(|it| it.name.starts_with(ACL)),
                other.filter(|it| it.name.starts_with(ACL)),
            )
        };
        let aspects = [
            (
                Aspect::Kind,
                (original.kind(), original.device) == (copy.kind(), copy.device),
            ),
            (
                Aspect::Content,
                original.length == copy.length && is_content_same,
            ),
            (Aspect::Links, original.first_name == copy.first_name),
            (Aspect::Target, original.target == copy.target),
            (
                Aspect::Holes,
                original.holes <= copy.holes.saturating_add(overhead),
            ),
            (
                Aspect::Owner,
                (original.user, original.group) == (copy.user, copy.group),
            ),
            (Aspect::Acl, are_acls_same()),
            (Aspect::Mode, original.mode == copy.mode),
            (Aspect::Attributes, original.attributes == copy.attributes),
            (Aspect::Time, is_time_same),
        ];
        let mut aspects = aspects.into_iter();
        aspects.find_map(|(aspect, is_same)| (!is_same).then_some(aspect))
    }

    fn is_time_same(&self) -> bool {
        let time = |entry: &Option<Entry>| entry.as_ref().map(|it| (it.seconds, it.nanoseconds));
        time(&self.original) == time(&self.copy)
    }

    /// Whether both have the same length and time, by which rsync and restic take a file for unchanged.
    pub fn looks_same(&self) -> bool {
        let length = |entry: &Option<Entry>| entry.as_ref().map(|it| it.length);
        length(&self.original) == length(&self.copy) && self.is_time_same()
    }
}

/// A clause about the copy.
impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = self.original.as_ref().or(self.copy.as_ref());
        let what = match self.find_difference() {
            None => "is the same",
            Some(Aspect::Missing) => "is missing",
            Some(Aspect::Extra) => "does not belong there",
            Some(Aspect::Kind) => "is another kind of file",
            Some(Aspect::Content) => "has other content",
            Some(Aspect::Links) => "has other hard links",
            Some(Aspect::Target) => "leads elsewhere",
            Some(Aspect::Holes) => "lacks holes",
            Some(Aspect::Owner) => "has another owner",
            Some(Aspect::Acl) => "has another ACL",
            Some(Aspect::Mode) => "has another mode",
            Some(Aspect::Attributes) => "has other attributes",
            Some(Aspect::Time) => "has another time",
        };
        write!(f, "{} {what}", entry.map(Entry::show).unwrap_or_default())
    }
}

/// Both are in the order of a [`Walk`](crate::Walk).
pub fn pair(
    originals: impl Iterator<Item = Result<Entry, Error>>,
    copies: impl Iterator<Item = Result<Entry, Error>>,
) -> impl Iterator<Item = Result<Pair, Error>> {
    let (mut originals, mut copies) = (originals.peekable(), copies.peekable());
    std::iter::from_fn(move || {
        let order = match (originals.peek(), copies.peek()) {
            (None, None) => return None,
            (Some(Ok(original)), Some(Ok(copy))) => original.as_path().cmp(copy.as_path()),
            (Some(Err(_)), _) | (Some(_), None) => Ordering::Less,
            (_, Some(_)) => Ordering::Greater,
        };
        let original = originals.next_if(|_| order.is_le()).transpose();
        let copy = copies.next_if(|_| order.is_ge()).transpose();
        Some(original.and_then(|original| {
            Ok(Pair {
                original,
                copy: copy?,
            })
        }))
    })
}
