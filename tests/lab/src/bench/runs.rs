//! The runs of a benchmark that takes hours, kept in a file so that it can go on after an interruption.

use super::ratios::{Ratios, Side};
use anyhow::{Context, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::PathBuf;
use std::{fmt, fs, io};

/// Each run has a side, a fault, and its figures.
pub struct Runs<F> {
    file: PathBuf,
    all: Vec<(Side, F, Vec<f64>)>,
}

impl<F: Copy + Ord + fmt::Debug + Serialize + DeserializeOwned> Runs<F> {
    pub fn load(file: PathBuf) -> Result<Self> {
        let reading = || format!("read the earlier runs in {}", file.display());
        let all = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => serde_json::from_slice(&read.with_context(reading)?).with_context(reading)?,
        };
        Ok(Self { file, all })
    }

    pub fn add(&mut self, side: Side, fault: F, figures: &[f64]) -> Result<()> {
        eprintln!("measured: {side:?} {fault:?} {figures:.1?}");
        self.all.push((side, fault, figures.into()));
        let new = self.file.with_extension("new");
        fs::write(&new, serde_json::to_vec(&self.all)?)
            .and_then(|()| fs::rename(&new, &self.file))
            .with_context(|| format!("write {}", self.file.display()))
    }

    pub fn has(&self, side: Side) -> bool {
        self.all.iter().any(|run| run.0 == side)
    }

    pub fn count(&self, side: Side, fault: F) -> usize {
        self.all
            .iter()
            .filter(|run| (run.0, run.1) == (side, fault))
            .count()
    }

    /// A row for each figure of each fault.
    pub fn tabulate(&self) -> Ratios<(F, usize)> {
        let mut table = Ratios::default();
        for (side, fault, figures) in &self.all {
            for (row, figure) in figures.iter().enumerate() {
                table.insert(*side, (*fault, row), *figure);
            }
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runs_of_several_calls_give_one_table() {
        let dir = tempfile::tempdir().unwrap();
        let load = || Runs::<char>::load(dir.path().join("runs.json")).unwrap();
        load().add(Side::Released, 'a', &[8.0]).unwrap();
        assert!(load().has(Side::Released) && !load().has(Side::This));
        for seconds in [3.0, 1.0, 2.0] {
            load().add(Side::This, 'a', &[seconds]).unwrap();
        }
        assert_eq!(
            ['a', 'b'].map(|fault| load().count(Side::This, fault)),
            [3, 0]
        );
        let table = load().tabulate().compare(|row| row.0.into());
        let row: Vec<_> = table.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(row, ["a", "8.00", "(8.00)", "2.00", "(3.00)", "0.25"]);
    }
}
