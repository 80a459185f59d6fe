//! Keeps a volume that `remove` has left from replacing the databases that have gone on without it (I15).

use super::Decision;
use crate::observation::{Asked, Directories, LinkTarget, Observation};

const REMEDY: &str = "if the volume is left from an earlier set-up: `two-node-ha remove` on both nodes, and `two-node-ha \
                      init`, which says how to empty it; see two-node-ha-runbook(7), \"The volume is an older copy\"";

/// For a volume that has a record. A real directory beside it is otherwise that of an interrupted first start.
pub(super) fn check(o: &Observation) -> Option<Decision> {
    let is_ahead = |d: &Directories| {
        let ends = d.original_end.zip(d.volume_log.end());
        ends.is_some_and(|(own, volume)| own > volume.last.index)
    };
    if let Some((database, _)) = o.databases.iter().find(|(_, d)| is_ahead(d)) {
        let reason = format!("the state directory of {database} has writes that the volume lacks");
        return Some(Decision::blocked(reason, REMEDY));
    }
    // Only the peer can compare its directory with the volume.
    let is_unmoved = o
        .databases
        .values()
        .all(|d| d.leads == LinkTarget::Directory);
    let peer_is_unmoved = matches!(&o.peer_report, Asked::Answer(peer) if peer.original_voter == Some(true) && peer.epoch == 0);
    (is_unmoved && peer_is_unmoved).then(|| {
        let reason = format!(
            "{} has the voter's databases in its own directories, and does not know this volume",
            o.peer
        );
        Decision::blocked(reason, REMEDY).only_here()
    })
}
