//! The keeper of a spare's promotion scores.

use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_drbd::query;
use two_node_ha_pacemaker::query::{DEADLINE, status};
use two_node_ha_planner::keepers::score::{INTERVAL, View, WriteAttributes, decide};

use super::health::Duty;
use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

#[derive(Debug)]
pub struct Score;

impl Keeper for Score {
    type View = View;
    type Step = WriteAttributes;
    const NAME: Name = Name::Score;
    const PAUSE: Duration = INTERVAL;
    const DECIDE: Decide<Self> = decide;

    /// A Pacemaker or a DRBD that does not answer has conditions of its own.
    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let is_voter = cx.board.health().duty == Some(Duty::Voter);
        let cluster = (!is_voter)
            .then(|| status(cx.outside.runner).ok())
            .flatten();
        let own = (cluster.iter().filter(|cluster| !cluster.maintenance_mode))
            .filter_map(|cluster| cluster.node(cx.node_name()))
            .find(|own| own.online && !own.standby && !own.pending);
        let Some(own) = own else {
            return Ok(View::new());
        };
        let is_current = |name: &str| {
            query::now(cx.outside.runner).is_ok_and(|drbd| {
                drbd.resource(name)
                    .is_some_and(|copy| copy.is_uptodate() && copy.peer_uptodate())
            })
        };
        let lacking = cx.config.per_volume().filter(|config| {
            !own.promotable.contains(&config.pacemaker.drbd_resource)
                && is_current(&config.volume.resource)
        });
        Ok(lacking
            .map(|config| config.pacemaker.drbd_resource.clone())
            .collect())
    }

    /// It needs no guard: Pacemaker writes only what the resource agents have set.
    fn take(&mut self, _: &WriteAttributes, cx: &Context<'_>) -> Result<(), Error> {
        let call = Call::new("attrd_updater", DEADLINE).args(["--refresh"]);
        succeed(cx.outside.runner, &call)
            .map(drop)
            .map_err(Error::local)
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;

    use super::*;
    use crate::act::tests::Nobody;
    use crate::keepers::tests::{Place, describe_drbd, play};

    #[test]
    fn the_attributes_are_written_again_only_for_a_current_copy_without_a_score() {
        let (root, config) = (tempfile::tempdir().unwrap(), world::config());
        let place = Place::new(&config, &Paths::rooted(root.path().into()));
        let unscored = include_str!("../../../crates/pacemaker/tests/fixtures/healthy.3.0.0.xml")
            .replace("alpha", "haone")
            .replace("beta", "hatwo");
        let score = format!(
            r#"<node_attributes><node name="haone"><attribute name="master-{}" value="10000"/></node></node_attributes><node_history>"#,
            config.pacemaker.drbd_resource
        );
        let scored = unscored.replace("<node_history>", &score);
        for (cluster, disk, writes) in [
            (&unscored, "UpToDate", true),
            (&unscored, "Inconsistent", false),
            (&scored, "UpToDate", false),
        ] {
            let drbd = describe_drbd(&format!("Secondary {disk} Connected UpToDate"));
            let runner = Scripted::new()
                .file("/sys/module/drbd/version", "9.2.0")
                .answer("drbdsetup", 0, drbd)
                .answer("crm_mon", 0, cluster.as_str())
                .answer("attrd_updater --refresh", 0, "");
            play(&mut Score, &place.context(&place.outside(&runner, &Nobody)));
            let has_written = runner.calls().iter().any(|call| call.starts_with("attrd"));
            assert_eq!(has_written, writes, "{disk} {:?}", runner.calls());
        }
    }
}
