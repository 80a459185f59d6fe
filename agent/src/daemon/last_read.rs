//! The parts of a status that take programs and files to read, as they last were. A busy node answers from these.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use two_node_ha_planner::condition::Kind;
use two_node_ha_protocol::control::Status;

use crate::thread::locked;

/// Older parts do not show whether the spare can take over.
const RECENT: Duration = Duration::from_secs(30);

const AGENT_LATE: Kind = Kind::busy("agent-late", "A node is busy");

/// The last complete status, with only the conditions that were read for it.
#[derive(Debug, Default)]
pub(super) struct LastRead(Mutex<Option<(Instant, Status)>>);

impl LastRead {
    /// The first `published` conditions are the machine's.
    pub(super) fn keep(&self, status: &Status, published: usize, now: Instant) {
        let mut status = status.clone();
        status.conditions.drain(..published);
        *locked(&self.0) = Some((now, status));
    }

    /// Adds those parts to the status that the machine has published last.
    pub(super) fn complete(&self, mut status: Status, now: Instant) -> Box<Status> {
        let last = locked(&self.0).clone();
        let age = last
            .as_ref()
            .map(|(at, _)| now.saturating_duration_since(*at));
        if let Some((_, last)) = last {
            last.conditions
                .into_iter()
                .for_each(|one| status.raise(one));
            status = Status {
                takeover: last.takeover,
                drills: last.drills,
                etcd_version: last.etcd_version,
                api_answers: last.api_answers,
                locked: last.locked,
                workloads: last.workloads,
                room: last.room,
                backup: last.backup,
                storage: last.storage,
                ..status
            };
        }
        let kind = match age {
            Some(age) if age < RECENT => AGENT_LATE,
            Some(_) | None => Kind::unknown("status-old", "A node is busy"),
        };
        let read = age.map_or("have not been read yet".into(), |age| {
            format!("were read {} s ago", age.as_secs())
        });
        let what = format!(
            "its agent is slow to answer: its role is current, but its disks and files {read}"
        );
        status.raise(
            kind.raise(what)
                .with_remedy("two-node-ha status --within 20"),
        );
        Box::new(status)
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::State;
    use two_node_ha_planner::condition::{Severity, expect_raised};

    use super::*;

    #[test]
    fn a_busy_agent_answers_with_its_present_role_and_says_how_old_the_rest_is() {
        let (kind, began) = (AGENT_LATE, Instant::now());
        let published: Status = serde_json::from_str(include_str!(
            "../../../crates/protocol/tests/fixtures/v2/status.json"
        ))
        .unwrap();
        let last = LastRead::default();
        expect_raised(
            "status-old",
            &last.complete(published.clone(), began).conditions,
        );

        let mut earlier = Status {
            state: State::Recovering,
            locked: true,
            conditions: Vec::new(),
            ..published.clone()
        };
        earlier.raise(kind.raise("planned"));
        earlier.raise(kind.raise("read"));
        last.keep(&earlier, 1, began);
        let now = last.complete(published.clone(), began + Duration::from_secs(7));
        let has = |what| now.conditions.iter().any(|one| one.what == what);
        assert!(now.state == published.state && now.locked && has("read") && !has("planned"));
        assert!(
            now.conditions
                .iter()
                .any(|one| one.what.ends_with("7 s ago"))
        );
        expect_raised("agent-late", &now.conditions);
        let old = last.complete(published, began + RECENT);
        assert_eq!(
            expect_raised("status-old", &old.conditions).severity,
            Severity::Unknown
        );
    }
}
