//! A real Prometheus watches the lab's pair, and 39 others that are played back from recordings of it.

use super::administrator::{configure, warns};
use super::notified::{ENTRY, SHORT};
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, switch_on};
use crate::application::api::{each, until};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use crate::{both, host, journal, net, witness};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "fleet",
    proves: "among forty pairs, the alerts and the fleet's dashboard name just those that are sick or silent",
    run,
};

const TEXTFILE: &str = "/var/lib/prometheus/node-exporter/two-node-ha.prom";
const CERTIFICATE: &str = "/etc/kubernetes/pki/short.crt";
const SERVER: &str = "127.0.0.1:9090";
const DASHBOARD: &str = include_str!("../../../../packaging/grafana/two-node-ha-fleet.json");

/// The numbers of the recorded pairs that have a trouble.
const WARNED: [usize; 2] = [3, 17];
const HALVED: [usize; 2] = [8, 30];
const SILENT: usize = 21;

/// The metrics of both nodes. A node that is off has none.
type Recording = [Option<String>; 2];

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let arguments = "echo 'ARGS=--collector.disable-defaults --collector.textfile' >/etc/default/prometheus-node-exporter
        systemctl restart prometheus-node-exporter; sync";
    for node in NODES {
        witness::install_packages(lab, &stage.plan, node, &["prometheus-node-exporter"])?;
        lab.sh(node, arguments, COMMAND)?;
    }
    configure(lab, Some(&format!("[metrics]\ntextfile = \"{TEXTFILE}\"")))?;
    let [warned, halved, well] = record_states(lab)?;
    let pairs = (0..39).map(|number| match number {
        _ if WARNED.contains(&number) => warned.clone(),
        _ if HALVED.contains(&number) => halved.clone(),
        _ => well.clone(),
    });
    let pairs = Arc::new(Mutex::new(Vec::from_iter(pairs)));
    net::inside(lab.status()?.supervisor, || {
        let _server = Prometheus::start(lab, play_back(&pairs)?)?;
        until("all pairs", || {
            let rows = query("count by (uid) (two_node_ha_pair_info)")?;
            ensure!(rows.len() == 40, "{} are known", rows.len());
            Ok(())
        })?;
        pairs.lock().unwrap_or_else(PoisonError::into_inner)[SILENT] = [None, None];
        check_alerts()?;
        check_dashboard()
    })?;
    both(|node| lab.sh(node, "dpkg --purge prometheus-node-exporter", SETTLE))?;
    configure(lab, None)
}

fn record_states(lab: &Lab) -> Result<[Recording; 3]> {
    let voter = copies_are_trusted(lab)?;
    let record = |node: Node, line: &str, has_conditions: bool| {
        until(&format!("`{line}` in the metrics of {node}"), || {
            let script = format!("systemctl start two-node-ha-metrics.service; cat {TEXTFILE}");
            let text = lab.sh(node, &script, SETTLE)?;
            let conditions = text
                .lines()
                .filter(|one| one.starts_with("two_node_ha_condition"));
            let conditions = Vec::from_iter(conditions);
            ensure!(
                text.contains(line) && conditions.is_empty() != has_conditions,
                "{conditions:?}"
            );
            Ok(Some(text))
        })
    };
    let able = "two_node_ha_can_take_over 1";
    lab.write(voter, CERTIFICATE, SHORT)?;
    warns(lab, voter, ENTRY, true)?;
    let warned = [
        record(voter, able, true)?,
        record(voter.peer(), able, true)?,
    ];
    lab.sh(voter, &format!("rm {CERTIFICATE}"), COMMAND)?;
    warns(lab, voter, ENTRY, false)?;
    lab.cut(voter.peer())?;
    let halved = [
        record(voter, "two_node_ha_pacemaker_nodes_online 1", true)?,
        None,
    ];
    switch_on(lab, voter.peer())?;
    copies_are_trusted(lab)?;
    super::failures_forgotten(lab)?;
    let well = [
        record(voter, able, false)?,
        record(voter.peer(), able, false)?,
    ];
    Ok([warned, halved, well])
}

fn name_pair(number: usize) -> String {
    format!("shop{number}")
}

/// Answers `GET /PAIR/NODE` with that recording, under the pair's own name and with the present time. Returns the port.
fn play_back(pairs: &Arc<Mutex<Vec<Recording>>>) -> Result<u16> {
    let (listener, pairs) = (TcpListener::bind("127.0.0.1:0")?, Arc::downgrade(pairs));
    let port = listener.local_addr()?.port();
    let answer = move |mut stream: TcpStream| -> Option<()> {
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let mut numbers = head
            .first()?
            .split(['/', ' '])
            .skip(2)
            .map(str::parse::<usize>);
        let (pair, node) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
        let text = pairs.upgrade()?.lock().ok()?[pair][node].clone()?;
        let rewrite = |line: &str| match line.split([' ', '{']).next() {
            Some(name @ "two_node_ha_pair_info") => {
                format!(
                    "{name}{{pair=\"{}\",uid=\"{pair:08x}\"}} 1\n",
                    name_pair(pair)
                )
            }
            Some(name @ "two_node_ha_observed_timestamp_seconds") => {
                format!("{name} {}\n", journal::epoch(SystemTime::now()))
            }
            _ => format!("{line}\n"),
        };
        let body: String = text.lines().map(rewrite).collect();
        write!(
            stream,
            "HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n{body}"
        )
        .ok()
    };
    std::thread::spawn(move || {
        listener
            .incoming()
            .flatten()
            .for_each(|stream| _ = answer(stream))
    });
    Ok(port)
}

/// Ends when it is dropped.
struct Prometheus(Child);

impl Prometheus {
    fn start(lab: &Lab, port: u16) -> Result<Self> {
        let live = json!({"targets": NODES.map(|node| format!("{}:9100", node.address()))});
        let recorded = (0..39).flat_map(|pair| {
            [0, 1].map(|node| {
                json!({"targets": [format!("127.0.0.1:{port}")], "labels": {
                    "instance": format!("{}:{node}", name_pair(pair)), "__metrics_path__": format!("/{pair}/{node}")}})
            })
        });
        let settings = json!({
            "global": {"scrape_interval": "10s", "evaluation_interval": "10s"},
            "rule_files": [lab.places().repo.join("packaging/prometheus/two-node-ha.rules.yml")],
            "scrape_configs": [{"job_name": "node", "static_configs": Vec::from_iter(recorded.chain([live]))}],
        });
        let directory = &lab.places().instance;
        std::fs::write(directory.join("prometheus.yml"), settings.to_string())?;
        let child = Command::new("prometheus")
            .args([
                "--config.file=prometheus.yml",
                "--storage.tsdb.path=prometheus",
                "--log.level=warn",
            ])
            .arg(format!("--web.listen-address={SERVER}"))
            .current_dir(directory)
            .stdin(Stdio::null())
            .spawn();
        child
            .map(Self)
            .context("start prometheus, of the package prometheus")
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn query(expression: &str) -> Result<Vec<Value>> {
    let url = format!("http://{SERVER}");
    let said = host::run(
        "promtool",
        &["query", "instant", "--format=json", &url, expression],
    )?;
    Ok(serde_json::from_str(&said)?)
}

fn read_label<'a>(row: &'a Value, name: &str) -> &'a str {
    row["metric"][name].as_str().unwrap_or_default()
}

/// Those that are still pending count, too: a warning's takes a quarter of an hour.
fn check_alerts() -> Result<()> {
    let list = |expression| -> Result<BTreeSet<(String, String)>> {
        let read = |row: &Value| {
            let instance = read_label(row, "instance").split_once(':');
            let pair = instance.map_or(read_label(row, "pair"), |(pair, _)| pair);
            (pair.to_owned(), read_label(row, "alertname").to_owned())
        };
        Ok(query(expression)?.iter().map(read).collect())
    };
    let due = HALVED
        .map(|pair| (pair, "TwoNodeHaCannotTakeOver"))
        .into_iter();
    let due = due.chain([(SILENT, "TwoNodeHaPairSilent")]);
    let due = BTreeSet::from_iter(due.map(|(pair, alert)| (name_pair(pair), alert.to_owned())));
    wait::until("the alerts to fire", 2 * SETTLE, || {
        let firing = list(r#"ALERTS{alertstate="firing"}"#)?;
        Ok(match firing.is_superset(&due) {
            true => Seen::Ready(()),
            false => Seen::NotYet(format!("{firing:?}")),
        })
    })?;
    let all = list("last_over_time(ALERTS[1h])")?;
    eprintln!("the alerts: {all:?}");
    let named = BTreeSet::from_iter(all.into_iter().map(|(pair, _)| pair));
    let sick = WARNED.into_iter().chain(HALVED).chain([SILENT]);
    ensure!(
        named == sick.map(name_pair).collect(),
        "the alerts name {named:?}"
    );
    Ok(())
}

fn check_dashboard() -> Result<()> {
    let dashboard: Value = serde_json::from_str(DASHBOARD)?;
    let targets = each(&dashboard["panels"]).flat_map(|panel| each(&panel["targets"]));
    let results = targets.map(|target| query(target["expr"].as_str().unwrap_or_default()));
    let [states, troubles] = &results.collect::<Result<Vec<_>>>()?[..] else {
        anyhow::bail!("the dashboard has a query that is not checked");
    };
    let expect_state = |pair: &str| {
        let is_among = |numbers: &[usize]| numbers.iter().any(|number| name_pair(*number) == pair);
        let kinds = [(&[SILENT][..], "4"), (&HALVED, "2"), (&WARNED, "1")];
        kinds
            .iter()
            .find(|(numbers, _)| is_among(numbers))
            .map_or("0", |(_, state)| *state)
    };
    let rows = Vec::from_iter(
        states
            .iter()
            .map(|row| (read_label(row, "pair"), row["value"][1].as_str())),
    );
    ensure!(
        rows.len() == 40
            && rows
                .iter()
                .all(|(pair, state)| *state == Some(expect_state(pair)))
            && rows.is_sorted_by(|one, next| one.1 >= next.1),
        "the rows of the pairs: {rows:?}"
    );
    let rows = Vec::from_iter(
        troubles
            .iter()
            .map(|row| ["pair", "id"].map(|name| read_label(row, name))),
    );
    eprintln!("what is wrong: {rows:?}");
    let named = BTreeSet::from_iter(rows.iter().map(|[pair, _]| pair.to_string()));
    ensure!(
        named == WARNED.into_iter().chain(HALVED).map(name_pair).collect(),
        "{rows:?}"
    );
    Ok(())
}
