//! Whether the pair would survive the failure of its voter. That follows from the list of conditions alone.

use two_node_ha_conditions::HANDLERS_OFF;
use two_node_ha_datastore::etcd::alarms::ALARM;
use two_node_ha_datastore::failures::{DAMAGED, DOWN, NO_WRITES};
use two_node_ha_host::backing_disk::NEWEST_COPY_LOST;
use two_node_ha_host::disk_health::DISK_FULL;
use two_node_ha_planner::State;
use two_node_ha_planner::condition::{Condition, Kind, Severity};
use two_node_ha_planner::fitness::{SPARE_CANNOT_SERVE, VOTER_UNFIT};
use two_node_ha_planner::images::{IMAGE_MISSING, IMAGES_UNCHECKED};

use super::conditions::{
    CANNOT_FENCE, ETCD_VERSION_UNKNOWN, FAILED_TOO_OFTEN, FENCING_OFF, OF_STORAGE, OLDER_ETCD,
    SPARE_UNFIT, UNFENCED, VOTER_LATE, WITNESS_AWAY, WITNESS_UNAPPLIED, is_failed_disk,
    is_lost_copy,
};
use super::picture::{Node, PairStatus};

/// The conditions that do not stop planned work, which may be how they are mended.
const ALLOW_PLANNED_WORK: [Kind; 14] = [
    IMAGE_MISSING,
    IMAGES_UNCHECKED,
    VOTER_UNFIT,
    SPARE_CANNOT_SERVE,
    SPARE_UNFIT,
    FAILED_TOO_OFTEN,
    CANNOT_FENCE,
    FENCING_OFF,
    HANDLERS_OFF,
    ALARM,
    NO_WRITES,
    DISK_FULL,
    WITNESS_AWAY,
    WITNESS_UNAPPLIED,
];

/// Whether the pair would survive a node failure now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outlook {
    /// One is the voter, and the other can take over.
    Well,
    /// The nodes are changing, or cannot survive the next failure.
    Unsettled,
    /// A person has to do something.
    Blocked,
    /// The agent here does not answer.
    NoAgent,
}

impl Outlook {
    /// The name in the JSON output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Well => "well",
            Self::Unsettled => "unsettled",
            Self::Blocked => "blocked",
            Self::NoAgent => "no-agent",
        }
    }
}

impl PairStatus {
    /// The outlook, with a sentence about it.
    pub fn outlook(&self) -> (Outlook, String) {
        let all = self.conditions();
        let words = match self.acting_voter() {
            _ if all.iter().any(|condition| condition.is(UNFENCED)) => format!(
                "`two-node-ha alone` goes on without {0}, once you have made sure that it is off: {0} is lost, and \
                 CANNOT BE FENCED.",
                self.peer().name
            ),
            Some(voter) if all.iter().any(|condition| condition.is(VOTER_LATE)) => format!(
                "{} has the volume. It is NOT KNOWN whether the voter works there: its agent is slow to answer.",
                voter.name
            ),
            Some(voter) => self.summarise(voter, &all),
            None => match [NEWEST_COPY_LOST, DAMAGED, DOWN]
                .into_iter()
                .find_map(|kind| all.iter().find(|one| one.is(kind)))
            {
                Some(sick) => format!("NO NODE IS THE VOTER: {}.", sick.headline()),
                None => self.summarise_without_voter(&all),
            },
        };
        (self.judge(&all), words)
    }

    /// Whether one node is the voter, and the other can take over.
    pub fn is_well(&self) -> bool {
        self.is_well_but_for(&[])
    }

    /// Whether one node is the voter, and the other a spare with all its data.
    pub fn has_spare(&self) -> bool {
        self.is_well_but_for(&ALLOW_PLANNED_WORK)
    }

    /// The same, whatever the state of the storage.
    pub fn has_spare_for_datastore(&self) -> bool {
        self.is_well_but_for(&[&ALLOW_PLANNED_WORK[..], &OF_STORAGE].concat())
    }

    /// Whether there is a spare, or will be once it has the voter's version of etcd.
    pub fn has_spare_but_for_versions(&self) -> bool {
        self.is_well_but_for(
            &[&ALLOW_PLANNED_WORK[..], &[OLDER_ETCD, ETCD_VERSION_UNKNOWN]].concat(),
        )
    }

    /// Whether the verdict depends on an answer that is missing.
    pub fn lacks_an_answer(&self) -> bool {
        let all = self.conditions();
        all.first()
            .is_some_and(|worst| worst.severity == Severity::Unknown)
            || all.iter().any(|one| one.is(VOTER_LATE))
    }

    fn is_well_but_for(&self, kinds: &[Kind]) -> bool {
        let mut all = self.conditions();
        all.retain(|condition| !kinds.iter().any(|kind| condition.is(*kind)));
        self.judge(&all) == Outlook::Well
    }

    /// `all` has the worst first.
    fn judge(&self, all: &[Condition]) -> Outlook {
        match all.first().map(|worst| worst.severity) {
            _ if self.here().is_none() => Outlook::NoAgent,
            Some(Severity::Blocked) => Outlook::Blocked,
            Some(Severity::Degraded | Severity::Unknown) => Outlook::Unsettled,
            Some(Severity::Warning | Severity::Busy) | None => Outlook::Well,
        }
    }

    fn summarise(&self, voter: &Node, all: &[Condition]) -> String {
        let (voter, spare) = (&voter.name, &self.other(&voter.name).name);
        let worst = all.first().map(|worst| (worst.severity, worst));
        match worst {
            Some((_, worst)) if is_lost_copy(worst) => format!(
                "{voter} is the voter, and NOT ALL DATA IS SERVED: {}.",
                worst.headline()
            ),
            Some((_, worst)) if is_failed_disk(worst) && worst.node.as_ref() == Some(voter) => {
                format!(
                    "{voter} is the voter, and ONLY {spare} HAS A COPY: {}.",
                    worst.headline()
                )
            }
            Some((severity, worst))
                if severity == Severity::Blocked && worst.node.as_ref() == Some(voter) =>
            {
                format!(
                    "{voter} is the voter, and {}.",
                    worst.headline().to_uppercase()
                )
            }
            Some((_, worst)) if worst.is(SPARE_CANNOT_SERVE) => {
                format!(
                    "{voter} is the voter. {spare} COULD NOT SERVE after a takeover: {}.",
                    worst.headline()
                )
            }
            Some((Severity::Degraded, worst)) if self.is_well_but_for(&[IMAGE_MISSING]) => format!(
                "{voter} is the voter. {spare} COULD NOT START ALL PODS WITHOUT A REGISTRY: {}.",
                worst.headline()
            ),
            Some((Severity::Blocked, _)) => {
                format!("{voter} is the voter. {spare} CANNOT TAKE OVER: it is blocked.")
            }
            Some((Severity::Degraded, worst)) if self.is_well_but_for(&OF_STORAGE) => format!(
                "{voter} is the voter. {spare} can take over, but NOT THE STORAGE: {}.",
                worst.headline()
            ),
            Some((Severity::Degraded, worst)) => {
                format!(
                    "{voter} is the voter. {spare} CANNOT TAKE OVER: {}.",
                    worst.headline()
                )
            }
            Some((Severity::Unknown, worst)) => format!(
                "{voter} is the voter. It is NOT KNOWN whether {spare} could take over: {}.",
                worst.headline()
            ),
            Some((Severity::Warning | Severity::Busy, _)) | None => {
                format!("{voter} is the voter, and {spare} can take over.")
            }
        }
    }

    fn summarise_without_voter(&self, all: &[Condition]) -> String {
        let on_its_way =
            |node: &&Node| matches!(node.state(), Some(State::PrimaryPrep | State::Recovering));
        if let Some(next) = self.nodes.iter().find(on_its_way) {
            return format!("No node is the voter; {} is about to be.", next.name);
        }
        let silent = |node: &&Node| node.status.is_err();
        // A node whose agent does not answer may still be the voter: the databases keep running without the agent.
        let is_outage = all
            .iter()
            .any(|one| one.id == "no-voter" && one.severity == Severity::Blocked);
        match (self.node_with_role(), self.nodes.iter().find(silent)) {
            _ if self.not_set_up().is_some() => {
                "two-node-ha has not been set up here yet.".to_owned()
            }
            _ if self.returning().is_some() => {
                "This node has just booted, and first lets any takeover by the other node end."
                    .to_owned()
            }
            _ if self.started_alone() => {
                "NO NODE IS THE VOTER: the cluster waits for both nodes after a start.".to_owned()
            }
            _ if is_outage && self.cluster.is_ok() => format!(
                "NO NODE IS THE VOTER: {}.",
                all.first().map_or("", Condition::headline)
            ),
            (Some(given), Some(silent)) if silent.name == given => {
                format!("{given} has the voter's role, and its agent does not answer.")
            }
            (_, Some(silent)) => format!(
                "No node is known to be the voter, and {}'s agent does not answer.",
                silent.name
            ),
            (_, None) => "NO NODE IS THE VOTER.".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::silence::NoCluster;
    use super::super::situations::{agents, healthy, late_spare, of, resyncing_agents};
    use super::*;
    use two_node_ha_planner::condition::expect_raised;
    use two_node_ha_protocol::control::Status;

    #[test]
    fn a_spare_can_take_over_only_by_the_answers_of_its_agent_and_of_pacemaker() {
        let mut without_pacemaker = healthy();
        without_pacemaker.cluster = Err(NoCluster::Silent("late".into()));
        for pair in [late_spare(), without_pacemaker] {
            let (outlook, words) = pair.outlook();
            assert_eq!(outlook, Outlook::Unsettled);
            assert!(
                words.contains("NOT KNOWN") && pair.lacks_an_answer(),
                "{words}"
            );
        }
        assert!(!healthy().lacks_an_answer());
    }

    #[test]
    fn a_spare_that_lacks_an_image_promises_no_takeover_and_leaves_the_refusal_to_the_move() {
        for (kind, words) in [
            (IMAGE_MISSING, "WITHOUT A REGISTRY: why."),
            (IMAGES_UNCHECKED, "NOT KNOWN"),
        ] {
            let mut agents = agents();
            agents[1].raise(kind.raise("why"));
            let pair = of(agents);
            assert!(pair.outlook().1.contains(words) && !pair.is_well() && pair.has_spare());
        }
    }

    fn with_etcd(mut agents: [Status; 2], voter: &str, spare: &str) -> PairStatus {
        agents[0].etcd_version = Some(voter.into());
        agents[1].etcd_version = Some(spare.into());
        let mut pair = of(agents);
        pair.config.k8s.distribution = two_node_ha_config::Distribution::K8S_ETCD;
        pair
    }

    fn remedy(pair: &PairStatus) -> Option<String> {
        pair.conditions()
            .into_iter()
            .find(|one| one.what.contains("etcd"))?
            .remedy
    }

    #[test]
    fn a_spare_with_an_older_etcd_cannot_take_over_and_is_refreshed_next() {
        let pair = with_etcd(agents(), "3.10.0", "3.9.13");
        assert!(
            pair.outlook()
                .1
                .contains("hatwo CANNOT TAKE OVER: its etcd is older")
        );
        assert!(
            remedy(&pair)
                .unwrap()
                .starts_with("hatwo is next: on hatwo")
        );
        expect_raised("older-etcd", &pair.conditions());
        assert!(pair.has_spare_but_for_versions() && !pair.has_spare());
        assert!(!with_etcd(resyncing_agents(), "3.7.1", "3.6.13").has_spare_but_for_versions());
    }

    #[test]
    fn a_voter_with_an_older_etcd_is_moved_before_its_refresh() {
        let pair = with_etcd(agents(), "3.6.13", "3.7.1");
        assert!(pair.is_well());
        assert!(
            remedy(&pair)
                .unwrap()
                .starts_with("haone is next: `two-node-ha move hatwo`")
        );
    }

    #[test]
    fn patch_versions_of_etcd_are_no_problem() {
        let pair = with_etcd(agents(), "3.6.13", "3.6.4");
        assert!(pair.is_well() && remedy(&pair).is_none());
    }

    #[test]
    fn an_unknown_version_of_etcd_promises_no_takeover_but_allows_a_refresh() {
        for (voter, spare) in [("3.6.13", "unknown"), ("unknown", "3.6.13")] {
            let mut pair = with_etcd(agents(), voter, spare);
            assert!(pair.outlook().1.contains("NOT KNOWN") && !pair.is_well());
            assert!(
                expect_raised("etcd-version-unknown", &pair.conditions())
                    .advice()
                    .contains("etcd --version")
            );
            assert!(pair.has_spare_but_for_versions());
            pair.cluster = Err(NoCluster::Silent("late".into()));
            assert!(!pair.has_spare_but_for_versions());
        }
    }
}
