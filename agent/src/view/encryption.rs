//! Follows the kernel's reports of IPsec's keys and policies, which other programs can remove.

use std::time::Duration;

use two_node_ha_network::encryption::Changes;

use super::Source;
use crate::thread::spawn;

/// A kernel without IPsec has nothing to report.
pub fn watch(tell: impl Fn(Source) + Send + 'static) -> Result<(), String> {
    let changes = match Changes::follow() {
        Ok(changes) => changes,
        Err(error) => {
            tracing::debug!("the kernel's IPsec is not watched: {error}");
            return Ok(());
        }
    };
    spawn("xfrm", move || {
        loop {
            if changes.wait().is_err() {
                std::thread::sleep(Duration::from_secs(1));
            }
            tell(Source::Encryption);
        }
    })
}
