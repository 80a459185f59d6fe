//! What is known of one name in a tree.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::FileType;
use two_node_ha_disk::show_path;

/// The unit of holes and of room.
pub(crate) const BLOCK: u64 = 4096;
pub(crate) const ACL: &[u8] = b"system.posix_acl_";

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Entry {
    /// Below the top, whose own path is empty.
    #[prost(bytes, tag = "1")]
    pub path: Vec<u8>,
    /// With the type.
    #[prost(uint32, tag = "2")]
    pub mode: u32,
    #[prost(uint32, tag = "3")]
    pub user: u32,
    #[prost(uint32, tag = "4")]
    pub group: u32,
    #[prost(sint64, tag = "5")]
    pub seconds: i64,
    #[prost(uint32, tag = "6")]
    pub nanoseconds: u32,
    /// Of a regular file.
    #[prost(uint64, tag = "7")]
    pub length: u64,
    /// So many bytes of that take no room. What is allocated ahead is no hole.
    #[prost(uint64, tag = "8")]
    pub holes: u64,
    /// Of the content. It is empty if that was not read.
    #[prost(bytes, tag = "9")]
    pub digest: Vec<u8>,
    /// Of a symbolic link.
    #[prost(bytes, tag = "10")]
    pub target: Vec<u8>,
    /// The number of a device.
    #[prost(uint64, tag = "11")]
    pub device: u64,
    /// The first path of a file that has several, unless it is this one.
    #[prost(bytes, tag = "12")]
    pub first_name: Vec<u8>,
    /// With the ACLs, by their names.
    #[prost(message, repeated, tag = "13")]
    pub attributes: Vec<Attribute>,
    /// The name of something that the file has, and that no copy on the storage can have.
    #[prost(bytes, tag = "14")]
    pub unkept: Vec<u8>,
    /// A digest of the path and the inode, with the time of its last change.
    #[prost(bytes, tag = "15")]
    pub stamp: Vec<u8>,
    /// Whether any later change of the file gives it another stamp.
    #[prost(bool, tag = "16")]
    pub is_settled: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub struct Attribute {
    #[prost(bytes, tag = "1")]
    pub name: Vec<u8>,
    #[prost(bytes, tag = "2")]
    pub value: Vec<u8>,
}

pub(crate) fn as_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

impl Entry {
    pub fn as_path(&self) -> &Path {
        as_path(&self.path)
    }

    pub fn locate(&self, top: &Path) -> PathBuf {
        match self.path.is_empty() {
            true => top.into(),
            false => top.join(self.as_path()),
        }
    }

    /// Its path for a message.
    pub fn show(&self) -> String {
        show_path(&self.locate(Path::new(".")))
    }

    /// What no copy has of it, for a message.
    pub fn show_unkept(&self) -> Option<String> {
        (!self.unkept.is_empty())
            .then(|| format!("{} of {}", show_path(as_path(&self.unkept)), self.show()))
    }

    pub(crate) fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    pub fn is_file(&self) -> bool {
        self.kind() == FileType::RegularFile
    }

    pub fn is_directory(&self) -> bool {
        self.kind() == FileType::Directory
    }

    /// Whether it is the first name of a regular file.
    pub fn has_content(&self) -> bool {
        self.is_file() && self.first_name.is_empty()
    }
}

/// What entries take on a file system that does not compress.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Room {
    pub bytes: u64,
    pub holes: u64,
    pub inodes: u64,
}

impl Room {
    pub fn add(&mut self, entry: &Entry) {
        let round = |bytes: u64| bytes.div_ceil(BLOCK).saturating_mul(BLOCK);
        // XFS keeps so much within the inode.
        let outside = |bytes: usize| if bytes > 200 { round(bytes as u64) } else { 0 };
        let name = entry.as_path().file_name().map_or(0, OsStr::len);
        let mut bytes = name as u64 + 32;
        if entry.first_name.is_empty() {
            let attributes = entry.attributes.iter();
            bytes += outside(attributes.map(|one| one.name.len() + one.value.len()).sum());
            bytes += outside(entry.target.len()) + u64::from(entry.is_directory()) * BLOCK;
            bytes = bytes.saturating_add(round(entry.length.saturating_sub(entry.holes)));
            self.holes = self.holes.saturating_add(entry.holes);
            self.inodes += 1;
        }
        self.bytes = self.bytes.saturating_add(bytes);
    }
}
