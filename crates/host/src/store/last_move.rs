//! The last automatic move to this node: its reason for people, and what the next one has to wait for.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::keepers::relief::Moves;
use two_node_ha_versioned::Versioned;

use super::Record;

/// How long the move is a condition, and so a notification.
const REPORTED: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastMove {
    format: u32,
    pub from: String,
    /// What did not work there.
    pub reason: String,
    /// In Unix seconds.
    pub began: u64,
    /// As in [`Moves`].
    pub count: u32,
    /// The epoch that began with it, once the voter has arrived.
    pub epoch: Option<u64>,
    /// Which pod could not follow, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stranded: Option<String>,
    /// The claims whose pods the other node had evicted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evicted: Vec<String>,
}

impl Versioned for LastMove {
    const VERSION: u32 = 1;
}

impl Record for LastMove {}

impl LastMove {
    /// A record that cannot be read counts as none. The next move replaces it.
    pub fn load(paths: &Paths) -> Option<Self> {
        Self::read(&paths.last_move()).ok().flatten()
    }

    /// The move that begins now, after the one that is recorded.
    pub fn begin(paths: &Paths, from: &str, reason: &str, now: u64) -> Self {
        Self {
            format: Self::VERSION,
            from: from.into(),
            reason: reason.into(),
            began: now,
            count: Moves::count_next(Self::load(paths).map(|last| last.view(now))),
            epoch: None,
            stranded: None,
            evicted: Vec::new(),
        }
    }

    /// The reason, if an automatic move has begun this epoch.
    pub fn find_reason(paths: &Paths, epoch: u64) -> Option<String> {
        Self::load(paths)
            .filter(|last| last.epoch == Some(epoch))
            .map(|last| last.reason)
    }

    /// A clock that was set back counts the time from the other side, so that it cannot stop the moves for good.
    pub fn view(&self, now: u64) -> Moves {
        Moves {
            count: self.count,
            ago: Duration::from_secs(now.abs_diff(self.began)),
            has_arrived: self.epoch.is_some(),
        }
    }

    pub fn raise(&self, now: u64) -> Option<Condition> {
        let Self { from, reason, .. } = self;
        let what = match self.epoch {
            Some(_) => format!(
                "the voter has moved here by itself, because {from} could not serve: {reason}"
            ),
            None => format!(
                "an automatic move to this node has begun, and has not ended, because {from} could not serve: {reason}"
            ),
        };
        let what = match &self.stranded {
            Some(why) => format!("{what}. But {why}"),
            None => what,
        };
        let kind = Kind::warning("moved-automatically", "The voter has moved by itself");
        (self.view(now).ago < REPORTED).then(|| {
            kind.raise(what).with_remedy("`two-node-ha timeline` here shows the steps. This warning ends after an hour, or by `two-node-ha clear` here")
        })
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::*;

    #[test]
    fn the_record_has_the_form_of_its_version() {
        let here = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
        let last = LastMove {
            epoch: Some(7),
            ..LastMove::begin(
                &Paths::rooted("/nowhere".into()),
                "haone",
                "it is cordoned",
                1_795_552_215,
            )
        };
        here.assert_current(
            LastMove::VERSION,
            "last-move.json",
            &serde_json::to_string_pretty(&last).unwrap(),
        );
        assert_eq!(
            LastMove::from_json(here.read(1, "last-move.json").as_bytes()),
            Ok(last)
        );
    }

    #[test]
    fn moves_are_counted_for_a_day_and_reported_for_an_hour() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.state()).unwrap();
        let begin = |now| LastMove::begin(&paths, "haone", "its kubelet does not run", now);
        let first = LastMove {
            epoch: Some(5),
            ..begin(1000)
        };
        first.write(&paths.last_move()).unwrap();
        assert_eq!(
            [first.count, begin(2000).count, begin(90_000).count],
            [1, 2, 1]
        );
        let raised = expect_raised("moved-automatically", first.raise(4000).as_slice());
        assert!(
            raised
                .what
                .ends_with("haone could not serve: its kubelet does not run")
        );
        assert_eq!(first.raise(5000), None);
        let stranded = Some("the pod shop/usb cannot follow".into());
        let incomplete = LastMove { stranded, ..first };
        assert!(incomplete.raise(4000).unwrap().what.contains("shop/usb"));
        assert!(
            LastMove::find_reason(&paths, 5).is_some()
                && LastMove::find_reason(&paths, 6).is_none()
        );
    }
}
