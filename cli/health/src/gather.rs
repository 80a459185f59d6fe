//! Queries both agents, Pacemaker, Corosync and DRBD concurrently, each with a timeout.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use two_node_ha_command::Runner;
use two_node_ha_conditions as conditions;
use two_node_ha_drbd::{Resource, query as drbd};
use two_node_ha_host::live;
use two_node_ha_host::mounts;
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_pacemaker::query as pacemaker;
use two_node_ha_peer::client::Error;
use two_node_ha_protocol::control::Status;
use two_node_ha_quorum as quorum;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::witness::is_unapplied;
use two_node_ha_site::{NoAnswer, Site};

use super::picture::{Node, PairStatus, Resync, Seen, WitnessState};
use super::silence::{NoCluster, Silence};

/// Timeout for a DRBD query. It is short because the kernel module either answers at once or hangs.
const KERNEL: Duration = Duration::from_millis(2500);
/// Query timeout for commands that act on the status. It is long so that a busy node is not mistaken for a dead one.
const DECISION: Duration = Duration::from_secs(15);
/// Interval between the two DRBD samples from which the resync speed is computed.
const APART: Duration = Duration::from_secs(1);

/// Gathers the status of both nodes with the long timeout, for a command that acts on the result.
pub fn picture_of(site: &Site) -> PairStatus {
    gather(site, DECISION, false)
}

/// Gathers the status for showing it. The peer's part may be the answer to a question that was under way already.
pub fn picture(site: &Site, within: Duration) -> PairStatus {
    gather(site, within, true)
}

/// How long a poll rests at least, after a picture that took this long: a node that is slow to answer gets as much time
/// for its own work. A peer that is off needs none.
pub fn choose_rest(picture: &PairStatus, took: Duration) -> Duration {
    match picture.peer().status {
        Err(Silence::NoAnswer(_)) if took < DECISION => Duration::ZERO,
        _ => took,
    }
}

/// Gathers the status quickly, and again with the long timeout if the verdict depends on an answer that was late.
pub fn conclusive_picture(site: &Site, within: Duration) -> PairStatus {
    ask_until_conclusive(within, |within| picture(site, within))
}

fn ask_until_conclusive(within: Duration, ask: impl Fn(Duration) -> PairStatus) -> PairStatus {
    let quick = ask(within);
    if quick.lacks_an_answer() {
        ask(DECISION)
    } else {
        quick
    }
}

/// Gathers the status of both nodes from the answers that arrive in time.
fn gather(site: &Site, within: Duration, may_share: bool) -> PairStatus {
    let Site { paths, config, .. } = site;
    let mut is_late = false;
    let (own, theirs, cluster, resync, witness) = thread::scope(|scope| {
        let theirs = scope.spawn(|| ask_peer(site, within, may_share));
        let votes = scope.spawn(|| witness(site, within));
        let cluster = scope.spawn(|| {
            let status = pacemaker::status_within(&site.runner, within);
            status.map_err(NoCluster::from)
        });
        let began = Instant::now();
        let own = ask_agent(site, within);
        is_late = within < DECISION && began.elapsed() >= within;
        let syncs = own
            .as_ref()
            .map_or(true, |own| own.drbd.connected && !own.drbd.equal);
        let resync = syncs
            .then(|| resync(&site.runner, &config.volume.resource))
            .flatten();
        let panicked = |_| Err(Silence::from(PANICKED));
        let cluster = cluster
            .join()
            .unwrap_or_else(|_| Err(NoCluster::Silent(PANICKED.into())));
        let witness = votes
            .join()
            .unwrap_or_else(|_| Some(WitnessState::Asked(Err(PANICKED.into()))));
        let theirs = theirs.join().unwrap_or_else(panicked);
        (own, theirs, cluster, resync, witness)
    });
    let seen = own.is_err().then(|| Seen {
        drbd: live::drbd(&site.runner, config),
        mount: mounts::of_volume(paths, config).ok(),
        conditions: conditions::find(paths, config, false, clock::now()),
    });
    let mut nodes = [
        Node {
            name: site.me.name.clone(),
            here: true,
            status: own.map_err(|why| match never_set_up(paths) {
                true => Silence::NotSetUp,
                false if paths.returning().exists() => Silence::Returning,
                false if is_late => Silence::NotYet(describe_late(within)),
                false => why.to_string().into(),
            }),
            seen,
        },
        Node {
            name: site.peer.name.clone(),
            here: false,
            status: theirs,
            seen: None,
        },
    ];
    // Use the order of the configuration, so that the columns are the same on both nodes.
    if config.nodes[0].name == site.peer.name {
        nodes.reverse();
    }
    PairStatus {
        nodes,
        cluster,
        resync,
        witness,
        config: config.clone(),
    }
}

/// An agent that is still silent after half of the time is also asked for what it last knew.
fn ask_agent(site: &Site, within: Duration) -> Result<Status, Failure> {
    let (agent, (answered, answer)) = (site.agent(), channel::<()>());
    thread::scope(|scope| {
        let last = scope.spawn(move || {
            let is_late = answer.recv_timeout(within / 2) == Err(RecvTimeoutError::Timeout);
            is_late.then(|| agent.within(within / 2).last_status().ok())?
        });
        let status = agent.within(within).status();
        drop(answered);
        status.or_else(|why| last.join().ok().flatten().ok_or(why))
    })
}

fn witness(site: &Site, within: Duration) -> Option<WitnessState> {
    if is_unapplied(&site.config, &site.paths) {
        return Some(WitnessState::Unapplied);
    }
    let ask =
        |_| WitnessState::Asked(quorum::read_votes(&site.runner, within).map_err(String::from));
    site.config.witness.as_ref().map(ask)
}

/// Whether the agent has never run on this node. Its first start leaves an accepted configuration and a journal.
pub fn never_set_up(paths: &Paths) -> bool {
    !paths.accepted().exists() && !paths.journal().exists()
}

const PANICKED: &str = "the question ended without an answer";

fn describe_late(within: Duration) -> String {
    format!(
        "its agent has not answered within {:.1} s",
        within.as_secs_f32()
    )
}

fn ask_peer(site: &Site, within: Duration, may_share: bool) -> Result<Status, Silence> {
    let agent = site.peer_agent().sharing_answers(may_share);
    agent.status(within).map_err(|why| match why {
        NoAnswer::Refused { reason, .. } => format!("its agent answers: {reason}").into(),
        NoAnswer::Unexpected { response, .. } => {
            format!("its agent answered with {response}").into()
        }
        // After a short timeout the agent may just be busy. After the full `DECISION` timeout it counts as unreachable.
        NoAnswer::Failed(Error::Slow { .. }) if within < DECISION => {
            Silence::NotYet(describe_late(within))
        }
        NoAnswer::Failed(error) => format!("its agent does not answer: {error}").into(),
    })
}

/// Measures a running resync by sampling the out-of-sync amount twice. Both DRBD 8.4 and 9 report that amount.
fn resync(system: &dyn Runner, name: &str) -> Option<Resync> {
    let look = || -> Option<Resource> {
        let state = drbd::now_within(system, KERNEL).ok()?;
        state.resource(name).cloned()
    };
    let before = look().filter(Resource::resyncing)?;
    let since = Instant::now();
    thread::sleep(APART);
    let after = look()?;
    let apart = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
    Resync::between(&before, &after, apart)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;

    use two_node_ha_protocol::control::Response;

    use super::super::situations::{healthy, late_spare, of, resyncing_agents, silent};
    use super::*;

    #[test]
    fn an_agent_that_is_too_busy_for_a_status_gives_its_last_one() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.run()).unwrap();
        let listener = UnixListener::bind(paths.agent_socket()).unwrap();
        let last = healthy().nodes[0].status.clone().unwrap();
        let answer = serde_json::to_string(&Response::Status(Box::new(last.clone()))).unwrap();
        thread::spawn(move || {
            let mut unanswered = Vec::new();
            for mut stream in listener.incoming().flatten() {
                let request = BufReader::new(&stream).lines().next();
                if request.is_some_and(|line| line.is_ok_and(|line| line.contains("last-status"))) {
                    let _ = writeln!(stream, "{answer}");
                }
                unanswered.push(stream);
            }
        });
        let site = Site::new(paths, two_node_ha_planner::world::config()).unwrap();
        // A busy machine may miss the time.
        let found = (1..10).find_map(|seconds| ask_agent(&site, Duration::from_secs(seconds)).ok());
        assert_eq!(found, Some(last));
    }

    #[test]
    fn a_poll_rests_as_long_as_a_slow_peer_took_but_not_for_one_that_is_off() {
        let (took, mut off) = (Duration::from_secs(5), healthy());
        let peer = off.peer().name.clone();
        silent(&mut off, &peer);
        assert_eq!(choose_rest(&healthy(), took), took);
        assert_eq!(choose_rest(&off, took), Duration::ZERO);
        assert_eq!(choose_rest(&off, DECISION), DECISION);
    }

    #[test]
    fn only_a_late_answer_that_decides_is_asked_for_again() {
        let well_after = |quick: fn() -> PairStatus| {
            let ask = |within| {
                if within < DECISION {
                    quick()
                } else {
                    healthy()
                }
            };
            ask_until_conclusive(Duration::from_secs(3), ask).is_well()
        };
        assert!(well_after(late_spare));
        assert!(!well_after(|| of(resyncing_agents())));
    }
}
