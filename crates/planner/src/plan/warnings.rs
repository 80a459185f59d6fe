//! Warnings that apply whatever the decision is.

use two_node_ha_config::{Config, FencingMode};

use super::{Decision, health, suspended_io};
use crate::condition::{Condition, Kind};
use crate::observation::{MountPoint, Observation, SplitBrain, Standing};

/// Writes reach only this node's disk.
pub const NO_REPLICA: Kind = Kind::warning("no-replica", "The volume has no replica");

const SPLIT_BRAIN: Kind = Kind::warning("split-brain", "There is a split brain");

/// Adds warnings of problems that do not stop this node.
pub(super) fn warn(o: &Observation, config: &Config, decision: &mut Decision) {
    if o.mount_point == MountPoint::HoldsFiles {
        decision.warn(
            Kind::warning(
                "mount-point-not-empty",
                "Something else is at the mount point",
            )
            .raise(format!(
                "there are files in {} while nothing is mounted there; the volume will hide them",
                config.volume.mount_point.display()
            ))
            .with_remedy("nothing here needs them: look at them and move them away"),
        );
    }
    // A takeover needs no k8sd, and may be the cure if the voter's is at fault.
    if let Standing::WithoutK8sd(why) = &o.standing {
        decision.warn(
            Kind::warning("k8sd-not-ready", "A service of the snap does not run")
                .raise(format!(
                    "k8sd on this spare does not become ready, so the command `k8s` does not work here: {why}"
                ))
                .with_remedy("`journalctl -b -u 'snap.*.k8sd.service'`, on both nodes"),
        );
    }
    health::warn(o, decision);
    if let Some(condition) = no_replica(o, &config.volume.resource) {
        decision.warn(condition);
    }
    match &o.split_brain {
        None => {}
        Some(SplitBrain::Reported) => decision.warn(
            SPLIT_BRAIN
                .raise(
                    "SPLIT BRAIN: both nodes have written to their copy of the volume, and DRBD has cut the \
                     connection. Nothing is discarded",
                )
                .with_remedy("`two-node-ha split-brain show` compares the two"),
        ),
        Some(SplitBrain::Resolving(winner)) => decision.warn(
            SPLIT_BRAIN
                .raise(
                    "the resolution of a split brain is under way, and Pacemaker does not promote the other node \
                     before its end",
                )
                .with_remedy(format!("`two-node-ha split-brain resolve --keep {winner}` resumes it")),
        ),
    }
    if config.fencing.mode != FencingMode::Stonith && config.fencing.promote_without_fencing {
        let kind = Kind::warning("promote-without-fencing", "There is no fence device");
        decision.warn(kind.raise(
            "fencing.promote_without_fencing is on: after a partition both nodes may accept \
             writes, and one side's will be lost",
        ));
    }
}

/// Warns of a voter whose writes reach only one disk. The text leaves DRBD's states out, since each change of them
/// would be logged as a new warning.
fn no_replica(o: &Observation, resource: &str) -> Option<Condition> {
    let drbd = &o.drbd;
    // Suspended I/O and a split brain have their own warnings.
    if !o.is_running_voter()
        || drbd.equal
        || suspended_io::is_suspended(o)
        || o.split_brain.is_some()
    {
        return None;
    }
    let peer = &o.peer;
    let text = if drbd.is_silent() {
        "DRBD does not answer, so it is not known whether writes reach both disks (`drbdadm status`)".to_owned()
    } else if !drbd.up_to_date {
        format!(
            "this node's own copy of the volume is not current: the voter's writes reach only {peer}'s disk \
             (`drbdadm status`, `journalctl -k`)"
        )
    } else if drbd.connected {
        format!(
            "{peer}'s copy of the volume is not current yet: until DRBD has brought it up to date, writes reach \
             only this node's disk, and {peer} cannot take over"
        )
    } else if drbd.alone {
        format!(
            "the volume has no replica, and DRBD does not look for {peer} any more (StandAlone): writes reach only \
             this node's disk, until `drbdadm connect {resource}` on this node"
        )
    } else {
        format!(
            "the volume has no replica while DRBD does not reach {peer}: writes reach only this node's disk, and \
             {peer} cannot take over"
        )
    };
    Some(NO_REPLICA.raise(text))
}
