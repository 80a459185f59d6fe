//! The table of takeover measurements.

use super::Case;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The measurements of a takeover, in display order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// Seconds from the cut to the mounted volume.
    Mounted,
    /// `Mounted` minus token, consensus and fence agent.
    MountedOfOurs,
    /// Seconds from the last write before to the first after.
    Outage,
    /// Seconds from the mount to the first write that was accepted.
    Write,
    /// Seconds from the start of k8s-dqlite's unit until it has loaded the database.
    Loading,
    /// Seconds from then until k8s-dqlite listens. Its search for the leader asks the dead member too.
    Looking,
    /// `Write` minus `Loading` and `Looking`.
    WriteOfOurs,
    /// Seconds of that time which systemd spent reloading its units. Pacemaker requests a reload before it starts a
    /// systemd unit.
    Reloading,
    /// Seconds of `Outage` that the failover unit took, to stop there and to start here, less the same.
    OutageOfOurs,
    /// Bytes written on DRBD's device from the mount to the start of k8s-dqlite's unit.
    OnVolume,
    /// The same on the node's whole disk.
    OnDisk,
    /// The agent's peak memory, in bytes.
    Memory,
    /// Seconds that the old voter took to become the spare, once it began.
    Rejoin,
    /// The size of the bundle for that spare, in bytes.
    Bundle,
}

enum Unit {
    Seconds,
    Bytes,
}

impl Measure {
    const fn name(self) -> &'static str {
        match self {
            Self::Mounted => "power cut to mounted",
            Self::MountedOfOurs => "  less token, consensus, fence agent",
            Self::Outage => "last write before to first write after",
            Self::Write => "mounted to first write",
            Self::Loading => "  datastore: started to loaded",
            Self::Looking => "  datastore: loaded to listening",
            Self::WriteOfOurs => "  mounted to first write less both",
            Self::Reloading => "    of it: systemd's reload for Pacemaker",
            Self::OutageOfOurs => "  failover unit, both nodes, less both",
            Self::OnVolume => "written on the volume by the takeover",
            Self::OnDisk => "written on the whole disk meanwhile",
            Self::Memory => "memory of the agent, at most so far",
            Self::Rejoin => "rejoin of the old voter",
            Self::Bundle => "bundle that the spare is made from",
        }
    }

    const fn unit(self) -> Unit {
        match self {
            Self::Mounted
            | Self::MountedOfOurs
            | Self::Write
            | Self::Loading
            | Self::Looking
            | Self::WriteOfOurs
            | Self::Reloading
            | Self::Outage
            | Self::OutageOfOurs
            | Self::Rejoin => Unit::Seconds,
            Self::OnVolume | Self::OnDisk | Self::Memory | Self::Bundle => Unit::Bytes,
        }
    }
}

/// All measurements for one database size.
#[derive(Debug, Default)]
pub struct Table(BTreeMap<(Case, Measure), f64>);

impl Table {
    /// Adds one takeover's measurements.
    pub fn add(&mut self, case: Case, measured: &[(Measure, f64)]) {
        let rows = measured.iter();
        self.0
            .extend(rows.map(|(measure, value)| ((case, *measure), *value)));
    }

    /// One line for each measure, below a title for each case.
    #[must_use]
    pub fn lines(&self, mb: u32) -> String {
        let mut text = String::new();
        let mut last = None;
        for ((case, measure), value) in &self.0 {
            if last != Some(*case) {
                last = Some(*case);
                let _ = writeln!(text, "\n{}, {mb} MB", case.name());
            }
            let value = show(*measure, *value);
            let _ = writeln!(text, "{:<42} {value:>12}", measure.name());
        }
        text
    }
}

/// One takeover's measurements in one line.
#[must_use]
pub fn words(measured: &[(Measure, f64)]) -> String {
    let word = |(measure, value): &(Measure, f64)| {
        let name = measure.name().trim_start();
        format!("{name} {}", show(*measure, *value))
    };
    let words: Vec<String> = measured.iter().map(word).collect();
    words.join("; ")
}

fn show(measure: Measure, value: f64) -> String {
    match measure.unit() {
        Unit::Seconds => format!("{value:.2} s"),
        Unit::Bytes if value < 1024.0 * 1024.0 => format!("{:.1} KiB", value / 1024.0),
        Unit::Bytes => format!("{:.1} MiB", value / 1024.0 / 1024.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_case_has_a_title_with_its_measures_below() {
        let mut table = Table::default();
        table.add(
            Case::Cut,
            &[(Measure::Bundle, 2048.0), (Measure::Write, 2.0)],
        );
        table.add(Case::Move, &[(Measure::Outage, 5.0)]);
        let text = table.lines(100);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines: Vec<_> = text.lines().map(words).collect();
        let wanted = [
            "",
            "planned move, 100 MB",
            "last write before to first write after 5.00 s",
            "",
            "power cut, 100 MB",
            "mounted to first write 2.00 s",
            "bundle that the spare is made from 2.0 KiB",
        ];
        assert_eq!(lines, wanted);
    }
}
