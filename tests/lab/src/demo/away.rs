//! How long the application was away, as its clients see it.

use crate::application::{self, ADDRESS, Clerk, Visitor};
use crate::client::Lab;
use crate::cluster::Node;
use crate::journal::epoch;
use crate::scenario::SETTLE;
use anyhow::{Context, Result, ensure};
use std::time::SystemTime;

/// The answers of a StatefulSet's pod around a power cut of its node.
pub struct Away {
    last_answer: SystemTime,
    first_answer: SystemTime,
    /// PostgreSQL's first row on the survivor, and the number of all its rows.
    rows: Option<(SystemTime, usize)>,
}

/// Puts pods and leaders on the voter, which is the worst case, and begins to ask. `None` without workloads.
pub fn prepare(lab: &Lab, voter: Node) -> Result<Option<(Visitor, Option<Clerk>)>> {
    if !lab.snap().workloads {
        return Ok(None);
    }
    application::arrange(lab, voter, voter)?;
    let visitor = Visitor::start(lab.status()?.supervisor);
    visitor.first_from(voter)?;
    Ok(Some((
        visitor,
        lab.snap().storage.then(|| Clerk::start(lab)).transpose()?,
    )))
}

impl Away {
    /// Waits until all pods are ready on the survivor.
    pub fn until_back(
        lab: &Lab,
        (visitor, clerk): (Visitor, Option<Clerk>),
        survivor: Node,
    ) -> Result<Self> {
        let away = Self {
            first_answer: visitor.first_from(survivor)?,
            last_answer: visitor
                .last_from(survivor.peer())
                .context("the pod never answered")?,
            rows: clerk
                .map(|clerk| {
                    anyhow::Ok((
                        clerk.wait_for_row(survivor, SystemTime::UNIX_EPOCH)?,
                        clerk.finish(lab)?,
                    ))
                })
                .transpose()?,
        };
        drop(visitor);
        let ready = application::ready_on(lab, survivor, SETTLE)?;
        ensure!(!ready.contains(&None), "not all pods are ready: {ready:?}");
        application::ran_once(lab)?;
        Ok(away)
    }

    /// Prints the three moments, and the headline.
    pub fn report(&self, cut: SystemTime, first_write: SystemTime) {
        println!(
            "\nThe container of the StatefulSet's pod db-0 at {ADDRESS}, in seconds after the power cut:"
        );
        for (at, what) in [
            (self.last_answer, "its last answer from the voter"),
            (first_write, "the first write to the API on the survivor"),
            (self.first_answer, "its first answer from the survivor"),
        ] {
            println!("{:7.1}  {what}", epoch(at) - epoch(cut));
        }
        let away = epoch(self.first_answer) - epoch(self.last_answer);
        println!("\nthe application was away for {away:.1} s");
        if let Some((first, rows)) = self.rows {
            println!(
                "PostgreSQL takes rows again {:.1} s after the cut, and has all {rows} that it has committed",
                epoch(first) - epoch(cut)
            );
        }
    }
}
