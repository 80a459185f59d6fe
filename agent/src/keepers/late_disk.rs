//! The keeper of a disk that is unlocked late in a boot.

use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_host::{crypttab, systemctl};
use two_node_ha_planner::keepers::late_disk::{Step, View, decide};
use two_node_ha_planner::keepers::lead::OwnCopy;

use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct LateDisk {
    /// `None` before the first look.
    is_late: Option<bool>,
    tries: u32,
}

impl Keeper for LateDisk {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Unlock;
    /// Longer than the keeper of the lead takes to see that Pacemaker tries again.
    const PAUSE: Duration = Duration::from_secs(20);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let volume = &cx.config.volume;
        let has_device = || cx.paths.at(volume.backing.device()).exists();
        let lead = cx.board.lead_view(volume.kind());
        let is_attached = lead.is_some_and(|lead| {
            lead.is_drbd_up && !matches!(lead.own.copy, OwnCopy::Failed | OwnCopy::Idle)
        });
        let was_late = || crypttab::has_entries(cx.paths) && !has_device();
        if !*self
            .is_late
            .insert(self.is_late.unwrap_or_else(was_late) && !is_attached)
        {
            return Ok(View::default());
        }
        Ok(View {
            is_late: true,
            is_locked: crypttab::find_lock(cx.paths, volume).is_some(),
            is_file: volume.backing.size().is_some(),
            has_device: has_device(),
            has_given_up: lead.is_some_and(|lead| {
                !lead.is_drbd_up && lead.cluster.is_some_and(|cluster| cluster.has_given_up)
            }),
            tries: self.tries,
        })
    }

    /// Either step is what a reboot would do, and needs no guard.
    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        self.tries += 1;
        let call = match step {
            Step::StartLoopDevice => systemctl::prepare(
                ["start", "--no-block", "resource-agents-deps.target"],
                TIMEOUT,
            ),
            Step::ForgetFailedStart => Call::new("crm_resource", TIMEOUT)
                .args([
                    "--cleanup",
                    "--resource",
                    &cx.config.pacemaker.drbd_resource,
                ])
                .args(["--node", cx.node_name()]),
        };
        succeed(cx.outside.runner, &call)
            .map(drop)
            .map_err(Error::local)
    }
}
