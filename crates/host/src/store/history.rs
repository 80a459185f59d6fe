//! This node's history, as `two-node-ha status` shows it. No decision depends on it, so a record that cannot be read
//! counts as none.

use serde::{Deserialize, Serialize};
use two_node_ha_node::Paths;
use two_node_ha_protocol::control::Status;
use two_node_ha_protocol::history::{Drill, Takeover};
use two_node_ha_versioned::Versioned;

use super::last_move::LastMove;
use super::{Error, Record};

/// How this node became the voter the last time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastTakeover {
    format: u32,
    #[serde(flatten)]
    pub takeover: Takeover,
}

impl LastTakeover {
    pub fn new(takeover: Takeover) -> Self {
        Self {
            format: Self::VERSION,
            takeover,
        }
    }
}

impl Versioned for LastTakeover {
    const VERSION: u32 = 1;
}

impl Record for LastTakeover {}

/// The last fencing test (`two-node-ha drill`) of each kind and target that was started from this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drills {
    format: u32,
    drills: Vec<Drill>,
}

impl Versioned for Drills {
    const VERSION: u32 = 1;
}

impl Record for Drills {}

/// Records a drill, in place of the last one of the same kind with the same node.
pub fn keep_drill(paths: &Paths, drill: Drill) -> Result<(), Error> {
    let mut drills = drills(paths);
    drills.retain(|other| (other.kind, &other.node) != (drill.kind, &drill.node));
    drills.push(drill);
    let record = Drills {
        format: Drills::VERSION,
        drills,
    };
    record.write(&paths.drills())
}

fn drills(paths: &Paths) -> Vec<Drill> {
    let read = Drills::read(&paths.drills()).ok().flatten();
    read.map(|record| record.drills).unwrap_or_default()
}

/// Adds this node's history to its status.
pub fn with_past(mut status: Status, paths: &Paths) -> Status {
    let last = LastTakeover::read(&paths.takeover()).ok().flatten();
    // The record may be about an earlier takeover, if this node is no longer the voter or the current takeover was not
    // evaluated yet.
    let is_of_now = |last: &LastTakeover| {
        status.owner.as_ref() == Some(&status.node) && status.epoch == last.takeover.epoch
    };
    status.takeover = last.filter(is_of_now).map(|last| last.takeover);
    if let Some(takeover) = &mut status.takeover {
        takeover.reason = LastMove::find_reason(paths, takeover.epoch);
    }
    status.drills = drills(paths);
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_protocol::history::Kind;
    use two_node_ha_sample::contract::fixtures;

    fn drill(kind: Kind, node: &str, ended: u64) -> Drill {
        Drill {
            kind,
            node: node.into(),
            ended,
            failure: None,
        }
    }

    #[test]
    fn of_each_kind_and_node_the_last_drill_is_kept_and_a_torn_record_is_begun_anew() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(dir.path().to_path_buf());
        std::fs::create_dir_all(paths.state()).unwrap();
        std::fs::write(paths.drills(), "{\"format\":").unwrap();
        for one in [
            drill(Kind::Fencing, "hatwo", 1),
            drill(Kind::Failover, "hatwo", 2),
            drill(Kind::Fencing, "hatwo", 3),
        ] {
            keep_drill(&paths, one).unwrap();
        }
        let kept: Vec<_> = drills(&paths).iter().map(|d| (d.kind, d.ended)).collect();
        assert_eq!(kept, [(Kind::Failover, 2), (Kind::Fencing, 3)]);
    }

    #[test]
    fn the_records_have_the_form_of_their_version() {
        let here = fixtures(env!("CARGO_MANIFEST_DIR"));
        let takeover = LastTakeover::new(Takeover {
            from: Some("haone".into()),
            epoch: 7,
            began: 1_795_552_215,
            took_ms: 32_100,
            reason: None,
        });
        let drills = Drills {
            format: Drills::VERSION,
            drills: vec![drill(Kind::Fencing, "hatwo", 1_795_552_000)],
        };
        let text = |json: serde_json::Result<String>| json.unwrap();
        here.assert_current(
            LastTakeover::VERSION,
            "takeover.json",
            &text(serde_json::to_string_pretty(&takeover)),
        );
        here.assert_current(
            Drills::VERSION,
            "drills.json",
            &text(serde_json::to_string_pretty(&drills)),
        );
        let read = LastTakeover::from_json(here.read(1, "takeover.json").as_bytes());
        assert_eq!(read, Ok(takeover));
        let read = Drills::from_json(here.read(1, "drills.json").as_bytes());
        assert_eq!(read, Ok(drills));
    }
}
