//! Random trees for tests, and a listing that shares no code with the descriptions.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use proptest::prelude::RngCore as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, XattrFlags};

const NAMES: [&[u8]; 12] = [
    b"plain",
    b"with space ",
    b"new\nline",
    b"\xff\xfe",
    b"\x1b[2J",
    b"*",
    b"[a]?",
    b"back\\slash",
    b"-rf",
    b"!not",
    "größe".as_bytes(),
    b"$(x)'\"#",
];
const ATTRIBUTES: [&[u8]; 4] = [
    b"user.plain",
    b"user.\xff",
    b"trusted.own",
    b"user.rsync.%stat",
];
/// `cap_net_bind_service=ep`
const CAPABILITY: [u8; 20] = [1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

struct Dice(TestRng);

impl Dice {
    fn roll(&mut self, sides: usize) -> usize {
        self.0.next_u32() as usize % sides
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.roll(all.len())].clone()
    }

    fn make_bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        self.0.fill_bytes(&mut bytes);
        bytes
    }
}

/// What `setfacl -m u:USER:rwx,g::r-x,o::-` makes.
pub fn make_acl(user: i32) -> Vec<u8> {
    let entries: [(u16, u16, i32); 5] = [
        (1, 7, -1),
        (2, 7, user),
        (4, 5, -1),
        (16, 7, -1),
        (32, 0, -1),
    ];
    let spell = |(tag, rights, id): (u16, u16, i32)| {
        [
            &tag.to_le_bytes()[..],
            &rights.to_le_bytes(),
            &id.to_le_bytes(),
        ]
        .concat()
    };
    [vec![2, 0, 0, 0], entries.map(spell).concat()].concat()
}

pub fn set_attribute(path: &Path, name: &[u8], value: &[u8]) {
    rustix::fs::lsetxattr(path, name, value, XattrFlags::empty()).unwrap();
}

/// A file with 4 KiB of data in each 64 KiB, as a table with page compression has.
pub fn write_small_holes(path: &Path, pages: u64) {
    let file = File::create(path).unwrap();
    file.set_len(pages << 16).unwrap();
    for page in 0..pages {
        let data = (page + 1).to_le_bytes().repeat(512);
        file.write_all_at(&data, page << 16).unwrap();
    }
}

/// Makes so many files of all kinds in a directory. It needs root.
pub fn grow(top: &Path, seed: u8, count: usize) {
    let mut dice = Dice(TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]));
    let (mut directories, mut others) = (vec![top.to_owned()], Vec::<PathBuf>::new());
    for number in 0..count {
        let name = [
            dice.pick(&NAMES),
            number.to_string().as_bytes(),
            dice.pick(&NAMES),
        ]
        .concat();
        let path = dice.pick(&directories).join(OsString::from_vec(name));
        let make_node = |kind| rustix::fs::mknodat(CWD, &path, kind, Mode::RUSR, 0x103).unwrap();
        match dice.roll(12) {
            0 | 1 => {
                fs::create_dir(&path).unwrap();
                directories.push(path);
                continue;
            }
            2 | 3 if !others.is_empty() => fs::hard_link(dice.pick(&others), &path).unwrap(),
            4 => symlink(OsString::from_vec(dice.pick(&NAMES).into()), &path).unwrap(),
            5 => make_node(dice.pick(&[FileType::Fifo, FileType::CharacterDevice])),
            6 => write_small_holes(&path, dice.pick(&[1, 9, 40])),
            7 => {
                let file = File::create(&path).unwrap();
                let (length, offset) = (dice.roll(9000), dice.roll(1 << 20));
                file.set_len(dice.pick(&[70_000, 1 << 20, 20 << 20]))
                    .unwrap();
                file.write_all_at(&dice.make_bytes(length), offset as u64)
                    .unwrap();
            }
            8 => fs::write(&path, vec![0; dice.roll(20_000)]).unwrap(),
            _ => {
                let length = dice.pick(&[0, 1, 4096, 5000, 300_000]);
                fs::write(&path, dice.make_bytes(length)).unwrap();
            }
        }
        others.push(path);
    }
    for path in others.iter().chain(&directories) {
        decorate(path, &mut dice);
    }
}

fn decorate(path: &Path, dice: &mut Dice) {
    let found = path.symlink_metadata().unwrap();
    lchown(
        path,
        Some(dice.pick(&[0, 33, 4_000_000])),
        Some(dice.pick(&[0, 26])),
    )
    .unwrap();
    let name = dice.pick(&ATTRIBUTES);
    if dice.roll(2) == 0 && (found.is_file() || found.is_dir() || name.starts_with(b"trusted")) {
        let length = dice.pick(&[0, 7, 600]);
        set_attribute(path, name, &dice.make_bytes(length));
    }
    if found.is_file() && dice.roll(5) == 0 {
        set_attribute(path, b"security.capability", &CAPABILITY);
    }
    if found.is_dir() && dice.roll(2) == 0 {
        set_attribute(path, b"system.posix_acl_default", &make_acl(34));
    }
    if !found.is_symlink() {
        if dice.roll(3) == 0 {
            set_attribute(path, b"system.posix_acl_access", &make_acl(33));
        }
        let mode = dice.pick(&[0o644, 0, 0o4755, 0o2770, 0o1777]);
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }
    let time = Timespec {
        tv_sec: dice.pick(&[-86_400, 0, 7, 1_700_000_000, 2_100_000_000]),
        tv_nsec: dice.pick(&[0, 123_456_789]),
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW).unwrap();
}

/// For each path all that a copy has to have, and the bytes that it takes.
fn list(top: &Path) -> BTreeMap<PathBuf, (String, u64)> {
    let (mut all, mut open) = (BTreeMap::new(), vec![top.to_owned()]);
    while let Some(path) = open.pop() {
        let (found, mut buffer) = (path.symlink_metadata().unwrap(), vec![0; 1 << 16]);
        let length = rustix::fs::llistxattr(&path, &mut buffer[..]).unwrap();
        let names = Vec::from_iter(
            buffer[..length]
                .split(|byte| *byte == 0)
                .map(<[u8]>::to_vec),
        );
        let mut attributes = BTreeMap::new();
        for name in names
            .iter()
            .filter(|name| !name.is_empty() && !name.starts_with(b"trusted.SGI"))
        {
            let length = rustix::fs::lgetxattr(&path, &name[..], &mut buffer[..]).unwrap();
            attributes.insert(
                name.escape_ascii().to_string(),
                buffer[..length].escape_ascii().to_string(),
            );
        }
        if found.is_dir() {
            open.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        }
        let content = found
            .is_file()
            .then(|| twox_hash::XxHash3_128::oneshot(&fs::read(&path).unwrap()));
        let facts = format!(
            "{:o} {}:{} {}.{} {} links {:?} {content:?} {:?} {attributes:?}",
            found.mode(),
            found.uid(),
            found.gid(),
            found.mtime(),
            found.mtime_nsec(),
            found.rdev(),
            (!found.is_dir()).then(|| found.nlink()),
            path.read_link().ok()
        );
        let taken = if found.is_file() {
            found.blocks() * 512
        } else {
            0
        };
        all.insert(path.strip_prefix(top).unwrap().into(), (facts, taken));
    }
    all
}

/// Panics unless the copy has all of the original, and takes about as little room.
#[track_caller]
pub fn expect_same(original: &Path, copy: &Path) {
    let (original, copy) = (list(original), list(copy));
    assert_eq!(Vec::from_iter(original.keys()), Vec::from_iter(copy.keys()));
    for ((path, (facts, taken)), (theirs, their_room)) in original.iter().zip(copy.values()) {
        assert_eq!(facts, theirs, "{path:?}");
        let is_filled = *their_room > taken + taken / 8 + (128 << 10);
        assert!(
            !is_filled,
            "{path:?} takes {their_room} bytes, and took {taken}"
        );
    }
}
