//! The steps that let a node go on alone. This module decides; `carry_out` acts.

use std::time::SystemTime;

use two_node_ha_config::{VolumeKind, format_time};
use two_node_ha_health::copy::{Copy, Freshness};

/// The state of both nodes before the first step.
#[derive(Debug, Clone)]
pub struct Seen {
    pub volume: VolumeKind,
    pub here: String,
    pub peer: String,
    /// Corosync has not seen the other node since its start.
    pub waits: bool,
    /// This node's copy of the volume, if its state is known already.
    pub copy: Option<Copy>,
    /// Whether the peer has yet to confirm that copy.
    pub unconfirmed: bool,
    /// The last time at which both copies were the same.
    pub contact: Option<SystemTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AloneStep {
    /// Pacemaker is told that the other node is off.
    Confirm,
    /// Corosync is told not to wait for the peer.
    StopWaiting,
    /// DRBD is made to treat this node's copy as the newest.
    TakeCopy,
    /// DRBD does so already, and the peer's confirmation is done without.
    WaiveConfirmation,
}

impl AloneStep {
    /// Whether the person has to accept that writes may be lost.
    pub fn needs_consent(&self) -> bool {
        matches!(self, Self::TakeCopy | Self::WaiveConfirmation)
    }
}

/// Returns the remaining steps in order, or the reason why this node's copy cannot be used.
///
/// The peer is confirmed off first, because Pacemaker would otherwise fence it on gaining quorum. Quorum comes next,
/// because Pacemaker needs it to start DRBD. `given_up` means that the operator passed `--give-up`, and so accepts the
/// loss of the peer's writes.
pub fn left(seen: &Seen, given_up: bool) -> Result<Vec<AloneStep>, String> {
    let Seen {
        volume, here, peer, ..
    } = seen;
    let mut steps = vec![AloneStep::Confirm];
    if seen.waits {
        steps.push(AloneStep::StopWaiting);
    }
    match seen.copy.map(|copy| copy.worth) {
        Some(Freshness::Newest) if seen.unconfirmed => steps.push(AloneStep::WaiveConfirmation),
        None | Some(Freshness::Newest) => {}
        Some(Freshness::Whole) => steps.push(AloneStep::TakeCopy),
        Some(Freshness::Older) if given_up => steps.push(AloneStep::TakeCopy),
        Some(Freshness::Older) => {
            return Err(format!(
                "{here}'s copy of {volume} is known to be older than {peer}'s: {}. Switch {peer} on, and nothing \
                 is lost. Only if it is permanently lost: `{} --give-up {peer}`",
                lost(seen),
                volume.command("alone")
            ));
        }
        Some(Freshness::Partial) => {
            return Err(format!(
                "{here}'s copy of {volume} was being overwritten by {peer}'s when that node was lost, and is \
                 neither the old one nor the new one. Switch {peer} on. If it is permanently lost, {here} may have \
                 an earlier copy: `{}`",
                volume.command("copies list")
            ));
        }
        Some(Freshness::None) => {
            return Err(format!(
                "{here} has no copy of {volume} that can be read. See `drbdadm status` and \
                 `journalctl -k`, or switch {peer} on"
            ));
        }
    }
    Ok(steps)
}

/// The writes that may be missing in this node's copy.
fn lost(seen: &Seen) -> String {
    let peer = &seen.peer;
    match seen.contact {
        Some(until) => format!(
            "what {peer} has written since about {} would be lost",
            format_time(until)
        ),
        None => format!("what {peer} has written since they were last connected would be lost"),
    }
}

/// The purpose, the effect and the risk of a step.
pub fn explained(step: AloneStep, seen: &Seen) -> String {
    let Seen {
        volume, here, peer, ..
    } = seen;
    match step {
        AloneStep::Confirm => format!(
            "Nobody has made sure that {peer} is off. Pacemaker will treat it as off.\n     If it is not, both \
             write, and the writes of one of them are lost."
        ),
        AloneStep::StopWaiting => format!(
            "The cluster has been waiting for both nodes since {here} started, and starts nothing. Corosync will \
             stop waiting for {peer}."
        ),
        AloneStep::WaiveConfirmation => format!(
            "{peer} has not confirmed {here}'s copy of {volume} since a resync or a restart of Pacemaker.\n     It \
             will count as the newest. If {peer} continued alone, {}.",
            lost(seen)
        ),
        AloneStep::TakeCopy => {
            let was = match seen.copy {
                Some(Copy {
                    worth: Freshness::Older,
                    ..
                }) => {
                    format!("{here}'s copy of {volume} is OLDER than {peer}'s.")
                }
                Some(Copy {
                    written_here: true, ..
                }) => format!(
                    "{here} was the voter when it stopped, and its copy of {volume} has every write that was \
                     acknowledged until then."
                ),
                Some(Copy {
                    written_here: false,
                    ..
                })
                | None => format!(
                    "{here} was the spare when it stopped, and its copy of {volume} has every write that was \
                     acknowledged while {peer} was connected."
                ),
            };
            format!(
                "{was}\n     DRBD will treat it as the newest. If {peer} continued alone after that, {}.",
                lost(seen)
            )
        }
    }
}

/// Describes what DRBD will do when the peer returns. Promoting this copy has started a new data generation, whose
/// ancestor both copies share. The peer's copy is resynchronised if it is still at that ancestor, but not if the peer
/// has continued on its own.
pub fn afterwards(volume: VolumeKind, peer: &str, older: bool) -> String {
    let show = volume.command("split-brain show");
    if older {
        return format!(
            "When {peer} is switched on again, DRBD reports a split brain, since its copy of {volume} has writes \
             that this one lacks. Nothing is overwritten: `{show}` compares both"
        );
    }
    format!(
        "Switch {peer} on when it is repaired: its copy of {volume} is brought up to date from this one, and it \
         becomes the spare. If it has written anything on its own since, DRBD reports a split brain, nothing is \
         overwritten, and `{show}` compares both"
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn seen(waits: bool, worth: Freshness, written_here: bool) -> Seen {
        Seen {
            volume: VolumeKind::Datastore,
            here: "haone".into(),
            peer: "hatwo".into(),
            waits,
            copy: Some(Copy {
                worth,
                written_here,
            }),
            unconfirmed: false,
            contact: Some(SystemTime::UNIX_EPOCH + Duration::from_secs(1_795_636_861)),
        }
    }

    #[test]
    fn a_node_that_has_started_alone_after_a_power_cut_of_both_takes_three_steps_to_go_on() {
        let all = left(&seen(true, Freshness::Whole, true), false).unwrap();
        assert_eq!(
            all,
            [
                AloneStep::Confirm,
                AloneStep::StopWaiting,
                AloneStep::TakeCopy
            ]
        );
    }

    #[test]
    fn a_copy_that_drbd_calls_current_needs_consent_while_it_is_unconfirmed() {
        for unconfirmed in [false, true] {
            let seen = Seen {
                unconfirmed,
                ..seen(false, Freshness::Newest, false)
            };
            assert_eq!(
                left(&seen, false)
                    .unwrap()
                    .iter()
                    .any(AloneStep::needs_consent),
                unconfirmed
            );
        }
    }

    #[test]
    fn a_step_that_was_taken_is_not_taken_again() {
        // There is quorum since the last try.
        let rest = left(&seen(false, Freshness::Whole, true), false).unwrap();
        assert_eq!(rest, [AloneStep::Confirm, AloneStep::TakeCopy]);
        // DRBD has taken the copy; the power was cut before Pacemaker promoted it.
        let rest = left(&seen(true, Freshness::Newest, true), false).unwrap();
        assert_eq!(rest, [AloneStep::Confirm, AloneStep::StopWaiting]);
    }

    #[test]
    fn an_outdated_copy_is_used_only_if_the_loss_is_accepted() {
        let older = seen(true, Freshness::Older, false);
        let refused = left(&older, false).unwrap_err();
        assert!(refused.contains("--give-up hatwo"), "{refused}");
        assert!(
            refused.contains("since about 2026-11-25 20:01:01 UTC would be lost"),
            "{refused}"
        );
        assert!(left(&older, true).unwrap().contains(&AloneStep::TakeCopy));
        assert!(explained(AloneStep::TakeCopy, &older).contains("OLDER"));
    }

    #[test]
    fn the_peers_coming_resync_or_split_brain_is_announced() {
        assert!(afterwards(VolumeKind::Datastore, "hatwo", false).contains("it becomes the spare"));
        let older = afterwards(VolumeKind::Datastore, "hatwo", true);
        assert!(
            !older.contains("spare") && older.contains("split brain"),
            "{older}"
        );
    }

    #[test]
    fn an_inconsistent_copy_is_never_used() {
        for worth in [Freshness::Partial, Freshness::None] {
            assert!(left(&seen(true, worth, false), true).is_err(), "{worth:?}");
        }
    }

    #[test]
    fn the_copys_content_and_the_possible_loss_are_shown() {
        let voter = explained(AloneStep::TakeCopy, &seen(true, Freshness::Whole, true));
        assert!(voter.contains("was the voter when it stopped"), "{voter}");
        assert!(
            voter.contains("what hatwo has written since about 2026"),
            "{voter}"
        );
        let spare = explained(AloneStep::TakeCopy, &seen(true, Freshness::Whole, false));
        assert!(spare.contains("was the spare when it stopped"), "{spare}");
    }
}
