//! The keys in a file of `etcdctl snapshot save`: etcd's database, and behind it its SHA-256.

use std::collections::BTreeMap;
use std::fs::File;

use prost::Message as _;
use sha2::{Digest as _, Sha256};

use crate::bolt::{read_at, read_bucket};
use crate::error::{Error, damaged};
use crate::keys::{Change, END, Entry, FIRST, KeyStore, Page};

/// The bytes that are read at once.
const PIECE: usize = 1 << 20;
const DIGEST: u64 = 32;

/// A datastore that can only be read. The file has the keys by revision, so their names are kept in memory.
#[derive(Debug)]
pub struct Snapshot<'a> {
    file: &'a File,
    /// The offset and the length of each key's newest entry.
    index: BTreeMap<Vec<u8>, (u64, usize)>,
    revision: i64,
    /// A copy of `member/snap/db` has no checksum, and may lack the last writes.
    pub has_checksum: bool,
}

impl<'a> Snapshot<'a> {
    /// Checks the file, and finds its keys.
    pub fn open(file: &'a File) -> Result<Self, Error> {
        let has_checksum = verify(file)?;
        let (mut index, mut revision, mut last) = (BTreeMap::new(), 0, Vec::new());
        // A name is a revision in big endian, `_`, a count within it, and `t` for a deletion.
        read_bucket(file, b"key", &mut |name, value, at| {
            let main = name.first_chunk().filter(|_| name > &last[..]);
            revision =
                i64::from_be_bytes(*main.ok_or_else(|| damaged("a revision is out of its place"))?);
            name.clone_into(&mut last);
            let key = Entry::decode(value).map_err(damaged)?.key;
            if name.get(17) == Some(&b't') {
                index.remove(&key);
            } else if (FIRST..END).contains(&&key[..]) {
                index.insert(key, (at, value.len()));
            }
            Ok(())
        })?;
        if index.is_empty() {
            return Err(damaged("it has no key of Kubernetes"));
        }
        Ok(Self {
            file,
            index,
            revision,
            has_checksum,
        })
    }
}

/// Compares the checksum, and returns whether there is one.
fn verify(file: &File) -> Result<bool, Error> {
    let length = file.metadata().map_err(damaged)?.len();
    let end = match length % 512 {
        0 => return Ok(false),
        DIGEST => length - DIGEST,
        _ => return Err(damaged("its end is missing")),
    };
    let mut digest = Sha256::new();
    for at in (0..end).step_by(PIECE) {
        digest.update(read_at(file, at, PIECE.min((end - at) as usize))?);
    }
    match digest.finalize()[..] == read_at(file, end, DIGEST as usize)? {
        true => Ok(true),
        false => Err(damaged("its checksum is wrong")),
    }
}

impl KeyStore for Snapshot<'_> {
    fn revision(&self) -> Result<i64, String> {
        Ok(self.revision)
    }

    fn page(&self, from: &[u8], _: i64) -> Result<Page, String> {
        let (mut page, mut bytes) = (
            Page {
                count: self.index.len() as i64,
                ..Page::default()
            },
            0,
        );
        for (_, &(at, length)) in self.index.range(from.to_vec()..) {
            if bytes >= PIECE {
                page.more = true;
                break;
            }
            bytes += length;
            let value = read_at(self.file, at, length).map_err(|error| error.to_string())?;
            page.entries
                .push(Entry::decode(&value[..]).map_err(|error| error.to_string())?);
        }
        Ok(page)
    }

    fn change(&self, _: Vec<Change>) -> Result<(), String> {
        Err("a snapshot takes no writes".into())
    }
}
