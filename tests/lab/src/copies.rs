//! Compares the two copies of the volume by checksums of the devices below DRBD.
//!
//! DRBD's own comparison exchanges packets for each block of 4 KiB, which takes these nodes half a minute for 640 MiB.

use crate::client::Lab;
use crate::cluster::Node;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, ensure};
use crc_fast::{CrcAlgorithm, checksum};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::Duration;

/// A block of the file system, in bytes.
const BLOCK: usize = 4096;

/// The blocks of one checksum at the first reading.
const PIECE: usize = 256;

/// Only a hang reaches it: on a busy host, the default volume takes minutes.
const READ: Duration = Duration::from_secs(600);

/// In a node: prints a checksum for each `piece` of these blocks.
pub fn print_sums(device: &Path, blocks: Range<usize>, piece: usize) -> Result<()> {
    // DRBD's writes bypass the device's cache.
    let file = File::options()
        .read(true)
        .custom_flags(nix::libc::O_DIRECT)
        .open(device)
        .with_context(|| format!("open {}", device.display()))?;
    let mut memory = vec![0; (piece + 1) * BLOCK];
    let aligned = memory.as_ptr().align_offset(BLOCK);
    let mut sums = Vec::new();
    for part in pieces(blocks, piece) {
        let bytes = &mut memory[aligned..][..part.len() * BLOCK];
        file.read_exact_at(bytes, (part.start * BLOCK) as u64)
            .with_context(|| format!("read the blocks {part:?} of {}", device.display()))?;
        sums.push(format!("{:x}", checksum(CrcAlgorithm::Crc64Nvme, bytes)));
    }
    println!("{}", sums.join("\n"));
    Ok(())
}

/// Fails unless each block is the same on both nodes. One that is being written has `limit` to become so.
pub fn compare(lab: &Lab, limit: Duration) -> Result<()> {
    (0..=u32::from(lab.snap().storage)).try_for_each(|minor| compare_volume(lab, minor, limit))
}

fn compare_volume(lab: &Lab, minor: u32, limit: Duration) -> Result<()> {
    let sectors = lab.run(
        Node::One,
        &["cat", &format!("/sys/block/drbd{minor}/size")],
        READ,
    )?;
    let sectors: usize = sectors.trim().parse().context("the volume's size")?;
    ensure!(sectors > 0, "the volume has no size");
    let devices =
        crate::both(|node| lab.run(node, &["drbdadm", "sh-ll-dev", &format!("r{minor}")], READ))?;
    let read = |blocks: Range<usize>, piece: usize| {
        let numbers = [blocks.start, blocks.end, piece].map(|number| number.to_string());
        crate::both(|node| {
            let device = devices[node.index()].trim();
            let mut line = vec!["/host/bin/lab", "internal-sums", device];
            line.extend(numbers.iter().map(String::as_str));
            lab.run(node, &line, READ)
        })
    };
    same(sectors * 512 / BLOCK, limit, read)
}

/// The cluster goes on writing, and the nodes do not read at the same moment. So a block that differs is read again, until
/// it was the same once.
fn same(
    blocks: usize,
    limit: Duration,
    mut read: impl FnMut(Range<usize>, usize) -> Result<[String; 2]>,
) -> Result<()> {
    let mut differing = |blocks: Range<usize>, piece: usize| -> Result<Vec<Range<usize>>> {
        let [one, other] = read(blocks.clone(), piece)?;
        let count = blocks.len().div_ceil(piece);
        ensure!(
            one.lines().count() == count && other.lines().count() == count,
            "the blocks {blocks:?} were not all read"
        );
        let parts = pieces(blocks, piece).zip(one.lines().zip(other.lines()));
        let parts = parts.filter(|(_, (one, other))| one != other);
        Ok(parts.map(|(part, _)| part).collect())
    };
    for piece in differing(0..blocks, PIECE)? {
        let mut left: Vec<_> = piece.clone().collect();
        wait::quietly("both copies of the volume to be the same", limit, || {
            let now = differing(piece.clone(), 1)?;
            left.retain(|block| now.iter().any(|part| part.start == *block));
            Ok(match left.is_empty() {
                true => Seen::Ready(()),
                false => Seen::NotYet(format!("the blocks {left:?} differ")),
            })
        })?;
    }
    Ok(())
}

fn pieces(blocks: Range<usize>, piece: usize) -> impl Iterator<Item = Range<usize>> {
    let end = blocks.end;
    blocks
        .step_by(piece)
        .map(move |start| start..end.min(start + piece))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares 600 blocks. `differs` names the block that differs at each reading.
    fn compared(limit: Duration, differs: impl Fn(usize) -> usize) -> Result<()> {
        let mut reading = 0;
        same(600, limit, |blocks, piece| {
            reading += 1;
            let sums = |block: usize| {
                let sum = |part: Range<usize>| if part.contains(&block) { "b\n" } else { "a\n" };
                pieces(blocks.clone(), piece).map(sum).collect()
            };
            Ok([sums(usize::MAX), sums(differs(reading))])
        })
    }

    #[test]
    fn a_block_that_stays_different_is_named_even_in_the_last_short_piece() {
        let error = compared(Duration::ZERO, |_| 599).unwrap_err();
        assert!(error.to_string().contains("[599] differ"), "{error}");
    }

    #[test]
    fn a_log_that_grows_meanwhile_is_no_difference() {
        compared(READ, |reading| 300 + reading).unwrap();
    }

    #[test]
    fn nodes_that_print_nothing_do_not_have_the_same() {
        assert!(same(600, Duration::ZERO, |_, _| Ok(Default::default())).is_err());
    }
}
