//! How the lab says that it leaves something out.

use crate::places::Places;
use anyhow::{Context, Result, ensure};
use std::process::Command;

/// Reports it through `tests/skip`. Fails where that does: under CI, unless `tests/skips.txt` allows the skip.
pub fn report(places: &Places, what: &str, why: &str) -> Result<()> {
    let script = places.repo.join("tests/skip");
    let status = Command::new(&script).args([what, why]).status();
    let status = status.with_context(|| format!("start {}", script.display()))?;
    ensure!(status.success(), "{what} may not be left out: {why}");
    Ok(())
}
