//! Encodes entries, configurations and a snapshot's meta file as dqlite does.
//!
//! Layout: see [`crate::segment`], [`crate::configuration`] and [`crate::snapshot`].

use crate::configuration::Server;
#[cfg(any(test, feature = "testing"))]
use crate::crc::Crc;
use crate::crc::crc32;
use crate::entry::EntryType;
#[cfg(any(test, feature = "testing"))]
use crate::metadata::FORMAT;
use crate::node::Role;
#[cfg(any(test, feature = "testing"))]
use crate::snapshot::Meta;

/// Encodes one batch of a segment. Entries are given as term, type and data; the data must already be padded to whole
/// words, as dqlite does.
#[must_use]
pub fn encode_batch(entries: &[(u64, EntryType, &[u8])]) -> Vec<u8> {
    let mut header = (entries.len() as u64).to_le_bytes().to_vec();
    let mut data = Vec::new();
    for (term, kind, content) in entries {
        header.extend(term.to_le_bytes());
        header.extend([kind.byte(), 0, 0, 0]);
        // The length fits: it was read from a 32-bit field, and is written to one.
        let len = u32::try_from(content.len()).unwrap_or(u32::MAX);
        header.extend(len.to_le_bytes());
        data.extend_from_slice(content);
    }
    let mut batch = crc32(&header).to_le_bytes().to_vec();
    batch.extend(crc32(&data).to_le_bytes());
    batch.extend(header);
    batch.extend(data);
    batch
}

/// Encodes the data of a CHANGE entry, padded to whole words.
#[must_use]
pub fn encode_configuration(servers: &[Server]) -> Vec<u8> {
    let mut bytes = vec![1];
    bytes.extend((servers.len() as u64).to_le_bytes());
    for server in servers {
        bytes.extend(server.id.to_le_bytes());
        bytes.extend(server.address.as_bytes());
        bytes.push(0);
        // These numbers differ from those in the YAML files.
        bytes.push(match server.role {
            Role::StandBy => 0,
            Role::Voter => 1,
            Role::Spare => 2,
        });
    }
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

/// Encodes a snapshot's meta file.
#[cfg(any(test, feature = "testing"))]
#[must_use]
pub fn encode_meta(meta: &Meta) -> Vec<u8> {
    let configuration = encode_configuration(&meta.servers);
    let mut rest = meta.configuration_index.to_le_bytes().to_vec();
    rest.extend((configuration.len() as u64).to_le_bytes());
    rest.extend(configuration);
    let mut crc = Crc::new();
    crc.update(&rest);
    let mut bytes = FORMAT.to_le_bytes().to_vec();
    bytes.extend(u64::from(crc.value()).to_le_bytes());
    bytes.extend(rest);
    bytes
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;
    use crate::{decode_configuration, decode_meta, read_segment};

    fn servers() -> Vec<Server> {
        [(1, Role::Voter), (2, Role::Spare), (3, Role::StandBy)]
            .map(|(id, role)| Server {
                id,
                address: format!("10.0.0.{id}:9000"),
                role,
            })
            .to_vec()
    }

    #[test]
    fn encoded_data_decodes_unchanged() {
        assert_eq!(
            decode_configuration(&encode_configuration(&servers())),
            Ok(servers())
        );
        let meta = Meta {
            configuration_index: 7,
            servers: servers(),
        };
        assert_eq!(decode_meta(&encode_meta(&meta)), Ok(meta));
        let mut segment = FORMAT.to_le_bytes().to_vec();
        segment.extend(encode_batch(&[
            (2, EntryType::Command, b"12345678"),
            (3, EntryType::Barrier, b""),
        ]));
        segment.extend(encode_batch(&[(
            3,
            EntryType::Change,
            &encode_configuration(&servers()),
        )]));
        let size = segment.len() as u64;
        let read = read_segment(Cursor::new(segment), size).unwrap();
        assert!(read.is_whole(), "{read:?}");
        assert_eq!((read.entries, read.terms.last), (3, Some(3)));
        assert_eq!(read.change.unwrap().servers, Ok(servers()));
    }
}
