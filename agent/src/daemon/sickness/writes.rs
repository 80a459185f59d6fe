//! Notices a datastore that answers reads, and takes no writes. A cluster in use writes every few seconds, so the probe
//! writes only once the revision has stood still.

use std::sync::Mutex;

use two_node_ha_config::Config;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_datastore::failures::NO_WRITES;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::printable::printable;

use crate::thread::locked;

/// One of so many reads is followed by a probe, unless the last probe has failed.
const READS: u32 = 3;
/// So many probes in a row have to fail.
const MISSES: u32 = 3;

#[derive(Debug, Default)]
struct Probes {
    reads: u32,
    revision: i64,
    misses: u32,
    why: String,
}

#[derive(Debug, Default)]
pub struct WriteProbe(Mutex<Probes>);

impl WriteProbe {
    /// Called after each read that the voter has answered.
    pub fn probe(&self, paths: &Paths, config: &Config) {
        self.probe_by(|seen| Keys::within(paths, config, PATIENCE).try_write(seen));
    }

    pub(super) fn probe_by(&self, write: impl FnOnce(i64) -> Result<i64, String>) {
        let mut probes = locked(&self.0);
        probes.reads = (probes.reads + 1) % READS;
        if probes.reads != 0 && probes.misses == 0 {
            return;
        }
        let seen = probes.revision;
        drop(probes);
        let written = write(seen);
        let mut probes = locked(&self.0);
        match written {
            Ok(revision) => (probes.revision, probes.misses) = (revision, 0),
            Err(why) => (probes.misses, probes.why) = (probes.misses.saturating_add(1), why),
        }
    }

    pub(super) fn forget(&self) {
        *locked(&self.0) = Probes::default();
    }

    pub(super) fn condition(&self, config: &Config) -> Option<Condition> {
        let (probes, k8s) = (locked(&self.0), &config.k8s);
        let what = format!(
            "{} takes no writes: it answers reads, but {}",
            k8s.datastore(),
            printable(&probes.why)
        );
        let remedy = format!(
            "`journalctl -b -u {}`; a move would not help",
            k8s.datastore_unit()
        );
        (probes.misses >= MISSES).then(|| NO_WRITES.raise(what).with_remedy(remedy))
    }
}
