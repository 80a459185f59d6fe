//! A running lab, with every write that scenarios have made in it.

use super::SETTLE;
use crate::client::Lab;
use crate::cluster::NODES;
use crate::demo::writer::{Ack, missing};
use crate::places::Places;
use crate::{agent, application, form, up};
use anyhow::{Result, bail};
use std::collections::BTreeMap;

/// How much of a scenario that repeats something is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// A few repetitions.
    Smoke,
    /// All of it.
    Whole,
}

impl Length {
    /// The one number or the other.
    #[must_use]
    pub const fn choose(self, smoke: u32, whole: u32) -> u32 {
        match self {
            Self::Smoke => smoke,
            Self::Whole => whole,
        }
    }
}

/// What scenarios work on.
pub struct Stage {
    /// The running lab.
    pub lab: Lab,
    /// Every write that was ever acknowledged: none may be missing at any later time.
    pub acks: Vec<Ack>,
    /// How much is to be repeated.
    pub length: Length,
    /// What could be left behind by a trouble, and was there before the first.
    pub usual: Option<[BTreeMap<String, usize>; 2]>,
    /// What the lab is made of.
    pub plan: up::Plan,
    /// Whether the resources are loaded into Pacemaker.
    pub(super) started: bool,
}

impl Stage {
    /// A lab that is up, with nothing in it yet.
    ///
    /// # Errors
    /// When it does not come up.
    pub fn raise(places: &Places, plan: &up::Plan, length: Length) -> Result<Self> {
        Ok(Self {
            started: false,
            ..Self::serving(up::bring(places, plan)?, plan, length)
        })
    }

    /// A lab whose cluster has been started.
    #[must_use]
    pub fn serving(lab: Lab, plan: &up::Plan, length: Length) -> Self {
        Self {
            lab,
            acks: Vec::new(),
            length,
            usual: None,
            plan: plan.clone(),
            started: true,
        }
    }

    /// Loads the resources into Pacemaker, unless that was done, and waits until both nodes are what
    /// they are to be.
    ///
    /// # Errors
    /// When they do not get there.
    pub fn settle(&mut self) -> Result<()> {
        if !self.started {
            form::first_start(&self.lab)?;
            self.started = true;
        }
        let voter = agent::voter(&self.lab, SETTLE)?;
        agent::spare(&self.lab, voter.peer(), SETTLE)?;
        application::settle(&self.lab)?;
        self.check_writes()
    }

    /// Every acknowledged write is there, on both nodes.
    ///
    /// # Errors
    /// When one is not.
    pub fn check_writes(&self) -> Result<()> {
        if self.acks.is_empty() {
            return Ok(());
        }
        let supervisor = self.lab.status()?.supervisor;
        for node in NODES {
            let lost = missing(supervisor, node, &self.acks)?;
            if !lost.is_empty() {
                bail!(
                    "{node} lost {} of {} acknowledged writes, {} the first",
                    lost.len(),
                    self.acks.len(),
                    lost[0]
                );
            }
        }
        eprintln!(
            "none of {} acknowledged writes is lost, on either node",
            self.acks.len()
        );
        Ok(())
    }
}
