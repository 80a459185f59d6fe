//! The keeper that has the peer confirm a copy that is marked as [`Unconfirmed`].

use std::time::Duration;

use two_node_ha_command::describe_error;
use two_node_ha_conditions::COPY_UNCONFIRMED;
use two_node_ha_config::{Config, FencingMode};
use two_node_ha_copies::unconfirmed::{Marks, Unconfirmed};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::query::DEADLINE;
use two_node_ha_pacemaker::{PeerMembership, fence};
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::keepers::confirmation::{
    AGAIN, Answer, RemoveMarks, View, decide, find_obstacle,
};
use two_node_ha_planner::observation::{Drbd, Role};
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

#[derive(Debug, Default)]
pub struct Confirmation {
    /// Those from before the last question: its answer says nothing about a newer one.
    marks: Option<Marks>,
}

impl Keeper for Confirmation {
    type View = View;
    type Step = RemoveMarks;
    const NAME: Name = Name::Confirmation;
    const READS: &[Source] = &[Source::Marks];
    const PAUSE: Duration = AGAIN;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let unconfirmed = Unconfirmed::new(&cx.paths.run_of_volume());
        let is_marked = unconfirmed.is_marked();
        self.marks = Some(unconfirmed.list().map_err(Error::local)?);
        let is_equal = is_marked && cx.summarise_drbd(cx.config).equal;
        let cib = is_equal.then(|| fence::local_cib(cx.outside.runner, DEADLINE));
        let is_joined =
            cib.map_or(Ok(false), |cib| {
                let cib = cib.map_err(|error| describe_error(&error))?;
                Ok(cib.quorum == Some(true)
                    && cib.peer_state(cx.peer_name()) == PeerMembership::Online)
            });
        let mut view = View {
            is_marked,
            is_equal,
            is_joined,
            answer: None,
        };
        view.answer = find_obstacle(&view).is_none().then(|| ask_peer(cx));
        Ok(view)
    }

    fn take(&mut self, _: &RemoveMarks, _: &Context<'_>) -> Result<(), Error> {
        self.marks
            .take()
            .map_or(Ok(()), Marks::remove)
            .map_err(Error::local)
    }
}

fn ask_peer(cx: &Context<'_>) -> Answer {
    let is_storage = cx.config.volume.is_storage();
    // Unlike a report or a status, a side is read anew for each request.
    let request = if is_storage {
        Request::ConfirmStorage { version: VERSION }
    } else {
        Request::Side {
            version: VERSION,
            logs: false,
            storage: false,
        }
    };
    match cx
        .outside
        .peer
        .ask(&request, cx.config.peer.connect_timeout + DEADLINE)
    {
        Ok(Response::Side(side)) => Answer::Side(side.link, side.disk, side.summary),
        Ok(Response::Taken) if is_storage => Answer::Confirmed,
        Ok(Response::Refused { reason }) => Answer::Failed(reason),
        Ok(other) => Answer::Failed(format!("the peer answered with {other:?}")),
        Err(error) => Answer::Failed(error.to_string()),
    }
}

/// A copy that is not UpToDate has other conditions. So has a primary that may write without the peer.
pub fn check(paths: &Paths, config: &Config, drbd: &Drbd) -> Option<Condition> {
    let may_write_alone = config.witness.is_none() || !drbd.connected;
    let goes_on = config.fencing.mode == FencingMode::None
        || (drbd.role == Role::Primary && may_write_alone && drbd.suspended.is_none());
    if goes_on || !drbd.up_to_date || !Unconfirmed::new(&paths.run()).is_marked() {
        return None;
    }
    let peer = config.peer_node().map_or("the peer", |peer| &peer.name);
    let remedy = if drbd.connected {
        "that takes seconds; if it lasts, `journalctl -u two-node-ha-k8s -g confirmed` says why"
            .to_owned()
    } else {
        format!(
            "bring {peer} back. If that is impossible, make sure that it is off, then: `two-node-ha alone`"
        )
    };
    let condition = COPY_UNCONFIRMED.raise(format!(
        "its copy of the volume is not confirmed by {peer}: after a resync, a restart of Pacemaker or a new \
         connection to the witness, it does not go on alone without that"
    ));
    Some(condition.with_remedy(remedy))
}

#[cfg(test)]
mod tests;
