//! `two-node-ha move NODE`: a planned move of the voter, through Pacemaker.

use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::{Difference, Node};
use two_node_ha_health::picture_of;
use two_node_ha_host::live;
use two_node_ha_host::snap::membership::{self, Here};
use two_node_ha_host::wait::{self, Lasting};
use two_node_ha_planner::State;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::fitness::{SPARE_CANNOT_SERVE, VOTER_UNFIT};
use two_node_ha_planner::observation::{Asked, Drbd, Promotion, Role};
use two_node_ha_planner::plan::configuration;
use two_node_ha_planner::record::Trust;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;
use two_node_ha_site::workloads::followers;
use two_node_ha_site::workloads::followers::Followers;
use two_node_ha_site::{Site, changes};

use crate::pair;
use crate::until_both::until_both;

/// Arguments of `move`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The node that is to be the voter
    #[arg(value_name = "NODE")]
    target: String,
    /// Stop waiting after this long; the move continues
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

/// Lifetime of the move's constraint, so that it expires if this command is interrupted.
const LIFETIME: &str = "PT15M";
/// How long a command of Pacemaker's may take.
const COMMAND: Duration = Duration::from_secs(60);
/// Polling interval, used while the agent signals no status change.
const QUIET: Duration = Duration::from_secs(5);

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &site(&args.selection)?)
}

pub fn go(args: &Args, site: &Site) -> Result<(), Failure> {
    let (lock, within) = (
        pair::lock_and_ask_peer(site)?,
        Duration::from_secs(args.timeout),
    );
    let deadline = wait::deadline(within);
    to(site, &args.target, within)?;
    drop(lock);
    wait_for_snap(site, deadline);
    Ok(())
}

/// Moves the role to one of the two nodes, and waits until the pods with claims run there.
pub(super) fn to(site: &Site, target: &str, within: Duration) -> Result<(), Failure> {
    let deadline = wait::deadline(within);
    Ok(hand_over(site, target, deadline)?.wait_until_running(site, deadline)?)
}

/// Waits until the snap's commands work on this node again: k8sd may start only after the pods.
pub(super) fn wait_for_snap(site: &Site, deadline: Option<Instant>) {
    let Site {
        config,
        paths,
        runner,
        me: node,
        peer,
        ..
    } = site;
    let _waiting = waiting_for("k8sd, which starts after the pods");
    let here = Here {
        config,
        paths,
        runner,
        node,
        peer,
    };
    if let Err(why) = membership::of(config).wait_until_ready(here, wait::left(deadline)) {
        errln!(
            "warning: k8sd does not answer yet: {why}. See `journalctl -u {}`",
            config.k8s.unit("k8sd")
        );
    }
}

/// Moves the role, waits until the API answers there, and removes the constraint of the move. Returns the pods that are to follow.
pub(super) fn hand_over(
    site: &Site,
    target: &str,
    deadline: Option<Instant>,
) -> Result<Followers, Failure> {
    let followers = hand_over_with(site, target, deadline, Followers::check, &mut |_| Ok(()))?;
    crate::serving::until_serving(site, target)?;
    Ok(followers)
}

/// What a move tells its caller.
pub enum Progress {
    /// All checks have passed, and nothing has changed yet. An error prevents the move.
    Begins,
    /// The target is the voter. The storage may have yet to follow.
    Arrived,
}

/// As [`hand_over`], without the wait for the API. `check` says whether the pods with claims may go to the target.
pub fn hand_over_with(
    site: &Site,
    target: &str,
    deadline: Option<Instant>,
    check: fn(&Site, &Node) -> Result<Followers, followers::Error>,
    report: &mut dyn FnMut(Progress) -> Result<(), Failure>,
) -> Result<Followers, Failure> {
    let other = site.other(target)?;
    let now = there(site, target)?;
    if now.arrived {
        outln!("{target} is the voter already");
        return Ok(Followers::find_left_on(site, other));
    }
    if let Some(refused) = now.configured_apart.or(now.doubted) {
        return Err(refused.into());
    }
    let pair = picture_of(site);
    require_no_worse(&pair.conditions()).map_err(|why| format!("nothing was moved: {why}"))?;
    let has_storage = site.config.storage.is_some()
        && pair
            .may_move_storage(target)
            .map_err(|why| format!("nothing was moved: {why}"))?;
    match site.etcd_skew() {
        Ok(Some(skew)) if skew.shuts_out(target) => {
            return Err(format!("nothing was moved: {}. {}", skew.what, skew.remedy).into());
        }
        Ok(_) => {}
        // A move may be the cure for a voter whose snap is broken.
        Err(why) => errln!("warning: the nodes' versions of etcd are not compared: {why}"),
    }
    let followers = match has_storage {
        true => check(site, site.node(target)?),
        false => Ok(Followers::default()),
    };
    let followers = followers.map_err(|why| format!("nothing was moved: {why}"))?;
    let Site { config, runner, .. } = site;
    promotable(
        &live::drbd(runner, config),
        &live::promotion(runner, &config.volume.resource, target, &other.name)?,
        target,
    )?;
    let resource = &config.pacemaker.fs_resource;
    report(Progress::Begins)?;
    outln!("telling Pacemaker to move {resource} to {target}");
    crm(
        runner,
        &[
            "--move",
            "--resource",
            resource,
            "--node",
            target,
            "--lifetime",
            LIFETIME,
        ],
    )?;
    let waited = wait(site, target, deadline);
    // The constraint must not decide the next failover, whether the move has succeeded or not.
    let cleared = clear(site);
    waited?;
    report(Progress::Arrived)?;
    cleared?;
    outln!("{target} is the voter");
    if has_storage {
        until_both(site, wait::left(deadline), |pair| {
            pair.other(&other.name).serves_storage()
        })?;
        outln!("{target} has the storage mounted");
    }
    Ok(followers)
}

/// Refuses to give the role of a voter that serves to a node that could not.
fn require_no_worse(all: &[Condition]) -> Result<(), String> {
    match all.iter().find(|one| one.is(SPARE_CANNOT_SERVE)) {
        Some(flaw) if !all.iter().any(|one| one.is(VOTER_UNFIT)) => {
            Err(format!("{}; {}", flaw.describe(), flaw.advice()))
        }
        _ => Ok(()),
    }
}

/// Refuses a move that cannot succeed. This check runs before Pacemaker stops the current voter.
fn promotable(drbd: &Drbd, promotion: &Promotion, target: &str) -> Result<(), String> {
    if !drbd.connected {
        return Err(format!(
            "DRBD is not connected ({}), so {target} could take over old data only; nothing was \
             moved. Bring the other node up first; after a failure of the voter Pacemaker moves the \
             role by itself",
            drbd.summary
        ));
    }
    match promotion {
        Promotion::Allowed | Promotion::PeerForbidden(_) => Ok(()),
        Promotion::Forbidden(id) => Err(format!(
            "the constraint {id} keeps Pacemaker from promoting {target}, and nothing was moved. It is removed when \
             the resync is over: `two-node-ha status` on {target} then says settled; see two-node-ha-runbook(7), \
             \"A constraint keeps a node from being promoted\""
        )),
    }
}

/// Removes the constraint of a move.
pub(super) fn clear(site: &Site) -> Result<(), String> {
    let resource = &site.config.pacemaker.fs_resource;
    crm(&site.runner, &["--clear", "--resource", resource])
}

fn crm(runner: &dyn Runner, arguments: &[&str]) -> Result<(), String> {
    let call = Call::new("crm_resource", COMMAND).args(arguments);
    succeed(runner, &call).map(drop)
}

/// How far the move is, as this node's agent observes it.
struct There {
    arrived: bool,
    /// Whether DRBD is primary on the target.
    has_volume: bool,
    is_blocked: bool,
    words: String,
    /// The error to report if the nodes' configurations differ so much that the target would refuse the role.
    configured_apart: Option<String>,
    /// Why the target would refuse the role because of its copy of the volume.
    doubted: Option<String>,
}

fn doubted(trust: &Trust, target: &str) -> Option<String> {
    let doubt = trust.doubt.as_ref()?;
    let concerned = doubt.copy.as_ref().is_none_or(|copy| copy == target);
    concerned.then(|| {
        format!(
            "{target}'s copy of the volume may lack acknowledged writes, although DRBD considers it current, and \
             nothing was moved. `two-node-ha status` says why; see two-node-ha-runbook(7), \"The copies may differ\""
        )
    })
}

fn configured_apart(differences: &[Difference], peer: &str) -> Option<String> {
    let matter: Vec<_> = differences.iter().filter(|d| d.matters).collect();
    (!matter.is_empty()).then(|| {
        format!(
            "the two nodes run with different configurations, and nothing was moved: {}. Make \
             /etc/two-node-ha.toml the same on both; see two-node-ha-runbook(7), \
             \"The configurations differ\"",
            configuration::in_words(matter.into_iter(), peer)
        )
    })
}

fn there(site: &Site, target: &str) -> Result<There, Failure> {
    let (seen, decision, _) = site.agent().plan()?;
    let peer_is_voter =
        matches!(&seen.peer_report, Asked::Answer(report) if report.voter && report.node == target);
    let arrived = if seen.node == target {
        decision.state == State::PrimaryRunning
    } else {
        peer_is_voter && decision.state == State::SecondaryRunning && decision.settled
    };
    let role = if seen.node == target {
        seen.drbd.role
    } else {
        seen.drbd.peer_role
    };
    Ok(There {
        arrived,
        has_volume: role == Role::Primary,
        is_blocked: decision.state == State::Blocked,
        words: format!(
            "{}: {} ({})",
            seen.node,
            decision.state,
            decision.reasons.join("; ")
        ),
        configured_apart: configured_apart(&seen.differences, &seen.peer),
        doubted: doubted(&seen.trust, target),
    })
}

/// Waits until the role has arrived and this node has settled. Prints the agent's state only if that lasts.
pub(super) fn wait(site: &Site, target: &str, deadline: Option<Instant>) -> Result<(), Failure> {
    let changes = std::cell::LazyCell::new(|| changes(&site.paths));
    let pause = |left: Duration| {
        let _ = changes.recv_timeout(left.min(QUIET));
    };
    let (mut lasting, mut had_volume) = (Lasting::default(), false);
    let arrived = wait::until_woken(deadline, pause, || {
        let now = there(site, target)?;
        if now.has_volume && !std::mem::replace(&mut had_volume, true) {
            outln!("  {target} has the volume, and starts the datastore");
        }
        if lasting.is_due(&now.words, now.is_blocked, Instant::now()) {
            outln!("  {}", now.words);
        }
        Ok::<_, Failure>(now.arrived.then_some(()))
    })?;
    arrived.ok_or_else(|| {
        format!(
            "{target} is not the voter yet; look at `crm_mon -1rf` and at `two-node-ha status` \
             on both nodes\n{}",
            lasting.last()
        )
        .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_planner::observation::Role;

    fn drbd(connected: bool) -> Drbd {
        Drbd {
            role: Role::Primary,
            up_to_date: true,
            connected,
            equal: connected,
            peer_role: Role::Secondary,
            suspended: None,
            alone: false,
            seeking: true,
            summary: "Primary UpToDate, peer Connecting".into(),
        }
    }

    #[test]
    fn a_move_between_two_configurations_is_refused_where_the_difference_matters() {
        let mut difference = Difference {
            key: "volume.mount_point".into(),
            mine: "/mnt/a".into(),
            theirs: "/mnt/b".into(),
            matters: false,
        };
        assert_eq!(configured_apart(&[], "hatwo"), None);
        assert_eq!(
            configured_apart(std::slice::from_ref(&difference), "hatwo"),
            None
        );
        difference.matters = true;
        let error = configured_apart(&[difference], "hatwo").unwrap();
        assert!(error.contains("/mnt/b on hatwo"), "{error}");
    }

    #[test]
    fn a_move_to_an_unfit_node_is_refused_unless_the_voter_is_unfit_too() {
        let all = [
            SPARE_CANNOT_SERVE
                .raise("its kubelet does not run")
                .on("hatwo"),
            VOTER_UNFIT.raise("it is cordoned"),
        ];
        assert!(
            require_no_worse(&all[..1])
                .unwrap_err()
                .starts_with("hatwo: its kubelet")
        );
        assert_eq!(
            [require_no_worse(&all), require_no_worse(&[])],
            [Ok(()), Ok(())]
        );
    }

    #[test]
    fn a_move_onto_a_copy_that_may_lack_writes_is_refused_and_one_off_it_is_not() {
        let mut trust = Trust::default();
        assert_eq!(doubted(&trust, "hatwo"), None);
        trust.note_skipped_resync("hatwo", 7);
        assert!(doubted(&trust, "hatwo").is_some());
        assert_eq!(doubted(&trust, "haone"), None);
        trust.doubt.as_mut().unwrap().copy = None;
        assert!(doubted(&trust, "haone").is_some());
    }

    #[test]
    fn a_move_to_a_node_that_cannot_be_promoted_is_refused_with_the_reason() {
        assert_eq!(
            promotable(&drbd(true), &Promotion::Allowed, "hatwo"),
            Ok(())
        );
        let error = promotable(&drbd(false), &Promotion::Allowed, "hatwo").unwrap_err();
        assert!(error.contains("not connected (Primary UpToDate"), "{error}");
        let forbidden = Promotion::Forbidden("drbd-fence-by-handler-r0-x".into());
        let error = promotable(&drbd(true), &forbidden, "hatwo").unwrap_err();
        assert!(error.contains("drbd-fence-by-handler-r0-x"), "{error}");
    }
}
