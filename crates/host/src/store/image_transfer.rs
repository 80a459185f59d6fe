//! The image that is being copied from the peer, so that whatever an interruption leaves in containerd is found again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use two_node_ha_planner::images::Digest;
use two_node_ha_planner::keepers::images::Stage;
use two_node_ha_versioned::Versioned;

use super::Record;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageTransfer {
    format: u32,
    pub image: Digest,
    /// The boot in which it has begun.
    boot: String,
    /// The leases that containerd had then. `None` if the transfer has left none of its own.
    pub earlier_leases: Option<BTreeSet<String>>,
    /// Whether the image is unpacked, and on the disk.
    pub complete: bool,
}

impl Versioned for ImageTransfer {
    const VERSION: u32 = 1;
}

impl Record for ImageTransfer {}

impl ImageTransfer {
    pub fn begin(image: &Digest, boot: &str, leases: BTreeSet<String>) -> Self {
        Self {
            format: Self::VERSION,
            image: image.clone(),
            boot: boot.into(),
            earlier_leases: Some(leases),
            complete: false,
        }
    }

    /// containerd does not flush what it unpacks, so after a power cut a layer may count as unpacked with empty files.
    pub fn find_stage(&self, boot: &str) -> Stage {
        match (self.complete, self.boot == boot) {
            (true, _) => Stage::Complete,
            (false, true) => Stage::Partial,
            (false, false) => Stage::Spoilt,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin() -> ImageTransfer {
        let image = format!("sha256:{}", "5e".repeat(32)).try_into().unwrap();
        ImageTransfer::begin(&image, "six", ["417-a".into()].into())
    }

    #[test]
    fn the_record_has_the_form_of_its_version() {
        let here = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
        let text = serde_json::to_string_pretty(&begin()).unwrap();
        here.assert_current(ImageTransfer::VERSION, "image-transfer.json", &text);
        let stored = here.read(1, "image-transfer.json");
        assert_eq!(ImageTransfer::from_json(stored.as_bytes()), Ok(begin()));
    }

    #[test]
    fn only_a_complete_image_is_trusted_after_a_boot() {
        let complete = ImageTransfer {
            complete: true,
            ..begin()
        };
        assert_eq!(begin().find_stage("six"), Stage::Partial);
        assert_eq!(begin().find_stage("seven"), Stage::Spoilt);
        assert_eq!(complete.find_stage("seven"), Stage::Complete);
    }
}
