//! A running kubelet's thresholds for its disks. It tells them through the API server, with its arguments, its files and its
//! defaults merged.

use std::collections::BTreeMap;

use http::Method;
use serde::Deserialize;
use two_node_ha_config::Node;

use super::api::{self, Api, ApiError};
use super::{node, quantity};

/// The parts into which a share divides the whole.
const MILLION: u64 = 1_000_000;

/// What has to stay free of a file system's bytes or inodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threshold {
    Amount(u64),
    Millionths(u64),
}

impl Threshold {
    pub fn of(self, total: u64) -> u64 {
        match self {
            Self::Amount(amount) => amount,
            Self::Millionths(share) => {
                let part = u128::from(total) * u128::from(share) / u128::from(MILLION);
                part.try_into().unwrap_or(u64::MAX)
            }
        }
    }

    fn percent(percent: u64) -> Self {
        Self::Millionths(percent * (MILLION / 100))
    }

    /// The kubelet keeps the text as it was written, so it may have a fraction.
    fn parse(text: &str) -> Option<Self> {
        let scale = |number: &str, parts: u64| {
            let (whole, rest) = number.split_once('.').unwrap_or((number, ""));
            let places = rest.bytes().take_while(u8::is_ascii_digit).count();
            let scaled = quantity::parse_scaled(&format!("{whole}{rest}"), parts.into())?;
            u64::try_from(scaled / 10_u128.checked_pow(places.try_into().ok()?)?).ok()
        };
        match text.strip_suffix('%') {
            // That switches a threshold off.
            Some("100") => Some(Self::Amount(0)),
            Some(percent) => scale(percent, MILLION / 100).map(Self::Millionths),
            None => scale(text, 1).map(Self::Amount),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskThresholds {
    /// With fewer free bytes than any of these, the kubelet evicts pods.
    pub bytes: Vec<Threshold>,
    /// The same for inodes.
    pub inodes: Vec<Threshold>,
    /// `None` if the garbage collection of images is off.
    pub collection: Option<Collection>,
}

/// The free bytes at which the kubelet begins and ends to delete unused images.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Collection {
    pub begins: Threshold,
    pub ends: Threshold,
}

#[derive(Deserialize)]
struct Answer {
    kubeletconfig: Configuration,
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(default, rename = "evictionHard")]
    hard: BTreeMap<String, String>,
    #[serde(default, rename = "evictionSoft")]
    soft: BTreeMap<String, String>,
    #[serde(rename = "imageGCHighThresholdPercent")]
    high: u64,
    #[serde(rename = "imageGCLowThresholdPercent")]
    low: u64,
}

impl Configuration {
    fn list_thresholds(&self, signal: &str) -> Result<Vec<Threshold>, String> {
        let all = self.hard.iter().chain(&self.soft);
        all.filter(|(name, _)| name.ends_with(signal))
            .map(|(name, text)| {
                Threshold::parse(text).ok_or_else(|| format!("{name}<{text} cannot be read"))
            })
            .collect()
    }

    fn find_thresholds(&self) -> Result<DiskThresholds, String> {
        Ok(DiskThresholds {
            bytes: self.list_thresholds("fs.available")?,
            inodes: self.list_thresholds("fs.inodesFree")?,
            collection: (self.high < 100).then(|| Collection {
                // The kubelet rounds the used share up (pkg/kubelet/images/image_gc_manager.go).
                begins: Threshold::percent(101 - self.high),
                ends: Threshold::percent(100_u64.saturating_sub(self.low)),
            }),
        })
    }
}

pub fn read_disk_thresholds(api: &dyn Api, node: &Node) -> Result<DiskThresholds, ApiError> {
    let nodes = node::list(api)?;
    let name = node::find(&nodes, node).map_or(&*node.name, |object| object.name());
    let path = format!("/api/v1/nodes/{name}/proxy/configz");
    let answer: Answer = api::read(api, &path, &[])?;
    let thresholds = answer.kubeletconfig.find_thresholds();
    thresholds.map_err(|why| ApiError::new(&Method::GET, &path, None, why))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(hard: &str, high: u64) -> Result<DiskThresholds, String> {
        let answer = json!({"kubeletconfig": {
            "evictionHard": {"memory.available": "100Mi", "imagefs.available": hard, "nodefs.inodesFree": "5%"},
            "evictionSoft": {"nodefs.available": "7"},
            "evictionSoftGracePeriod": {"nodefs.available": "1m30s"},
            "imageGCHighThresholdPercent": high,
            "imageGCLowThresholdPercent": 80,
        }});
        let answer: Answer = serde_json::from_value(answer).unwrap();
        answer.kubeletconfig.find_thresholds()
    }

    #[test]
    fn each_form_of_a_threshold_is_read_and_another_is_named() {
        for (text, bytes) in [
            ("300Mi", 300 << 20),
            ("1.5Gi", 3 << 29),
            ("1.5e9", 1_500_000_000),
            ("15%", 150),
            ("7.5%", 75),
            ("100%", 0),
        ] {
            let found = read(text, 85).unwrap();
            assert_eq!(
                Vec::from_iter(found.bytes.iter().map(|one| one.of(1000))),
                [bytes, 7]
            );
            assert_eq!(found.inodes, [Threshold::percent(5)]);
        }
        assert_eq!(
            read("much", 85),
            Err("imagefs.available<much cannot be read".into())
        );
    }

    #[test]
    fn the_collection_begins_just_above_84_percent_and_is_off_at_100() {
        let Collection { begins, ends } = read("1Gi", 85).unwrap().collection.unwrap();
        assert_eq!([begins.of(100), ends.of(100)], [16, 20]);
        assert_eq!(read("1Gi", 100).unwrap().collection, None);
    }
}
