//! Reads and changes the votes in the Corosync of a pair with a witness. `planner::keepers::quorum` decides.
//!
//! A node that loses its quorum is reset, however short that is. Corosync refuses a change by `corosync-quorumtool` that
//! would cost the quorum. It checks no change of its keys, after each of which the node has one vote again.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod pause;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use two_node_ha_command::{Call, Runner, describe_error, succeed};
use two_node_ha_config::Config;
use two_node_ha_copies::unconfirmed::{Unconfirmed, is_only_current_copy};
use two_node_ha_copies::witness_connection;
use two_node_ha_disk as disk;
use two_node_ha_host::systemctl;
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::corosync;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::keepers::quorum::{
    DEVICE, EXPECTED, Member, QUORUM, Votes, plan_handover,
};
use two_node_ha_protocol::peer::{Order, Request, Response, VERSION};

/// The time limit of each program.
pub const COMMAND: Duration = Duration::from_secs(15);
/// What `two-node-ha alone` gives its consent for while it asks the witness.
pub const CONSENT: &str = "witness vote";
const WITNESS_VOTES: &str = "quorum.device.votes";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Program(String),
    #[error("the peer's agent: {0}")]
    Peer(String),
    #[error("Corosync's members or votes have changed meanwhile")]
    Changed,
    #[error("writing {0}: {1}")]
    Mark(String, std::io::Error),
}

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.to_string()
    }
}

fn run(runner: &dyn Runner, program: &str, words: &[&str]) -> Result<String, Error> {
    let output =
        succeed(runner, &Call::new(program, COMMAND).args(words)).map_err(Error::Program)?;
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

/// Whether `apply` has given this node's Corosync a witness.
pub fn has_witness(paths: &Paths) -> bool {
    corosync::has_witness(&paths.at(Path::new(corosync::CONFIGURATION)))
}

/// Whether the peer's copy of the volume is provably older than this node's.
pub fn has_only_copy(paths: &Paths, config: &Config) -> bool {
    let backing = paths.at(config.volume.backing.path());
    !Unconfirmed::new(&paths.run()).is_marked()
        && config
            .peer_node()
            .is_some_and(|peer| is_only_current_copy(&backing, peer.id))
}

/// Marks each copy that a new connection to the witness leaves unconfirmed. If that fails, fence-peer tries again, and says why.
pub fn note_connection(runner: &dyn Runner, paths: &Paths, config: &Config) {
    let Some(witness) = corosync::find_witness(&paths.at(Path::new(corosync::CONFIGURATION)))
    else {
        return;
    };
    for volume in config.volumes() {
        let run = paths.for_volume(volume).run_of_volume();
        if let Err(error) = witness_connection::note(runner, witness, &volume.resource, &run) {
            tracing::debug!("{error}");
        }
    }
}

pub fn read_votes(runner: &dyn Runner, within: Duration) -> Result<Votes, Error> {
    // It fails without a quorum, too.
    let call = Call::new("corosync-quorumtool", within).args(["-s", "-i"]);
    let output = runner
        .run(&call)
        .map_err(|error| Error::Program(describe_error(&error)))?;
    let votes = parse(&String::from_utf8_lossy(&output.stdout));
    let votes = votes.ok_or_else(|| Error::Program(output.failure(&call)))?;
    Ok(Votes {
        is_outvoted: !votes.quorate && is_connected(runner, within),
        ..votes
    })
}

/// Whether the members have not formed anew since these votes were read. Corosync stores the number of each ring before it
/// counts the votes in it.
pub fn is_same_ring(paths: &Paths, votes: &Votes) -> bool {
    let stored = std::fs::read(locate_ring(paths, votes.own().id))
        .ok()
        .and_then(|bytes| bytes.try_into().ok());
    stored.is_some_and(|bytes| {
        votes
            .ring
            .ends_with(&format!(".{:x}", u64::from_ne_bytes(bytes)))
    })
}

/// How long ago the members have last formed anew, on the node with this id.
pub fn find_ring_age(paths: &Paths, id: u32) -> Option<Duration> {
    let file = locate_ring(paths, id).metadata().ok()?;
    file.modified().ok()?.elapsed().ok()
}

fn locate_ring(paths: &Paths, id: u32) -> PathBuf {
    paths.at(&Path::new("/var/lib/corosync").join(format!("ringid_{id}")))
}

fn parse(text: &str) -> Option<Votes> {
    let field = |name| {
        text.lines()
            .find_map(|line| line.strip_prefix(name))
            .map(str::trim)
    };
    let member = |line: &str| {
        let mut words = line.split_whitespace();
        Some(Member {
            // The quorum device has the id 0.
            id: words.next()?.parse().ok().filter(|id| *id != 0)?,
            votes: words.next()?.parse().ok()?,
            has_device: words.clone().next()?.starts_with("A,"),
            has_witness: words.next()?.starts_with("A,V,"),
            is_local: line.trim_end().ends_with("(local)"),
        })
    };
    let table = text.split_once("Membership information")?.1;
    Some(Votes {
        quorate: field("Quorate:")? == "Yes",
        expected: field("Expected votes:")?.parse().ok()?,
        members: table.lines().filter_map(member).collect(),
        is_outvoted: false,
        ring: field("Ring ID:").unwrap_or_default().to_owned(),
    })
}

/// Whether the quorum device is connected to the witness.
fn is_connected(runner: &dyn Runner, within: Duration) -> bool {
    let call = Call::new("corosync-qdevice-tool", within).args(["-s"]);
    succeed(runner, &call).is_ok_and(|output| {
        let text = String::from_utf8_lossy(&output.stdout);
        text.lines()
            .any(|line| line.split_whitespace().eq(["State:", "Connected"]))
    })
}

fn read_key(runner: &dyn Runner, key: &str) -> Result<String, Error> {
    let line = run(runner, "corosync-cmapctl", &["-g", key])?;
    Ok(line
        .rsplit('=')
        .next()
        .unwrap_or_default()
        .trim()
        .to_owned())
}

fn set_key(runner: &dyn Runner, key: &str, value: u32) -> Result<(), Error> {
    run(
        runner,
        "corosync-cmapctl",
        &["-s", key, "u32", &value.to_string()],
    )
    .map(drop)
}

/// An identifier that changes whenever the node with this id joins the Corosync here.
pub fn read_join(runner: &dyn Runner, id: u32) -> Result<String, Error> {
    let count = read_key(runner, &format!("runtime.members.{id}.join_count"))?;
    let run = systemctl::read_run(runner, "corosync.service", COMMAND);
    let run = run.map_err(|error| Error::Program(error.into()))?;
    Ok(format!("{}/{count}", run.unwrap_or_default()))
}

pub fn is_witness_waived(runner: &dyn Runner) -> Result<bool, Error> {
    Ok(read_key(runner, WITNESS_VOTES)? == "0")
}

/// Carries out the peer's order to waive the witness, unless its vote counts nothing already: an order whose sender has given
/// up waiting may arrive while that sender relies on this node's two votes.
pub fn obey_waiver(runner: &dyn Runner) -> Result<(), Error> {
    let votes = read_votes(runner, COMMAND)?;
    // Corosync expects at least all votes that count.
    match has_two_each(&votes) && votes.expected <= 2 * QUORUM {
        true => Ok(()),
        false => waive_by(runner, &votes),
    }
}

/// Has the witness's vote count nothing on this node, which leaves that one vote. The peer's two then keep the quorum.
fn waive_witness(runner: &dyn Runner) -> Result<(), Error> {
    waive_by(runner, &read_votes(runner, COMMAND)?)
}

fn waive_by(runner: &dyn Runner, votes: &Votes) -> Result<(), Error> {
    if !has_two_each(votes) || votes.expected > 2 * QUORUM + 1 {
        return Err(Error::Changed);
    }
    set_key(runner, WITNESS_VOTES, 0)?;
    // A message of the peer raises the vote and leaves the key. Only a key that changes has Corosync read them again.
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    set_key(runner, "quorum.device.waived", now.subsec_nanos())
}

fn has_two_each(votes: &Votes) -> bool {
    votes.peer().is_some() && votes.members.iter().all(|member| member.votes == QUORUM)
}

pub fn count_witness(runner: &dyn Runner) -> Result<(), Error> {
    set_key(runner, WITNESS_VOTES, 1)
}

pub fn set_own_votes(runner: &dyn Runner, votes: u32) -> Result<(), Error> {
    run(runner, "corosync-quorumtool", &["-v", &votes.to_string()]).map(drop)
}

fn set_votes(runner: &dyn Runner, id: u32, votes: u32) -> Result<(), Error> {
    run(
        runner,
        "corosync-quorumtool",
        &["-v", &votes.to_string(), "-n", &id.to_string()],
    )
    .map(drop)
}

fn set_expected(runner: &dyn Runner, votes: u32) -> Result<(), Error> {
    run(runner, "corosync-quorumtool", &["-e", &votes.to_string()]).map(drop)
}

pub fn start_device(runner: &dyn Runner) -> Result<(), Error> {
    // The unit requires Corosync, and must not take back a stop of that.
    run(
        runner,
        "systemctl",
        &[
            "start",
            "--no-block",
            "--job-mode=ignore-requirements",
            DEVICE,
        ],
    )
    .map(drop)
}

pub fn stop_device(runner: &dyn Runner) -> Result<(), Error> {
    run(runner, "systemctl", &["stop", "--no-block", DEVICE]).map(drop)
}

/// Gives a node that is alone a quorum of its own. The caller must know that the peer cannot go on without this node.
pub fn take_second_vote(runner: &dyn Runner) -> Result<(), Error> {
    if read_votes(runner, COMMAND)?.expected < EXPECTED {
        // If the second vote raised this number, the quorum device would look at the votes, and end.
        set_expected(runner, EXPECTED)?;
    }
    let votes = read_votes(runner, COMMAND)?;
    if votes.peer().is_some() || votes.is_outvoted {
        return Err(Error::Changed);
    }
    // After a peer with more votes, Corosync still expects those.
    set_own_votes(runner, QUORUM.max(votes.expected / 2 + 1))
}

/// Leaves each of the two members one vote. It can be repeated after an interruption.
///
/// Corosync expects the witness's vote even while the quorum device cannot run. Three votes of four are then a quorum, and
/// two are none. So each node first counts the witness as nothing, while the other one has two votes.
pub fn even_votes(runner: &dyn Runner, peer: &dyn Peer, config: &Config) -> Result<(), Error> {
    // A last node keeps its weight until the peer's agent answers.
    order(peer, config, Order::AskLastNode)?;
    let ring = give_two_each(runner)?.ring;
    order(peer, config, Order::WaiveWitness)?;
    let theirs = give_two_each(runner)?.peer().ok_or(Error::Changed)?;
    waive_witness(runner)?;
    // Members that form anew tell each other of the witness's vote.
    if read_votes(runner, COMMAND)?.ring != ring {
        return Err(Error::Changed);
    }
    set_votes(runner, theirs.id, 1)
}

/// Gets there one vote at a time, from the node with the most. Corosync then expects no more than it must.
fn give_two_each(runner: &dyn Runner) -> Result<Votes, Error> {
    for _ in 0..16 {
        let votes = read_votes(runner, COMMAND)?;
        let theirs = votes.peer().ok_or(Error::Changed)?;
        let mut both = [votes.own(), theirs];
        both.sort_by_key(|member| member.votes);
        let ([least, most], all) = (both, both[0].votes + both[1].votes + 1);
        if least.votes == 0 {
            break;
        } else if votes.expected > all {
            set_expected(runner, all)?;
        } else if most.votes > QUORUM {
            set_votes(runner, most.id, most.votes - 1)?;
        } else if least.votes < QUORUM {
            set_votes(runner, least.id, QUORUM)?;
        } else {
            return Ok(votes);
        }
    }
    Err(Error::Changed)
}

/// Has the peer's agent carry out an order.
pub fn order(peer: &dyn Peer, config: &Config, order: Order) -> Result<Response, Error> {
    let request = Request::Order {
        version: VERSION,
        order,
    };
    match peer.ask(&request, config.peer.connect_timeout + COMMAND) {
        Ok(Response::Refused { reason }) => Err(Error::Peer(reason)),
        Ok(response) => Ok(response),
        Err(error) => Err(Error::Peer(error.to_string())),
    }
}

/// Asks the peer's agent whether it helps to give a second vote back, and records that. One without `[witness]` refuses.
pub fn get_to_know_peer(paths: &Paths, peer: &dyn Peer, config: &Config) -> Result<(), Error> {
    order(peer, config, Order::AskLastNode)?;
    let mark = paths.peer_returns_votes();
    disk::atomic::replace(&mark, b"")
        .map_err(|error| Error::Mark(mark.display().to_string(), error))
}

/// Gives the peer a quorum of its own. Pacemaker must have ended here, and Corosync must be about to.
pub fn hand_over(runner: &dyn Runner) -> Result<(), Error> {
    let apply = |votes: &Votes| {
        plan_handover(votes)
            .into_iter()
            .try_for_each(|(id, votes)| set_votes(runner, id, votes))
    };
    // Corosync refuses the first change if the witness has just gone.
    apply(&read_votes(runner, COMMAND)?).or_else(|_| apply(&read_votes(runner, COMMAND)?))
}

#[cfg(test)]
mod interleavings;
#[cfg(test)]
mod tests;
#[cfg(any(test, feature = "testing"))]
pub mod votequorum;
