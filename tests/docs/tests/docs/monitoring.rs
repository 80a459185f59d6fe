//! Alerts, dashboard and manual page against the metrics that `two-node-ha metrics` prints.

use std::collections::BTreeSet;

use two_node_ha_docs::read;

/// All metrics, as the agent's own test holds them to the program.
const PRINTED: &str = "cli/health/src/commands/metrics/golden.prom";
const ALERTS: &str = "packaging/prometheus/two-node-ha.rules.yml";
const TESTS: &str = "packaging/prometheus/two-node-ha.rules.test.yml";
const DASHBOARD: &str = "packaging/grafana/two-node-ha.json";
const FLEET: &str = "packaging/grafana/two-node-ha-fleet.json";
const PAGE: &str = "man/two-node-ha.8";

/// The names of metrics in a text.
fn names(text: &str) -> BTreeSet<&str> {
    let part_of_a_name = |c: char| c.is_ascii_lowercase() || c == '_';
    text.split(|c| !part_of_a_name(c))
        .filter(|word| word.starts_with("two_node_ha_"))
        .collect()
}

/// What stands behind `before` on its line, up to `until`.
fn following<'a>(text: &'a str, before: &str, until: char) -> BTreeSet<&'a str> {
    text.match_indices(before)
        .filter_map(|(at, _)| text[at + before.len()..].split([until, '\n']).next())
        .collect()
}

#[test]
fn alerts_their_tests_and_the_dashboard_ask_only_for_metrics_that_are_printed() {
    let printed = read(PRINTED);
    let printed = names(&printed);
    assert!(printed.len() > 20, "{printed:?}");
    for file in [ALERTS, TESTS, DASHBOARD, FLEET] {
        let text = read(file);
        let asked = names(&text);
        assert!(!asked.is_empty(), "{file} asks for nothing");
        let unknown: Vec<_> = asked.difference(&printed).collect();
        assert!(unknown.is_empty(), "{file}: no such metric: {unknown:?}");
    }
}

#[test]
fn the_manual_page_has_every_metric_and_no_other() {
    let (printed, page) = (read(PRINTED), read(PAGE));
    assert_eq!(names(&page), names(&printed));
}

#[test]
fn every_alert_has_a_test_in_which_it_fires_and_says_what_to_type() {
    let (alerts, tests) = (read(ALERTS), read(TESTS));
    let defined = following(&alerts, "- alert: ", ' ');
    assert!(defined.len() > 10);
    assert_eq!(defined, following(&tests, "alertname=\"", '"'));
    for part in ["summary: ", "description: ", "action: ", "severity: "] {
        let count = alerts.matches(&format!("\n          {part}")).count();
        assert_eq!(count, defined.len(), "{part}");
    }
}

#[test]
fn the_dashboards_are_such_that_grafana_can_import() {
    [DASHBOARD, FLEET].into_iter().for_each(check_dashboard);
}

fn check_dashboard(file: &str) {
    let dashboard: serde_json::Value = serde_json::from_str(&read(file)).unwrap();
    assert!(dashboard["schemaVersion"].is_u64() && dashboard["title"].is_string());
    let panels = dashboard["panels"].as_array().unwrap();
    let ids: BTreeSet<u64> = panels.iter().filter_map(|p| p["id"].as_u64()).collect();
    assert_eq!(
        ids.len(),
        panels.len(),
        "each panel has a number of its own"
    );
    for panel in panels {
        let at = &panel["gridPos"];
        let right = at["x"].as_u64().unwrap() + at["w"].as_u64().unwrap();
        assert!(right <= 24, "{} is wider than the page", panel["title"]);
        for target in panel["targets"].as_array().unwrap() {
            assert!(target["expr"].is_string(), "{target}");
            // Whatever the data source is called there.
            assert_eq!(target["datasource"]["uid"], "${datasource}");
        }
    }
}
