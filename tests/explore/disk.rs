//! A copy of the volume, as a small file with the signatures of ext4 and of DRBD 8.4.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

pub const SIZE: u64 = 64 << 10;
const METADATA: u64 = SIZE - 4096;

/// What the file system holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Volume {
    /// It has every write up to this one.
    pub data: u64,
    /// 0 without databases.
    pub epoch: u64,
    pub owner: usize,
}

/// DRBD's flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flags {
    Inconsistent = 0,
    Outdated = 0x01,
    UpToDate = 0x11,
    /// And the peer is outdated.
    Ahead = 0x31,
}

#[derive(Debug)]
pub struct Disk(pub PathBuf);

impl Disk {
    fn get(&self, at: u64) -> u64 {
        let mut bytes = [0; 8];
        let _ = File::open(&self.0).and_then(|file| file.read_exact_at(&mut bytes, at));
        u64::from_be_bytes(bytes)
    }

    fn put(&self, at: u64, value: u64) {
        let file = File::options().write(true).open(&self.0).unwrap();
        file.write_all_at(&value.to_be_bytes(), at).unwrap();
    }

    pub fn volume(&self) -> Option<Volume> {
        (self.get(1080) != 0).then(|| Volume {
            data: self.get(0),
            epoch: self.get(8),
            owner: self.get(16) as usize,
        })
    }

    pub fn set_volume(&self, volume: Option<Volume>) {
        let Volume { data, epoch, owner } = volume.unwrap_or_default();
        let magic = volume.map_or(0, |_| 0x53EF << 48);
        for (at, value) in [(0, data), (8, epoch), (16, owner as u64), (1080, magic)] {
            self.put(at, value);
        }
    }

    pub fn flags(&self) -> Option<Flags> {
        let all = [
            Flags::Inconsistent,
            Flags::Outdated,
            Flags::UpToDate,
            Flags::Ahead,
        ];
        let word = self.get(METADATA + 56);
        all.into_iter()
            .find(|flags| word != 0 && *flags as u64 == word >> 32)
    }

    pub fn set_flags(&self, flags: Flags) {
        self.put(
            METADATA + 8,
            if flags == Flags::Inconsistent {
                4
            } else {
                0xAB0
            },
        );
        self.put(METADATA + 56, (flags as u64) << 32 | 0x8374_026B);
    }
}
