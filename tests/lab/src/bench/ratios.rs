//! The table that compares this package with the last release.

use std::collections::BTreeMap;
use std::fmt;

/// A column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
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
#[derive(Default)]
pub struct Ratios(BTreeMap<(Side, Figure), Vec<f64>>);

impl Ratios {
    pub fn add(&mut self, side: Side, figure: Figure, value: f64) {
        eprintln!("measured: {side:?} {figure:?} {value:.2}");
        let runs = self.0.entry((side, figure)).or_default();
        runs.push(value);
        runs.sort_by(f64::total_cmp);
    }

    /// The median and the worst.
    fn spread(&self, cell: (Side, Figure)) -> Option<(f64, f64)> {
        let runs = self.0.get(&cell)?;
        Some((*runs.get(runs.len() / 2)?, *runs.last()?))
    }

    fn ratio(&self, of: (Side, Figure), to: (Side, Figure)) -> String {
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
            let [released, this, larger] = [Side::Released, Side::This, Side::Larger].map(|side| {
                let found = self.spread((side, figure));
                found.map_or("-".into(), |(median, worst)| {
                    format!("{median:.2} ({worst:.2})")
                })
            });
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
