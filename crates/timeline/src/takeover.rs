//! Selects the milestones that belong to one takeover.

use serde_json::{Value, json};

use crate::signs::Meaning;
use crate::{Milestone, Record};

/// journalctl matches for the *anchor*: the `BeginEpoch` record that the agent logs exactly once per takeover. The
/// match on the unit excludes forged records.
pub const ANCHOR: [&str; 2] = [
    "TWO_NODE_HA_STEP=BeginEpoch",
    "_SYSTEMD_UNIT=two-node-ha-k8s.service",
];

/// The longest gap between two milestones of one takeover, in seconds. It covers Pacemaker's longest default timeout.
const SILENCE: f64 = 600.0;

/// A takeover, finished or not.
#[derive(Debug, Clone, PartialEq)]
pub struct Takeover {
    /// The node that takes over.
    pub node: String,
    /// The previous owner of the databases, if it is known.
    pub from: Option<String>,
    /// The epoch of the takeover, if that has begun.
    pub epoch: Option<u64>,
    /// Whether the voter is running.
    pub works: bool,
    /// The milestones in chronological order; at least one.
    pub moments: Vec<Milestone>,
    /// The milestones of the lost node's pods, which follow.
    pub workloads: Vec<Milestone>,
    /// Whether some milestones come from another node or boot. Their times rely on wall clocks, which may be skewed or
    /// stepped.
    pub wall: bool,
}

/// Drops forged records, and recomputes the times of those from the same boot as `anchor` from the monotonic clock, so
/// that a wall-clock jump cannot distort the takeover's duration.
fn steady(anchor: &Record, records: &[Record]) -> Vec<Record> {
    let genuine = records.iter().filter(|record| record.genuine);
    let steady = |record: &Record| Record {
        at: anchor.at + record.uptime - anchor.uptime,
        ..record.clone()
    };
    // After the clock was set back, records of earlier boots seem to be from this one.
    let own: Vec<_> = genuine
        .clone()
        .filter(|record| is_of_boot(anchor, record))
        .map(steady)
        .collect();
    let this_boot = anchor.at - anchor.uptime
        ..=own
            .iter()
            .fold(anchor.at, |last, record| last.max(record.at));
    let overlaps = |record: &Record| {
        record.node == anchor.node && record.boot != anchor.boot && this_boot.contains(&record.at)
    };
    let others = genuine.filter(|record| !is_of_boot(anchor, record) && !overlaps(record));
    own.into_iter().chain(others.cloned()).collect()
}

fn is_of_boot(anchor: &Record, record: &Record) -> bool {
    record.node == anchor.node && record.boot == anchor.boot && !record.boot.is_empty()
}

/// Reconstructs the takeover around `anchor`, a record that matches [`ANCHOR`]. `records` are the surrounding records
/// from one or both nodes, in any order.
#[must_use]
pub fn rebuild(anchor: &Record, records: &[Record]) -> Takeover {
    let records = steady(anchor, records);
    let mut moments: Vec<Milestone> = records.iter().filter_map(Milestone::of).collect();
    moments.sort_by(|a, b| a.at.total_cmp(&b.at));
    let own = |moment: &Milestone| moment.node == anchor.node;
    let middle = moments.partition_point(|moment| moment.at < anchor.at);
    let last = moments[middle..]
        .iter()
        .position(|moment| own(moment) && moment.meaning == Meaning::Works);
    let end = last.map_or(moments.len(), |last| middle + last + 1);
    // The takeover starts after the cluster was last healthy. Look for that point only before the promotion, because a
    // fenced peer may rejoin while the takeover is still running.
    let promoted = moments[..middle]
        .iter()
        .rposition(|moment| own(moment) && moment.meaning == Meaning::Promoted)
        .unwrap_or(middle);
    let well = moments[..promoted]
        .iter()
        .rposition(|moment| matches!(moment.meaning, Meaning::Well | Meaning::Works))
        .map_or(0, |well| well + 1);
    let connected = (well + 1..middle)
        .rev()
        .find(|&index| moments[index].at - moments[index - 1].at > SILENCE)
        .unwrap_or(well);
    let begins = |moment: &Milestone| match moment.meaning {
        Meaning::Begins => true,
        Meaning::GivesUp => !own(moment),
        Meaning::Within | Meaning::Promoted | Meaning::Well | Meaning::Works | Meaning::Pods => {
            false
        }
    };
    let begin = moments[connected..middle]
        .iter()
        .position(begins)
        .map_or(promoted.max(connected), |first| connected + first);
    let workloads = workloads(moments[end..].iter().filter(|moment| own(moment)));
    let mut moments: Vec<Milestone> = moments.drain(begin..end).collect();
    moments.retain(|moment| moment.meaning != Meaning::Pods);
    moments.dedup_by(|next, before| {
        (&next.node, next.who, &next.what) == (&before.node, before.who, &before.what)
    });
    let until = moments.last().map_or(anchor.at, |moment| moment.at);
    let epoch = records.iter().find(|record| {
        record.node == anchor.node
            && record.epoch.is_some()
            && (anchor.at..=until).contains(&record.at)
    });
    let first = moments.first().map_or(anchor.at, |moment| moment.at);
    let others = |record: &Record| {
        (first..=until).contains(&record.at)
            && Milestone::of(record).is_some()
            && (&record.node, &record.boot) != (&anchor.node, &anchor.boot)
    };
    Takeover {
        wall: records.iter().any(others),
        node: anchor.node.clone(),
        from: epoch
            .map(|record| record.from.clone())
            .filter(|from| !from.is_empty() && *from != anchor.node),
        epoch: epoch.and_then(|record| record.epoch),
        works: last.is_some(),
        moments,
        workloads,
    }
}

/// The first milestone of each kind about pods, until the next loss of a node or the next takeover.
fn workloads<'a>(later: impl Iterator<Item = &'a Milestone>) -> Vec<Milestone> {
    let mut seen = std::collections::BTreeSet::new();
    later
        .take_while(|moment| !matches!(moment.meaning, Meaning::Begins | Meaning::Promoted))
        .filter(|moment| moment.meaning == Meaning::Pods && seen.insert(&moment.what))
        .cloned()
        .collect()
}

impl Takeover {
    /// When it began, in seconds since 1970.
    #[must_use]
    pub fn began(&self) -> f64 {
        self.moments.first().map_or(0.0, |moment| moment.at)
    }

    /// The duration so far, in seconds.
    #[must_use]
    pub fn seconds(&self) -> f64 {
        self.moments
            .last()
            .map_or(0.0, |moment| moment.at - self.began())
    }

    /// The seconds until the last milestone, those of the pods included.
    pub(crate) fn span(&self) -> f64 {
        self.workloads
            .last()
            .map_or(self.seconds(), |last| last.at - self.began())
    }

    /// Each milestone, with the seconds since the start and since the previous milestone.
    pub fn waits(&self) -> impl Iterator<Item = (&Milestone, f64, f64)> {
        let began = self.began();
        let mut before = began;
        self.moments
            .iter()
            .chain(&self.workloads)
            .map(move |moment| {
                let waited = moment.at - before;
                before = moment.at;
                (moment, moment.at - began, waited)
            })
    }

    /// Whether to highlight a wait: true if it took at least a tenth of the takeover.
    #[must_use]
    pub(crate) fn is_long(&self, waited: f64) -> bool {
        waited > 0.0 && waited >= self.span() / 10.0
    }

    /// The takeover in one line. `began` is the time of the beginning in the reader's time zone.
    #[must_use]
    pub fn title(&self, began: &str) -> String {
        let from = match &self.from {
            Some(from) => format!(" from {from}"),
            None => String::new(),
        };
        let epoch = match self.epoch {
            Some(epoch) => format!(", epoch {epoch}"),
            None => String::new(),
        };
        let (node, seconds) = (&self.node, self.seconds());
        if self.works {
            format!("{node} took over{from} in {seconds:.1} s (since {began}{epoch})")
        } else {
            format!("{node} has not taken over{from} after {seconds:.1} s (since {began}{epoch})")
        }
    }

    /// Whether any milestone comes from the peer.
    pub(crate) fn of_both(&self) -> bool {
        self.moments.iter().any(|moment| moment.node != self.node)
    }

    /// The takeover as JSON. Durations are in seconds, and `began` is a Unix time.
    #[must_use]
    pub fn json(&self) -> Value {
        let thousandth = |seconds: f64| (seconds * 1e3).round() / 1e3;
        let mut moments: Vec<Value> = self
            .waits()
            .map(|(moment, at, waited)| {
                json!({
                    "at": thousandth(at),
                    "waited": thousandth(waited),
                    "node": moment.node,
                    "who": moment.who,
                    "what": moment.what,
                })
            })
            .collect();
        let workloads = moments.split_off(self.moments.len());
        json!({
            "node": self.node,
            "from": self.from,
            "epoch": self.epoch,
            "works": self.works,
            "began": thousandth(self.began()),
            "seconds": thousandth(self.seconds()),
            "moments": moments,
            "workloads": workloads,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(at: f64, by: &str, message: &str) -> Record {
        Record {
            at,
            node: "hatwo".into(),
            by: by.into(),
            message: message.into(),
            genuine: true,
            ..Record::default()
        }
    }

    fn step(at: f64) -> Record {
        let mut step = said(
            at,
            "two-node-ha",
            "record on the volume that this node takes over",
        );
        step.step = "BeginEpoch".into();
        step
    }

    const LEFT: &str = "[TOTEM ] A new membership (2.d) was formed. Members left: 1";
    const JOINED: &str = "[TOTEM ] A new membership (2.d) was formed. Members joined: 1";
    const LOST: &str = "drbd r0/0 drbd0: peer( Primary -> Unknown ) conn( Connected -> Timeout ) pdsk( UpToDate -> DUnknown ) ";
    const COMPARED: &str = "drbd r0/0 drbd0: conn( Connected -> VerifyT ) ";
    const PROMOTED: &str = "block drbd0: role( Secondary -> Primary ) ";
    const DEMOTED: &str = "block drbd0: role( Primary -> Secondary ) ";
    const WORKS: &str = "the voter on hatwo works";

    fn times(takeover: &Takeover) -> Vec<f64> {
        takeover.moments.iter().map(|moment| moment.at).collect()
    }

    #[test]
    fn forged_kernel_or_agent_records_are_no_part_of_a_takeover() {
        let forged = |mut record: Record| {
            record.genuine = false;
            record
        };
        let mut epoch = said(52.0, "two-node-ha", "epoch 9 begins");
        (epoch.epoch, epoch.from) = (Some(9), "evil".into());
        let records = [
            forged(said(40.0, "kernel", LOST)),
            said(45.0, "kernel", PROMOTED),
            step(50.0),
            forged(epoch),
            forged(said(55.0, "two-node-ha", WORKS)),
            said(60.0, "two-node-ha", WORKS),
        ];
        let takeover = rebuild(&records[2], &records);
        assert_eq!(times(&takeover), [45.0, 50.0, 60.0]);
        assert_eq!((takeover.epoch, takeover.from), (None, None));
    }

    #[test]
    fn a_clock_that_is_set_in_the_middle_of_it_makes_it_neither_longer_nor_shorter() {
        let since_boot = |uptime: f64, set: f64, mut record: Record| {
            record.at = 1000.0 + uptime + set;
            (record.boot, record.uptime) = ("b".into(), uptime);
            record
        };
        for set in [-7200.0, -300.0, 0.0, 3600.0] {
            let records = [
                since_boot(30.0, 0.0, said(0.0, "kernel", LOST)),
                since_boot(45.0, 0.0, said(0.0, "kernel", PROMOTED)),
                since_boot(50.0, set, step(0.0)),
                since_boot(60.0, set, said(0.0, "two-node-ha", WORKS)),
                Record {
                    boot: "earlier".into(),
                    ..since_boot(55.0, set, said(0.0, "two-node-ha", WORKS))
                },
            ];
            let takeover = rebuild(&records[2], &records);
            let waited: Vec<f64> = takeover.waits().map(|(_, _, waited)| waited).collect();
            assert_eq!(waited, [0.0, 15.0, 5.0, 10.0], "{set}");
            assert!(!takeover.wall);
        }
        let mut other = said(1020.0, "corosync", LEFT);
        other.node = "haone".into();
        let records = [other, since_boot(50.0, 0.0, step(0.0))];
        assert!(rebuild(&records[1], &records).wall);
    }

    #[test]
    fn a_comparison_of_the_copies_shortly_before_is_no_part_of_it() {
        let records = [
            said(10.0, "kernel", COMPARED),
            said(30.0, "kernel", LOST),
            said(45.0, "kernel", PROMOTED),
            step(50.0),
            said(60.0, "two-node-ha", WORKS),
        ];
        let takeover = rebuild(&records[3], &records);
        assert_eq!(times(&takeover), [30.0, 45.0, 50.0, 60.0]);
    }

    /// Pacemaker first promotes DRBD on the node that is ready first, and then moves it to the databases.
    #[test]
    fn a_first_start_that_went_by_way_of_this_node_is_no_part_of_it() {
        let mut learned = step(25.0);
        learned.step = "RememberEpoch(1)".into();
        let moved = said(8.0, "pacemaker-schedulerd", "notice: Actions: Move fs_res");
        let records = [
            said(5.0, "kernel", PROMOTED),
            moved,
            said(10.0, "kernel", DEMOTED),
            learned,
            said(30.0, "kernel", LOST),
            said(45.0, "kernel", PROMOTED),
            step(50.0),
            said(60.0, "two-node-ha", WORKS),
        ];
        let want = [30.0, 45.0, 50.0, 60.0];
        assert_eq!(times(&rebuild(&records[6], &records)), want);
        // The result is the same if the voter's epoch was known before.
        let known = [&records[2..3], &records[4..]].concat();
        assert_eq!(times(&rebuild(&known[3], &known)), want);
    }

    #[test]
    fn a_move_begins_where_the_other_node_gives_the_volume_up() {
        let mut given = said(10.0, "kernel", DEMOTED);
        given.node = "haone".into();
        let records = [
            given,
            said(15.0, "kernel", PROMOTED),
            step(20.0),
            said(30.0, "two-node-ha", WORKS),
        ];
        let takeover = rebuild(&records[2], &records);
        assert_eq!(times(&takeover), [10.0, 15.0, 20.0, 30.0]);
    }

    #[test]
    fn a_takeover_lasts_from_the_peers_loss_to_a_working_voter() {
        let mut epoch = said(51.0, "two-node-ha", "epoch 2 begins");
        (epoch.epoch, epoch.from) = (Some(2), "haone".into());
        let records = [
            said(10.0, "corosync", LEFT),
            said(20.0, "corosync", JOINED),
            said(25.0, "two-node-ha", "the voter on haone works"),
            said(40.0, "corosync", LEFT),
            said(45.0, "kernel", PROMOTED),
            step(50.0),
            epoch,
            said(60.0, "two-node-ha", WORKS),
            said(70.0, "corosync", JOINED),
        ];
        let takeover = rebuild(&records[5], &records);
        assert_eq!(times(&takeover), [40.0, 45.0, 50.0, 60.0]);
        assert_eq!(
            (takeover.epoch, takeover.from.as_deref(), takeover.works),
            (Some(2), Some("haone"), true)
        );
        let waited: Vec<f64> = takeover.waits().map(|(_, _, waited)| waited).collect();
        assert_eq!(waited, [0.0, 5.0, 5.0, 10.0]);
    }

    #[test]
    fn a_fenced_peer_that_is_back_early_does_not_hide_how_it_began() {
        let records = [
            said(40.0, "corosync", LEFT),
            said(45.0, "kernel", PROMOTED),
            said(48.0, "corosync", JOINED),
            step(50.0),
            said(60.0, "two-node-ha", WORKS),
        ];
        let takeover = rebuild(&records[3], &records);
        assert_eq!(times(&takeover), [40.0, 45.0, 48.0, 50.0, 60.0]);
    }

    #[test]
    fn an_unfinished_takeover_without_a_known_beginning_is_shown_from_the_promotion() {
        let records = [said(45.0, "kernel", PROMOTED), step(50.0)];
        let takeover = rebuild(&records[1], &records);
        assert_eq!(
            (times(&takeover), takeover.works),
            (vec![45.0, 50.0], false)
        );
        let alone = rebuild(&records[1], &records[1..]);
        assert_eq!(times(&alone), [50.0]);
    }

    #[test]
    fn a_much_earlier_loss_does_not_begin_the_takeover() {
        let records = [
            said(100.0, "corosync", LEFT),
            said(5000.0, "corosync", LEFT),
            said(5001.0, "kernel", PROMOTED),
            step(5002.0),
        ];
        assert_eq!(
            times(&rebuild(&records[3], &records)),
            [5000.0, 5001.0, 5002.0]
        );
    }

    #[test]
    fn a_connection_that_has_come_back_does_not_begin_the_takeover() {
        let records = [
            said(
                1.0,
                "kernel",
                "drbd r0: peer( Primary -> Unknown ) conn( Connected -> Disconnecting )",
            ),
            said(
                20.0,
                "kernel",
                "drbd r0: conn( WFConnection -> WFReportParams )",
            ),
            said(40.0, "kernel", "block drbd0: peer( Primary -> Secondary )"),
            said(41.0, "kernel", PROMOTED),
            step(42.0),
        ];
        assert_eq!(times(&rebuild(&records[4], &records)), [40.0, 41.0, 42.0]);
    }

    #[test]
    fn the_pods_follow_the_takeover_without_changing_its_duration() {
        let records = [
            said(1.0, "corosync", LEFT),
            step(2.0),
            said(3.0, "two-node-ha", WORKS),
            said(4.0, "two-node-ha", "deleted the terminating pod a/b"),
            said(5.0, "two-node-ha", "deleted the terminating pod a/c"),
            said(6.0, "two-node-ha", "the last pod is ready: 2 moved"),
            said(90.0, "corosync", LEFT),
            said(99.0, "two-node-ha", "the first pod is ready"),
        ];
        let takeover = rebuild(&records[1], &records);
        let json = takeover.json();
        assert_eq!(json["seconds"], 2.0);
        let lengths = ["moments", "workloads"].map(|key| json[key].as_array().unwrap().len());
        assert_eq!(lengths, [3, 2]);
        assert!(
            crate::text(&takeover, "")
                .contains("5.000    2.000 * Kubernetes   the last pod is ready")
        );
    }
}
