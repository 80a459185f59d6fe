//! `two-node-ha alone`: a person confirms that the peer is off, if no fence device can.
//!
//! This also serves a site whose power returns for one machine only: that machine has no quorum, and does not know
//! whether its copy of the volume is the newest. And a pair whose newest copy is lost with its disk: see [`lost_disk`].

mod carry_out;
mod choice;
mod contact;
mod life;
pub mod lost_disk;
mod pods;
mod steps;
mod storage;
mod witness;

use std::time::{Duration, Instant};

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::{copy, picture_of, quorum};
use two_node_ha_host::wait;
use two_node_ha_pacemaker::consent;
use two_node_ha_site::config_file::{VolumeSelection, site};
use two_node_ha_site::confirm::typed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::{Site, VolumeSite};

use crate::until_both::until_both;
use choice::Choice;
use steps::{AloneStep, Seen};

/// Continue without the other node, after you have made sure that the other node is off
///
/// Use it if the other node is lost and its fence device cannot confirm that it is off: writes are then suspended, this
/// node does not take over, or the pods do not move. Also use it if both nodes lost power and only this one is back. It
/// refuses if anything shows that the other node is alive, and shows what it is about to do, and the risk of each step.
///
/// The other node may stay on if it has lost the disk with the newest data. With --give-up, this node's older copy is
/// then served.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Do not ask whether the other node is off
    #[arg(long)]
    yes: bool,
    /// Continue from this node's copy of the volume, and lose the writes that only the named peer has
    #[arg(long, value_name = "NODE")]
    give_up: Option<String>,
    /// Stop waiting after this long; the operation continues
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    #[command(flatten)]
    selection: VolumeSelection,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &site(&args.selection.selection)?)
}

pub fn go(args: &Args, site: &Site) -> Result<(), Failure> {
    let (here, peer) = (&site.me.name, &site.peer.name);
    if let Some(name) = args.give_up.as_ref().filter(|name| *name != peer) {
        return Err(format!(
            "nothing was done: --give-up names the other node, {peer}, and not {name}"
        )
        .into());
    }
    let picture = picture_of(site);
    let volume = site.volume(args.selection.kind())?;
    if let Some(loss) = lost_disk::find_loss(picture.me(), volume.kind) {
        return Err(format!("nothing was done: {loss}").into());
    }
    if lost_disk::applies(&volume, &picture) {
        return lost_disk::go(args, &volume, &picture);
    }
    life::require_none(site, &picture)?;
    if args.selection.storage {
        return storage::go(args, site, &picture);
    }
    if picture.is_voter_here() && !stands_still(&picture) {
        return pods::only(site, args.yes, Duration::from_secs(args.timeout));
    }
    let Site { config, runner, .. } = site;
    let own = volume;
    let mut seen = Seen {
        volume: own.kind,
        here: here.clone(),
        peer: peer.clone(),
        waits: waits(runner, config)?,
        copy: copy::look(runner, &config.volume.resource)?,
        unconfirmed: Unconfirmed::new(&site.paths.run_of_volume()).is_marked(),
        contact: contact::last(runner),
    };
    let given_up = args.give_up.is_some();
    let left = Choice::new(&own)
        .check(given_up)
        .and_then(|()| steps::left(&seen, given_up))
        .map_err(|why| format!("nothing was done: {why}"))?;
    outln!(
        "{peer} does not respond. That does not prove that it is off: it may run behind a broken network.\n"
    );
    for (number, step) in left.iter().enumerate() {
        outln!("  {}. {}", number + 1, steps::explained(*step, &seen));
    }
    if let Some(consequence) = pods::consequence(site) {
        outln!("\n{consequence}");
    }
    outln!();
    let mut agreed = given_up;
    if left.iter().any(AloneStep::needs_consent) && !agreed {
        agree(args, &seen).map_err(|why| format!("nothing was done: {why}"))?;
        agreed = true;
    }
    life::confirm_off(site, args.yes)?;
    let _consent = witness::ask(site, seen.waits)?;
    let deadline = wait::deadline(Duration::from_secs(args.timeout));
    let older = go_on(&own, &mut seen, deadline, given_up, |seen| {
        if agreed { Ok(()) } else { agree(args, seen) }
    })?;
    until_both(site, wait::left(deadline), |picture| {
        picture.is_voter_here() && !stands_still(picture)
    })?;
    crate::serving::until_serving(site, &site.me.name)?;
    outln!(
        "{here} is the voter, and writes continue. {}",
        steps::afterwards(own.kind, peer, older)
    );
    if config.storage.is_some() {
        outln!(
            "The storage has a copy of its own. If `two-node-ha status` says that it waits: `two-node-ha alone --storage`"
        );
    }
    Ok(())
}

/// Whether Corosync is waiting for both nodes. Fails if the cluster is not running.
fn waits(runner: &dyn Runner, config: &Config) -> Result<bool, String> {
    quorum::waits_for_both(runner, config).map_err(|why| {
        format!(
            "nothing was done: Corosync does not answer ({why}). First: `systemctl start corosync pacemaker`, and then this \
             command again"
        )
    })
}

/// Asks the person to accept that writes may be lost.
fn agree(args: &Args, seen: &Seen) -> Result<(), String> {
    let Seen { here, peer, .. } = seen;
    if args.yes {
        return Err(format!(
            "{here}'s copy of the volume is intact, but {peer}'s may be newer. `--yes` does not accept the loss of \
             its writes: `two-node-ha alone --yes --give-up {peer}`"
        ));
    }
    let question = format!("To continue from {here}'s copy of the volume, type {here}: ");
    typed(&question, here)
}

/// Runs the remaining steps, and returns whether this node's copy was known to be older than the peer's. The copy's
/// state may be unknown until DRBD is up, so `agreed` can ask the operator for consent at that point.
fn go_on(
    site: &VolumeSite,
    seen: &mut Seen,
    deadline: Option<Instant>,
    given_up: bool,
    agreed: impl Fn(&Seen) -> Result<(), String>,
) -> Result<bool, String> {
    let VolumeSite { config, runner, .. } = site;
    carry_out::confirm(runner, &seen.peer)?;
    if seen.waits {
        match config.witness {
            Some(_) => witness::do_without(runner)?,
            None => quorum::cancel_wait_for_all(runner)?,
        }
        seen.waits = false;
        outln!("  there is quorum; Pacemaker starts DRBD");
    }
    carry_out::drbd_is_up(runner, config, deadline)?;
    // The question to the witness has made a new connection.
    two_node_ha_quorum::note_connection(runner, &site.paths, config);
    seen.unconfirmed |= Unconfirmed::new(&site.paths.run_of_volume()).is_marked();
    seen.copy = copy::look(runner, &config.volume.resource)?;
    let older = seen
        .copy
        .is_some_and(|copy| copy.worth == copy::Freshness::Older);
    let left = steps::left(seen, given_up)?;
    let (resource, needs_consent) = (
        &config.volume.resource,
        left.iter().any(AloneStep::needs_consent),
    );
    if needs_consent {
        agreed(seen)?;
    }
    if !left.contains(&AloneStep::TakeCopy) {
        carry_out::allow_promotion(runner, &config.volume, &seen.here, given_up)?;
    }
    Choice::new(site).make(given_up)?;
    if needs_consent {
        Unconfirmed::new(&site.paths.run_of_volume())
            .list()?
            .remove()?;
    }
    if left.contains(&AloneStep::WaiveConfirmation)
        && !carry_out::wait_for_promotion(runner, resource, deadline)?
    {
        seen.unconfirmed = false;
        return go_on(site, seen, deadline, given_up, agreed);
    }
    if left.contains(&AloneStep::TakeCopy) {
        let worth = seen.copy.map(|copy| copy.worth);
        let _consent = consent::give(&site.paths.run(), &config.volume.resource)?;
        carry_out::take_copy(runner, config, &seen.here, (worth, given_up), || Ok(()))?;
        carry_out::look_again(runner, config)?;
        outln!("  DRBD treats this copy as the newest; Pacemaker promotes it");
    }
    carry_out::forget_failures(runner, config)?;
    Ok(older)
}

fn stands_still(picture: &PairStatus) -> bool {
    let status = picture.me().status.as_ref().ok();
    status.is_none_or(|status| status.drbd.suspended.is_some())
}
