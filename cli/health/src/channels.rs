//! Every kind of condition in the sources reaches every channel.

use two_node_ha_docs::{conditions, read};
use two_node_ha_planner::condition::{Condition, Severity};

use super::picture::PairStatus;
use super::situations::{agents, of, on};
use crate::commands::metrics::text::{Seen, text as metrics};
use crate::commands::{doctor, notify, status};
use crate::doctor::{Grade, add_conditions};

/// What haone knows once the spare's agent has sent this condition.
fn received(condition: &Condition) -> PairStatus {
    let mut agents = agents();
    agents[1].raise(condition.clone());
    let sent = serde_json::to_string(&agents[1]).unwrap();
    agents[1] = serde_json::from_str(&sent).unwrap();
    on("haone", of(agents))
}

fn metrics_of(pair: PairStatus) -> String {
    metrics(&Seen {
        uid: None,
        version: "1",
        at: 0,
        pair,
        drbd: None,
        mount: None,
        certificate: None,
        backup: None,
        claims: Vec::new(),
    })
}

#[test]
fn every_condition_reaches_status_doctor_the_notification_the_metrics_and_an_alert() {
    let alerts = read("packaging/prometheus/two-node-ha.rules.yml");
    let kinds = conditions();
    assert!(kinds.len() > 50, "{kinds:?}");
    for kind in kinds {
        let (id, entry) = (&kind.id, &kind.entry);
        let condition = Condition {
            id: id.clone().into(),
            severity: kind.severity.clone().into(),
            node: None,
            what: "it burns".into(),
            remedy: Some("put it out".into()),
            runbook: entry.clone().into(),
        };
        assert_eq!(condition.severity.name(), kind.severity);
        let pair = received(&condition);
        let mut findings = Vec::new();
        add_conditions(&mut findings, &pair);
        let finding = findings.last().unwrap();
        assert_ne!(finding.grade, Grade::Good, "{id}");
        for text in [
            status::text(false, &pair).unwrap(),
            doctor::line(finding, usize::MAX),
            notify::message("ha", &pair, false).text,
        ] {
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            for part in ["hatwo: it burns", "put it out", entry] {
                assert!(text.contains(part), "{id}: {part}: {text}");
            }
        }
        for json in [
            status::text(true, &pair).unwrap(),
            serde_json::to_string(finding).unwrap(),
        ] {
            assert!(json.contains(&format!("\"id\":\"{id}\"")), "{json}");
        }
        let is_reported = !notify::message("ha", &pair, false)
            .subject
            .contains(", well:");
        assert_eq!(is_reported, condition.severity != Severity::Busy, "{id}");

        let can_take_over = condition.severity >= Severity::Warning;
        assert_eq!(pair.is_well(), can_take_over, "{id}");
        let metrics = metrics_of(pair);
        let severity = &kind.severity;
        for line in [
            format!(
                "two_node_ha_condition{{id=\"{id}\",node=\"peer\",runbook=\"{entry}\",severity=\"{severity}\"}} 1\n"
            ),
            format!("two_node_ha_can_take_over {}\n", u8::from(can_take_over)),
        ] {
            assert!(metrics.contains(&line), "{line}: {metrics}");
        }
        let selector = format!("two_node_ha_condition{{severity=\"{severity}\"}}");
        assert!(alerts.contains(&selector), "{id} has no alert");
    }
}

#[test]
fn the_metric_of_a_failed_disk_names_its_node_and_its_device() {
    let metrics = metrics_of(received(
        &two_node_ha_host::backing_disk::DISK_FAILED.raise("it burns"),
    ));
    for (node, value) in [("haone", 0), ("hatwo", 1)] {
        let labels =
            format!("device=\"/opt/drbd0-backstore\",node=\"{node}\",volume=\"datastore\"");
        let line = format!("two_node_ha_disk_failed{{{labels}}} {value}\n");
        assert!(metrics.contains(&line), "{metrics}");
    }
}

#[test]
fn a_text_of_the_other_node_stays_within_its_label_and_no_series_stands_twice() {
    let hostile = |what: &str| Condition {
        id: "a\"} 1\nb\\".into(),
        severity: Severity::Warning,
        node: None,
        what: what.into(),
        remedy: None,
        runbook: "\"".into(),
    };
    let mut pair = received(&hostile("one"));
    pair.nodes[1].status.as_mut().unwrap().raise(hostile("two"));
    let metrics = metrics_of(pair);
    let series: Vec<_> = metrics
        .lines()
        .filter(|line| line.starts_with("two_node_ha_condition"))
        .collect();
    assert_eq!(
        series,
        [
            "two_node_ha_condition{id=\"a } 1 b \",node=\"peer\",runbook=\" \",severity=\"warning\"} 1"
        ]
    );
}
