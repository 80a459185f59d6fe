//! The clients of a pair during a fault: one writes to the API, and one commits rows if the lab has the storage.

use super::witness_decides::start_writer;
use super::{SETTLE, Stage};
use crate::application::Clerk;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::progress::seconds;
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub struct Clients {
    writer: Writer,
    clerk: Option<Clerk>,
}

impl Clients {
    /// Returns once both are served.
    pub fn start(stage: &Stage) -> Result<Self> {
        let clerk = stage.lab.snap().storage.then(|| Clerk::start(&stage.lab));
        Ok(Self {
            clerk: clerk.transpose()?,
            writer: start_writer(stage)?,
        })
    }

    /// Waits for a new write, and for a new row on this node.
    pub fn wait_for(&self, node: Node) -> Result<()> {
        let now = SystemTime::now();
        self.writer.wait_after(now, SETTLE)?;
        self.clerk
            .iter()
            .try_for_each(|clerk| clerk.wait_for_row(node, now).map(drop))
    }

    /// Fails if either has waited longer than this so far.
    pub fn expect_gaps_within(&self, limit: Duration) -> Result<()> {
        let rows = self.clerk.as_ref().map(Clerk::find_longest_gap);
        let gap = self.writer.find_longest_gap().max(rows.unwrap_or_default());
        ensure!(gap <= limit, "a client has waited for {}", seconds(gap));
        Ok(())
    }

    /// Prints the longest time so far for which each was not served.
    pub fn report(&self, what: &str) {
        let rows = self
            .clerk
            .as_ref()
            .map(|clerk| format!(", no row for {}", seconds(clerk.find_longest_gap())));
        eprintln!(
            "measured: {what}: no write for {}{}",
            seconds(self.writer.find_longest_gap()),
            rows.unwrap_or_default()
        );
    }

    /// Reports, and fails if anything is lost.
    pub fn finish(self, stage: &mut Stage, what: &str) -> Result<()> {
        self.stop(stage, what)?;
        stage.check_writes()
    }

    /// The same while a node is off: the writes are left to a later check, which asks both nodes.
    pub fn stop(self, stage: &mut Stage, what: &str) -> Result<()> {
        self.report(what);
        stage.acks.extend(self.writer.stop());
        if let Some(clerk) = self.clerk {
            clerk.finish(&stage.lab)?;
        }
        Ok(())
    }
}
