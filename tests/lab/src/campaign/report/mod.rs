//! A campaign's results: tables for the terminal, the same as JSON, and a page with each round.

mod page;
mod text;

pub use page::page;
pub use text::text;

use super::faults;
use super::record::Record;
use serde::Serialize;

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
    /// Rounds in which a harmless event has cost the voter its role.
    pub harmed: usize,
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
        let at = |place: usize| values.get(place / 2).copied().unwrap_or_default();
        Self {
            median: (at(values.len().saturating_sub(1)) + at(values.len())) / 2.0,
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
            .filter(|v| {
                [&v.forked, &v.disordered, &v.unfenced, &v.twice]
                    .iter()
                    .any(|found| !found.is_empty())
            })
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
        harmed: verdicts()
            .filter(|verdict| !verdict.harmed.is_empty())
            .count(),
        broken: verdicts()
            .filter(|verdict| verdict.broken.is_some())
            .count(),
        outage: Spread::of(verdicts().map(|verdict| verdict.outage)),
        whole_after: Spread::of(verdicts().map(|verdict| verdict.whole_after)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::record::Verdict;

    pub fn record(faults: &[&str], outage: f64, lost: usize) -> Record {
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
    fn the_median_of_two_rounds_is_between_them() {
        let median = |values: &[f64]| Spread::of(values.iter().copied()).median.to_string();
        assert_eq!(median(&[30.0, 10.0]), "20");
        assert_eq!(median(&[30.0]), "30");
        assert_eq!(median(&[]), "0");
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
    }
}
