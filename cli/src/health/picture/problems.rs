//! Lists what is wrong with the pair, and the remedies.

use two_node_ha_config::Config;
use two_node_ha_datastore::etcd::version;
use two_node_ha_planner::State;

use super::{INIT, Node, PairStatus, Problem, Silence, Urgency};
use crate::doctor::{START, troubles};

impl PairStatus {
    pub(super) fn find_problems(&self, config: &Config) -> Vec<Problem> {
        let mut problems: Vec<Problem> = Vec::new();
        if let Some(node) = self.not_set_up() {
            // Report only the missing set-up, because all other problems follow from it.
            return node.problems(false);
        }
        for node in &self.nodes {
            match self.busy_as(node) {
                Some(state) => problems.push(self.busy(node, state)),
                None => problems.extend(node.problems(self.is_away(node))),
            }
        }
        // A problem that both nodes report is one problem.
        let mut all: Vec<Problem> = Vec::new();
        for problem in problems {
            let same = |other: &&mut Problem| other.what == problem.what;
            match all.iter_mut().find(same) {
                Some(other) => other.node = None,
                None => all.push(problem),
            }
        }
        let warning = |what: String, remedy: Option<String>| Problem {
            weight: Urgency::Warning,
            node: None,
            what,
            remedy,
        };
        all.extend(
            self.skew()
                .map(|skew| warning(skew.what, Some(skew.remedy))),
        );
        all.extend(self.with_unknown_etcd().map(|node| Problem {
            weight: Urgency::Warning,
            node: Some(node.name.clone()),
            what: "the version of its etcd is not known".into(),
            remedy: Some(version::remedy_for_unknown(config)),
        }));
        match &self.cluster {
            Ok(cluster) => all.extend(
                troubles(config, cluster)
                    .into_iter()
                    .map(|found| warning(format!("cluster: {}", found.found), found.remedy)),
            ),
            // Suggest starting Pacemaker only if it is stopped, not if the query merely timed out.
            Err(why) => {
                let stopped = why.contains("not running");
                all.push(warning(why.clone(), stopped.then(|| START.into())));
            }
        }
        all.sort_by_key(|problem| problem.weight);
        all
    }

    /// The problem of a node that is alive, and has not answered in time.
    fn busy(&self, node: &Node, state: State) -> Problem {
        let silence = node.status.as_ref().err();
        let why = silence.map_or_else(String::new, Silence::to_string);
        let role = match state {
            State::PrimaryRunning => "has the volume",
            _ => "has a copy of the volume",
        };
        // `peer_state` may not name a state, because a voter queries its peer only when a decision needs the answer.
        let heard = self.here().map(|here| here.peer_state.as_str());
        let heard = heard
            .filter(|words| {
                State::ALL
                    .iter()
                    .any(|state| words.starts_with(state.name()))
            })
            .map(|words| format!("; it last reported that it was {words}"));
        Problem {
            weight: Urgency::Busy,
            node: Some(node.name.clone()),
            what: format!(
                "{why}, and is busy: DRBD is connected to it, and it {role}{}",
                heard.unwrap_or_default()
            ),
            remedy: Some("two-node-ha status --within 20".into()),
        }
    }
}

impl Node {
    fn problems(&self, away: bool) -> Vec<Problem> {
        let one = |weight, what: String, remedy: Option<String>| Problem {
            weight,
            node: Some(self.name.clone()),
            what,
            remedy,
        };
        let status = match &self.status {
            Ok(status) => status,
            Err(silence @ Silence::Older(_)) => {
                let remedy = "install the same two-node-ha there; until then `two-node-ha status` there shows the \
                              details; see two-node-ha-runbook(7), \"A newer version is to be installed\"";
                return vec![one(
                    Urgency::Warning,
                    silence.to_string(),
                    Some(remedy.into()),
                )];
            }
            Err(silence @ Silence::NotSetUp) => {
                let remedy = Some(INIT.to_owned());
                return vec![one(Urgency::Warning, silence.to_string(), remedy)];
            }
            Err(_) if away && !self.here => return Vec::new(),
            Err(why) => {
                // The error about the local agent already includes a remedy.
                let remedy = (!self.here).then(|| "there: systemctl status two-node-ha-k8s".into());
                return vec![one(Urgency::Warning, why.to_string(), remedy)];
            }
        };
        let mut all = Vec::new();
        let reasons = status.reasons.join("; ");
        if status.state == State::Blocked {
            all.push(one(Urgency::Blocked, reasons, status.remedy.clone()));
        } else if let Some(doing) = &status.doing {
            all.push(one(
                Urgency::Busy,
                format!("{reasons}: it is about to {doing}"),
                None,
            ));
        } else if !status.settled {
            all.push(one(Urgency::Busy, reasons, None));
        }
        let warnings = status.warnings.iter();
        all.extend(warnings.map(|warning| one(Urgency::Warning, warning.clone(), None)));
        all
    }
}
