//! The output of `snap list` and `snap info`.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;

/// The snap, as it is installed on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installed {
    /// `v1.35.1`
    pub version: String,
    /// `4321`
    pub revision: String,
    /// `1.35-classic/stable`
    pub channel: String,
}

/// The revision that a channel offers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offered {
    /// `v1.35.2`
    pub version: String,
    /// `4400`
    pub revision: String,
}

impl Installed {
    /// The snap of this node, if it is installed and snapd answers.
    pub fn here(runner: &dyn Runner, config: &Config) -> Option<Self> {
        let call = Call::new("snap", Duration::from_secs(30)).args(["list", &config.k8s.snap]);
        Self::of(&String::from_utf8_lossy(
            &succeed(runner, &call).ok()?.stdout,
        ))
    }

    /// Reads `snap list NAME`: a line of headings, and one line for the snap.
    pub fn of(listed: &str) -> Option<Self> {
        let words: Vec<&str> = listed.lines().nth(1)?.split_whitespace().collect();
        match words.as_slice() {
            [_, version, revision, channel, ..] => Some(Self {
                version: (*version).to_owned(),
                revision: (*revision).to_owned(),
                channel: (*channel).to_owned(),
            }),
            _ => None,
        }
    }
}

impl Offered {
    /// Reads `snap info NAME`, whose channels are lines such as `1.35-classic/stable: v1.35.2 2026-08-01 (4400) 120MB
    /// classic`. A channel that is closed, or offers the same as the channel above it, has neither version nor
    /// revision.
    pub fn of(info: &str, channel: &str) -> Option<Self> {
        let row = info.lines().find_map(|line| {
            let (name, rest) = line.trim_start().split_once(':')?;
            (name == channel).then_some(rest)
        })?;
        let mut words = row.split_whitespace();
        let version = words.next()?.to_owned();
        let revision = words.find_map(|word| word.strip_prefix('(')?.strip_suffix(')'))?;
        Some(Self {
            version,
            revision: revision.to_owned(),
        })
    }
}

/// The minor version of Kubernetes in `v1.35.1`, and in `1.35-classic/stable`.
pub fn minor(text: &str) -> Option<u32> {
    let rest = text.trim_start_matches('v').strip_prefix("1.")?;
    let digits = rest
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(rest.len());
    rest.get(..digits)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_of_snap_are_read() {
        let listed = "Name  Version  Rev   Tracking             Publisher   Notes\n\
                      k8s   v1.35.1  4321  1.35-classic/stable  canonical✓  classic,held\n";
        let installed = Installed::of(listed).unwrap();
        assert_eq!(installed.revision, "4321");
        assert_eq!(minor(&installed.version), Some(35));
        assert_eq!(minor(&installed.channel), Some(35));
        assert_eq!(Installed::of("error: no matching snaps installed"), None);
        let info = "name:      k8s\nchannels:\n  1.35-classic/stable:    v1.35.2 2026-08-01 (4400) 120MB classic\n  \
                    1.35-classic/candidate: ↑\n  1.36-classic/stable:    –\ninstalled: v1.35.1 (4321) 120MB classic\n";
        let offered = Offered::of(info, "1.35-classic/stable").unwrap();
        assert_eq!(
            (offered.version.as_str(), offered.revision.as_str()),
            ("v1.35.2", "4400")
        );
        for none in [
            "1.35-classic/candidate",
            "1.36-classic/stable",
            "latest/edge",
        ] {
            assert_eq!(Offered::of(info, none), None, "{none}");
        }
        for (text, is) in [("latest/stable", None), ("1.36", Some(36)), ("v2.0", None)] {
            assert_eq!(minor(text), is, "{text}");
        }
    }
}
