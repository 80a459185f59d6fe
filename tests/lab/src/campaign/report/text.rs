//! The tables for a terminal: the flaws by kind of cluster, and the outages by fault and datastore.

use super::{Row, Spread, row, rows};
use crate::campaign::faults;
use crate::campaign::kind::Kind;
use crate::campaign::record::Record;
use crate::snap::Datastore;
use clap::ValueEnum as _;
use std::fmt::Write as _;

/// Both tables, and the faults that a datastore has not met. Each time is a median with the worst, in seconds.
#[must_use]
pub fn text(records: &[Record]) -> String {
    let on = |datastore: &Datastore| {
        let own = records.iter().filter(|r| r.kind.datastore == *datastore);
        (*datastore, own.cloned().collect::<Vec<_>>())
    };
    let mut datastores: Vec<_> = Datastore::value_variants().iter().map(on).collect();
    datastores.retain(|(_, own)| !own.is_empty());
    let mut text = by_kind(records) + "\n" + &by_fault(records, &datastores);
    for (datastore, own) in &datastores {
        let never = list_unmet_faults(*datastore, own);
        if !never.is_empty() {
            let _ = write!(text, "\nnever met on {datastore}: {}", never.join(", "));
        }
    }
    text + "\n"
}

/// The faults that no round has had, of those for the datastore and for each kind of cluster that was played.
fn list_unmet_faults(datastore: Datastore, records: &[Record]) -> Vec<String> {
    let mut possible = faults::usual(Kind {
        datastore,
        workloads: true,
        ..Kind::default()
    });
    possible.extend(records.iter().flat_map(|record| faults::usual(record.kind)));
    faults::known()
        .map(|fault| fault.name.to_owned())
        .filter(|name| possible.contains(name))
        .filter(|name| !records.iter().any(|record| record.faults.contains(name)))
        .collect()
}

fn by_kind(records: &[Record]) -> String {
    let mut kinds: Vec<_> = records.iter().map(|record| record.kind).collect();
    kinds.sort_by_key(|kind| (kind.datastore as u8, kind.salt()));
    kinds.dedup();
    let of = |kind: &Kind| {
        let own: Vec<_> = records.iter().filter(|r| r.kind == *kind).collect();
        row(&kind.to_string(), "", &own)
    };
    let all = row("all", "", &records.iter().collect::<Vec<_>>());
    let heading = "cluster";
    let lengths = kinds.iter().map(|kind| kind.to_string().len());
    let width = lengths.fold(heading.len(), usize::max) + 2;
    let mut text = format!(
        "{heading:<width$}rounds  lost  double  stale  manual  left  harmed  broken  outage (worst)  whole (worst)\n"
    );
    for row in kinds.iter().map(of).chain([all]) {
        let _ = writeln!(
            text,
            "{:<width$}{:>6}{:>6}{:>8}{:>7}{:>8}{:>6}{:>8}{:>8}{:>16}{:>15}",
            row.fault,
            row.rounds,
            row.lost,
            row.double,
            row.stale,
            row.manual,
            row.leftovers,
            row.harmed,
            row.broken,
            spread(&row.outage),
            spread(&row.whole_after),
        );
    }
    text
}

/// For each datastore the rounds and the time without a write; then the same for the application's answers.
fn by_fault(records: &[Record], datastores: &[(Datastore, Vec<Record>)]) -> String {
    let mut columns: Vec<(String, Vec<Row>)> = datastores
        .iter()
        .map(|(datastore, own)| (datastore.to_string(), rows(own)))
        .collect();
    let visited = records.iter().filter(|r| r.verdict.application.is_some());
    let visited: Vec<_> = visited.cloned().collect();
    if !visited.is_empty() {
        let mut rows = rows(&visited);
        for row in &mut rows {
            row.outage = row.application.take().unwrap_or_default();
        }
        columns.push(("application".to_owned(), rows));
    }
    let mut text = format!("{:<14}", "rounds, outage");
    for (name, _) in &columns {
        let _ = write!(text, "{name:>21}");
    }
    for fault in rows(records).into_iter().map(|row| row.fault) {
        let _ = write!(text, "\n{fault:<14}");
        for (_, rows) in &columns {
            let _ = match rows.iter().find(|row| row.fault == fault) {
                Some(row) => write!(text, "{:>7}{:>14}", row.rounds, spread(&row.outage)),
                None => write!(text, "{:>7}{:>14}", 0, "-"),
            };
        }
    }
    text + "\n"
}

fn spread(of: &Spread) -> String {
    format!("{:.1} ({:.1})", of.median, of.worst)
}

#[cfg(test)]
mod tests {
    use super::super::tests::record;
    use super::*;
    use crate::campaign::kind::SHARES;
    use crate::release::Release;

    #[test]
    fn flaws_stand_by_kind_and_outages_by_fault_and_datastore() {
        let mut records = [
            record(&["moved"], 1.0, 0),
            record(&["moved"], 3.0, 2),
            record(&["voter-cut"], 20.0, 0),
        ];
        records[1].kind.from = Some(Release::Last);
        records[2].kind.datastore = Datastore::Etcd;
        records[2].verdict.application = Some(32.5);
        let text = text(&records);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines: Vec<_> = text.lines().map(words).collect();
        for line in [
            "k8s-dqlite, trixie, from 0.5.0 1 2 0 0 0 0 0 0 3.0 (3.0) 0.0 (0.0)",
            "rounds, outage etcd k8s-dqlite application",
            "voter-cut 1 20.0 (20.0) 0 - 1 32.5 (32.5)",
            "moved 0 - 2 2.0 (3.0) 0 -",
        ] {
            assert!(lines.contains(&line.to_owned()), "{line}\n{text}");
        }
        assert!(text.contains("never met on etcd: spare-cut,"), "{text}");
        assert!(text.contains("never met on k8s-dqlite: voter-cut,"));
        assert!(!text.contains("microk8s"), "{text}");
    }

    #[test]
    fn unmet_faults_of_a_witness_and_of_ubuntu_are_named_where_those_were_played() {
        let mut records = [record(&["witness-cut"], 1.0, 0)];
        let is_named = |records: &[Record]| {
            let unmet = list_unmet_faults(Datastore::K8sDqlite, records);
            ["last-node", "netplan", "witness-cut"].map(|name| unmet.contains(&name.to_owned()))
        };
        records[0].kind.witness = true;
        assert_eq!(is_named(&records), [true, false, false]);
        records[0].kind.server = true;
        assert_eq!(is_named(&records), [true, true, false]);
    }

    #[test]
    fn the_columns_of_all_kinds_are_aligned() {
        let records = SHARES.map(|(kind, _)| Record {
            kind,
            ..record(&["moved"], 1.0, 0)
        });
        let table = by_kind(&records);
        let mut widths: Vec<_> = table.lines().map(str::len).collect();
        widths.dedup();
        assert_eq!(widths.len(), 1, "{table}");
    }
}
