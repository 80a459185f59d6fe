//! One stream of gzip in which what does not shrink is only stored. Helm's releases and encrypted Secrets are such data,
//! and trying takes most of a backup's time. flate2's own encoder has one level for all.

use std::io::{self, Write};

use flate2::{Compress, Compression, Crc, FlushCompress};

/// Deflate, without a name or a time (RFC 1952).
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// An empty block that is marked as the last (RFC 1951).
const LAST_BLOCK: [u8; 2] = [3, 0];
/// The bytes that are packed alike, and the bytes by which that is decided.
const PIECE: usize = 512 << 10;
const SAMPLE: usize = 16 << 10;

pub(crate) struct Packer<W> {
    to: W,
    piece: Vec<u8>,
    sum: Crc,
}

impl<W: Write> Packer<W> {
    pub fn new(mut to: W) -> io::Result<Self> {
        to.write_all(&HEADER)?;
        Ok(Self {
            to,
            piece: Vec::new(),
            sum: Crc::new(),
        })
    }

    pub fn finish(mut self) -> io::Result<W> {
        self.flush()?;
        self.to.write_all(
            &[
                &LAST_BLOCK[..],
                &self.sum.sum().to_le_bytes(),
                &self.sum.amount().to_le_bytes(),
            ]
            .concat(),
        )?;
        Ok(self.to)
    }
}

impl<W: Write> Write for Packer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.piece.len() >= PIECE {
            self.flush()?;
        }
        self.piece.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        let sample = &self.piece[..self.piece.len().min(SAMPLE)];
        let shrinks = deflate(sample, Compression::fast())?.len() < sample.len() / 10 * 9;
        self.to
            .write_all(&deflate(&self.piece, Compression::new(shrinks.into()))?)?;
        self.sum.update(&self.piece);
        self.piece.clear();
        self.to.flush()
    }
}

/// Blocks that end at a whole byte, and that more may follow.
fn deflate(bytes: &[u8], level: Compression) -> io::Result<Vec<u8>> {
    // No literal takes more than nine bits.
    let (mut deflater, mut packed) = (
        Compress::new(level, false),
        Vec::with_capacity(bytes.len() / 4 * 5 + 1024),
    );
    deflater.compress_vec(bytes, &mut packed, FlushCompress::Sync)?;
    match deflater.total_in() == bytes.len() as u64 && packed.len() < packed.capacity() {
        true => Ok(packed),
        false => Err(io::Error::other("a piece was not packed to its end")),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use sha2::{Digest as _, Sha256};

    use super::*;

    #[test]
    fn stored_and_packed_pieces_of_any_length_are_one_stream() {
        let random: Vec<_> = (0..20_000_u32)
            .flat_map(|n| Sha256::digest(n.to_le_bytes()))
            .collect();
        let (mut packer, mut all, mut unpacked) =
            (Packer::new(Vec::new()).unwrap(), Vec::new(), Vec::new());
        for length in (0..random.len()).step_by(16_381) {
            for piece in [
                random[..length].to_vec(),
                [&[0; 99_000][..], &random[..length]].concat(),
            ] {
                packer
                    .write_all(&piece)
                    .and_then(|()| packer.flush())
                    .unwrap();
                all.extend(piece);
            }
        }
        let packed = packer.finish().unwrap();
        flate2::read::GzDecoder::new(&packed[..])
            .read_to_end(&mut unpacked)
            .unwrap();
        assert!(unpacked == all && packed.len() < all.len());
    }
}
