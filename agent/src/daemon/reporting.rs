//! Reports decisions to administrators: as lines in the log and as the node's status.

use two_node_ha_planner::machine::Snapshot;
use two_node_ha_planner::observation::{Asked, Known};
use two_node_ha_planner::{Decision, State};
use two_node_ha_protocol::control::Status;

/// Logs each state and each warning once.
#[derive(Debug, Default)]
pub(super) struct Reporting {
    /// The warnings already logged. One is forgotten when the node reaches a steady state in which it no longer
    /// applies.
    logged: Vec<String>,
    state: Option<State>,
}

impl Reporting {
    /// Logs what is new in a decision.
    pub(super) fn report_decision(&mut self, decision: &Decision) {
        self.log_warnings(decision);
        if self.state != Some(decision.state) {
            log_state(decision);
            self.state = Some(decision.state);
        }
    }

    /// Logs new warnings. Once the node is in a steady state, also logs that earlier warnings have cleared.
    fn log_warnings(&mut self, decision: &Decision) {
        if decision.settled {
            let before = self.logged.len();
            self.logged
                .retain(|warning| decision.warnings.contains(warning));
            if self.logged.len() < before {
                tracing::info!(
                    "an earlier warning no longer applies: {}",
                    decision.reasons.join("; ")
                );
            }
        }
        for warning in &decision.warnings {
            if !self.logged.contains(warning) {
                tracing::warn!("{warning}");
                self.logged.push(warning.clone());
            }
        }
    }
}

fn log_state(decision: &Decision) {
    let reasons = decision.reasons.join("; ");
    match &decision.remedy {
        Some(remedy) => tracing::error!(
            state = decision.state.name(),
            "{}: {reasons}. What to do: {remedy}",
            decision.state
        ),
        None => tracing::info!(
            state = decision.state.name(),
            "{}: {reasons}",
            decision.state
        ),
    }
}

/// The status line for `systemctl status`.
pub(super) fn status_line(snapshot: &Snapshot) -> String {
    let decision = &snapshot.decision;
    match &snapshot.doing {
        Some(doing) => {
            let node = &snapshot.observation.node;
            format!("{}: {}", decision.state, doing.describe(node))
        }
        None => format!("{}: {}", decision.state, decision.reasons.join("; ")),
    }
}

/// The status for `two-node-ha status`.
pub(super) fn status(snapshot: &Snapshot) -> Status {
    let (o, d) = (&snapshot.observation, &snapshot.decision);
    Status {
        format: Status::VERSION,
        node: o.node.clone(),
        peer: o.peer.clone(),
        state: d.state,
        settled: d.settled,
        reasons: d.reasons.clone(),
        warnings: d.warnings.clone(),
        conditions: d.conditions.clone(),
        remedy: d.remedy.clone(),
        doing: snapshot.doing.as_ref().map(|doing| doing.describe(&o.node)),
        epoch: o.journal.highest_epoch,
        owner: match &o.epoch {
            Known::Present(epoch) => Some(epoch.owner.clone()),
            Known::Absent | Known::Unreadable(_) => None,
        },
        drbd: o.drbd.clone(),
        mount: o.mount.clone(),
        request: o.request,
        services: o.services,
        peer_state: match &o.peer_report {
            Asked::NotYet => "not asked".into(),
            Asked::Silent(why) => format!("silent: {why}"),
            Asked::Answer(report) => format!("{} (epoch {})", report.state, report.epoch),
        },
        trust: o.trust.clone(),
        // Added when a client asks for the status.
        takeover: None,
        drills: Vec::new(),
        etcd_version: None,
        version: Some(env!("CARGO_PKG_VERSION").into()),
        api_answers: None,
        room: None,
        backup: None,
        storage: None,
        locked: false,
        workloads: None,
    }
}

/// Shortens a text of another node and makes it a single line for the log.
pub(super) fn one_line(text: &str) -> String {
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    text.chars().take(300).map(plain).collect()
}
