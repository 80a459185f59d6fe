//! The state of both nodes and of the cluster, and whether the pair would survive a node failure.

mod problems;

use two_node_ha_config::{Config, Database};
use two_node_ha_datastore::etcd::version::{self, Skew};
use two_node_ha_drbd::Resource;
use two_node_ha_pacemaker as pacemaker;
use two_node_ha_planner::State;
use two_node_ha_planner::observation::{Drbd, Mount, Role};
use two_node_ha_protocol::control::Status;

use super::silence::Silence;
use crate::health::quorum::started_alone;

/// The command for a node where nothing was set up.
pub const INIT: &str = "`two-node-ha init --ssh root@OTHER`, on one of the two nodes: it sets both up, and shows first what it \
                        does";

const OLDER_ETCD: &str = "its etcd is older than the voter's";
const ETCD_VERSION: &str = "`etcd --version`";

/// One of the two nodes.
#[derive(Debug, Clone)]
pub struct Node {
    pub name: String,
    /// Whether the command was typed here.
    pub here: bool,
    /// The status from its agent, or the reason for its silence.
    pub status: Result<Status, Silence>,
    /// The DRBD and mount state, read directly. Set only for the local node, when its agent does not answer.
    pub seen: Option<(Drbd, Option<Mount>)>,
}

/// The progress of a resync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resync {
    /// What is left, in KiB.
    pub left: u64,
    /// KiB in a second, once that is known.
    pub speed: Option<u64>,
}

impl Resync {
    /// Compares two states of DRBD, `ms` milliseconds apart.
    pub fn between(before: &Resource, after: &Resource, ms: u64) -> Option<Self> {
        let left = after.resyncing().then(|| after.out_of_sync_kib())??;
        let done = before
            .out_of_sync_kib()
            .and_then(|before| before.checked_sub(left));
        let speed = done.map(|done| done.saturating_mul(1000) / ms.max(1));
        Some(Self {
            left,
            speed: speed.filter(|speed| *speed > 0),
        })
    }

    /// The seconds that are left at that speed.
    pub fn seconds(self) -> Option<u64> {
        self.speed.map(|speed| self.left / speed)
    }
}

/// The state of both nodes.
#[derive(Debug)]
pub struct PairStatus {
    /// In the order of the configuration.
    pub nodes: [Node; 2],
    /// The status from Pacemaker, or the reason why there is none.
    pub cluster: Result<pacemaker::Status, String>,
    pub resync: Option<Resync>,
    /// The ID of the Pacemaker primitive for the voter role.
    pub role: String,
    /// The problems, the worst first.
    pub problems: Vec<Problem>,
    has_etcd: bool,
}

/// A problem that may need an administrator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub weight: Urgency,
    /// The node; `None` for a problem of both, or of the cluster.
    pub node: Option<String>,
    pub what: String,
    /// The remedy, if `what` does not have it.
    pub remedy: Option<String>,
}

/// The severity of a problem. The most severe sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// An operator has to intervene.
    Blocked,
    Warning,
    /// The condition passes by itself.
    Busy,
}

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
    pub fn new(
        config: &Config,
        nodes: [Node; 2],
        cluster: Result<pacemaker::Status, String>,
        resync: Option<Resync>,
    ) -> Self {
        let mut picture = Self {
            nodes,
            cluster,
            resync,
            role: config.pacemaker.failover_resource.clone(),
            problems: Vec::new(),
            has_etcd: config.k8s.datastore() == Database::Etcd,
        };
        picture.problems = picture.find_problems(config);
        picture
    }

    /// The node whose agent says that it is the voter.
    pub fn voter(&self) -> Option<&Node> {
        self.nodes
            .iter()
            .find(|node| node.state() == Some(State::PrimaryRunning))
    }

    /// Infers the state of a peer whose agent timed out from its DRBD role. Returns `None` unless the peer is merely
    /// busy: DRBD is connected to it, and Pacemaker does not list it as offline.
    fn busy_as(&self, node: &Node) -> Option<State> {
        let Err(Silence::NotYet(_)) = &node.status else {
            return None;
        };
        let drbd = &self.here()?.drbd;
        match drbd.peer_role {
            _ if self.is_away(node) || !drbd.connected => None,
            Role::Primary => Some(State::PrimaryRunning),
            Role::Secondary => Some(State::SecondaryRunning),
            Role::Unknown => None,
        }
    }

    /// The status from the agent here.
    fn here(&self) -> Option<&Status> {
        self.me().status.as_ref().ok()
    }

    /// The node where the command was typed.
    pub fn me(&self) -> &Node {
        &self.nodes[usize::from(!self.nodes[0].here)]
    }

    pub fn peer(&self) -> &Node {
        &self.nodes[usize::from(self.nodes[0].here)]
    }

    /// The peer of the named node.
    pub fn other(&self, name: &str) -> &Node {
        &self.nodes[usize::from(self.nodes[0].name == name)]
    }

    pub fn is_voter_here(&self) -> bool {
        self.voter().is_some_and(|voter| voter.here)
    }

    /// Whether one node is the voter, and the other can take over.
    pub fn is_well(&self) -> bool {
        self.outlook().0 == Outlook::Well
    }

    fn skew(&self) -> Option<Skew> {
        let [one, other] = &self.nodes;
        Skew::between(one.status.as_ref().ok()?, other.status.as_ref().ok()?)
    }

    /// A node whose agent has answered, but without the version of its etcd.
    fn with_unknown_etcd(&self) -> Option<&Node> {
        let is_unknown = |status: &Status| self.has_etcd && !version::is_known(status);
        let mut nodes = self.nodes.iter();
        nodes.find(|node| node.status.as_ref().is_ok_and(is_unknown))
    }

    /// Whether the pair is well, or will be once the spare has the voter's version of etcd.
    pub fn is_well_but_for_versions(&self) -> bool {
        let only_older = |voter: &Node| {
            matches!(
                self.unready(self.other(&voter.name)),
                None | Some(OLDER_ETCD)
            ) && matches!(self.missing_answer(), None | Some(ETCD_VERSION))
        };
        self.is_well()
            || self.outlook().0 == Outlook::Unsettled && self.voter().is_some_and(only_older)
    }

    /// The outlook, with a sentence about it.
    pub fn outlook(&self) -> (Outlook, String) {
        let busy = |node: &&Node| self.busy_as(node) == Some(State::PrimaryRunning);
        let voter = self.voter().or_else(|| self.nodes.iter().find(busy));
        let (outlook, words) = match voter {
            Some(voter) => self.with_voter(voter),
            None => self.without_voter(),
        };
        let agent = self.here().is_some();
        let blocked = self
            .nodes
            .iter()
            .any(|node| node.state() == Some(State::Blocked));
        let outlook = match outlook {
            _ if !agent => Outlook::NoAgent,
            _ if blocked => Outlook::Blocked,
            outlook => outlook,
        };
        (outlook, words)
    }

    fn with_voter(&self, voter: &Node) -> (Outlook, String) {
        let name = &voter.name;
        let stands = |status: &Status| status.drbd.suspended.is_some();
        if voter.status.as_ref().is_ok_and(stands) {
            let words = format!("{name} is the voter, and ALL WRITES ARE SUSPENDED.");
            return (Outlook::Blocked, words);
        }
        let other = self.other(name);
        match (self.unready(other), self.missing_answer()) {
            (None, Some(whose)) => {
                let words = format!(
                    "{name} is the voter. It is NOT KNOWN whether {} could take over: {whose} has not answered.",
                    other.name
                );
                (Outlook::Unsettled, words)
            }
            (None, None) => {
                let words = format!("{name} is the voter, and {} can take over.", other.name);
                (Outlook::Well, words)
            }
            (Some(why), _) => {
                let words = format!(
                    "{name} is the voter. {} CANNOT TAKE OVER: {why}.",
                    other.name
                );
                (Outlook::Unsettled, words)
            }
        }
    }

    /// Who has yet to confirm that the spare can take over. DRBD shows neither a blocked agent nor a standby.
    fn missing_answer(&self) -> Option<&'static str> {
        let late = self.busy_as(self.peer()) == Some(State::SecondaryRunning);
        late.then_some("its agent")
            .or(self.cluster.is_err().then_some("Pacemaker"))
            .or(self.with_unknown_etcd().map(|_| ETCD_VERSION))
    }

    /// Whether nothing is known to be wrong with the spare, and only an answer is missing.
    pub fn lacks_an_answer(&self) -> bool {
        self.missing_answer().is_some()
            && self.nodes.iter().any(|node| self.unready(node).is_none())
    }

    fn without_voter(&self) -> (Outlook, String) {
        let on_its_way =
            |node: &&Node| matches!(node.state(), Some(State::PrimaryPrep | State::Recovering));
        if let Some(next) = self.nodes.iter().find(on_its_way) {
            let words = format!("No node is the voter; {} is about to be.", next.name);
            return (Outlook::Unsettled, words);
        }
        let given = self.cluster.as_ref().ok();
        let given = given.and_then(|cluster| cluster.active_on(&self.role));
        let silent = |node: &&Node| node.status.as_ref().is_err_and(|why| !why.answers());
        // A node whose agent does not answer may still be the voter: the databases keep running without the agent.
        let words = match (given, self.nodes.iter().find(silent)) {
            _ if self.not_set_up().is_some() => {
                "two-node-ha has not been set up here yet.".to_owned()
            }
            _ if self.started_alone() => {
                "NO NODE IS THE VOTER: the cluster waits for both nodes after a start.".to_owned()
            }
            (Some(given), Some(silent)) if silent.name == given => {
                format!("{given} has the voter's role, and its agent does not answer.")
            }
            (_, Some(silent)) => format!(
                "No node is known to be the voter, and {}'s agent does not answer.",
                silent.name
            ),
            (_, None) => "NO NODE IS THE VOTER.".to_owned(),
        };
        (Outlook::Unsettled, words)
    }

    /// The reason why this node cannot take over, if there is one.
    fn unready(&self, node: &Node) -> Option<&'static str> {
        if let Ok(cluster) = &self.cluster {
            let member = cluster.node(&node.name);
            if !member.is_some_and(|member| member.online) {
                return Some("it is not in the cluster");
            }
            if cluster.maintenance_mode {
                return Some("the cluster is in maintenance");
            }
            if member.is_some_and(|member| member.standby) {
                return Some("it is on standby");
            }
        }
        let status = match &node.status {
            Ok(status) => status,
            Err(silence) => return self.unready_by_others(node, silence),
        };
        let doubted = status.trust.doubt.as_ref();
        let doubted = doubted.is_some_and(|doubt| {
            let copy = doubt.copy.as_ref();
            copy.is_none_or(|copy| *copy == node.name)
        });
        match status.state {
            State::Blocked => Some("it is blocked"),
            _ if !status.drbd.connected => Some("DRBD is not connected"),
            _ if !status.drbd.equal => Some("its copy of the volume is not up to date yet"),
            _ if doubted => Some("its copy of the volume may lack writes"),
            State::SecondaryRunning if status.settled => self
                .skew()
                .filter(|skew| skew.shuts_out(&node.name))
                .map(|_| OLDER_ETCD),
            _ => Some("it is not the spare yet"),
        }
    }

    /// Like `unready`, for a node that sent no status. Uses an older agent's short report, or the local view of DRBD.
    fn unready_by_others(&self, node: &Node, silence: &Silence) -> Option<&'static str> {
        let Some(state) = silence.state().or_else(|| self.busy_as(node)) else {
            return Some(match silence {
                Silence::NoAnswer(_) => "its agent does not answer",
                Silence::NotSetUp => "it has not been set up yet",
                Silence::NotYet(_) => "its agent has not answered yet",
                Silence::Older(_) => "its agent is an older version and does not report its state",
            });
        };
        match self.here() {
            None => Some("the agent here does not answer"),
            Some(here) if !here.drbd.connected => Some("DRBD is not connected"),
            Some(here) if !here.drbd.equal => Some("its copy of the volume is not up to date yet"),
            Some(here) if here.trust.doubt.is_some() => {
                Some("its copy of the volume may lack writes")
            }
            Some(_) if state == State::Blocked => Some("it is blocked"),
            Some(_) if state == State::SecondaryRunning => None,
            Some(_) => Some("it is not the spare yet"),
        }
    }

    /// Returns the local node if it has not been set up yet.
    fn not_set_up(&self) -> Option<&Node> {
        let new = |node: &&Node| matches!(node.status, Err(Silence::NotSetUp));
        self.nodes.iter().find(new)
    }

    /// Whether the node here has started alone: there is no quorum until its peer is there.
    pub fn started_alone(&self) -> bool {
        self.cluster.as_ref().is_ok_and(started_alone)
    }

    /// Whether Pacemaker has the node offline, which explains a silent agent.
    fn is_away(&self, node: &Node) -> bool {
        let cluster = self.cluster.as_ref().ok();
        cluster.is_some_and(|cluster| !cluster.node(&node.name).is_some_and(|node| node.online))
    }
}

impl Node {
    /// The state from its agent, also from an agent of an older version.
    pub fn state(&self) -> Option<State> {
        match &self.status {
            Ok(status) => Some(status.state),
            Err(silence) => silence.state(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::situations::{agents, healthy, late_spare, of, resyncing_agents};
    use super::*;

    #[test]
    fn a_spare_can_take_over_only_by_the_answers_of_its_agent_and_of_pacemaker() {
        let mut without_pacemaker = healthy();
        without_pacemaker.cluster = Err("late".into());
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

    fn with_etcd(mut agents: [Status; 2], voter: &str, spare: &str) -> PairStatus {
        agents[0].etcd_version = Some(voter.into());
        agents[1].etcd_version = Some(spare.into());
        let mut config = two_node_ha_planner::world::config();
        config.k8s.distribution = two_node_ha_config::Distribution::K8S_ETCD;
        let PairStatus { nodes, cluster, .. } = of(agents);
        PairStatus::new(&config, nodes, cluster, None)
    }

    fn remedy(pair: &PairStatus) -> Option<&str> {
        pair.problems
            .iter()
            .find(|problem| problem.what.contains("etcd"))?
            .remedy
            .as_deref()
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
        assert!(pair.is_well_but_for_versions());
        assert!(!with_etcd(resyncing_agents(), "3.7.1", "3.6.13").is_well_but_for_versions());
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
            assert!(remedy(&pair).unwrap().contains("etcd --version"));
            assert!(pair.is_well_but_for_versions());
            pair.cluster = Err("late".into());
            assert!(!pair.is_well_but_for_versions());
        }
    }
}
