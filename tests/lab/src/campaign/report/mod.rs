//! A campaign's results: a table for the terminal, the same as JSON, and a page with each round.

mod page;

pub use page::page;

use super::faults;
use super::kind::Kind;
use super::record::Record;
use crate::snap::Datastore;
use clap::ValueEnum as _;
use serde::Serialize;
use std::fmt::Write as _;

/// Rounds with two faults get their own row, because their outage cannot be attributed to either fault.
const TWO: &str = "two at once";

/// The results of one fault.
#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Row {
    pub fault: String,
    /// The fault's description.
    pub does: String,
    /// How often the fault was played.
    pub rounds: usize,
    /// Acknowledged writes that were lost.
    pub lost: usize,
    /// Rounds in which two voters have taken writes, the order was broken, or a name ran twice.
    pub double: usize,
    /// Rounds in which a watch missed an event, or a lease outlived its time.
    pub stale: usize,
    /// Rounds that needed a person.
    pub manual: usize,
    /// Rounds that left something behind.
    pub leftovers: usize,
    /// Rounds that could not be played as they were drawn.
    pub broken: usize,
    /// Seconds without an acknowledged write.
    pub outage: Spread,
    /// Seconds until the cluster was healthy.
    pub whole_after: Spread,
    /// Seconds without an answer of the application, in the rounds that had one.
    pub application: Option<Spread>,
}

#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Spread {
    pub median: f64,
    pub worst: f64,
}

impl Spread {
    fn of(values: impl Iterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        Self {
            median: values.get(values.len() / 2).copied().unwrap_or_default(),
            worst: values.last().copied().unwrap_or_default(),
        }
    }
}

/// A row for each fault that was played, in the order of their table, and the sum of all.
#[must_use]
pub fn rows(records: &[Record]) -> Vec<Row> {
    let one = faults::known().map(|fault| (fault.name, fault.does));
    let mut rows: Vec<Row> = one
        .chain([(TWO, "two of them, up to 40 s apart")])
        .map(|(name, does)| {
            let of = |record: &&Record| match &record.faults[..] {
                [fault] => fault == name,
                _ => name == TWO,
            };
            row(name, does, &records.iter().filter(of).collect::<Vec<_>>())
        })
        .filter(|row| row.rounds > 0)
        .collect();
    rows.push(row("all", "", &records.iter().collect::<Vec<_>>()));
    rows
}

fn row(name: &str, does: &str, records: &[&Record]) -> Row {
    let verdicts = || records.iter().map(|record| &record.verdict);
    Row {
        fault: name.to_owned(),
        does: does.to_owned(),
        rounds: records.len(),
        lost: verdicts().map(|verdict| verdict.lost.len()).sum(),
        double: verdicts()
            .filter(|v| !v.forked.is_empty() || !v.disordered.is_empty() || !v.twice.is_empty())
            .count(),
        stale: verdicts()
            .filter(|verdict| !verdict.stale.is_empty())
            .count(),
        application: verdicts()
            .any(|verdict| verdict.application.is_some())
            .then(|| Spread::of(verdicts().filter_map(|verdict| verdict.application))),
        manual: verdicts()
            .filter(|verdict| verdict.manual.is_some())
            .count(),
        leftovers: verdicts()
            .filter(|verdict| !verdict.leftovers.is_empty())
            .count(),
        broken: verdicts()
            .filter(|verdict| verdict.broken.is_some())
            .count(),
        outage: Spread::of(verdicts().map(|verdict| verdict.outage)),
        whole_after: Spread::of(verdicts().map(|verdict| verdict.whole_after)),
    }
}

/// A table for each datastore, with the faults that it has not met.
#[must_use]
pub fn by_datastore(records: &[Record]) -> String {
    let mut all = String::new();
    for datastore in Datastore::value_variants() {
        let own: Vec<_> = records
            .iter()
            .filter(|record| record.kind.datastore == *datastore)
            .cloned()
            .collect();
        if own.is_empty() {
            continue;
        }
        let _ = write!(all, "{datastore}\n{}", text(&rows(&own)));
        let possible = faults::usual(Kind {
            datastore: *datastore,
            workloads: true,
            ..Kind::default()
        });
        let never: Vec<_> = possible
            .into_iter()
            .filter(|name| !own.iter().any(|record| record.faults.contains(name)))
            .collect();
        if !never.is_empty() {
            let _ = writeln!(all, "never met: {}", never.join(", "));
        }
        all.push('\n');
    }
    all
}

/// Formats the rows for a terminal.
#[must_use]
pub fn text(rows: &[Row]) -> String {
    let mut text = format!(
        "{:<15}{:>7}{:>6}{:>8}{:>7}{:>8}{:>6}{:>8}{:>16}{:>16}{:>16}\n",
        "fault",
        "rounds",
        "lost",
        "double",
        "stale",
        "manual",
        "left",
        "broken",
        "outage (worst)",
        "whole (worst)",
        "application"
    );
    for row in rows {
        let spread = |of: &Spread| format!("{:.1} s ({:.1})", of.median, of.worst);
        let _ = writeln!(
            text,
            "{:<15}{:>7}{:>6}{:>8}{:>7}{:>8}{:>6}{:>8}{:>16}{:>16}{:>16}",
            row.fault,
            row.rounds,
            row.lost,
            row.double,
            row.stale,
            row.manual,
            row.leftovers,
            row.broken,
            spread(&row.outage),
            spread(&row.whole_after),
            row.application
                .as_ref()
                .map_or_else(|| "-".to_owned(), spread)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::record::Verdict;

    fn record(faults: &[&str], outage: f64, lost: usize) -> Record {
        Record {
            faults: faults.iter().map(|&fault| fault.to_owned()).collect(),
            verdict: Verdict {
                outage,
                lost: vec!["key".to_owned(); lost],
                ..Verdict::default()
            },
            ..Record::default()
        }
    }

    #[test]
    fn each_datastore_has_its_table_and_says_what_it_never_met() {
        let mut records = [
            record(&["moved"], 1.0, 0),
            record(&["voter-cut", "clock"], 1.0, 0),
        ];
        records[1].kind.datastore = Datastore::Etcd;
        records[1].verdict.application = Some(12.5);
        let text = by_datastore(&records);
        let (etcd, dqlite) = text.split_once("\nk8s-dqlite\n").unwrap();
        assert!(
            etcd.contains("12.5 s (12.5)") && etcd.contains("never met: spare-cut,"),
            "{etcd}"
        );
        assert!(
            dqlite.contains("never met: voter-cut,") && !dqlite.contains("microk8s"),
            "{dqlite}"
        );
    }

    #[test]
    fn each_fault_has_a_row_two_at_once_have_their_own_and_the_last_has_them_all() {
        let records = [
            record(&["moved"], 1.0, 0),
            record(&["voter-cut"], 30.0, 2),
            record(&["voter-cut"], 10.0, 0),
            record(&["voter-cut"], 20.0, 0),
            record(&["voter-cut", "moved"], 90.0, 0),
        ];
        let rows = rows(&records);
        let names: Vec<_> = rows
            .iter()
            .map(|row| (&row.fault[..], row.rounds, row.lost))
            .collect();
        assert_eq!(
            names,
            [
                ("voter-cut", 3, 2),
                ("moved", 1, 0),
                (TWO, 1, 0),
                ("all", 5, 2)
            ]
        );
        assert_eq!(
            rows[0].outage,
            Spread {
                median: 20.0,
                worst: 30.0
            }
        );
        let text = text(&rows);
        assert_eq!(text.lines().count(), 5);
        let widths: Vec<_> = text.lines().map(|line| line.chars().count()).collect();
        assert!(widths.iter().all(|width| *width == widths[0]), "{text}");
    }
}
