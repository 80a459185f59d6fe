//! Members of a dqlite cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Id of the node that bootstraps a cluster, its *founder* (`dqlite.BootstrapID` in go-dqlite). Started in a directory
/// without raft state, this node creates a new cluster.
pub const BOOTSTRAP_ID: u64 = 0x2dc1_7185_8c31_55be;

/// The role of a member, with the numbers of the YAML files. dqlite's binary files use other numbers, where a voter is
/// 1 and a stand-by is 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// 0: votes and stores the data.
    Voter,
    /// 1: stores the data, but does not vote.
    StandBy,
    /// 2: neither votes nor stores the data.
    Spare,
}

impl Role {
    /// The role for a number in a YAML file.
    #[must_use]
    pub fn from_yaml(number: u64) -> Option<Self> {
        match number {
            0 => Some(Self::Voter),
            1 => Some(Self::StandBy),
            2 => Some(Self::Spare),
            _ => None,
        }
    }

    /// The role for a byte in raft's own files.
    #[must_use]
    pub fn from_disk(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::StandBy),
            1 => Some(Self::Voter),
            2 => Some(Self::Spare),
            _ => None,
        }
    }

    /// The role's number in a YAML file.
    #[must_use]
    pub fn to_yaml(self) -> u8 {
        match self {
            Self::Voter => 0,
            Self::StandBy => 1,
            Self::Spare => 2,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Voter => "voter",
            Self::StandBy => "stand-by",
            Self::Spare => "spare",
        })
    }
}

/// A member, as in `info.yaml` and `cluster.yaml`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The member's id; 0 in the `cluster.yaml` of a node that has not found its cluster yet.
    pub id: u64,
    /// The address as `host:port`, with IPv6 as `[address]:port`.
    pub address: String,
    /// The member's role. Unreliable in `info.yaml`, which says "voter" even for a joining node that is still a spare.
    pub role: Role,
}

impl NodeInfo {
    /// Host and port of the address; `None` if it is invalid.
    #[must_use]
    pub fn host_port(&self) -> Option<(&str, u16)> {
        split_address(&self.address)
    }

    /// Whether the node bootstraps a new cluster if it starts in an empty directory.
    #[must_use]
    pub fn is_bootstrap(&self) -> bool {
        matches!(self.id, BOOTSTRAP_ID | 1)
    }
}

/// Splits `host:port` or `[v6]:port`; the host is returned without brackets.
pub(crate) fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port = port.parse().ok()?;
    let host = match host.strip_prefix('[') {
        Some(rest) => {
            let v6 = rest.strip_suffix(']')?;
            // The address may have a zone: fe80::1%eth0
            v6.split('%').next()?.parse::<std::net::Ipv6Addr>().ok()?;
            v6
        }
        None => host,
    };
    let plain = |c: char| c.is_ascii_alphanumeric() || "-._:%".contains(c);
    let named = !host.is_empty() && !host.starts_with('-') && host.chars().all(plain);
    let bare_v6 = host.contains(':') && !address.starts_with('[');
    (named && !bare_v6).then_some((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_host_and_port_of_either_family() {
        assert_eq!(split_address("10.0.0.1:9000"), Some(("10.0.0.1", 9000)));
        assert_eq!(split_address("[fd00::1]:6400"), Some(("fd00::1", 6400)));
        assert_eq!(split_address("[fe80::1%eth0]:1"), Some(("fe80::1%eth0", 1)));
        assert_eq!(split_address("k8s-1.lan:9000"), Some(("k8s-1.lan", 9000)));
        for wrong in [
            "",
            ":9000",
            "10.0.0.1",
            "10.0.0.1:",
            "10.0.0.1:70000",
            "fd00::1:9000",
            "[x]:1",
            "[fd00::1]9000",
            "a b:1",
            "a\n:1",
            "@abstract",
        ] {
            assert_eq!(split_address(wrong), None, "{wrong:?}");
        }
    }
}
