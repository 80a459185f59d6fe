//! The keeper of k8sd's controllers.

use std::time::Duration;

use two_node_ha_host::lock;
use two_node_ha_host::snap::snapd::{Snapd, Work};
use two_node_ha_host::systemctl;
use two_node_ha_kube::{Api, lease};
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::controllers::{
    BETWEEN_RESTARTS, INTERVAL, Restart, View, decide,
};

use super::health::Duty;
use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Controllers {
    unit: String,
    last: Option<Look>,
    /// The lease's version at the last restart, and the time.
    restarted_at: Option<(String, Duration)>,
    snapd: Snapd,
}

#[derive(Debug)]
struct Look {
    version: String,
    /// The versions of the other leases. While they change, the API takes writes.
    others: Vec<String>,
    /// systemd's identifier of k8sd's run, once the lease rests.
    run: Option<String>,
    since: Duration,
}

impl Controllers {
    pub fn new(unit: String) -> Self {
        Self {
            unit,
            last: None,
            restarted_at: None,
            snapd: Snapd::default(),
        }
    }

    /// Returns for how long the lease has rested. Whatever else could explain that begins the count anew.
    fn look(&mut self, api: Option<&dyn Api>, cx: &Context<'_>) -> Duration {
        let last = self.last.take();
        let Some((version, others)) = api.and_then(|api| lease::read_k8sd_versions(api).ok()?)
        else {
            return Duration::ZERO;
        };
        let last = last.filter(|last| last.version == version && last.others != others);
        let run = last.as_ref().and_then(|_| self.read_run(cx));
        let since = last
            .filter(|last| run.is_some() && last.run == run)
            .map_or(cx.now, |last| last.since);
        self.restarted_at
            .take_if(|(seen, at)| *seen != version && cx.now >= *at + BETWEEN_RESTARTS);
        self.last = Some(Look {
            version,
            others,
            run,
            since,
        });
        cx.now.saturating_sub(since)
    }

    /// `None` also while k8sd waits at its gate.
    fn read_run(&self, cx: &Context<'_>) -> Option<String> {
        let properties = "ActiveState,InvocationID";
        let units = systemctl::show(cx.outside.runner, properties, [&*self.unit], TIMEOUT);
        let unit = units.ok()?.pop()?;
        unit.has("ActiveState", "active").then(|| unit.to_string())
    }

    fn observe_with(&mut self, api: Option<&dyn Api>, cx: &Context<'_>) -> View {
        let is_voter = cx.board.health().duty == Some(Duty::Voter);
        let view = View {
            silent_for: self.look(api, cx),
            is_voter,
            has_restarted: self.restarted_at.is_some(),
        };
        cx.board.health().lacks_controllers = matches!(decide(&view), Next::Blocked(..));
        view
    }
}

impl Keeper for Controllers {
    type View = View;
    type Step = Restart;
    const NAME: Name = Name::Controllers;
    const PAUSE: Duration = INTERVAL;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let answers = cx.board.health().does_api_answer() == Some(true);
        let api = answers.then(|| cx.board.view.kubernetes.watch(cx.config, cx.paths).ok());
        let api = api.flatten().map(|api| api.within(TIMEOUT));
        Ok(self.observe_with(api.as_ref().map(|api| api as &dyn Api), cx))
    }

    fn take(&mut self, _: &Restart, cx: &Context<'_>) -> Result<(), Error> {
        let has_role = cx.board.health().duty.is_some();
        if !has_role
            || lock::is_held(&cx.paths.pair_lock()).unwrap_or(true)
            || self.snapd.work(cx.paths, cx.config, true) != Work::None
        {
            return Err(Error::guard(
                "a command or snapd is at work, or the role changes",
            ));
        }
        let words = ["try-restart", "--no-block", &self.unit];
        systemctl::run(cx.outside.runner, words, TIMEOUT).map_err(Error::local)?;
        self.restarted_at = self.last.take().map(|last| (last.version, cx.now));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_kube::scripted::ScriptedApi;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::condition::expect_raised;
    use two_node_ha_planner::world;

    use super::*;
    use crate::act::tests::Nobody;
    use crate::keepers::tests::Place;

    /// The versions of k8sd's lease and of another one, and the state of k8sd's unit, by the second.
    type Course = fn(u64) -> (u64, u64, &'static str);

    const RUNS: &str = "ActiveState=active\nInvocationID=1\n";
    const ENDED: Course = |second| (0, second, RUNS);

    /// Plays 100 minutes, and returns the seconds of the restarts.
    fn play(duty: Duty, is_locked: bool, course: Course) -> (Vec<u64>, Place) {
        let root = tempfile::tempdir().unwrap();
        let place = Place::new(&world::config(), &Paths::rooted(root.path().into()));
        std::fs::create_dir_all(place.paths.run()).unwrap();
        let _lock = is_locked.then(|| lock::take(&place.paths, &place.paths.pair_lock()).unwrap());
        place.board.health().duty = Some(duty);
        let (mut keeper, mut restarts) = (Controllers::new("k8sd".into()), Vec::new());
        for second in (0..6000).step_by(20) {
            let (own, other, unit) = course(second);
            let lease = |name, version: u64| json!({"metadata": {"name": name, "resourceVersion": version.to_string()}});
            let api = ScriptedApi {
                leases: vec![
                    lease("oy6981cu.controller-coordinator", own),
                    lease("apiserver-a", other),
                ],
                ..ScriptedApi::default()
            };
            let runner = Scripted::new().answer("systemctl", 0, unit);
            let outside = place.outside(&runner, &Nobody);
            let cx = Context {
                now: Duration::from_secs(second),
                ..place.context(&outside)
            };
            if let Next::Take(step, _) = decide(&keeper.observe_with(Some(&api), &cx)) {
                restarts.extend(keeper.take(&step, &cx).ok().map(|()| second));
            }
        }
        (restarts, place)
    }

    #[test]
    fn the_spare_restarts_k8sd_first_and_each_node_only_once_for_one_silence_and_in_one_hour() {
        let (restarts, place) = play(Duty::Spare, false, ENDED);
        assert_eq!(restarts, [80]);
        expect_raised(
            "k8sd-controllers-ended",
            &place.board.health().find_conditions(),
        );
        assert_eq!(play(Duty::Voter, false, ENDED).0, [200]);
        assert_eq!(
            play(Duty::Spare, false, |second| (second / 300, second, RUNS)).0,
            [80, 3680]
        );
    }

    #[test]
    fn a_lease_that_is_renewed_or_cannot_be_and_a_k8sd_that_starts_are_left_alone() {
        let courses: [Course; 4] = [
            |second| (second, second, RUNS),
            |_| (0, 0, RUNS),
            |second| (0, second, "ActiveState=activating\n"),
            |second| {
                (
                    0,
                    second,
                    [RUNS, "ActiveState=active\nInvocationID=2\n"]
                        [usize::from(second / 60 % 2 == 0)],
                )
            },
        ];
        for course in courses {
            let (restarts, place) = play(Duty::Spare, false, course);
            assert!(restarts.is_empty() && place.board.health().find_conditions().is_empty());
        }
        assert!(play(Duty::Spare, true, ENDED).0.is_empty());
    }
}
