//! One page of keys, decoded as it arrives. Of an answer that is too long, the beginning is used.

use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use two_node_ha_backup::Entry;

use crate::grpc::{self, Connection, ResponseHeader};

/// So many bytes of an answer are read, and then the rest of a key.
const ENOUGH: usize = 14 << 20;
/// No key with its value is longer.
const LARGEST: usize = 64 << 20;

/// RangeRequest. Like the other messages it has only the fields of `rpc.proto` that are used.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Range {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub end: Vec<u8>,
    #[prost(int64, tag = "3")]
    pub limit: i64,
    #[prost(int64, tag = "4")]
    pub revision: i64,
}

/// RangeResponse.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Listed {
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
    #[prost(bool, tag = "3")]
    pub more: bool,
    #[prost(int64, tag = "4")]
    pub count: i64,
}

pub(super) async fn list(
    connection: Connection,
    range: &Range,
    within: Duration,
) -> Result<Listed, String> {
    let mut decoder = Decoder::default();
    connection
        .read_in_parts(range, within, |part| decoder.take(part))
        .await?;
    decoder.finish()
}

#[derive(Default)]
struct Decoder {
    listed: Listed,
    /// The beginning of a field.
    pending: BytesMut,
    /// The length that the answer has announced, and how much of it is decoded.
    length: Option<usize>,
    decoded: usize,
}

impl Decoder {
    /// Returns whether more is wanted.
    fn take(&mut self, part: &[u8]) -> Result<bool, String> {
        self.pending.extend_from_slice(part);
        if self.length.is_none() {
            if self.pending.len() < grpc::PREFIX {
                return Ok(true);
            }
            // With the flag for compression, it is a length that never arrives.
            self.length = usize::try_from(self.pending.get_uint(grpc::PREFIX)).ok();
        }
        while let Some(length) = first_field(&self.pending) {
            self.listed
                .merge(&self.pending[..length])
                .map_err(|error| format!("its answer is not a list of keys: {error}"))?;
            self.pending.advance(length);
            self.decoded += length;
        }
        match self.pending.len() > LARGEST {
            true => Err(format!("it has a value of more than {} MiB", LARGEST >> 20)),
            false => Ok(self.decoded < ENOUGH),
        }
    }

    fn finish(self) -> Result<Listed, String> {
        match self.length == Some(self.decoded) {
            true => Ok(self.listed),
            false if self.decoded >= ENOUGH => Ok(Listed {
                more: true,
                ..self.listed
            }),
            false => Err("its answer is cut off".into()),
        }
    }
}

/// The length of the first field, if all of it is there.
fn first_field(bytes: &[u8]) -> Option<usize> {
    let mut rest = bytes;
    let (number, kind) = decode_key(&mut rest).ok()?;
    skip_field(kind, number, &mut rest, DecodeContext::default()).ok()?;
    Some(bytes.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(count: u8, size: usize) -> Listed {
        let entry = |n| Entry {
            key: vec![b'/', n],
            value: vec![n; size],
            ..Entry::default()
        };
        Listed {
            entries: (0..count).map(entry).collect(),
            count: count.into(),
            ..Listed::default()
        }
    }

    fn decode(bytes: &[u8], part: usize) -> Result<Listed, String> {
        let mut decoder = Decoder::default();
        let _ = bytes.chunks(part).all(|part| decoder.take(part).unwrap());
        decoder.finish()
    }

    #[test]
    fn an_answer_is_the_same_in_parts_of_any_size_and_is_refused_without_its_end() {
        let bytes = grpc::frame(&listed(3, 130));
        for size in 1..bytes.len() {
            assert_eq!(decode(&bytes, size), Ok(listed(3, 130)));
            assert!(decode(&bytes[..size], 7).is_err(), "{size}");
        }
    }

    #[test]
    fn the_beginning_of_a_long_answer_is_a_page_with_more_behind_it() {
        let page = decode(&grpc::frame(&listed(30, 1 << 20)), 1 << 14).unwrap();
        assert!(page.more && page.entries == listed(14, 1 << 20).entries);
    }
}
