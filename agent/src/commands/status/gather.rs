//! Questions to both agents, Pacemaker and DRBD at once, each with a limit.

use std::thread;
use std::time::{Duration, Instant};

use two_node_ha_command::{System, describe_error};
use two_node_ha_drbd::{Resource, query as drbd};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::query as pacemaker;
use two_node_ha_protocol::control::Status;

use super::picture::{Node, PairStatus, Resync};
use super::silence::Silence;
use crate::mounts;
use crate::observe::live;
use crate::peer::client::Error;
use crate::site::{NoAnswer, Site};

/// DRBD's kernel module answers at once, or not at all.
const KERNEL: Duration = Duration::from_millis(2500);
/// The limit where a command decides by the picture: a busy node is not to be taken for a silent one.
const DECISION: Duration = Duration::from_secs(15);
/// Between the two looks at DRBD that tell how fast a resync is.
const APART: Duration = Duration::from_secs(1);

/// Both nodes, for a command that decides by it.
pub fn picture_of(site: &Site) -> PairStatus {
    picture(site, DECISION)
}

/// Both nodes, as far as they answer within that time.
pub fn picture(site: &Site, within: Duration) -> PairStatus {
    let Site { paths, config, .. } = site;
    let (own, theirs, cluster, resync) = thread::scope(|scope| {
        let theirs = scope.spawn(|| ask_peer(site, within));
        let cluster = scope.spawn(|| {
            let status = pacemaker::status_within(&site.runner, within);
            status.map_err(|error| describe_error(&error))
        });
        let own = site.agent().within(within).status();
        let syncs = own
            .as_ref()
            .map_or(true, |own| own.drbd.connected && !own.drbd.equal);
        let resync = syncs
            .then(|| resync(&site.runner, &config.volume.resource))
            .flatten();
        let panicked = |_| Err(Silence::from(PANICKED));
        let cluster = cluster.join().unwrap_or_else(|_| Err(PANICKED.to_owned()));
        (own, theirs.join().unwrap_or_else(panicked), cluster, resync)
    });
    let seen = own.is_err().then(|| {
        let drbd = live::drbd(&site.runner, config);
        (drbd, mounts::of_volume(paths, config).ok())
    });
    let mut nodes = [
        Node {
            name: site.me.name.clone(),
            here: true,
            status: own.map_err(|why| match never_set_up(paths) {
                true => Silence::NotSetUp,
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
    // In the order of the configuration, which is the same on both screens.
    if config.nodes[0].name == site.peer.name {
        nodes.reverse();
    }
    PairStatus::new(config, nodes, cluster, resync)
}

/// Whether no agent has ever run on this node: it keeps the configuration and the journal that it starts with.
pub fn never_set_up(paths: &Paths) -> bool {
    !paths.accepted().exists() && !paths.journal().exists()
}

const PANICKED: &str = "the question ended without an answer";

fn ask_peer(site: &Site, within: Duration) -> Result<Status, Silence> {
    let began = Instant::now();
    let peer = site.peer_agent();
    peer.status(within).map_err(|why| match why {
        // An agent of an older version has a report, but no status for its peer.
        NoAnswer::Refused { reason, .. } if reason.contains("this is no request") => {
            let left = within.saturating_sub(began.elapsed());
            Silence::Older(peer.report(left).ok().map(Box::new))
        }
        NoAnswer::Refused { reason, .. } => format!("its agent answers: {reason}").into(),
        NoAnswer::Unexpected { response, .. } => {
            format!("its agent answered with {response}").into()
        }
        // A command that decides by it has waited long enough to call the agent silent.
        NoAnswer::Failed(Error::Slow { .. }) if within < DECISION => Silence::NotYet(format!(
            "its agent has not answered within {:.1} s",
            within.as_secs_f32()
        )),
        NoAnswer::Failed(error) => format!("its agent does not answer: {error}").into(),
    })
}

/// How far a resync is, and how fast: DRBD 8.4 and 9 both tell what is left.
fn resync(system: &System, name: &str) -> Option<Resync> {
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
