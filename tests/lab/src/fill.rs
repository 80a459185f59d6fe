//! Fills the datastore to a given size.

use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::progress;
use crate::scenario::{COMMAND, SETTLE};
use crate::snap::Datastore;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, ensure};
use std::time::Duration;

/// Bytes of a value. Large ones fill fastest: dqlite writes the whole database anew every 512 entries.
const MB: u32 = 1_000_000;

/// The time-out for filling: enough for 500 MB on a busy host.
const LIMIT: Duration = Duration::from_secs(1800);

const RAFT: &str = "/mnt/drbd0/k8s-dqlite";

/// Tracks the amount written so far.
#[derive(Debug, Default)]
pub struct Filler {
    written: u32,
}

impl Filler {
    /// Writes until there are so many MB, and dqlite has them in a snapshot.
    pub fn fill(&mut self, lab: &Lab, mb: u32) -> Result<()> {
        let voter = agent::voter(lab, SETTLE)?;
        progress::step(&format!("filling the datastore up to {mb} MB"), || {
            write(lab, voter, MB, mb.saturating_sub(self.written))
        })?;
        self.written = self.written.max(mb);
        if lab.datastore() == Datastore::Etcd {
            return Ok(());
        }
        // lz4 cannot compress random bytes, but compresses the rest of a page.
        let enough = u64::from(mb) * u64::from(MB) / 10 * 8;
        wait::until("a snapshot of it", LIMIT, || {
            let size = newest_snapshot(lab, voter)?;
            if size >= enough {
                eprintln!("the newest snapshot has {:.1} MB", size as f64 / 1e6);
                return Ok(Seen::Ready(()));
            }
            // dqlite takes a snapshot after a fixed number of entries of any size.
            write(lab, voter, 16, 64)?;
            Ok(Seen::NotYet(format!("the newest has {size} bytes")))
        })
    }
}

/// The size of the database in MB, as the datastore reports it.
pub fn size(lab: &Lab, voter: Node) -> Result<f64> {
    Ok(write(lab, voter, 0, 0)? as f64 / f64::from(MB))
}

/// Adds `count` keys on the node itself, past the API server. Returns the bytes of the database.
pub fn write(lab: &Lab, voter: Node, bytes: u32, count: u32) -> Result<u64> {
    let (bytes, count) = (format!("--bytes={bytes}"), format!("--count={count}"));
    let said = lab.run(voter, &["lab-fill", &bytes, &count], LIMIT)?;
    said.trim()
        .parse()
        .with_context(|| format!("the size of the database: {said:?}"))
}

/// Bytes of raft's newest snapshot on the volume.
fn newest_snapshot(lab: &Lab, voter: Node) -> Result<u64> {
    // The snapshot may be renamed or removed meanwhile; the search is then repeated.
    let script = format!(
        "cd {RAFT}; newest=$(ls -t snapshot-* 2>/dev/null | grep -v '[.]meta$' | head -n1); \
         [ -z \"$newest\" ] || stat -c %s \"$newest\" 2>/dev/null || true"
    );
    let said = lab.sh(voter, &script, COMMAND)?;
    let size = said.trim();
    if size.is_empty() {
        return Ok(0);
    }
    ensure!(
        size.bytes().all(|b| b.is_ascii_digit()),
        "the size of a snapshot: {size:?}"
    );
    Ok(size.parse()?)
}
