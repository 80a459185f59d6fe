//! `two-node-ha drill`: tests fencing and failover while an administrator watches.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_conditions::HANDLERS_OFF;
use two_node_ha_config::{Config, FencingMode, PulledPlug};
use two_node_ha_health::Outlook;
use two_node_ha_health::conditions::START;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::store::history::keep_drill;
use two_node_ha_host::wait;
use two_node_ha_node::clock;
use two_node_ha_pacemaker::{Node, query};
use two_node_ha_protocol::history::{Drill, Kind};
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::confirm::typed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::device::{Answer, ask};
use two_node_ha_site::workloads::followers::Followers;

use crate::pair;
use crate::until_both::{until_both, until_spare};

/// What is tried out.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Fence the spare's node, to see that its fence device works and that it comes back
    ///
    /// Writes wait until it counts as fenced. Run it on the voter's node.
    Fencing(Args),
    /// Fence the voter's node, to see how long the API is down and that everything comes back
    ///
    /// Run it on the spare's node, which takes over.
    Failover(Args),
}

/// Arguments of both.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Do not ask
    #[arg(long)]
    yes: bool,
    /// Wait for you to pull the node's plug, in place of fencing it
    #[arg(long)]
    unplug: bool,
    /// How long the node that is cut off may take until it is the spare
    #[arg(long, value_name = "SECONDS", default_value_t = 1200)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

/// Timeout for fencing. It is long because BMCs are slow and each device is retried.
const FENCING: Duration = Duration::from_secs(120);

pub fn run(command: &Command) -> Result<(), Failure> {
    let (Command::Fencing(args) | Command::Failover(args)) = command;
    go(command, &site(&args.selection)?)
}

pub fn go(command: &Command, site: &Site) -> Result<(), Failure> {
    let (args, kind) = match command {
        Command::Fencing(args) => (args, Kind::Fencing),
        Command::Failover(args) => (args, Kind::Failover),
    };
    let _lock = pair::lock_and_ask_peer(site)?;
    let node = may_begin(&site.config, &picture_of(site), kind)?;
    if args.unplug {
        require_survival(&site.config, &node)?;
    } else {
        announce(site, kind, &node)?;
    }
    if !args.yes {
        typed("Type the name of the node that is cut off: ", &node)?;
        // The question may have stood for hours.
        may_begin(&site.config, &picture_of(site), kind)?;
    }
    let within = Duration::from_secs(args.timeout);
    let followers = match kind {
        Kind::Failover => {
            Followers::check(site, &site.me).map_err(|why| format!("nothing was done: {why}"))?
        }
        Kind::Fencing => Followers::default(),
    };
    let held = hold(site, kind, &node, within, args.unplug, &followers);
    let drill = Drill {
        kind,
        node,
        ended: clock::now(),
        failure: held.as_ref().err().map(ToString::to_string),
    };
    keep_drill(&site.paths, drill).map_err(Failure::of)?;
    outln!("{}", held?);
    Ok(())
}

fn announce(site: &Site, kind: Kind, node: &str) -> Result<(), String> {
    let config = &site.config;
    let spared = devices_answer(config, &site.runner, node)?;
    if !spared.is_empty() {
        outln!(
            "{} answers, but is not tested: it is the fallback if the others fail.",
            spared.join(" and ")
        );
    }
    let has_device = config.fencing.devices.iter().any(|one| one.node == node);
    outln!(
        "{node} is {}, as if its power had failed: whatever runs there ends at once.{}",
        if has_device {
            "cut off by its fence device"
        } else {
            "reset by sbd"
        },
        match kind {
            Kind::Fencing => " Writes wait until it counts as fenced, and then continue here.",
            Kind::Failover => " Until this node has taken over, the API does not answer.",
        }
    );
    Ok(())
}

/// A drill is not to stop the writes for good.
fn require_survival(config: &Config, node: &str) -> Result<(), String> {
    match config.pulled_plug(node) {
        PulledPlug::GoesOn => Ok(()),
        PulledPlug::Depends => {
            outln!(
                "If {node}'s fence device loses its power, too, all writes stop until you plug it in again."
            );
            Ok(())
        }
        PulledPlug::Stops | PulledPlug::Waits => Err(format!(
            "nothing was done, since the result is known: {}. Add a [witness], or a switched outlet",
            config.describe_pulled_plugs().join("; ")
        )),
    }
}

/// Returns the node to fence. Fails if fencing that node could lose anything.
fn may_begin(config: &Config, picture: &PairStatus, kind: Kind) -> Result<String, String> {
    let (outlook, words) = picture.outlook();
    let off = "fencing is off, so there is nothing to test: see fencing in two-node-ha.toml(5)";
    if config.fencing.mode != FencingMode::Stonith {
        return Err(off.into());
    }
    match &picture.cluster {
        Ok(cluster) if cluster.stonith_enabled == Some(false) => return Err(off.into()),
        Ok(_) => {}
        Err(why) => {
            return Err(format!(
                "nothing was done: Pacemaker does not answer here, and fencing needs it: {why}; {START}"
            ));
        }
    }
    let (Outlook::Well, Some(voter)) = (outlook, picture.voter()) else {
        return Err(format!(
            "nothing was done: {words} A drill needs a healthy cluster; see `two-node-ha status`"
        ));
    };
    // A voter without its handlers would keep all writes suspended once its spare is fenced.
    if let Some(off) = picture.conditions().iter().find(|one| one.is(HANDLERS_OFF)) {
        return Err(format!(
            "nothing was done: {}; {}",
            off.describe(),
            off.advice()
        ));
    }
    let spare = picture.other(&voter.name);
    match (kind, voter.here) {
        (Kind::Fencing, true) => Ok(spare.name.clone()),
        (Kind::Failover, false) => Ok(voter.name.clone()),
        (Kind::Fencing, false) | (Kind::Failover, true) => Err(format!(
            "this node would be cut off itself. Run it on {}",
            if voter.here { &spare.name } else { &voter.name }
        )),
    }
}

/// Asks each fence device of the node for its state before the fencing. Returns the devices beyond the first fencing
/// level, which a drill does not exercise.
fn devices_answer(config: &Config, runner: &dyn Runner, node: &str) -> Result<Vec<String>, String> {
    let devices = || config.fencing.devices.iter().filter(|d| d.node == node);
    for device in devices() {
        match ask(runner, device) {
            Answer::On | Answer::Off | Answer::NotAskable => {}
            Answer::Refused(why) | Answer::Missing(why) => {
                return Err(format!(
                    "nothing was done: {} does not say whether {node} is on: {why}. See `two-node-ha doctor`",
                    device.name
                ));
            }
        }
    }
    let first = devices().map(|d| d.level).min();
    let spared = devices().filter(|d| Some(d.level) != first);
    Ok(spared.map(|d| d.name.clone()).collect())
}

fn fence(site: &Site, node: &str) -> Result<(), String> {
    let seconds = FENCING.as_secs().to_string();
    let call = Call::new("stonith_admin", FENCING + Duration::from_secs(10)).args([
        "--reboot",
        node,
        "--timeout",
        &seconds,
    ]);
    succeed(&site.runner, &call).map(drop).map_err(|error| {
        format!(
            "{node} was not fenced: {error}. `stonith_admin --verbose --history {node}` shows more"
        )
    })
}

/// Waits until the node has left the cluster and Pacemaker counts it as off. Returns when its loss was noticed.
fn await_unplugging(site: &Site, node: &str, within: Duration) -> Result<Instant, String> {
    let wait_for = |within, failure: String, wanted: fn(&Node) -> bool| {
        let seen = wait::until(wait::deadline(within), Duration::from_millis(500), || {
            // Pacemaker's tools do not answer while it elects a new DC.
            let status = query::status(&site.runner).ok();
            Ok::<_, String>(status.filter(|all| all.node(node).is_some_and(wanted)))
        })?;
        seen.map(drop).ok_or(failure)
    };
    outln!("Pull all power plugs of {node} now.");
    wait_for(within, format!("{node} has stayed in the cluster"), |one| {
        !one.online || one.unclean
    })?;
    let lost = Instant::now();
    outln!("{node} is lost; the seconds count from here");
    let stuck = format!(
        "{node} was not fenced, and ALL WRITES HAVE STOPPED: plug it in again, or `two-node-ha alone`"
    );
    wait_for(FENCING, stuck, |one| !one.unclean)?;
    Ok(lost)
}

/// Has the node fenced, waits until it is back as the spare, and says how long both took.
fn hold(
    site: &Site,
    kind: Kind,
    node: &str,
    within: Duration,
    unplug: bool,
    followers: &Followers,
) -> Result<String, Failure> {
    let began = if unplug {
        await_unplugging(site, node, within)?
    } else {
        let began = Instant::now();
        fence(site, node)?;
        began
    };
    let fenced = began.elapsed();
    outln!("{node} is fenced after {:.1} s", fenced.as_secs_f64());
    let mut text = String::new();
    if kind == Kind::Failover {
        let result = RefCell::new(None);
        until_both(site, within, |picture| {
            result.replace(takeover(picture));
            result.borrow().is_some()
        })?;
        result.take().transpose()?;
        text = format!(
            "took over after {:.1} s (`two-node-ha timeline`); ",
            began.elapsed().as_secs_f64()
        );
    }
    if unplug {
        outln!("Plug {node} in again, and switch it on.");
    }
    until_spare(site, within)?;
    let returned = began.elapsed();
    followers.wait_until_running(site, wait::deadline(within))?;
    Ok(format!(
        "passed: {node} was fenced after {:.1} s; {text}it was the spare again after {} s",
        fenced.as_secs_f64(),
        returned.as_secs()
    ))
}

/// Whether this node has taken over from the fenced voter; `None` while there is no voter.
fn takeover(picture: &PairStatus) -> Option<Result<(), String>> {
    let voter = picture.voter()?;
    Some(voter.here.then_some(()).ok_or_else(|| format!(
        "{0} was fenced, but had booted before this node took over, and is the voter again: the takeover is not tested. \
         `--unplug` or, with a fence device, `stonith_admin --fence {0}` keeps it off; switch it on when \
         `two-node-ha status` shows the voter here",
        voter.name
    )))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_health::situations;
    use two_node_ha_health::situations::{healthy, on, resyncing};
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn nobody_is_told_to_pull_a_plug_that_would_stop_the_writes() {
        let mut config = two_node_ha_site::testing::witness::config("");
        config
            .fencing
            .devices
            .iter_mut()
            .for_each(|one| one.agent = "fence_ipmilan".into());
        assert_eq!(require_survival(&config, "haone"), Ok(()));
        config.witness = None;
        assert!(
            require_survival(&config, "haone")
                .unwrap_err()
                .contains("ALL WRITES STOP")
        );
    }

    #[test]
    fn no_drill_begins_on_a_voter_whose_drbd_calls_no_handler() {
        let mut agents = situations::agents();
        agents[0].raise(HANDLERS_OFF.raise("no handler"));
        let picture = situations::on("haone", situations::of(agents));
        let why = may_begin(&picture.config, &picture, Kind::Fencing).unwrap_err();
        assert!(why.contains("haone: no handler"), "{why}");
    }

    #[test]
    fn a_drill_cuts_off_the_other_node_and_only_while_all_is_well() {
        let config = world::config();
        let begin = |picture: &PairStatus, kind| may_begin(&config, picture, kind);
        let (voter, spare) = (on("haone", healthy()), on("hatwo", healthy()));
        assert_eq!(begin(&voter, Kind::Fencing), Ok("hatwo".into()));
        assert_eq!(begin(&spare, Kind::Failover), Ok("haone".into()));
        for (picture, kind, there) in [
            (&voter, Kind::Failover, "hatwo"),
            (&spare, Kind::Fencing, "haone"),
        ] {
            let why = begin(picture, kind).unwrap_err();
            assert!(why.ends_with(&format!("Run it on {there}")), "{why}");
        }
        let why = begin(&on("haone", resyncing()), Kind::Fencing).unwrap_err();
        assert!(why.starts_with("nothing was done: "), "{why}");
        let mut unfenced = voter;
        unfenced.cluster.as_mut().unwrap().stonith_enabled = Some(false);
        assert!(
            begin(&unfenced, Kind::Fencing)
                .unwrap_err()
                .starts_with("fencing is off")
        );
        unfenced.cluster = Err(two_node_ha_health::silence::NoCluster::Stopped(
            "not connected".into(),
        ));
        let why = begin(&unfenced, Kind::Fencing).unwrap_err();
        assert!(why.contains("not connected"), "{why}");
    }

    #[test]
    fn each_device_of_the_node_has_to_answer_before_one_is_used() {
        let more = "[[fencing.device]]\nnode = \"beta\"\nagent = \"fence_y\"\nlevel = 2\n";
        let text = format!("{}{more}", two_node_ha_sample::FENCED);
        let config = two_node_ha_config::parse(&text, "t", two_node_ha_config::Host::Any).unwrap();
        let runner = |code| {
            let known = Scripted::new().answer("fence_x", 0, "");
            known.answer("fence_y", code, "")
        };
        let spared = devices_answer(&config, &runner(2), "beta");
        assert_eq!(spared, Ok(vec!["fence_beta-2".to_owned()]));
        let why = devices_answer(&config, &runner(1), "beta").unwrap_err();
        assert!(why.contains("fence_beta-2 does not say"), "{why}");
        assert_eq!(devices_answer(&config, &runner(1), "alpha"), Ok(Vec::new()));
    }

    #[test]
    fn a_voter_that_boots_faster_than_the_takeover_ends_the_drill() {
        use two_node_ha_health::situations as pair;
        assert!(
            takeover(&pair::healthy())
                .unwrap()
                .unwrap_err()
                .contains("the takeover is not tested")
        );
        assert_eq!(takeover(&pair::on("haone", pair::healthy())), Some(Ok(())));
        assert!(pair::healthy().is_well());
        let mut fenced = pair::healthy();
        pair::silent(&mut fenced, "haone");
        assert_eq!((takeover(&fenced), fenced.is_well()), (None, false));
    }
}
