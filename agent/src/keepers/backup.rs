//! The keeper of what a backup has frozen and cloned.

use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_host::claims_clone::ClaimsClone;
use two_node_ha_host::{freezer, lock, mounts};
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::backup::{Step, View, WATCHING, decide};
use two_node_ha_planner::observation::Mount;

use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

#[derive(Debug, Default)]
pub struct Backup {
    /// A note of the freeze, and when it was first seen.
    frozen: Option<(PathBuf, Duration)>,
}

impl Keeper for Backup {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Backup;
    const PAUSE: Duration = WATCHING;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let mut notes =
            freezer::list_notes(cx.paths).map_err(|why| Error::local(why.to_string()))?;
        self.frozen = self
            .frozen
            .take()
            .filter(|(seen, _)| notes.contains(seen))
            .or_else(|| Some((notes.pop()?, cx.now)));
        let mut view = View {
            is_running: [cx.paths.backup_lock(), cx.paths.snapshot_lock()]
                .iter()
                .any(|one| lock::is_held(one).unwrap_or(false)),
            frozen_for: self
                .frozen
                .as_ref()
                .map(|(_, since)| cx.now.saturating_sub(*since)),
            freeze_timeout: cx.config.backup.freeze_timeout,
            ..View::default()
        };
        // A look at the storage may hang, and a thaw must not wait for that.
        if view.frozen_for.is_none()
            && mounts::of_volume(cx.paths, cx.config).is_ok_and(|mount| mount == Mount::ReadWrite)
            && !lock::is_held(&cx.paths.storage_leaving()).unwrap_or(false)
        {
            let point = cx.paths.mount_point(cx.config);
            let clone = ClaimsClone(&point);
            (view.has_clone, view.has_discarded) =
                (clone.path().exists(), clone.discarded().exists());
            view.is_short_of_room =
                view.has_clone && clone.measure_room().is_ok_and(|room| room == 0);
        }
        Ok(view)
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        if !matches!(decide(&self.observe(cx)?), Next::Take(still, _) if still == *step) {
            return Ok(());
        }
        let point = cx.paths.mount_point(cx.config);
        match step {
            Step::Thaw => freezer::thaw(cx.paths),
            Step::Discard => ClaimsClone(&point).discard(),
            Step::Sweep => ClaimsClone(&point).sweep(cx.outside.runner),
        }
        .map_err(|why| Error::local(why.to_string()))
    }
}
