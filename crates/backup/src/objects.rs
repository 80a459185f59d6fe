//! The few fields that a restore reads from objects of Kubernetes, as the API server stores them in protobuf.

use std::net::IpAddr;

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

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

/// Follows the numbers of fields. The object is the second field of an envelope, `runtime.Unknown`.
fn text<'a>(value: &'a [u8], path: &[u32]) -> Option<&'a str> {
    let object = field(value.strip_prefix(b"k8s\0")?, 2)?;
    std::str::from_utf8(path.iter().copied().try_fold(object, field)?).ok()
}

fn field(mut message: &[u8], number: u32) -> Option<&[u8]> {
    loop {
        let (found, kind) = decode_key(&mut message).ok()?;
        if (found, kind) == (number, WireType::LengthDelimited) {
            let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
            return message.get(..length);
        }
        skip_field(kind, found, &mut message, DecodeContext::default()).ok()?;
    }
}
