//! The table that compares this package with the last release.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A column.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    clap::ValueEnum,
    serde::Serialize,
    serde::Deserialize,
)]
pub enum Side {
    /// This package
    This,
    /// The last release
    Released,
    /// This package on a volume four times as large; only reboots
    Larger,
}

/// A row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Figure {
    Reboot,
    Move,
    Failed,
    Missed,
    Restarted,
    Cut,
    Mounted,
    Floor,
}

const ROWS: [(Figure, &str); 8] = [
    (Figure::Reboot, "reboot of the spare: s without a write"),
    (Figure::Move, "planned move: s without a write"),
    (Figure::Failed, "  requests that fail after the stop"),
    (Figure::Missed, "  watches that miss an event"),
    (Figure::Restarted, "  restarted services"),
    (Figure::Cut, "power cut: s to the first write"),
    (Figure::Mounted, "  mounted to first write"),
    (Figure::Floor, "  floor: etcd by hand, until it serves"),
];

/// All runs so far, sorted.
pub struct Ratios<F = Figure>(BTreeMap<(Side, F), Vec<f64>>);

impl<F> Default for Ratios<F> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<F: Copy + Ord + fmt::Debug> Ratios<F> {
    /// A line for each figure that has been measured.
    pub fn compare(&self, name: impl Fn(F) -> String) -> String {
        let line = |[name, released, this, ratio]: [&str; 4]| {
            format!("{name:<64}{released:>17}{this:>17}{ratio:>7}\n")
        };
        let mut text = line([
            "seconds without an answer: median (worst)",
            "last release",
            "this package",
            "ratio",
        ]);
        for figure in self.0.keys().map(|cell| cell.1).collect::<BTreeSet<_>>() {
            let [released, this] = [Side::Released, Side::This].map(|side| (side, figure));
            text += &line([
                &name(figure),
                &self.describe(released),
                &self.describe(this),
                &self.ratio(this, released),
            ]);
        }
        text
    }

    fn describe(&self, cell: (Side, F)) -> String {
        self.spread(cell).map_or("-".into(), |(median, worst)| {
            format!("{median:.2} ({worst:.2})")
        })
    }

    pub fn add(&mut self, side: Side, figure: F, value: f64) {
        eprintln!("measured: {side:?} {figure:?} {value:.2}");
        self.insert(side, figure, value);
    }

    pub fn insert(&mut self, side: Side, figure: F, value: f64) {
        let runs = self.0.entry((side, figure)).or_default();
        runs.push(value);
        runs.sort_by(f64::total_cmp);
    }

    /// The median and the worst.
    fn spread(&self, cell: (Side, F)) -> Option<(f64, f64)> {
        let runs = self.0.get(&cell)?;
        Some((*runs.get(runs.len() / 2)?, *runs.last()?))
    }

    pub fn ratio(&self, of: (Side, F), to: (Side, F)) -> String {
        match (self.spread(of), self.spread(to)) {
            (Some((of, _)), Some((to, _))) if to > 0.0 => format!("{:.2}", of / to),
            _ => "-".into(),
        }
    }
}

impl fmt::Display for Ratios {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |[name, released, this, ratio, larger]: [&str; 5]| {
            writeln!(
                f,
                "{name:<40}{released:>15}{this:>15}{ratio:>7}{larger:>15}"
            )
        };
        line([
            "median (worst)",
            "last release",
            "this package",
            "ratio",
            "4 x the volume",
        ])?;
        for (figure, name) in ROWS {
            let [released, this, larger] = [Side::Released, Side::This, Side::Larger]
                .map(|side| self.describe((side, figure)));
            let ratio = self.ratio((Side::This, figure), (Side::Released, figure));
            line([name, &released, &this, &ratio, &larger])?;
        }
        let [released, this] = [Side::Released, Side::This]
            .map(|side| self.ratio((side, Figure::Mounted), (side, Figure::Floor)));
        line(["  mounted to first write : floor", &released, &this, "", ""])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_medians_the_worst_runs_and_the_ratio() {
        let mut table = Ratios::default();
        for (released, this) in [(30.0, 2.0), (8.0, 1.0), (10.0, 9.0)] {
            table.add(Side::Released, Figure::Move, released);
            table.add(Side::This, Figure::Move, this);
        }
        let words = table
            .to_string()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(
            words.contains("write 10.00 (30.00) 2.00 (9.00) 0.20 -"),
            "{words}"
        );
    }
}
