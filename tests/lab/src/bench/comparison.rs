//! The table that compares the datastores.

use super::latency::Latencies;
use super::phases::Row;
use crate::snap::Datastore;
use std::fmt;

/// One power cut.
pub struct Column {
    pub datastore: Datastore,
    /// MB that were filled in.
    pub filled: u32,
    /// MB that the datastore reports.
    pub size: f64,
    pub rows: Vec<Row>,
}

/// All that has been measured so far.
#[derive(Default)]
pub struct Comparison {
    pub cuts: Vec<Column>,
    pub idle: Vec<(Datastore, Latencies)>,
}

impl Comparison {
    fn write_cuts(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cuts = || self.cuts.iter();
        let Some(first) = cuts().next() else {
            return Ok(());
        };
        line(f, "", cuts().map(|c| c.datastore.to_string()))?;
        line(f, "filled with", cuts().map(|c| format!("{} MB", c.filled)))?;
        line(
            f,
            "size of the database",
            cuts().map(|c| format!("{:.1} MB", c.size)),
        )?;
        for (index, (name, _)) in first.rows.iter().enumerate() {
            line(f, name, cuts().map(|c| cell(c.rows[index].1, 2, " s")))?;
        }
        writeln!(f)
    }

    fn write_idle(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((_, first)) = self.idle.first() else {
            return Ok(());
        };
        line(
            f,
            "a write on an idle cluster",
            ["etcd", "k8s-dqlite", "ratio"],
        )?;
        for (index, (name, _)) in first.iter().enumerate() {
            let [etcd, dqlite] = [Datastore::Etcd, Datastore::K8sDqlite].map(|wanted| {
                let found = self.idle.iter().find(|(of, _)| *of == wanted);
                found.map(|(_, latencies)| latencies[index].1)
            });
            let ratio = etcd.zip(dqlite).map(|(etcd, dqlite)| etcd / dqlite);
            line(
                f,
                name,
                [
                    cell(etcd, 1, " ms"),
                    cell(dqlite, 1, " ms"),
                    cell(ratio, 2, " : 1"),
                ],
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_cuts(f)?;
        self.write_idle(f)
    }
}

fn line(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    cells: impl IntoIterator<Item = impl fmt::Display>,
) -> fmt::Result {
    write!(f, "{name:<36}")?;
    for cell in cells {
        write!(f, "{cell:>12}")?;
    }
    writeln!(f)
}

fn cell(value: Option<f64>, digits: usize, unit: &str) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.digits$}{unit}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_shows_what_is_measured_so_far() {
        let mut table = Comparison::default();
        assert_eq!(table.to_string(), "");
        let mut add = |datastore, seconds, ms| {
            table.cuts.push(Column {
                datastore,
                filled: 1,
                size: 1.5,
                rows: vec![("mount", seconds)],
            });
            table.idle.push((datastore, [("median", ms); 4]));
            let text = table.to_string();
            text.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        let one = add(Datastore::K8sDqlite, None, 20.0);
        assert!(one.ends_with("median - 20.0 ms -"), "{one}");
        let both = add(Datastore::Etcd, Some(2.0), 5.0);
        assert!(both.starts_with("k8s-dqlite etcd filled"), "{both}");
        assert!(both.contains("1.5 MB mount - 2.00 s"), "{both}");
        assert!(both.ends_with("median 5.0 ms 20.0 ms 0.25 : 1"), "{both}");
    }
}
