//! The keeper that moves the voter to this node when the voter has said that it cannot serve.

use std::time::Duration;

use two_node_ha_command::{Call, Exit, Runner, describe_error};
use two_node_ha_config::{Config, MOVES_WHEN_UNFIT};
use two_node_ha_host::store::last_move::LastMove;
use two_node_ha_host::{certificates, lock};
use two_node_ha_kube::stakes;
use two_node_ha_kube::survey::Survey;
use two_node_ha_node::clock;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::fitness::Loss;
use two_node_ha_planner::keepers::relief::{Stakes, TakeOver, VALID, View, decide};
use two_node_ha_planner::printable::printable;

use super::health::Duty;
use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

/// The exit code of `crm_resource` for an attribute that is not set (`CRM_EX_NOSUCH`).
const NOT_SET: i32 = 105;
/// Longer than all waits of the command.
const MOVE: Duration = Duration::from_secs(1800);

#[derive(Debug, Default)]
pub struct Relief {
    /// Why the last attempt has not moved the voter.
    refusal: Option<String>,
    /// When the first of the voter's present requests was seen.
    asked_since: Option<Duration>,
}

fn is_applied(runner: &dyn Runner, config: &Config) -> Result<bool, Error> {
    let call = Call::new("crm_resource", query::DEADLINE).args([
        "--resource",
        &config.pacemaker.failover_resource,
        "--meta",
        "--get-parameter",
        MOVES_WHEN_UNFIT,
    ]);
    let output = runner
        .run(&call)
        .map_err(|error| Error::local(describe_error(&error)))?;
    match output.success() || output.exit == Exit::Code(NOT_SET) {
        true => Ok(output.stdout.trim_ascii() == b"true"),
        false => Err(Error::local(output.failure(&call))),
    }
}

/// Kubernetes need not answer where its word cannot keep the role on the voter.
fn read_stakes(loss: Loss, cx: &Context<'_>) -> Result<Stakes, Error> {
    let read = || {
        let api = (cx.board.view.kubernetes)
            .get_client(cx.config, cx.paths)
            .map_err(Error::local)?;
        let survey = Survey::read(&api).map_err(Error::local)?;
        Ok(stakes::weigh(&survey, cx.config, loss))
    };
    match (loss, &cx.config.storage) {
        (Loss::Everything, Some(_)) => Ok(read().unwrap_or_default()),
        (Loss::Nothing, _) | (_, Some(_)) => read(),
        (_, None) => Ok(Stakes::default()),
    }
}

impl Relief {
    fn look(&mut self, cx: &Context<'_>) -> Result<Option<View>, Error> {
        let (runner, health) = (cx.outside.runner, cx.board.health());
        let Some((request, _)) = health
            .request
            .clone()
            .filter(|(_, at)| cx.now < *at + VALID && health.duty != Some(Duty::Voter))
        else {
            self.asked_since = None;
            return Ok(None);
        };
        let (fitness, is_spare) = (health.read_fitness(), health.duty == Some(Duty::Spare));
        let reaches_others = health.reaches_others;
        drop(health);
        let is_current = is_spare
            && cx
                .config
                .per_volume()
                .all(|config| cx.summarise_drbd(&config).equal);
        let mut view = View {
            request,
            fitness,
            is_current,
            reaches_others,
            is_held: lock::is_held(&cx.paths.pair_lock()).unwrap_or(true),
            is_enabled: !cx.config.agent.move_after.is_zero(),
            pinned_by: None,
            certificates_left: certificates::all(cx.paths, cx.config)
                .first()
                .map(|first| Duration::from_secs(first.at.saturating_sub(clock::now()))),
            asked_for: cx
                .now
                .saturating_sub(*self.asked_since.get_or_insert(cx.now)),
            stakes: None,
            moves: LastMove::load(cx.paths).map(|last| last.view(clock::now())),
        };
        // Pacemaker and Kubernetes are asked only if nothing else is in the way.
        if view.find_hindrance().is_none() {
            view.is_enabled = is_applied(runner, cx.config)?;
            let manual = query::manual_constraints(runner)
                .map_err(|error| Error::local(describe_error(&error)))?;
            view.pinned_by = manual
                .into_iter()
                .find(|one| one.until.is_none())
                .map(|one| printable(&one.id).into());
            view.stakes = Some(read_stakes(view.request.loss, cx)?);
        }
        Ok(Some(view))
    }
}

impl Keeper for Relief {
    type View = Option<View>;
    type Step = TakeOver;
    const NAME: Name = Name::Relief;
    const PAUSE: Duration = Duration::from_secs(10);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<Option<View>, Error> {
        let view = self.look(cx);
        let mut health = cx.board.health();
        match &view {
            Ok(Some(view)) => {
                health.hindrance = view.find_hindrance().or_else(|| self.refusal.clone())
            }
            Ok(None) if health.request.take_if(|(_, at)| *at <= cx.now).is_some() => {
                (health.hindrance, self.refusal) = (None, None)
            }
            Ok(None) => {}
            Err(error) => health.hindrance = Some(error.to_string()),
        }
        view
    }

    /// The guards are the command's. Its path holds also after an upgrade has replaced the file.
    fn take(&mut self, step: &TakeOver, cx: &Context<'_>) -> Result<(), Error> {
        let call = Call::new("/proc/self/exe", MOVE)
            .args(["relieve"])
            .args(step.is_drain.then_some("--drain"))
            .args(step.is_unreachable.then_some("--cut-off"))
            .args(
                step.stakes
                    .stranded
                    .iter()
                    .map(|why| format!("--stranded={why}")),
            )
            .args(
                step.stakes
                    .evicted
                    .iter()
                    .map(|claim| format!("--evicted={claim}")),
            );
        cx.board.health().hindrance = None;
        let output = cx
            .outside
            .runner
            .run(&call)
            .map_err(|error| Error::local(describe_error(&error)))?;
        let said = String::from_utf8_lossy(&output.stderr);
        let why = said
            .lines()
            .rfind(|line| line.starts_with("error: "))
            .map(|line| printable(&line["error: ".len()..]).into());
        self.refusal = (!output.success()).then(|| why.unwrap_or_else(|| output.failure(&call)));
        self.refusal
            .as_ref()
            .map_or(Ok(()), |why| Err(Error::guard(why)))
    }
}
