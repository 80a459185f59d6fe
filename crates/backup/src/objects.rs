//! The few fields that a restore reads from objects of Kubernetes, as the API server stores them: its own kinds in protobuf, and custom
//! resources in JSON.

use std::net::IpAddr;

use prost::encoding::{DecodeContext, WireType, bytes, decode_key, decode_varint, skip_field};
use serde_json::Value;

/// The namespace whose uid tells one cluster from another.
pub const SYSTEM: &[u8] = b"/registry/namespaces/kube-system";
/// The Service of the k8s snap's DNS, whose address differs from cluster to cluster.
pub const DNS: &[u8] = b"/registry/services/specs/kube-system/coredns";
/// The Service of the API, which has the first address of the range for Services.
pub const API: &[u8] = b"/registry/services/specs/default/kubernetes";

/// `metadata.uid`
#[must_use]
pub fn uid(value: &[u8]) -> Option<String> {
    text(value, &[1, 5]).map(str::to_owned)
}

/// `spec.clusterIP` of a Service.
#[must_use]
pub fn address(value: &[u8]) -> Option<IpAddr> {
    text(value, &[2, 3])?.parse().ok()
}

/// Whether a Secret has the token of a service account.
pub(crate) fn is_token(value: &[u8]) -> bool {
    text(value, &[3]) == Some("kubernetes.io/service-account-token")
}

/// Whether the API server has encrypted the value.
pub(crate) fn is_encrypted(value: &[u8]) -> bool {
    value.starts_with(b"k8s:enc:")
}

const MAGIC: &[u8] = b"k8s\0";

/// What every object has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub api_version: String,
    pub kind: String,
    pub uid: String,
    pub is_terminating: bool,
    pub owners: Vec<Owner>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Owner {
    pub kind: String,
    pub uid: String,
    pub is_controller: bool,
}

impl Head {
    /// `None` for a value that is encrypted, or is no object.
    pub fn read(value: &[u8]) -> Option<Self> {
        let Some(envelope) = value.strip_prefix(MAGIC) else {
            return Self::read_json(&serde_json::from_slice(value).ok()?);
        };
        let read = |message, number| {
            Some(
                std::str::from_utf8(field(message, number)?)
                    .ok()?
                    .to_owned(),
            )
        };
        let (kind, metadata) = (field(envelope, 1)?, find(value, &[1])?);
        let owner = |one| {
            Some(Owner {
                kind: read(one, 1)?,
                uid: read(one, 4)?,
                is_controller: split(one).any(|(_, whole, _)| whole == [6 << 3, 1]),
            })
        };
        Some(Self {
            api_version: read(kind, 1)?,
            kind: read(kind, 2)?,
            uid: read(metadata, 5)?,
            is_terminating: field(metadata, 9).is_some(),
            owners: fields(metadata, 13).map(owner).collect::<Option<_>>()?,
        })
    }

    fn read_json(object: &Value) -> Option<Self> {
        let (metadata, read) = (&object["metadata"], |one: &Value| {
            one.as_str().map(str::to_owned)
        });
        let owner = |one: &Value| {
            Some(Owner {
                kind: read(&one["kind"])?,
                uid: read(&one["uid"])?,
                is_controller: one["controller"] == true,
            })
        };
        Some(Self {
            api_version: read(&object["apiVersion"])?,
            kind: read(&object["kind"])?,
            uid: read(&metadata["uid"])?,
            is_terminating: !metadata["deletionTimestamp"].is_null(),
            owners: metadata["ownerReferences"]
                .as_array()
                .into_iter()
                .flatten()
                .map(owner)
                .collect::<Option<_>>()?,
        })
    }
}

/// `metadata.uid` of any object, also of a custom resource.
#[must_use]
pub fn read_uid(value: &[u8]) -> Option<String> {
    Head::read(value).map(|head| head.uid)
}

/// The uid of a PersistentVolume's claim.
pub(crate) fn read_claim_uid(volume: &[u8]) -> Option<&str> {
    text(volume, &[2, 4, 4])
}

/// Whether a PersistentVolume follows the label of the storage. `None` if it is encrypted.
pub(crate) fn is_on_storage(volume: &[u8]) -> Option<bool> {
    const LABEL: &[u8] = b"two-node-ha/storage";
    let affinity = field(find(volume, &[2])?, 9).unwrap_or_default();
    Some(affinity.windows(LABEL.len()).any(|part| part == LABEL))
}

/// The Service without its addresses, which the API server then chooses.
#[must_use]
pub fn remove_addresses(service: &[u8]) -> Vec<u8> {
    remove(&remove(service, &[2, 3]), &[2, 18])
}

/// The same for its ports on the nodes.
#[must_use]
pub fn remove_node_ports(service: &[u8]) -> Vec<u8> {
    remove(&remove(service, &[2, 1, 5]), &[2, 12])
}

/// The object without the field at the end of this path.
pub(crate) fn remove(value: &[u8], path: &[u32]) -> Vec<u8> {
    fn rewrite(message: &[u8], path: &[u32]) -> Vec<u8> {
        let mut rest = Vec::new();
        for (number, whole, content) in split(message) {
            match (path, content) {
                ([last], _) if *last == number => {}
                ([next, further @ ..], Some(content)) if *next == number => {
                    bytes::encode(number, &rewrite(content, further), &mut rest)
                }
                _ => rest.extend(whole),
            }
        }
        rest
    }
    let envelope = value.strip_prefix(MAGIC);
    envelope.map_or_else(
        || value.into(),
        |envelope| [MAGIC, &rewrite(envelope, &[&[2], path].concat())].concat(),
    )
}

pub(crate) fn text<'a>(value: &'a [u8], path: &[u32]) -> Option<&'a str> {
    std::str::from_utf8(find(value, path)?).ok()
}

/// Follows the numbers of fields. The object is the second field of an envelope, `runtime.Unknown`.
pub(crate) fn find<'a>(value: &'a [u8], path: &[u32]) -> Option<&'a [u8]> {
    path.iter()
        .copied()
        .try_fold(field(value.strip_prefix(MAGIC)?, 2)?, field)
}

pub(crate) fn field(message: &[u8], number: u32) -> Option<&[u8]> {
    fields(message, number).next()
}

pub(crate) fn fields(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    split(message).filter_map(move |(found, _, content)| content.filter(|_| found == number))
}

/// Each field up to the first damaged one: its number, all its bytes, and its content if that has a length.
fn split(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8], Option<&[u8]>)> {
    std::iter::from_fn(move || {
        let start = message;
        let (number, kind) = decode_key(&mut message).ok()?;
        let mut body = message;
        skip_field(kind, number, &mut message, DecodeContext::default()).ok()?;
        let length = (kind == WireType::LengthDelimited)
            .then(|| decode_varint(&mut body).ok())
            .flatten();
        let content = length.and_then(|length| body.get(..usize::try_from(length).ok()?));
        Some((number, &start[..start.len() - message.len()], content))
    })
}
