//! The rows of the table of keys.

mod cluster;
mod programs;
mod storage;
mod upkeep;

use super::{Key, Kind};

const fn key(path: &'static str, kind: Kind, doc: &'static str) -> Key {
    Key::new(path, kind, doc)
}

const PORT: Kind = Kind::Integer(1, 65535);

/// All keys, with their tables in the order of [`TABLES`](super::TABLES).
pub const KEYS: &[Key] = &joined();

const PARTS: [&[Key]; 4] = [cluster::KEYS, programs::KEYS, upkeep::KEYS, storage::KEYS];
const COUNT: usize = PARTS[0].len() + PARTS[1].len() + PARTS[2].len() + PARTS[3].len();

const fn joined() -> [Key; COUNT] {
    let mut all = [PARTS[0][0]; COUNT];
    let (mut next, mut part, mut index) = (0, 0, 0);
    while next < COUNT {
        if index == PARTS[part].len() {
            (part, index) = (part + 1, 0);
        }
        all[next] = PARTS[part][index];
        (next, index) = (next + 1, index + 1);
    }
    all
}
