//! The clients of a pair during a fault: one writes to the API, and one commits rows if the lab has the storage.

use super::witness_decides::start_writer;
use super::{SETTLE, Stage};
use crate::application::Clerk;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use anyhow::Result;
use std::time::SystemTime;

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

    /// Prints for how long each was not served, and fails if anything is lost.
    pub fn finish(self, stage: &mut Stage, what: &str) -> Result<()> {
        stage.acks.extend(self.writer.stop());
        if let Some(clerk) = self.clerk {
            eprintln!(
                "measured: {what}: no row for {:.1} s",
                clerk.find_longest_gap().as_secs_f64()
            );
            clerk.finish(&stage.lab)?;
        }
        stage.check_writes()
    }
}
