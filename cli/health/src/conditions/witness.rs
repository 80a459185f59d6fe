//! Whether each node would keep its quorum without the other.

use std::time::{Duration, Instant};

use two_node_ha_conditions::COPY_UNCONFIRMED;
use two_node_ha_planner::condition::{Condition, Kind};

use crate::picture::{PairStatus, WitnessState};

/// The witness does not vote for a member of the cluster.
pub const WITNESS_AWAY: Kind = Kind::degraded("witness-away", "The witness is away");

/// The configuration has another witness than the cluster.
pub const WITNESS_UNAPPLIED: Kind = Kind::degraded(
    "witness-unapplied",
    "A change of the witness has not finished",
);

/// The conditions have no node: those of the voter would count as warnings.
pub fn find(pair: &PairStatus) -> Vec<Condition> {
    let votes = match &pair.witness {
        None => return Vec::new(),
        Some(WitnessState::Unapplied) => {
            let what =
                "the witness is not as configured: its change has not begun, or not finished";
            return vec![
                WITNESS_UNAPPLIED
                    .raise(what)
                    .with_remedy("two-node-ha apply"),
            ];
        }
        // A Corosync that has ended is a condition already.
        Some(WitnessState::Asked(Err(_))) if pair.cluster.is_err() => return Vec::new(),
        Some(WitnessState::Asked(Err(why))) => {
            return vec![
                Kind::unknown("witness-unknown", "The witness is away")
                    .raise(format!(
                        "Corosync has not said whether the witness votes: {why}"
                    ))
                    .with_remedy("run this again; `corosync-quorumtool` shows the votes"),
            ];
        }
        Some(WitnessState::Asked(Ok(votes))) => votes,
    };
    if votes.is_outvoted {
        let peer = &pair.peer().name;
        return vec![
            Kind::degraded("outvoted", "The witness votes for the other node")
                .raise(format!("the witness votes for {peer}: that node is alive, and this one does not reach it"))
                .with_remedy(format!("repair the link between the nodes; `two-node-ha status` on {peer} shows whether it works")),
        ];
    }
    // A last node needs no witness, and one without a quorum has nothing to lose.
    if votes.is_last_node() || !votes.quorate && votes.peer().is_none() {
        return Vec::new();
    }
    let lacks = |id| {
        votes
            .members
            .iter()
            .any(|one| one.id == id && !one.has_witness)
    };
    let nodes = pair.config.nodes.iter().filter(|node| lacks(node.id));
    let names: Vec<_> = nodes.map(|node| node.name.as_str()).collect();
    let Some(witness) = pair.config.witness.as_ref().filter(|_| !names.is_empty()) else {
        return Vec::new();
    };
    let advice = match votes.are_settling() {
        true => "the agents start corosync-qdevice by themselves, as `two-node-ha plan` shows"
            .to_owned(),
        false => format!("see whether corosync-qnetd runs at {}", witness.endpoint()),
    };
    vec![
        WITNESS_AWAY
            .raise(format!(
                "the witness does not vote for {}: a node without its vote is reset when the other one goes",
                names.join(" and ")
            ))
            .with_remedy(format!("{advice}; `journalctl -u corosync-qdevice` on {} says more", names[0])),
    ]
}

/// Waits for the witness's vote if the agents were seen to restore it, as they do after a node's return.
#[derive(Debug, Default)]
pub struct VoteWait(Option<Instant>);

impl VoteWait {
    const LONGEST: Duration = Duration::from_secs(90);

    pub fn is_over(&mut self, pair: &PairStatus, now: Instant) -> bool {
        if matches!(&pair.witness, Some(WitnessState::Asked(Ok(votes))) if votes.are_settling()) {
            self.0.get_or_insert(now);
        }
        self.0
            .is_none_or(|since| find(pair).is_empty() || now > since + Self::LONGEST)
    }
}

impl PairStatus {
    /// Whether the witness votes for the other node, and not for this one.
    pub fn is_outvoted(&self) -> bool {
        matches!(&self.witness, Some(WitnessState::Asked(Ok(votes))) if votes.is_outvoted)
    }

    /// Fails if the other node might be reset, or stop its writes, when this one leaves the cluster.
    pub fn require_safe_to_leave(&self, leaving: &str) -> Result<(), String> {
        let is_member = |name| {
            self.cluster
                .as_ref()
                .is_ok_and(|all| all.node(name).is_some_and(|node| node.online))
        };
        let staying = &self.other(leaving).name;
        let is_unconfirmed =
            |one: &Condition| one.is(COPY_UNCONFIRMED) && one.node.as_ref() == Some(staying);
        if is_member(leaving) && is_member(staying) && self.conditions().iter().any(is_unconfirmed)
        {
            return Err(format!(
                "{staying} could stop all writes when {leaving} leaves the cluster, which has not confirmed its copy; \
                 see two-node-ha-runbook(7), \"A copy is not confirmed\""
            ));
        }
        match find(self).first() {
            Some(found) if is_member(leaving) && is_member(staying) => Err(format!(
                "{staying} could be reset when {leaving} leaves the cluster, because {}; {}",
                found.headline(),
                found.advice()
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::*;
    use crate::situations;
    use crate::situations::healthy;
    use two_node_ha_planner::keepers::quorum::{Member, Votes};

    fn with(state: WitnessState) -> PairStatus {
        let mut pair = healthy();
        pair.config.witness = two_node_ha_site::testing::witness::config("").witness;
        pair.witness = Some(state);
        pair
    }

    fn voting(for_each: [bool; 2]) -> PairStatus {
        let members = (1..).zip(for_each).map(|(id, has_witness)| Member {
            id,
            has_witness,
            has_device: true,
            votes: 1,
            is_local: id == 2,
        });
        with(WitnessState::Asked(Ok(Votes {
            quorate: true,
            is_outvoted: false,
            members: members.collect(),
            ..Votes::default()
        })))
    }

    #[test]
    fn without_the_vote_for_either_node_the_role_may_move_and_no_node_may_leave() {
        assert!(voting([true, true]).is_well());
        assert_eq!(voting([true, true]).require_safe_to_leave("hatwo"), Ok(()));
        for votes in [[false, true], [true, false], [false, false]] {
            let mut pair = voting(votes);
            expect_raised("witness-away", &pair.conditions());
            assert!(!pair.is_well() && pair.has_spare());
            assert!(
                pair.require_safe_to_leave("hatwo")
                    .unwrap_err()
                    .contains("haone could be reset")
            );
            pair.cluster.as_mut().unwrap().nodes[1].online = false;
            assert_eq!(pair.require_safe_to_leave("hatwo"), Ok(()), "it has left");
        }
    }

    #[test]
    fn a_vote_that_the_agents_restore_is_waited_for_and_not_blamed_on_the_witness() {
        let (away, mut settling, now) =
            (voting([true, false]), voting([true, false]), Instant::now());
        if let Some(WitnessState::Asked(Ok(votes))) = &mut settling.witness {
            votes.members[0].votes = 2;
        }
        let blames = |pair| find(pair)[0].advice().contains("corosync-qnetd");
        assert!(blames(&away) && !blames(&settling));

        let mut wait = VoteWait::default();
        assert!(wait.is_over(&away, now));
        assert!(!wait.is_over(&settling, now) && !wait.is_over(&away, now));
        assert!(wait.is_over(&voting([true, true]), now));
        assert!(wait.is_over(&settling, now + 2 * VoteWait::LONGEST));
    }

    #[test]
    fn no_node_leaves_one_whose_copy_it_has_not_confirmed() {
        let mut agents = situations::agents();
        agents[0].raise(COPY_UNCONFIRMED.raise("not yet"));
        let pair = situations::of(agents);
        assert!(
            pair.require_safe_to_leave("hatwo")
                .unwrap_err()
                .contains("haone could stop all writes")
        );
        assert_eq!(pair.require_safe_to_leave("haone"), Ok(()));
    }

    #[test]
    fn an_outvoted_node_is_not_advised_to_go_on_alone() {
        let mut pair = with(WitnessState::Asked(Ok(Votes {
            quorate: false,
            members: Vec::new(),
            is_outvoted: true,
            ..Votes::default()
        })));
        let cluster = pair.cluster.as_mut().unwrap();
        (cluster.with_quorum, cluster.nodes[1].online) = (Some(false), false);
        let all = pair.conditions();
        expect_raised("outvoted", &all);
        assert!(
            all.iter()
                .all(|one| !one.advice().contains("two-node-ha alone")),
            "{all:?}"
        );
    }

    #[test]
    fn a_witness_that_is_not_applied_or_not_known_is_not_relied_on() {
        let (unapplied, unknown) = (
            with(WitnessState::Unapplied),
            with(WitnessState::Asked(Err("late".into()))),
        );
        expect_raised("witness-unapplied", &unapplied.conditions());
        expect_raised("witness-unknown", &unknown.conditions());
        for pair in [unapplied, unknown] {
            assert!(!pair.is_well() && pair.require_safe_to_leave("haone").is_err());
        }
    }
}
