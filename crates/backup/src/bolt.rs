//! etcd's database file, a B+ tree of bbolt in its format 2, in little endian. The snap has no etcdutl.
//!
//! | part | bytes |
//! |---|---|
//! | a page | its number 8, kind 2, elements 2, further pages 4; then the elements |
//! | element of a branch | key's offset 4, key's length 4, page 8 |
//! | element of a leaf | is a bucket 4, key's offset from here 4, key's length 4, value's length 4 |
//! | value of a bucket | root page 8, sequence 8; if the root is 0, a leaf follows |
//! | pages 0 and 1 | magic 4, format 4, page size 4, 4; root 8, 8; free list 8, pages 8, transaction 8, FNV-1a 8 |

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use crate::error::{Error, damaged};

const MAGIC_AND_FORMAT: u64 = 0x2_ED0C_DAED;
const BRANCH: u64 = 1;
const LEAF: u64 = 2;
const META: u64 = 4;
const FREE_LIST: u64 = 16;
/// The size of a page's head, of an element, and of a bucket's head.
const HEAD: usize = 16;
/// The largest page with its further pages.
const LARGEST: u64 = 64 << 20;
/// No tree is deeper.
const DEPTH: u32 = 32;

/// Whether the file begins as such a database does.
#[must_use]
pub fn is_database(file: &File) -> bool {
    let mut start = [0; START];
    file.read_exact_at(&mut start, 0).is_ok() && begins_database(&start)
}

/// So many bytes show that.
pub const START: usize = HEAD + 8;

/// The same for the first bytes of a stream.
#[must_use]
pub fn begins_database(start: &[u8; START]) -> bool {
    start.ends_with(&MAGIC_AND_FORMAT.to_le_bytes())
}

/// Gets a key, its value, and the value's offset in the file.
type Each<'a> = dyn FnMut(&[u8], &[u8], u64) -> Result<(), Error> + 'a;

/// Passes the elements of a bucket to `each`, in the order of their keys.
pub(crate) fn read_bucket(file: &File, name: &[u8], each: &mut Each<'_>) -> Result<(), Error> {
    let first = Meta::read(file, 0)?;
    let second = Meta::read(file, first.page_size)?;
    let meta = if second.transaction > first.transaction {
        second
    } else {
        first
    };
    let length = file.metadata().map_err(damaged)?.len();
    if meta.pages > length / meta.page_size {
        return Err(damaged("its end is missing"));
    }
    let mut tree = Tree {
        file,
        page_size: meta.page_size,
        unread: meta.pages,
    };
    let mut bucket = None;
    tree.walk(meta.root, DEPTH, &mut |key, value, at| {
        if key == name {
            bucket = Some((value.to_vec(), at));
        }
        Ok(())
    })?;
    let (bucket, at) =
        bucket.ok_or_else(|| Error::Foreign("it is not a database of etcd".into()))?;
    match number(&bucket, 0, 8)? {
        0 => read_leaf(
            bucket.get(HEAD..).unwrap_or_default(),
            at + HEAD as u64,
            each,
        ),
        root => tree.walk(root, DEPTH, each),
    }
}

struct Meta {
    page_size: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

impl Meta {
    fn read(file: &File, at: u64) -> Result<Self, Error> {
        let bytes = read_at(file, at + HEAD as u64, 64)?;
        let page_size = number(&bytes, 8, 4)?;
        if number(&bytes, 56, 8)? != checksum(&bytes[..56]) || !(512..=1 << 16).contains(&page_size)
        {
            return Err(damaged("one of its first two pages is wrong"));
        }
        Ok(Self {
            page_size,
            root: number(&bytes, 16, 8)?,
            pages: number(&bytes, 40, 8)?,
            transaction: number(&bytes, 48, 8)?,
        })
    }
}

struct Tree<'a> {
    file: &'a File,
    page_size: u64,
    /// A sound tree has each page once.
    unread: u64,
}

impl Tree<'_> {
    fn walk(&mut self, id: u64, depth: u32, each: &mut Each<'_>) -> Result<(), Error> {
        let wrong = || damaged(format!("its page {id} is wrong"));
        let at = id.checked_mul(self.page_size).ok_or_else(wrong)?;
        let head = read_at(self.file, at, HEAD)?;
        let pages = number(&head, 12, 4)? + 1;
        self.unread = self.unread.checked_sub(pages).ok_or_else(wrong)?;
        if number(&head, 0, 8)? != id || pages * self.page_size > LARGEST || depth == 0 {
            return Err(wrong());
        }
        let page = read_at(self.file, at, (pages * self.page_size) as usize)?;
        match number(&page, 8, 2)? {
            LEAF => read_leaf(&page, at, each),
            BRANCH => elements(&page)?
                .try_for_each(|element| self.walk(number(&page, element + 8, 8)?, depth - 1, each)),
            _ => Err(wrong()),
        }
    }
}

fn read_leaf(page: &[u8], at: u64, each: &mut Each<'_>) -> Result<(), Error> {
    let mut end = 0;
    for element in elements(page)? {
        let field = |offset| number(page, element + offset, 4).map(|number| number as usize);
        let start = element + field(4)?;
        if start < end {
            return Err(damaged("two of its values overlap"));
        }
        let key = part(page, start, field(8)?)?;
        let value = part(page, start + key.len(), field(12)?)?;
        end = start + key.len() + value.len();
        each(key, value, at + (start + key.len()) as u64)?;
    }
    Ok(())
}

/// The offsets of a page's elements.
fn elements(page: &[u8]) -> Result<impl Iterator<Item = usize>, Error> {
    Ok((1..=number(page, 10, 2)? as usize).map(|nth| nth * HEAD))
}

pub(crate) fn read_at(file: &File, at: u64, length: usize) -> Result<Vec<u8>, Error> {
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, at)
        .map_err(|error| damaged(format!("at byte {at}: {error}")))?;
    Ok(bytes)
}

fn part(bytes: &[u8], at: usize, length: usize) -> Result<&[u8], Error> {
    bytes
        .get(at..at + length)
        .ok_or_else(|| damaged("a value lies outside its page"))
}

fn number(bytes: &[u8], at: usize, length: usize) -> Result<u64, Error> {
    Ok(part(bytes, at, length)?
        .iter()
        .rfold(0, |sum, &byte| sum << 8 | u64::from(byte)))
}

fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, &byte| {
        (sum ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}

/// A database without keys that is compacted up to `revision`. etcd counts on from there, and tells whoever watches an
/// older revision to list again.
#[must_use]
pub fn empty_database(revision: i64) -> Vec<u8> {
    const SIZE: usize = 4096;
    let words =
        |all: &[u64]| -> Vec<u8> { all.iter().flat_map(|word| word.to_le_bytes()).collect() };
    let meta = |id| {
        let fields = words(&[MAGIC_AND_FORMAT, SIZE as u64, 3, 0, 2, 5, id]);
        [
            words(&[id, META]),
            fields.clone(),
            words(&[checksum(&fields)]),
        ]
        .concat()
    };
    let leaf = |id, is_bucket: bool, key: &[u8], value: &[u8]| {
        let element = [
            u64::from(is_bucket) | (HEAD as u64) << 32,
            key.len() as u64 | (value.len() as u64) << 32,
        ];
        [&words(&[id, LEAF | 1 << 16]), &words(&element), key, value].concat()
    };
    let compacted = [&revision.to_be_bytes()[..], b"_", &[0; 8]].concat();
    let mut pages = [
        meta(0),
        meta(1),
        words(&[2, FREE_LIST]),
        leaf(3, true, b"meta", &words(&[4, 0])),
        leaf(4, false, b"finishedCompactRev", &compacted),
    ];
    pages.iter_mut().for_each(|page| page.resize(SIZE, 0));
    pages.concat()
}
