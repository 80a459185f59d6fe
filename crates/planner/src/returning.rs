//! Whether a node that boots should stay out of the cluster, because its peer is still taking over from it.
//!
//! A node that joins Corosync, or learns that a voter runs, no longer counts as off (I13). Its leases then have to expire, and its pods
//! wait for its own kubelet. Its join also interrupts Pacemaker's transition. Staying away is what a dead node does, but the
//! data has only one copy meanwhile. So a node stays away only for a real takeover, and every stage has a time limit.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_config::{Config, Witness};

use crate::State;
use crate::observation::{Drbd, Role};

/// So long after the loss of the peer, no takeover counts as under way any more.
pub const LONGEST_TAKEOVER: Duration = Duration::from_secs(180);
/// The time for Corosync's consensus, Pacemaker's election, a fence device and the start of DRBD's promotion.
const FENCING: Duration = Duration::from_secs(30);

/// What a takeover is waiting for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// The lost node does not count as fenced yet.
    Fencing,
    /// The survivor has the volume, and its datastore does not work yet.
    Datastore,
    /// The lost node's pods do not all run on the survivor yet.
    Pods,
}

/// The survivor is the subject.
impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Fencing => "is waiting for the fencing to end",
            Self::Datastore => "is starting the datastore",
            Self::Pods => "is starting the pods",
        })
    }
}

/// The node that has stayed on.
#[derive(Debug, Clone, Copy)]
pub struct Survivor<'a> {
    /// How long ago DRBD has lost the peer. `None` while DRBD is connected, or if this agent has never seen it connected.
    pub apart_for: Option<Duration>,
    /// The agent's state.
    pub state: State,
    /// DRBD's state.
    pub drbd: &'a Drbd,
    /// Whether this node cannot take over alone: its copy is unconfirmed, or `maintenance on` has stopped its Pacemaker.
    pub needs_peer: bool,
    /// Whether this node was the voter already when it lost the peer. It then takes nothing over but pods.
    pub was_voter: bool,
    /// What the thread that moves the pods is waiting for.
    pub pods: Option<Stage>,
}

/// Returns what the survivor's takeover is waiting for, or `None` if the peer may come back.
#[must_use]
pub fn find_stage(survivor: &Survivor<'_>, config: &Config) -> Option<Stage> {
    let Survivor { state, drbd, .. } = survivor;
    let apart_for = survivor.apart_for.filter(|time| *time < LONGEST_TAKEOVER)?;
    let takes_writes = drbd.role == Role::Primary && drbd.suspended.is_none();
    let stage = match state {
        State::Blocked | State::Draining => return None,
        _ if !drbd.up_to_date || survivor.needs_peer && !takes_writes => return None,
        _ if !takes_writes => Stage::Fencing,
        _ if survivor.was_voter => return None,
        State::PrimaryRunning => survivor.pods?,
        _ => Stage::Datastore,
    };
    // If the fencing fails, only the peer's return ends the outage.
    let watchdog = config.witness.as_ref().map(Witness::fencing_wait);
    let fencing = config.corosync.token + watchdog.unwrap_or_default() + FENCING;
    (stage != Stage::Fencing || apart_for < fencing).then_some(stage)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::Suspended;
    use crate::world;

    fn describe_drbd(role: Role) -> Drbd {
        Drbd {
            role,
            up_to_date: true,
            connected: false,
            equal: false,
            peer_role: Role::Unknown,
            suspended: None,
            alone: false,
            seeking: true,
            summary: String::new(),
        }
    }

    fn survive(state: State, drbd: &Drbd, seconds: u64) -> Survivor<'_> {
        Survivor {
            apart_for: Some(Duration::from_secs(seconds)),
            state,
            drbd,
            needs_peer: false,
            was_voter: false,
            pods: Some(Stage::Pods),
        }
    }

    fn find(survivor: Survivor<'_>) -> Option<Stage> {
        find_stage(&survivor, &world::config())
    }

    #[test]
    fn the_peer_stays_away_in_each_stage_of_a_takeover_until_its_time_limit() {
        let (spare, voter) = (describe_drbd(Role::Secondary), describe_drbd(Role::Primary));
        let suspended = Drbd {
            suspended: Some(Suspended::Fencing),
            ..voter.clone()
        };
        let fencing = world::config().corosync.token.as_secs() + 30;
        for (state, drbd, stage, limit) in [
            (State::SecondaryRunning, &spare, Stage::Fencing, fencing),
            (State::PrimaryRunning, &suspended, Stage::Fencing, fencing),
            (State::PrimaryPrep, &voter, Stage::Datastore, 180),
            (State::Recovering, &voter, Stage::Datastore, 180),
            (State::PrimaryRunning, &voter, Stage::Pods, 180),
        ] {
            assert_eq!(find(survive(state, drbd, limit - 1)), Some(stage));
            assert_eq!(find(survive(state, drbd, limit)), None, "{state}");
        }
    }

    #[test]
    fn a_survivor_that_needs_its_peer_or_has_finished_lets_it_come_back_at_once() {
        let (spare, voter) = (describe_drbd(Role::Secondary), describe_drbd(Role::Primary));
        let outdated = Drbd {
            up_to_date: false,
            ..spare.clone()
        };
        let waiting = survive(State::SecondaryWait, &spare, 1);
        assert_eq!(find(waiting), Some(Stage::Fencing));
        for survivor in [
            survive(State::SecondaryWait, &outdated, 1),
            survive(State::Blocked, &voter, 1),
            survive(State::Draining, &voter, 1),
            Survivor {
                needs_peer: true,
                ..waiting
            },
            Survivor {
                apart_for: None,
                ..waiting
            },
            Survivor {
                was_voter: true,
                ..survive(State::PrimaryRunning, &voter, 1)
            },
            Survivor {
                pods: None,
                ..survive(State::PrimaryRunning, &voter, 1)
            },
        ] {
            assert_eq!(find(survivor), None, "{survivor:?}");
        }
    }
}
