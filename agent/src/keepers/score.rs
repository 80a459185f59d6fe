//! The keeper of a spare's promotion scores.

use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_pacemaker::query::{DEADLINE, status};
use two_node_ha_planner::keepers::score::{INTERVAL, View, WriteAttributes, decide};
use two_node_ha_quorum::find_ring_age;

use super::health::Duty;
use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

/// A score is lost within seconds of a change of the members, or of a node's return to Pacemaker. The CIB is read for so long
/// after the last sign of one.
const WATCHED: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub struct Score {
    /// When Pacemaker was last seen to lack this node or a score. A new agent has missed what went before.
    unsettled: Option<Duration>,
}

impl Score {
    fn may_be_lost(&mut self, cx: &Context<'_>) -> bool {
        let sources = [Source::OWN_DRBD, Source::ClusterUnits];
        let changes = sources.map(|source| cx.board.find_last_change(source));
        let mut signs = changes.into_iter().flatten();
        let ring = (cx.config.this_node()).and_then(|node| find_ring_age(cx.paths, node.id));
        cx.now < *self.unsettled.get_or_insert(cx.now) + WATCHED
            || signs.any(|at| cx.now < at + WATCHED)
            || ring.is_some_and(|age| age < WATCHED)
    }
}

impl Keeper for Score {
    type View = View;
    type Step = WriteAttributes;
    const NAME: Name = Name::Score;
    const PAUSE: Duration = INTERVAL;
    const DECIDE: Decide<Self> = decide;

    /// A Pacemaker or a DRBD that does not answer has conditions of its own.
    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let is_voter = cx.board.health().duty == Some(Duty::Voter);
        if is_voter || !self.may_be_lost(cx) {
            return Ok(View::new());
        }
        let cluster = status(cx.outside.runner).ok();
        let own = (cluster.iter().filter(|cluster| !cluster.maintenance_mode))
            .filter_map(|cluster| cluster.node(cx.node_name()))
            .find(|own| own.online && !own.standby && !own.pending);
        let Some(own) = own else {
            self.unsettled = Some(cx.now);
            return Ok(View::new());
        };
        let is_current = |name: &str| {
            cx.read_drbd().is_ok_and(|drbd| {
                drbd.resource(name)
                    .is_some_and(|copy| copy.is_uptodate() && copy.peer_uptodate())
            })
        };
        let lacking = cx.config.per_volume().filter(|config| {
            !own.promotable.contains(&config.pacemaker.drbd_resource)
                && is_current(&config.volume.resource)
        });
        let lacking = View::from_iter(lacking.map(|config| config.pacemaker.drbd_resource.clone()));
        if !lacking.is_empty() {
            self.unsettled = Some(cx.now);
        }
        Ok(lacking)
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
            play(
                &mut Score::default(),
                &place.context(&place.outside(&runner, &Nobody)),
            );
            let has_written = runner.calls().iter().any(|call| call.starts_with("attrd"));
            assert_eq!(has_written, writes, "{disk} {:?}", runner.calls());
        }
    }

    #[test]
    fn the_cib_is_read_only_for_a_while_after_a_sign_of_trouble() {
        let (root, config) = (tempfile::tempdir().unwrap(), world::config());
        let place = Place::new(&config, &Paths::rooted(root.path().into()));
        let reads_at = |now, unsettled| {
            let runner = Scripted::new().answer("crm_mon", 102, "");
            let outside = place.outside(&runner, &Nobody);
            let mut cx = place.context(&outside);
            cx.now = now;
            Score { unsettled }.observe(&cx).unwrap();
            !runner.calls().is_empty()
        };
        let (now, at_boot) = (crate::keepers::read_clock() + WATCHED, Some(Duration::ZERO));
        assert!(reads_at(now, None) && !reads_at(now, at_boot));
        place.board.note_change(Source::ClusterUnits);
        assert!(reads_at(now, at_boot) && !reads_at(now * 2, at_boot));
        let rings = root.path().join("var/lib/corosync");
        std::fs::create_dir_all(&rings).unwrap();
        std::fs::write(rings.join("ringid_1"), "").unwrap();
        assert!(reads_at(now * 2, at_boot));
    }
}
