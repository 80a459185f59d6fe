//! What each tag meant when it last meant the same on both nodes. containerd's labels cannot hold that: a pull or an import
//! may drop them, and `ctr images tag` copies them from another name.

use serde::{Deserialize, Serialize};
use two_node_ha_planner::keepers::images::Agreed;
use two_node_ha_versioned::Versioned;

use super::Record;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageTags {
    format: u32,
    pub agreed: Agreed,
}

impl Versioned for ImageTags {
    const VERSION: u32 = 1;
}

impl Record for ImageTags {}

impl ImageTags {
    pub fn new(agreed: Agreed) -> Self {
        Self {
            format: Self::VERSION,
            agreed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_has_the_form_of_its_version() {
        let name = "postgres:17".to_owned().try_into().unwrap();
        let digest = format!("sha256:{}", "5e".repeat(32)).try_into().unwrap();
        let tags = ImageTags::new([(name, digest)].into());
        let here = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
        let text = serde_json::to_string_pretty(&tags).unwrap();
        here.assert_current(ImageTags::VERSION, "image-tags.json", &text);
        let stored = here.read(1, "image-tags.json");
        assert_eq!(ImageTags::from_json(stored.as_bytes()), Ok(tags));
    }
}
