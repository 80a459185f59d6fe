//! Executes the steps of `two-node-ha alone`.

use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Runner, describe_error, succeed};
use two_node_ha_config::{Config, Volume};
use two_node_ha_health::copy::{Freshness, attached, worth};
use two_node_ha_host::wait;
use two_node_ha_pacemaker::{FencingConstraint, fence, query};
use two_node_ha_site::waiting::waiting_for;

const COMMAND: Duration = Duration::from_secs(60);
/// Timeout for Pacemaker to schedule DRBD's start and attach the disk on a busy node.
const START: Duration = Duration::from_secs(180);
/// Retry interval for a command that another program blocks briefly.
const BETWEEN: Duration = Duration::from_millis(500);

/// Tells Pacemaker that the other node is off.
pub fn confirm(runner: &dyn Runner, peer: &str) -> Result<(), String> {
    let call = Call::new("stonith_admin", COMMAND).args(["--confirm", peer]);
    succeed(runner, &call).map(drop)
}

/// Clears the voter's failed starts in Pacemaker, which may have stopped retrying for a while.
pub fn forget_failures(runner: &dyn Runner, config: &Config) -> Result<(), String> {
    let role = &config.pacemaker.failover_resource;
    let call = Call::new("crm_resource", COMMAND).args(["--cleanup", "--resource", role]);
    succeed(runner, &call).map(drop)
}

/// Makes Pacemaker probe DRBD now instead of at its next monitor, which runs twice a minute. Do not call this while the
/// volume is in use: Pacemaker briefly forgets the state of the resource.
pub fn look_again(runner: &dyn Runner, config: &Config) -> Result<(), String> {
    let drbd = &config.pacemaker.drbd_resource;
    let call = Call::new("crm_resource", COMMAND).args(["--refresh", "--resource", drbd]);
    succeed(runner, &call).map(drop)
}

/// Waits until Pacemaker has started DRBD, which needs quorum, and until DRBD has attached its disk.
pub fn drbd_is_up(
    runner: &dyn Runner,
    config: &Config,
    deadline: Option<Instant>,
) -> Result<(), String> {
    let name = &config.volume.resource;
    let deadline = wait::deadline(START.min(wait::left(deadline)));
    let _waiting = waiting_for(format!("Pacemaker to start {name}"));
    let mut is_up = false;
    wait::until(deadline, BETWEEN, || {
        let copy = attached(runner, name)?.as_ref().map(worth);
        is_up = copy.is_some();
        Ok::<_, String>(copy.filter(|worth| *worth != Freshness::None))
    })?;
    // If the volume is still diskless, the following steps refuse it and report why.
    match is_up {
        true => Ok(()),
        false => Err(format!(
            "Pacemaker has not started DRBD's resource {name} in time. See `crm_mon -1rf`, and run this command \
             again to resume"
        )),
    }
}

/// Makes DRBD treat this node's copy as the newest, and leaves the final promotion to Pacemaker.
///
/// This first places the constraint that the fence-peer handler would place after losing the peer. With that
/// constraint, the handler lets DRBD promote a copy that is only `Consistent`. The promotion starts one new data
/// generation and remembers the previous one, which both copies share, so the peer is resynchronised when it returns.
/// The new generation and DRBD's "peer is outdated" flag survive the demotion and a power cut.
///
/// Using only `primary --force` would not work: on 8.4.11 it starts two generations and forgets the shared one, so DRBD
/// would consider the copies unrelated.
///
/// `meanwhile` runs while DRBD is primary.
pub fn take_copy(
    runner: &dyn Runner,
    config: &Config,
    here: &str,
    (worth, given_up): (Option<Freshness>, bool),
    meanwhile: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    let resource = &config.volume.resource;
    go_on_with(runner, &config.volume, here, given_up)?;
    // DRBD promotes an outdated copy only with `--force`.
    let force = (worth == Some(Freshness::Older)).then_some("--force");
    let words = ["primary"]
        .into_iter()
        .chain(force)
        .chain([resource.as_str()]);
    // The kernel runs the fence-peer handler meanwhile, which may take until its deadline.
    let asks = COMMAND + config.hooks.fence_peer_deadline;
    patiently(runner, &Call::new("drbdadm", asks).args(words))?;
    let done = meanwhile();
    let demote = Call::new("drbdadm", COMMAND).args(["secondary", resource]);
    done.and(patiently(runner, &demote))
}

/// Places the constraint that lets this node alone be promoted. It is removed once both copies are the same.
fn go_on_with(
    runner: &dyn Runner,
    volume: &Volume,
    here: &str,
    given_up: bool,
) -> Result<(), String> {
    let resource = &volume.resource;
    let cib = fence::local_cib(runner, COMMAND).map_err(|error| describe_error(&error))?;
    let clone = cib
        .clone_of(resource)
        .ok_or_else(|| format!("Pacemaker has no resource for {resource}: `two-node-ha apply`"))?;
    if cib.fencing(resource).any(|one| one.allows_only(here)) {
        return Ok(());
    }
    remove_foreign(runner, volume, cib.fencing(resource), here, given_up)?;
    let ours = FencingConstraint::new(resource, clone, here).marked();
    fence::place(runner, &ours, cib.promoted_role(), COMMAND)
        .map_err(|error| describe_error(&error))
}

/// Lets Pacemaker promote a copy that DRBD calls UpToDate. Nobody has told DRBD if the peer went on without its link.
pub fn allow_promotion(
    runner: &dyn Runner,
    volume: &Volume,
    here: &str,
    given_up: bool,
) -> Result<(), String> {
    let resource = &volume.resource;
    let constraints =
        query::fencing_constraints(runner, resource).map_err(|error| describe_error(&error))?;
    remove_foreign(runner, volume, constraints.iter(), here, given_up)
}

/// Removes the constraint that the peer's handler has placed when the peer continued alone.
fn remove_foreign<'a>(
    runner: &dyn Runner,
    volume: &Volume,
    all: impl Iterator<Item = &'a FencingConstraint>,
    here: &str,
    given_up: bool,
) -> Result<(), String> {
    for constraint in all.filter(|one| !one.allows_only(here)) {
        if !given_up {
            return Err(format!(
                "the constraint {} says that the other node has continued without this one, so its copy is newer. \
                 Switch it on. Only if it is permanently lost: `{} --give-up` with its name",
                constraint.id,
                volume.kind().command("alone")
            ));
        }
        fence::remove(runner, constraint, COMMAND).map_err(|error| describe_error(&error))?;
    }
    Ok(())
}

/// Waits until Pacemaker has promoted DRBD, and returns `false` if it stops DRBD instead, after promotions that were refused.
pub fn wait_for_promotion(
    runner: &dyn Runner,
    resource: &str,
    deadline: Option<Instant>,
) -> Result<bool, String> {
    let _waiting = waiting_for(format!("Pacemaker to promote {resource}"));
    let promoted = wait::until(deadline, BETWEEN, || {
        let current = attached(runner, resource)?.filter(|one| one.is_uptodate());
        Ok::<_, String>(current.map_or(Some(false), |one| one.is_primary().then_some(true)))
    })?;
    promoted.ok_or_else(|| "Pacemaker has not promoted DRBD in time: see `crm_mon -1rf`".into())
}

/// Retries a failing command: Pacemaker's monitor may briefly hold DRBD's lock, or udev may have the device open.
fn patiently(runner: &dyn Runner, call: &Call) -> Result<(), String> {
    let _waiting = waiting_for(format!("`{call}` to succeed"));
    let mut why = String::new();
    let done = wait::until(wait::deadline(COMMAND), BETWEEN, || {
        let done = succeed(runner, call).map_err(|failed| why = failed);
        Ok::<_, String>(done.ok())
    })?;
    done.map(drop).ok_or(why)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world;

    use super::*;

    const CIB: &str = include_str!("../../../../../crates/pacemaker/tests/fixtures/cib.2.1.5.xml");

    /// A cluster with this constraint beside its own.
    fn cluster(constraint: &str) -> Scripted {
        let cib = CIB.replace("alpha", "haone").replace("beta", "hatwo");
        let cib = cib.replace("</constraints>", &format!("{constraint}</constraints>"));
        Scripted::new()
            .answer("cibadmin --query", 0, cib)
            .answer("cibadmin", 0, "")
            .answer("drbdadm", 0, "")
    }

    fn changes(runner: &Scripted) -> Vec<String> {
        let read = |call: &String| !call.starts_with("cibadmin --query");
        let calls = runner.calls().into_iter().filter(read);
        // Each constraint has a mark of its own.
        let short = |call: String| match call.split_once(" --xml-text") {
            Some((start, _)) => start.to_owned(),
            None => call,
        };
        calls.map(short).collect()
    }

    #[test]
    fn a_copy_is_taken_as_after_any_loss_of_the_peer_and_left_for_pacemaker_to_promote() {
        let runner = cluster("");
        take_copy(
            &runner,
            &world::config(),
            "haone",
            (Some(Freshness::Whole), false),
            || Ok(()),
        )
        .unwrap();
        assert_eq!(
            changes(&runner),
            [
                "cibadmin --create --scope constraints",
                "drbdadm primary r0",
                "drbdadm secondary r0"
            ],
            "by force the other copy would be a stranger's when it comes back"
        );
    }

    #[test]
    fn the_peers_constraint_against_a_current_copy_goes_only_with_its_writes() {
        for (allowed, given_up, result) in [
            ("haone", false, (true, 0)),
            ("hatwo", false, (false, 0)),
            ("hatwo", true, (true, 1)),
        ] {
            let constraint = FencingConstraint::new("r0", "drbd_master_slave", allowed);
            let runner = cluster(&constraint.element("Promoted"));
            let done = allow_promotion(&runner, &world::config().volume, "haone", given_up);
            assert_eq!((done.is_ok(), changes(&runner).len()), result, "{done:?}");
        }
    }

    #[test]
    fn a_promotion_is_not_waited_for_once_drbd_was_started_anew() {
        for (role, disk, promoted) in [
            ("Primary", "UpToDate", Some(true)),
            ("Secondary", "Consistent", Some(false)),
            ("Secondary", "UpToDate", None),
        ] {
            let state = format!(
                "exists resource name:r0 role:{role} suspended:no\nexists device name:r0 volume:0 minor:0 disk:{disk}\nexists -\n"
            );
            let runner = Scripted::new()
                .file("/sys/module/drbd/version", "8.4.11")
                .answer("drbdsetup events2", 0, state);
            assert_eq!(
                wait_for_promotion(&runner, "r0", Some(Instant::now())).ok(),
                promoted
            );
        }
    }

    #[test]
    fn where_the_other_node_has_gone_on_alone_its_writes_have_to_be_given_up_by_name() {
        let clone = &world::config().pacemaker.drbd_clone;
        let theirs = FencingConstraint::new("r0", clone, "hatwo").element("Promoted");
        let runner = cluster(&theirs);
        let refused = take_copy(
            &runner,
            &world::config(),
            "haone",
            (Some(Freshness::Older), false),
            || Ok(()),
        )
        .unwrap_err();
        assert!(refused.contains("--give-up"), "{refused}");
        assert!(changes(&runner).is_empty(), "{:?}", changes(&runner));
        take_copy(
            &runner,
            &world::config(),
            "haone",
            (Some(Freshness::Older), true),
            || Ok(()),
        )
        .unwrap();
        let changes = changes(&runner);
        assert!(changes[0].starts_with("cibadmin --delete"), "{changes:?}");
        assert!(changes.contains(&"drbdadm primary --force r0".to_owned()));
    }
}
