//! `two-node-ha verify`: whether the two copies of the volume are the same.
//!
//! DRBD compares them, and marks as out of sync what differs. Each node's agent observes that and records the result.
//! This command starts the comparison, shows its progress and prints the result.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, describe_error, succeed};
use two_node_ha_config::VolumeKind;
use two_node_ha_copies::Progress as _;
use two_node_ha_drbd::{Resource, query};
use two_node_ha_host::wait::{self, Printed, Stall};
use two_node_ha_site::config_file::VolumeSelection;
use two_node_ha_site::exit;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output::failed;
use two_node_ha_site::waiting::waiting_for;
use two_node_ha_site::{VolumeSite, VolumeStatus};

use super::copies::progress::Bar;

/// Compare the two nodes' replicas block by block, while the cluster runs
///
/// DRBD does it, within the rates of a resync, and it takes as long as reading both disks. Either node can start it.
/// With [storage], both volumes are compared. Exit 0 when the copies are the same, 3 when they differ.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Copy the differing blocks from this node, which must be the voter, to the other
    #[arg(long, conflicts_with_all = ["trust", "scheduled"])]
    mend: bool,
    /// Accept this node's copy, although it may lack writes: the other one is permanently lost
    #[arg(long, conflicts_with = "scheduled")]
    trust: bool,
    /// With --trust: do it
    #[arg(long, requires = "trust")]
    yes: bool,
    /// As the timer does: only where the volume is, and as soon as nothing is in the way
    #[arg(long)]
    scheduled: bool,
    #[command(flatten)]
    selection: VolumeSelection,
}

/// How long a command of DRBD's may take.
const COMMAND: Duration = Duration::from_secs(30);
/// Intervals for polling DRBD's progress and the agent's state.
const LOOK: Duration = Duration::from_secs(1);
const LOOK_AT_AGENT: Duration = Duration::from_millis(250);
/// How long the agents may take to observe the end of a comparison, or to connect DRBD again.
const OBSERVED: Duration = Duration::from_secs(60);
/// How long a scheduled run waits until a comparison is possible, and how often it checks.
const PATIENCE: Duration = Duration::from_secs(24 * 3600);
const NEXT_TRY: Duration = Duration::from_secs(300);

pub fn run(args: &Args) -> ExitCode {
    match args
        .selection
        .site()
        .and_then(|site| go_through_volumes(args, &site))
    {
        Ok(true) => exit::DIFFERENT.into(),
        Ok(false) => ExitCode::SUCCESS,
        Err(failure) => failed(failure),
    }
}

/// Returns whether any copies differ.
fn go_through_volumes(args: &Args, site: &VolumeSite) -> Result<bool, Failure> {
    let means_both = site.kind == VolumeKind::Datastore && !args.trust && !args.mend;
    let storage = site
        .pair
        .volume(VolumeKind::Storage)
        .ok()
        .filter(|_| means_both);
    let mut differ = false;
    for site in [site].into_iter().chain(&storage) {
        let found = match args {
            Args { trust: true, .. } => trust(site, args.yes),
            Args { mend: true, .. } => mend(site),
            Args {
                scheduled: true, ..
            } => when_possible(site),
            _ => compare(site).map_err(|stopped| stopped.why),
        }?;
        out!("{}", found.text);
        differ |= found.differ;
    }
    Ok(differ)
}

/// What is printed, and whether the copies differ.
struct Found {
    text: String,
    differ: bool,
}

impl Found {
    fn done(text: String) -> Self {
        Self {
            text,
            differ: false,
        }
    }
}

/// Why a comparison was not made, or has ended early.
struct Stopped {
    why: Failure,
    /// Whether a later retry may succeed. False only if `drbdadm verify` itself failed.
    passes: bool,
}

impl From<Failure> for Stopped {
    fn from(why: Failure) -> Self {
        Self { why, passes: true }
    }
}

impl From<String> for Stopped {
    fn from(why: String) -> Self {
        Failure::from(why).into()
    }
}

fn drbd(site: &VolumeSite) -> Result<Resource, String> {
    let name = &site.config.volume.resource;
    let state = query::now(&site.runner).map_err(|error| describe_error(&error))?;
    let resource = state.resource(name).cloned();
    resource.ok_or_else(|| {
        format!("{name} is not up on this node; Pacemaker brings it up (`crm_mon -1rf`)")
    })
}

/// Waits until the agent has no steps left to take, and returns its status. On a timeout, returns the current status.
fn settled(site: &VolumeSite) -> Result<VolumeStatus, Failure> {
    let _waiting = waiting_for("the agent to settle");
    let deadline = wait::deadline(OBSERVED);
    let settled = wait::until(deadline, LOOK_AT_AGENT, || {
        let status = site.status()?;
        let settled = status.unsettled.is_none();
        // Stop waiting if DRBD is disconnected: a comparison needs the connection, which will not return soon.
        let hopeless = !status.drbd.connected;
        Ok::<_, Failure>((settled || hopeless).then_some(status))
    })?;
    settled.map_or_else(|| site.status(), Ok)
}

/// The timer's run, which retries until a comparison is possible. The timer fires on both nodes, but only the DRBD
/// primary compares.
fn when_possible(site: &VolumeSite) -> Result<Found, Failure> {
    let mut printed = Printed::default();
    let found = wait::until(wait::deadline(PATIENCE), NEXT_TRY, || {
        if !drbd(site).is_ok_and(|resource| resource.is_primary()) {
            let name = &site.config.volume.resource;
            let text = format!("{name} is not primary here: nothing to do\n");
            return Ok(Some(Found::done(text)));
        }
        match compare(site) {
            Ok(found) => Ok(Some(found)),
            Err(Stopped { why, passes: false }) => Err(why),
            Err(Stopped { why, .. }) => {
                if printed.is_new(&why.to_string()) {
                    outln!("not now: {why}");
                }
                Ok(None)
            }
        }
    })?;
    found.ok_or_else(|| {
        let why = printed.last();
        format!("the comparison could not start for a day: {why}").into()
    })
}

fn compare(site: &VolumeSite) -> Result<Found, Stopped> {
    let before = settled(site)?;
    let resource = drbd(site)?;
    if !resource.verifying() {
        may_begin(&resource, &before)?;
        let name = site.config.volume.resource.as_str();
        let call = Call::new("drbdadm", COMMAND).args(["verify", name]);
        succeed(&site.runner, &call).map_err(|why| Stopped {
            why: why.into(),
            passes: false,
        })?;
    }
    let began = Instant::now();
    let size: u64 = resource.volumes.iter().filter_map(|v| v.size_kib).sum();
    show_progress(site, "comparing", size, |resource| resource.verifying())?;
    let _waiting = waiting_for("the agent to record the result");
    // Wait for the agent to record the result of this comparison.
    let recorded = wait::until(wait::deadline(OBSERVED), LOOK_AT_AGENT, || {
        let now = site.status()?.trust.verified;
        Ok::<_, Failure>(now.filter(|now| Some(now) != before.trust.verified.as_ref()))
    })?;
    let Some(verified) = recorded else {
        return Err(Stopped::from(format!(
            "the comparison ended early; DRBD: {}",
            site.status()?.drbd.summary
        )));
    };
    Ok(result(
        site,
        verified.out_of_sync_kib,
        size,
        began.elapsed(),
    ))
}

fn result(site: &VolumeSite, differ: Option<u64>, size: u64, took: Duration) -> Found {
    let name = &site.config.volume.resource;
    let took = took.as_secs();
    let mut text = String::new();
    let _ = match differ {
        Some(0) => writeln!(
            text,
            "both copies of {name} are the same: {} MiB compared in {took} s",
            size >> 10
        ),
        Some(kib) => writeln!(
            text,
            "{kib} KiB of {name} DIFFER between the two nodes. The voter has the good copy; on the voter, \
             `{} --mend` copies the differing blocks to the other node",
            site.kind.command("verify")
        ),
        None => writeln!(
            text,
            "DRBD does not say what it found; see `drbdadm status --statistics {name}`"
        ),
    };
    Found {
        text,
        differ: differ != Some(0),
    }
}

/// Copies the differing blocks to the peer by reconnecting DRBD, which resyncs them only when it connects.
fn mend(site: &VolumeSite) -> Result<Found, Failure> {
    let (name, peer) = (&site.config.volume.resource, &site.peer.name);
    let status = settled(site)?;
    let resource = drbd(site)?;
    if !resource.is_primary() {
        return Err(format!(
            "this node does not have {}, and the differing blocks would be copied from here; run this on \
             {peer}", site.kind
        )
        .into());
    }
    may_begin(&resource, &status)?;
    let differs = resource.out_of_sync_kib().unwrap_or_default();
    if differs == 0 {
        return Err(format!(
            "nothing is known to differ, and nothing was done; `{}` compares",
            site.kind.command("verify")
        )
        .into());
    }
    site.pair.agent().mend_copy(site.kind)?;
    let waiting = waiting_for(format!("{name} to connect again"));
    let connected = wait::until(wait::deadline(OBSERVED), LOOK_AT_AGENT, || {
        let now = drbd(site)?;
        // The peer disconnects again while it makes its protected copy.
        let mut theirs = now.peers.iter().flat_map(|peer| &peer.volumes);
        let has_begun =
            theirs.any(|one| one.peer_disk == two_node_ha_drbd::DiskState::Inconsistent);
        Ok::<_, String>((now.peer_connected() || has_begun).then_some(()))
    })?;
    if connected.is_none() {
        return Err(format!(
            "{name} is not connected again; `drbdadm connect {name}` does that, and the differing blocks are copied \
             then"
        )
        .into());
    }
    drop(waiting);
    show_progress(site, "copying", differs, |resource| {
        !resource.all_uptodate()
    })?;
    if drbd(site)?.out_of_sync_kib() != Some(0) {
        let summary = site.status()?.drbd.summary;
        return Err(format!("{name} is not in sync yet: {summary}").into());
    }
    Ok(Found::done(format!(
        "{differs} KiB were copied to {peer}\n"
    )))
}

fn trust(site: &VolumeSite, yes: bool) -> Result<Found, Failure> {
    let (name, peer) = (&site.config.volume.resource, &site.peer.name);
    let status = site.status()?;
    if status.trust.doubt.is_none() {
        return Ok(Found::done(
            "this node's copy is not in doubt; nothing to do\n".into(),
        ));
    }
    if status.drbd.connected {
        return Err(format!(
            "{peer} is connected, and its copy can be compared with this one: `{}`",
            site.kind.command("verify")
        )
        .into());
    }
    if !yes {
        return Err(format!(
            "this node's copy of {name} may lack writes that were acknowledged, and {peer} may have them. If that \
             node is permanently lost, --yes accepts the copy here as it is"
        )
        .into());
    }
    site.pair.agent().trust_copy(site.kind)?;
    Ok(Found::done(
        "this node's copy is accepted as it is; `two-node-ha status` says what comes next\n".into(),
    ))
}

/// Shows the progress on a terminal as long as DRBD `goes_on`.
fn show_progress(
    site: &VolumeSite,
    doing: &'static str,
    kib: u64,
    goes_on: impl Fn(&Resource) -> bool,
) -> Result<(), String> {
    let (mut bar, mut stall) = (Bar::new(doing), Stall::default());
    wait::until(None, LOOK, || {
        let resource = drbd(site)?;
        if !goes_on(&resource) {
            return Ok(Some(()));
        }
        let done = resource.verify_done().or_else(|| resource.resync_done());
        stall.check(done, Instant::now())?;
        if let Some(percent) = done {
            let of = kib << 10;
            bar.step((of as f64 * f64::from(percent) / 100.0) as u64, of);
        }
        Ok::<_, String>(None)
    })
    .map(drop)
}

/// Refuses to start during a resync or a takeover: both need the disk, and a takeover needs the link as well.
fn may_begin(resource: &Resource, status: &VolumeStatus) -> Result<(), String> {
    if resource.resyncing() {
        return Err(format!(
            "a resync is under way ({}); when it is over `two-node-ha status` says so",
            status.drbd.summary
        ));
    }
    if !resource.all_uptodate() {
        return Err(format!(
            "there are no two current copies to compare ({})",
            status.drbd.summary
        ));
    }
    if let Some(why) = &status.unsettled {
        return Err(format!(
            "this node is not settled ({why}); see `two-node-ha status`"
        ));
    }
    Ok(())
}
