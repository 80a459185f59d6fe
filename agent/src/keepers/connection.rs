//! The keeper of a volume's connection, after its address was lost.

use std::time::Duration;

use two_node_ha_copies::postponed::Postponed;
use two_node_ha_disk::{atomic, remove_file_if_there};
use two_node_ha_host::live;
use two_node_ha_network as network;
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::connection::{Step, View, decide};
use two_node_ha_planner::observation::Role;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::{Error, drbd_reconnect};
use crate::observe::node::split_brain_reported;

/// How long after the address was last missing a StandAlone is put down to that.
const AFTERMATH: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Connection {
    /// Since when DRBD has been StandAlone, and whether that has followed a lost address.
    alone: Option<(Duration, bool)>,
    was_down: bool,
}

impl Keeper for Connection {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Connection;
    const READS: &[Source] = &[Source::OWN_DRBD];
    const PAUSE: Duration = Duration::from_secs(5);
    const SETTLING: Duration = Duration::from_secs(1);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let paths = cx.paths;
        let (answer, is_marked) = (cx.read_drbd(), paths.address_lost().exists());
        if let Some(error) = answer
            .as_ref()
            .err()
            .filter(|_| is_marked || self.alone.is_some())
        {
            return Err(Error::local(error));
        }
        let drbd = live::drbd_of(answer, cx.config);
        if !drbd.alone {
            *self = Self {
                alone: None,
                was_down: drbd.role == Role::Unknown,
            };
            return Ok(View {
                is_marked,
                ..View::default()
            });
        }
        let (all, own) = (
            network::list(cx.outside.network).map_err(Error::local)?,
            cx.config.this_node().map(|node| node.drbd_address),
        );
        let has_address = all
            .iter()
            .flat_map(|one| one.list_addresses().chain(one.list_held()))
            .any(|ip| Some(ip) == own);
        let was_missing = cx
            .board
            .find_last_change(Source::DrbdAddress)
            .is_some_and(|at| cx.now < at + AFTERMATH);
        // DRBD is StandAlone on its way up, too.
        let (since, follows_loss) = *self
            .alone
            .get_or_insert((cx.now, !has_address || was_missing && !self.was_down));
        Ok(View {
            alone_for: Some(cx.now.saturating_sub(since)),
            follows_loss,
            is_marked,
            has_address,
            has_other_reason: paths.resolution().exists()
                || match cx.config.volume.is_storage() {
                    true => paths.storage_split().exists(),
                    false => {
                        split_brain_reported(paths) || Postponed::new(&paths.run()).is_under_way()
                    }
                },
        })
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let mark = cx.paths.address_lost();
        match step {
            Step::Mark => return atomic::replace(&mark, b"").map_err(Error::io("writing", &mark)),
            Step::Connect
                if !matches!(decide(&self.observe(cx)?), Next::Take(Step::Connect, _)) =>
            {
                return Err(Error::guard("DRBD or its address has changed"));
            }
            Step::Connect => drbd_reconnect::drbdadm(cx.outside.runner, cx.config, "connect")?,
            Step::Unmark => {}
        }
        self.alone = None;
        remove_file_if_there(&mark).map_err(Error::io("removing", &mark))
    }
}
