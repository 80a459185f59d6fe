//! The keeper of a volume's lead: the record, the isolation of DRBD, and the ban on the peer's promotion (I16).

pub mod conditions;
pub mod guard;
pub mod holding;

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, describe_error, succeed};
use two_node_ha_config::Config;
use two_node_ha_copies::{generation_on, lead as record};
use two_node_ha_disk::{atomic, remove_file_if_there};
use two_node_ha_drbd::{Generation, Resource, isolation, query};
use two_node_ha_host::lock;
use two_node_ha_pacemaker::fence::run_on_constraints;
use two_node_ha_pacemaker::{self as pacemaker, ban, ban_against, lead_ban_id, parse_ban};
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::lead::{AGAIN, Cluster, Holding, OwnCopy, Step, View, decide};
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum as quorum;

use super::disk::is_diskless;
use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

const COMMAND: Duration = Duration::from_secs(60);
/// The pause between two tries to attach a disk with which Pacemaker could not start DRBD.
const ATTACH_AGAIN: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub struct Lead {
    /// The routing rules, and how many calls of local-io-error were before they were set. That handler adds them, too.
    isolated: Option<(bool, usize)>,
    /// Whether the CIB had no ban when it was last read, and DRBD has not connected since.
    is_without_ban: bool,
    was_connected: bool,
    /// Whether DRBD has dropped the disk, or failed to attach it, and has not had it since.
    has_failed: bool,
    peer: Option<Holding>,
    record_failed: Option<Duration>,
    attached: Option<Duration>,
}

impl Lead {
    /// The view without the answers of Pacemaker and of the peer.
    fn look(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let (paths, volume) = (cx.paths, &cx.config.volume);
        // Read first, so that a handler's newer record is not judged by an older state.
        let recorded = record::read(&paths.lead());
        let state = cx.read_drbd();
        let state = state.map_err(|error| Error::local(describe_error(&error)))?;
        let drbd = state.resource(&volume.resource);
        let own = holding::find(paths, cx.config, (recorded, drbd), self.has_failed);
        if drbd.is_some() && own.copy != OwnCopy::Idle {
            self.has_failed = own.copy == OwnCopy::Failed;
        }
        let is_connected = drbd.is_some_and(Resource::peer_connected);
        self.is_without_ban &= self.was_connected || !is_connected;
        self.was_connected = is_connected;
        let has_passed = |at: Option<Duration>, pause| at.is_none_or(|at| cx.now >= at + pause);
        let (io_errors, fencing) = (
            cx.board.io_errors.load(Ordering::SeqCst),
            &cx.config.fencing,
        );
        Ok(View {
            own,
            recorded,
            has_record_failed: !has_passed(self.record_failed, AGAIN),
            is_drbd_up: drbd.is_some(),
            is_promotable_alone: drbd
                .is_some_and(|drbd| drbd.is_uptodate() && !drbd.is_primary() && !is_connected),
            is_isolated: self
                .isolated
                .and_then(|(is, after)| (after == io_errors).then_some(is))
                .filter(|_| !paths.isolation_mark().exists()),
            is_unfenced: fencing.mode == two_node_ha_config::FencingMode::None
                && !fencing.promote_without_fencing,
            cluster: None,
            may_have_ban: !self.is_without_ban,
            peer: self.peer,
            may_attach: drbd.is_some_and(is_diskless)
                && paths.started_without_disk().exists()
                && has_passed(self.attached, ATTACH_AGAIN)
                && !lock::is_held(&paths.pair_lock()).unwrap_or(true)
                && generation_on(&paths.at(volume.backing.device())).is_some(),
        })
    }

    fn set_isolation(&mut self, cx: &Context<'_>, is: bool) -> Result<(), Error> {
        let peer = cx
            .config
            .peer_node()
            .ok_or_else(|| Error::local("there is no peer"))?;
        let peer = SocketAddr::new(peer.drbd_address, cx.config.drbd.port);
        let after = cx.board.io_errors.load(Ordering::SeqCst);
        let change = if is { isolation::begin } else { isolation::end };
        self.isolated = None;
        let _ = remove_file_if_there(&cx.paths.isolation_mark());
        change(cx.outside.runner, peer).map_err(Error::local)?;
        self.isolated = Some((is, after));
        Ok(())
    }

    /// Fails unless the node itself is still as it was when the step was decided.
    fn require_same(&mut self, step: Step, cx: &Context<'_>) -> Result<(), Error> {
        let (before, now) = (cx.board.lead_view(cx.config.volume.kind()), self.look(cx)?);
        let now = View {
            cluster: before.and_then(|before| before.cluster),
            ..now
        };
        match decide(&now) {
            Next::Take(due, _) if due == step => Ok(()),
            _ => Err(Error::guard("the disk or DRBD's state has changed")),
        }
    }
}

impl Keeper for Lead {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Lead;
    const READS: &[Source] = &[Source::OWN_DRBD];
    const PAUSE: Duration = AGAIN;
    /// DRBD's events come in bursts.
    const SETTLING: Duration = Duration::from_millis(100);
    const DECIDE: Decide<Self> = decide;

    fn prepare(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        let view = self.look(cx)?;
        if view.wants_isolation() {
            self.set_isolation(cx, true)?;
        }
        match view.own.find_urgent_record(view.recorded) {
            Some(lead) => record::write(&cx.paths.lead(), lead).map_err(Error::local),
            None => Ok(()),
        }
    }

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let mut view = self.look(cx)?;
        if view.own.copy == OwnCopy::Attached {
            let _ = remove_file_if_there(&cx.paths.started_without_disk());
        }
        if view.own.copy == OwnCopy::Empty
            || view.own.lead == Some(two_node_ha_drbd::lead::Lead::Even)
        {
            let _ = remove_file_if_there(&cx.paths.given_up());
        }
        if !view.needs_peer() {
            (self.peer, view.peer) = (None, None);
        }
        // The record and the isolation wait for no other program.
        let is_urgent = matches!(
            decide(&view),
            Next::Take(Step::Isolate | Step::Record(_), _)
        );
        if !is_urgent && view.needs_cluster() {
            let answer = ask_pacemaker(cx);
            view.cluster = answer.map(|(cluster, _)| cluster);
            self.is_without_ban = view.cluster.is_some_and(|cluster| !cluster.has_ban);
            if !view.is_drbd_up && answer.is_some_and(|(_, has_failed)| has_failed) {
                self.has_failed = true;
                view = View {
                    cluster: view.cluster,
                    ..self.look(cx)?
                };
            }
        }
        // At a boot the disk may be late. Pacemaker starts after it.
        let is_early =
            view.own.copy == OwnCopy::Failed && !self.has_failed && view.cluster.is_none();
        let is_due = matches!(
            decide(&view),
            Next::Take(Step::Isolate | Step::Record(_) | Step::Ban, _)
        );
        if view.needs_peer() && !is_early && !is_due {
            self.peer = ask_peer(cx).or(self.peer.filter(|_| view.has_peer_gone_on()));
            view.peer = self.peer;
        }
        cx.board
            .publish_lead_view(cx.config.volume.kind(), Some(view).filter(|_| !is_early));
        Ok(view)
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let (paths, config, runner) = (cx.paths, cx.config, cx.outside.runner);
        let (id, peer) = (
            lead_ban_id(&config.volume.resource, cx.node_name()),
            cx.peer_name(),
        );
        let change = |verb, xml: String| {
            run_on_constraints(runner, &[verb, "--xml-text", &xml])
                .map(drop)
                .map_err(Error::local)
        };
        // A handler has been quicker.
        if matches!(step, Step::Record(lead) if record::read(&paths.lead()) == Some(*lead)) {
            return Ok(());
        }
        if !matches!(step, Step::Isolate | Step::Ban) {
            self.require_same(*step, cx)?;
        }
        match step {
            Step::Record(lead) => record::write(&paths.lead(), *lead)
                .inspect_err(|_| self.record_failed = Some(cx.now))
                .map_err(Error::local),
            Step::Isolate => self.set_isolation(cx, true),
            Step::EndIsolation => self.set_isolation(cx, false),
            Step::Ban => {
                self.is_without_ban = false;
                change("--create", ban(&id, &config.pacemaker.drbd_clone, peer))
            }
            Step::Unban => change("--delete", ban_against(&id, peer)),
            Step::StartWithoutDisk => start_without_disk(cx),
            Step::Attach => {
                self.attached = Some(cx.now);
                drbdadm(runner, config, &["attach"])
            }
            Step::Outdate => drbdadm(runner, config, &["outdate"]),
        }
    }
}

/// Pacemaker's resource agent fails a start whose disk cannot be attached, and accepts a DRBD that is up already.
fn start_without_disk(cx: &Context<'_>) -> Result<(), Error> {
    let (mark, runner) = (cx.paths.started_without_disk(), cx.outside.runner);
    atomic::replace(&mark, b"").map_err(Error::io("writing", &mark))?;
    let calls: &[&[&str]] = match query::generation(runner) {
        Some(Generation::V9) => &[&["adjust", "--skip-disk"]],
        Some(Generation::V84) | None => &[&["new-resource"], &["new-minor"], &["connect"]],
    };
    calls
        .iter()
        .try_for_each(|words| drbdadm(runner, cx.config, words))?;
    let forget = Call::new("crm_resource", COMMAND)
        .args([
            "--cleanup",
            "--resource",
            &cx.config.pacemaker.drbd_resource,
        ])
        .args(["--node", cx.node_name()]);
    succeed(runner, &forget).map(drop).map_err(Error::local)
}

fn drbdadm(runner: &dyn Runner, config: &Config, words: &[&str]) -> Result<(), Error> {
    let call = Call::new("drbdadm", COMMAND)
        .args(words)
        .args([&config.volume.resource]);
    succeed(runner, &call).map(drop).map_err(Error::local)
}

/// Also returns whether a start of DRBD on this node has failed to attach the disk.
fn ask_pacemaker(cx: &Context<'_>) -> Option<(Cluster, bool)> {
    let (runner, here, resource) = (
        cx.outside.runner,
        cx.node_name(),
        &cx.config.pacemaker.drbd_resource,
    );
    let status = pacemaker::query::status(runner).ok()?;
    let constraints = run_on_constraints(runner, &["--query"]).ok()?;
    let id = lead_ban_id(&cx.config.volume.resource, here);
    let has_failed = status.failures.iter().any(|failure| {
        failure.node == here
            && failure.operation == format!("{resource}_start_0")
            && failure.exit_reason.contains("attach")
    });
    let is_running = |node: &str, promoted: bool| {
        let mut all = status.instances(resource);
        all.any(|one| one.node.as_deref() == Some(node) && (one.promoted || !promoted))
    };
    let cluster = Cluster {
        has_ban: parse_ban(&constraints, &id).ok()?.is_some(),
        is_peer_promoted: is_running(cx.peer_name(), true),
        has_given_up: !status.maintenance_mode
            && !is_running(here, false)
            && status.node(here).is_some_and(|node| {
                node.online && !node.standby && node.failed_too_often.contains(resource)
            }),
    };
    Some((cluster, has_failed))
}

fn ask_peer(cx: &Context<'_>) -> Option<Holding> {
    let storage = cx.config.volume.is_storage();
    match quorum::order(cx.outside.peer, cx.config, Order::AskHolding { storage }) {
        Ok(Response::Holding(holding)) => Some(holding),
        Ok(_) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests;
