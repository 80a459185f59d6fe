//! DRBD's metadata, read from the end of the backing data.
//!
//! DRBD's tools are no help here: `drbdadm dump-md` and `drbdmeta` lock the device and refuse one in use, and with 8.4
//! `drbdsetup` prints no generation identifiers. But the block that holds the identifiers (`drbd_main.c`,
//! `meta_data_on_disk`) can be read while DRBD runs, because it is written as a whole. A torn or unknown block only
//! means that there are no identifiers. While before-resync-target runs, 8.4 has the new current identifier only in
//! memory and writes it some seconds later, so that the block has either the old or the new one.

use serde::{Deserialize, Serialize};

/// Size of the metadata block in bytes. With internal metadata it is the last whole block of the device.
pub const BLOCK: u64 = 4096;

/// `DRBD_MAGIC + 4`: 8.4, cleanly detached.
const MAGIC_84: u32 = 0x8374_026b;
/// `DRBD_MAGIC + 5`: 8.4, attached or not cleanly detached.
const MAGIC_84_UNCLEAN: u32 = 0x8374_026c;
/// `DRBD_MAGIC + 6`: 9.
const MAGIC_9: u32 = 0x8374_026d;

/// `MDF_CONSISTENT`
const CONSISTENT: u32 = 1;
/// `MDF_WAS_UP_TO_DATE`
const UP_TO_DATE: u32 = 1 << 4;
/// `MDF_PEER_OUT_DATED` of 8.4, and `MDF_PEER_OUTDATED` among a peer's flags of 9.
const PEER_OUTDATED: (u32, u32) = (1 << 5, 1 << 1);
/// `MDF_FULL_SYNC` of 8.4, and `MDF_PEER_FULL_SYNC` of 9.
const FULL_SYNC: (u32, u32) = (1 << 3, 1 << 3);
/// `UUID_JUST_CREATED`
const JUST_CREATED: u64 = 4;

/// DRBD's generation identifiers (UUIDs) and disk flags, from its on-disk metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// The DRBD version of the metadata format: `8.4` or `9`.
    pub drbd: String,
    /// The current identifier in hexadecimal, as DRBD prints it.
    pub current: String,
    /// The bitmap identifier and the two history identifiers of 8.4. DRBD 9 has them for each peer, and they are left
    /// out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
    /// The device's identifier.
    pub device: String,
    /// Whether the data is consistent.
    pub consistent: bool,
    /// Whether DRBD last recorded the data as up to date.
    pub up_to_date: bool,
    /// Whether the metadata was created by `create-md`, and the device never synchronised or promoted since.
    pub just_created: bool,
}

impl Generation {
    /// Parses the metadata block; `None` if it is not DRBD's.
    #[must_use]
    pub fn parse(block: &[u8]) -> Option<Self> {
        let u32_at = |at| u32_in(block, at);
        let u64_at = |at: usize| {
            let bytes = block.get(at..at.checked_add(8)?)?;
            Some(u64::from_be_bytes(bytes.try_into().ok()?))
        };
        // Both formats begin with the size and the current identifier, and have flags and magic at the same offsets.
        let (current, flags) = (u64_at(8)?, u32_at(56)?);
        let hex = |value: u64| format!("{value:016X}");
        let (drbd, others, device) = match u32_at(60)? {
            MAGIC_84 | MAGIC_84_UNCLEAN => {
                let others = [u64_at(16)?, u64_at(24)?, u64_at(32)?];
                ("8.4", others.map(hex).to_vec(), u64_at(40)?)
            }
            MAGIC_9 => ("9", Vec::new(), u64_at(48)?),
            _ => return None,
        };
        Some(Self {
            drbd: drbd.to_owned(),
            current: hex(current),
            others,
            device: hex(device),
            consistent: flags & CONSISTENT != 0,
            up_to_date: flags & UP_TO_DATE != 0,
            just_created: current == JUST_CREATED || current == 0,
        })
    }

    /// Whether metadata of 8.4 has no identifier but the current one.
    pub(crate) fn has_no_history(&self) -> bool {
        let is_zero = |identifier: &String| identifier.bytes().all(|digit| digit == b'0');
        !self.others.is_empty() && self.others.iter().all(is_zero)
    }

    /// Size of the internal metadata in bytes, including this block at its end: `md_size_sect`, at the same offset in
    /// 8.4 and 9.
    #[must_use]
    pub fn size(block: &[u8]) -> Option<u64> {
        Self::parse(block)?;
        let sectors = u32::from_be_bytes(block.get(64..68)?.try_into().ok()?);
        Some(u64::from(sectors) * 512).filter(|size| *size >= BLOCK)
    }

    /// Offset of the metadata block on a device or in a file of this size.
    #[must_use]
    pub fn offset(size: u64) -> Option<u64> {
        (size / BLOCK).checked_sub(1).map(|block| block * BLOCK)
    }
}

/// Whether the block says that the copy of the node with this id is outdated; `None` if it is not DRBD's.
pub fn calls_outdated(block: &[u8], peer: u32) -> Option<bool> {
    let (at, flag) = locate(block, peer, PEER_OUTDATED)?;
    Some(u32_in(block, at)? & flag != 0)
}

/// Has the next attach take every block for different from the peer's; `None` if the block is not DRBD's.
pub fn ask_for_full_sync(block: &mut [u8], peer: u32) -> Option<()> {
    let (at, flag) = locate(block, peer, FULL_SYNC)?;
    let flags = u32_in(block, at)? | flag;
    block
        .get_mut(at..at + 4)
        .map(|place| place.copy_from_slice(&flags.to_be_bytes()))
}

/// The offset of the flags about a peer, and which of two spellings of a flag is this format's.
fn locate(block: &[u8], peer: u32, flag: (u32, u32)) -> Option<(usize, u32)> {
    match u32_in(block, 60)? {
        MAGIC_84 | MAGIC_84_UNCLEAN => Some((56, flag.0)),
        MAGIC_9 => Some((128 + 32 * usize::from(u8::try_from(peer).ok()?), flag.1)),
        _ => None,
    }
}

fn u32_in(block: &[u8], at: usize) -> Option<u32> {
    let bytes = block.get(at..at.checked_add(4)?)?;
    Some(u32::from_be_bytes(bytes.try_into().ok()?))
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Creates a metadata block of 8.4.
    pub fn block_84(current: u64, flags: u32) -> Vec<u8> {
        let mut block = vec![0; BLOCK as usize];
        block[..8].copy_from_slice(&4096_u64.to_be_bytes());
        block[8..16].copy_from_slice(&current.to_be_bytes());
        block[16..24].copy_from_slice(&0xB1_u64.to_be_bytes());
        block[40..48].copy_from_slice(&0xDE_u64.to_be_bytes());
        block[56..60].copy_from_slice(&flags.to_be_bytes());
        block[60..64].copy_from_slice(&MAGIC_84_UNCLEAN.to_be_bytes());
        block
    }

    #[test]
    fn the_block_of_8_4_tells_its_identifiers_and_flags() {
        let generation = Generation::parse(&block_84(0xABCD, CONSISTENT)).unwrap();
        assert_eq!(generation.current, "000000000000ABCD");
        assert_eq!(generation.others[0], "00000000000000B1");
        assert_eq!(generation.device, "00000000000000DE");
        assert!(generation.consistent && !generation.up_to_date && !generation.just_created);
        assert!(Generation::parse(&block_84(4, 0)).unwrap().just_created);
    }

    #[test]
    fn the_block_of_9_has_its_device_elsewhere() {
        let mut block = block_84(0xABCD, CONSISTENT | UP_TO_DATE);
        block[40..48].fill(0);
        block[48..56].copy_from_slice(&0xDF_u64.to_be_bytes());
        block[60..64].copy_from_slice(&MAGIC_9.to_be_bytes());
        let generation = Generation::parse(&block).unwrap();
        assert_eq!(
            (&*generation.drbd, &*generation.device),
            ("9", "00000000000000DF")
        );
        assert!(generation.others.is_empty() && generation.up_to_date);
    }

    #[test]
    fn anything_else_has_none() {
        assert_eq!(Generation::parse(&[]), None);
        assert_eq!(Generation::parse(&[0; 63]), None);
        assert_eq!(Generation::parse(&[0xFF; 4096]), None);
    }

    #[test]
    fn the_block_is_the_last_whole_one() {
        assert_eq!(Generation::offset(4095), None);
        assert_eq!(Generation::offset(4096), Some(0));
        assert_eq!(Generation::offset(8192 + 512), Some(4096));
    }
}
