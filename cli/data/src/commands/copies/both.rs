//! `two-node-ha copies restore --both`: restores a protected copy here, and resynchronises the peer from it.
//!
//! This automates the steps that `restore` prints and two-node-ha-copies(8) explains. Progress is stored in `/run` so
//! that a reboot discards it: Pacemaker starts DRBD at boot, after which all steps must be repeated.

use std::path::Path;
use std::time::{Duration, Instant};

use two_node_ha_config::VolumeKind;
use two_node_ha_drbd::{ConnectionState, Resource, query};
use two_node_ha_health::picture::PairStatus;
use two_node_ha_host::store::Record;
use two_node_ha_host::store::hold::mark;
use two_node_ha_host::systemd::JOB;
use two_node_ha_host::wait;
use two_node_ha_planner::record::Journal;
use two_node_ha_procedures::older_data::{Renewal, renew_epoch};
use two_node_ha_procedures::pair::ThisNode;
use two_node_ha_procedures::tasks::{HERE, Nodes, THERE};
use two_node_ha_procedures::until_both::until_both;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_versioned::Versioned;

use super::hold::{self, ListPods};
use super::progress::Bar;
use super::{copies, restore};

/// The steps of a restore, which run one after the other in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RestoreStep {
    /// Stop Pacemaker and DRBD on both nodes.
    Stop,
    /// Restore the copy as this node's data.
    Restore,
    /// Make a protected copy on the peer. None would be made automatically before the resync, because a disk with fresh
    /// metadata counts as empty.
    KeepOther,
    /// Reset the peer's DRBD meta-data, so that its data no longer counts as newer.
    Forget,
    /// Bring DRBD up on both nodes, which starts overwriting the peer's data.
    Connect,
    /// Wait until both copies are in sync.
    Synchronise,
    /// Record on the volume that the older databases are to be used.
    Epoch,
    /// Start Pacemaker, so that one node takes the databases over.
    Start,
}

const STEPS: [RestoreStep; 8] = [
    RestoreStep::Stop,
    RestoreStep::Restore,
    RestoreStep::KeepOther,
    RestoreStep::Forget,
    RestoreStep::Connect,
    RestoreStep::Synchronise,
    RestoreStep::Epoch,
    RestoreStep::Start,
];

impl RestoreStep {
    fn words(self, here: &str, there: &str) -> String {
        match self {
            Self::Stop => "stop Pacemaker and DRBD on both nodes".into(),
            Self::Restore => format!("put the copy back on {here}"),
            Self::KeepOther => format!("save a copy of {there}'s data on that node"),
            Self::Forget => format!("make {there} forget that its data is newer"),
            Self::Connect => format!("connect both, with {here} as the source"),
            Self::Synchronise => format!("wait until {there} is in sync"),
            Self::Epoch => {
                "record on the volume that these databases were restored on purpose".into()
            }
            Self::Start => "start Pacemaker on both nodes, and wait for the voter".into(),
        }
    }

    /// Whether the step needs Pacemaker stopped. A resumed restore stops it again first, in case the peer has rebooted.
    fn needs_all_down(self) -> bool {
        matches!(
            self,
            Self::Restore | Self::KeepOther | Self::Forget | Self::Connect
        )
    }
}

const QUICK: Duration = Duration::from_secs(60);
/// Polling interval for short waits.
const SOON: Duration = Duration::from_millis(200);
/// Timeout for making a protected copy, which may read and write the whole volume.
const SLOW: Duration = Duration::from_secs(24 * 3600);
/// Timeout for DRBD to connect to the peer.
const CONNECTS: Duration = Duration::from_secs(120);
/// Timeout for the start of Pacemaker and a takeover.
const STARTS: Duration = Duration::from_secs(900);

/// Restores a copy on this node, and resynchronises the peer from it. After a failure the next call goes on with the
/// step that has failed.
pub fn run(
    this: &ThisNode,
    name: &str,
    destination: Option<&str>,
    keep: bool,
    list_pods: ListPods<'_>,
) -> Result<String, Failure> {
    let site = &this.site;
    let (here, there) = (&site.me, &site.peer);
    let volume = &site.volume(VolumeKind::Datastore)?;
    let copy = copies(volume).get(name).map_err(Failure::of)?;
    let pair = this.log_in(destination)?;
    let work = Work {
        site,
        nodes: pair.nodes(),
        forced: !restore::is_a_source(&copy.record),
    };
    let done = site.paths.run().join(format!("restore-{name}"));
    for (number, step) in STEPS.iter().enumerate() {
        outln!("{:>3}  {}", number + 1, step.words(&here.name, &there.name));
    }
    let started = [
        "systemctl",
        "show",
        "--value",
        "--property=ActiveEnterTimestampMonotonic",
        "pacemaker",
    ];
    let starts = [work.here(&started, QUICK)?, work.there(&started, QUICK)?];
    go_on(&done, starts.each_ref().map(|start| start.trim()), |step| {
        outln!("{}", step.words(&here.name, &there.name));
        let taken = match step {
            RestoreStep::Stop => work.stop(),
            RestoreStep::Restore => {
                let said = restore::put_back(volume, &copy, true, keep)?;
                out!("{said}");
                Ok(())
            }
            RestoreStep::KeepOther => work
                .there(&["two-node-ha", "copies", "make"], SLOW)
                .map(drop),
            RestoreStep::Forget => work
                .there(&["drbdadm", "create-md", "--force", work.resource()], QUICK)
                .map(drop),
            RestoreStep::Connect => work.connect(),
            RestoreStep::Synchronise => work.synchronise(),
            RestoreStep::Epoch => work.epoch(),
            RestoreStep::Start => work.start(list_pods),
        };
        taken.map_err(|why| match step {
            RestoreStep::Start => {
                format!("{name} is in place on both nodes, which are not healthy yet: {why}").into()
            }
            _ => format!("{why}. The same command resumes from here").into(),
        })
    })?;
    Ok(format!(
        "{name} is the data of both nodes. The previous data of {} is in the newest of `two-node-ha copies list` \
         there\n",
        there.name
    ))
}

/// Runs each unfinished step and records its completion. An interrupted step is repeated. `starts` say when Pacemaker was
/// last started on each node. A start since the interruption may have changed the data, so all steps are repeated.
fn go_on(
    note: &Path,
    starts: [&str; 2],
    mut take: impl FnMut(RestoreStep) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let noted = std::fs::read_to_string(note).unwrap_or_default();
    let mut noted = noted.lines();
    let done = noted
        .next()
        .and_then(|done| done.parse().ok())
        .unwrap_or(0)
        .min(STEPS.len());
    let [here, there] = starts.map(|start| noted.next() == Some(start));
    // A peer that has forgotten its data has nothing to change.
    let holds = here && (there || STEPS[..done].contains(&RestoreStep::Forget));
    // The last step starts Pacemaker itself. Much later, the same command means another restore.
    let age = note
        .metadata()
        .and_then(|note| note.modified())
        .ok()
        .and_then(|time| time.elapsed().ok());
    let is_ending =
        STEPS.get(done) == Some(&RestoreStep::Start) && age.is_some_and(|age| age < 4 * STARTS);
    let done = if holds || is_ending { done } else { 0 };
    let next = STEPS.get(done);
    if done > 0 && next.is_some_and(|next| next.needs_all_down()) {
        take(RestoreStep::Stop)?;
    }
    for (index, step) in STEPS.into_iter().enumerate().skip(done) {
        take(step)?;
        std::fs::write(note, format!("{}\n{}\n", index + 1, starts.join("\n")))
            .map_err(|error| format!("writing {}: {error}", note.display()))?;
    }
    std::fs::remove_file(note)
        .map_err(|error| format!("removing {}: {error}", note.display()).into())
}

struct Work<'a> {
    site: &'a Site,
    nodes: Nodes<'a>,
    /// Whether promotion needs `--force`, because DRBD did not consider the data current when the copy was made.
    forced: bool,
}

impl Work<'_> {
    fn resource(&self) -> &str {
        &self.site.config.volume.resource
    }

    fn here(&self, words: &[&str], within: Duration) -> Result<String, Failure> {
        Ok(self.nodes.run(HERE, words, within)?)
    }

    fn there(&self, words: &[&str], within: Duration) -> Result<String, Failure> {
        Ok(self.nodes.run(THERE, words, within)?)
    }

    /// Stops the spare first and the node with the volume last, so that no role moves. A voter without a disk of its
    /// own goes first, because it writes to the spare's.
    fn stop(&self) -> Result<(), Failure> {
        let pacemaker = ["systemctl", "stop", "pacemaker"];
        let down = ["drbdadm", "down", self.resource()];
        let is_needed = |own: Resource| {
            own.is_uptodate() && (own.is_primary() || own.peer_connected() && !own.peer_uptodate())
        };
        if self.state()?.is_some_and(is_needed) {
            self.there(&pacemaker, JOB)?;
            self.there(&down, QUICK)?;
            self.here(&pacemaker, JOB)?;
            self.here(&down, QUICK)?;
        } else {
            self.here(&pacemaker, JOB)?;
            self.here(&down, QUICK)?;
            self.there(&pacemaker, JOB)?;
            self.there(&down, QUICK)?;
        }
        self.nodes.empty_caches(HERE, &self.site.config)?;
        Ok(self.nodes.empty_caches(THERE, &self.site.config)?)
    }

    fn state(&self) -> Result<Option<Resource>, String> {
        let state = query::now(&self.site.runner).map_err(|error| error.to_string())?;
        Ok(state.resource(self.resource()).cloned())
    }

    fn connect(&self) -> Result<(), Failure> {
        let resource = self.resource();
        self.here(&["drbdadm", "up", resource], QUICK)?;
        if self.forced {
            // Force the promotion before the peer connects: DRBD 9 does not recover if that is done afterwards.
            self.here(&["drbdadm", "primary", "--force", resource], QUICK)?;
            self.here(&["drbdadm", "secondary", resource], QUICK)?;
        }
        self.there(&["drbdadm", "up", resource], QUICK)?;
        let seen = wait::until(wait::deadline(CONNECTS), SOON, || {
            let now = self.state()?.ok_or("DRBD is down again on this node")?;
            let direction = direction(&now);
            Ok::<_, Failure>((direction != Direction::NotYet).then_some(direction))
        })?;
        if seen == Some(Direction::Out) {
            return Ok(());
        }
        // Disconnect, because the resync would overwrite the restored data.
        if let Err(why) = self.here(&["drbdadm", "disconnect", resource], QUICK) {
            // DRBD refuses that where it has dropped the connection by itself.
            if !self
                .state()?
                .is_some_and(|now| now.peers.iter().all(is_standalone))
            {
                return Err(why);
            }
        }
        Err(format!(
            "DRBD does not synchronise from this node, and was disconnected at once; see \
             `journalctl -k` and `drbdadm status {resource}` on both nodes"
        )
        .into())
    }

    fn synchronise(&self) -> Result<(), Failure> {
        let mut bar = Bar::new("synchronising");
        let (mut all, mut stall) = (None, wait::Stall::default());
        wait::until(None, Duration::from_secs(1), || {
            let now = self.state()?.ok_or("DRBD is down again on this node")?;
            if now.all_uptodate() && !now.resyncing() {
                return Ok(Some(()));
            }
            if !now.peer_connected() {
                return Err(Failure::from(format!(
                    "the nodes are not connected any more; see `drbdadm status {}`",
                    self.resource()
                )));
            }
            let left = now.out_of_sync_kib().unwrap_or(0) << 10;
            stall.check(now.resync_done(), Instant::now())?;
            let all = *all.get_or_insert(left);
            two_node_ha_copies::Progress::step(&mut bar, all.saturating_sub(left), all);
            Ok(None)
        })
        .map(drop)
    }

    /// Begins a new epoch on the volume. The restored epoch is older than the one in the nodes' journals, so the agents
    /// would otherwise refuse to start the databases.
    fn epoch(&self) -> Result<(), Failure> {
        let own = Journal::read(&self.site.paths.journal()).map_err(|error| error.to_string())?;
        let theirs = self.there(&["cat", two_node_ha_node::JOURNAL], QUICK)?;
        let theirs = Journal::from_json(theirs.as_bytes())
            .map_err(|why| format!("{} of the other node {why}", two_node_ha_node::JOURNAL))?;
        let highest = own
            .map_or(0, |own| own.highest_epoch)
            .max(theirs.highest_epoch);
        self.here(&["drbdadm", "primary", self.resource()], QUICK)?;
        let noted = renew_epoch(self.site, (highest, Renewal::Always), |words| {
            self.here(words, QUICK).map(drop)
        });
        let demoted = self.here(&["drbdadm", "secondary", self.resource()], QUICK);
        noted.and(demoted.map(drop))
    }

    fn start(&self, list_pods: ListPods<'_>) -> Result<(), Failure> {
        let start = || {
            for node in [HERE, THERE] {
                self.nodes
                    .run(node, &["systemctl", "start", "pacemaker"], JOB)?;
            }
            until_both(self.site, STARTS, PairStatus::has_spare_for_datastore)
                .map_err(|why| why.to_string())
        };
        match self.nodes.look() {
            Ok(seen) => {
                let marks = seen.map(|node| node.restoring);
                Ok(hold::start_without_api(
                    &self.nodes,
                    marks,
                    start,
                    list_pods,
                )?)
            }
            // An interrupted run has stopped the API, and only tasks start it again.
            Err(why) if mark(&self.site.paths)?.is_some_and(|text| text.is_empty()) => {
                Err(hold::explain_hold(why).into())
            }
            // A node of another version only runs programs.
            Err(why) => {
                errln!(
                    "warning: pods that have replaced those of the copy are not ended first: {why}"
                );
                start()?;
                self.restart_control_planes()
            }
        }
    }

    /// Their caches may hold objects that are newer than the restored datastore.
    fn restart_control_planes(&self) -> Result<(), Failure> {
        let k8s = &self.site.config.k8s;
        let units: Vec<_> = k8s
            .distribution
            .control_plane
            .iter()
            .map(|service| k8s.unit(service))
            .collect();
        let mut server = vec!["systemctl", "try-restart"];
        server.extend(units.iter().map(String::as_str));
        self.here(&server, STARTS)?;
        self.there(&server, STARTS)?;
        Ok(())
    }
}

/// The direction of a resync, seen from this node.
#[derive(Debug, PartialEq, Eq)]
enum Direction {
    Out,
    NotYet,
    Wrong,
}

fn is_standalone(peer: &two_node_ha_drbd::Peer) -> bool {
    peer.connection == ConnectionState::StandAlone
}

fn direction(resource: &Resource) -> Direction {
    if resource.is_resync_target() || resource.peers.iter().any(is_standalone) {
        Direction::Wrong
    } else if resource.peer_connected() && (resource.resyncing() || resource.all_uptodate()) {
        Direction::Out
    } else {
        Direction::NotYet
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_that_was_cut_off_goes_on_with_that_step_and_not_beside_a_running_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let note = dir.path().join("restore-r0-1");
        for broken in STEPS {
            let mut taken = Vec::new();
            let failed = go_on(&note, ["1", "1"], |step| {
                taken.push(step);
                if step == broken {
                    Err("cut off".into())
                } else {
                    Ok(())
                }
            });
            assert_eq!(failed, Err("cut off".into()));
            assert_eq!(taken.last(), Some(&broken));
            let mut rest = Vec::new();
            go_on(&note, ["1", "1"], |step| {
                rest.push(step);
                Ok(())
            })
            .unwrap();
            let from = STEPS.iter().position(|step| *step == broken).unwrap();
            let mut due = STEPS[from..].to_vec();
            if broken.needs_all_down() {
                due.insert(0, RestoreStep::Stop);
            }
            assert_eq!(rest, due, "{broken:?}");
            assert!(!note.exists());
        }
    }

    #[test]
    fn a_restore_that_was_given_up_and_overtaken_by_a_running_cluster_begins_anew() {
        let dir = tempfile::tempdir().unwrap();
        let note = dir.path().join("restore-r0-1");
        for (noted, hours, from) in [
            ("6", 0, 0),
            ("3\n2\n1\n", 0, 0),
            ("6\n2\n1\n", 0, 6),
            ("7\n1\n1\n", 0, 7),
            ("7\n1\n1\n", 2, 0),
        ] {
            std::fs::write(&note, noted).unwrap();
            let then = std::time::SystemTime::now() - Duration::from_secs(3600 * hours);
            std::fs::File::open(&note)
                .unwrap()
                .set_modified(then)
                .unwrap();
            let mut taken = Vec::new();
            go_on(&note, ["2", "2"], |step| {
                taken.push(step);
                Ok(())
            })
            .unwrap();
            assert_eq!(taken, STEPS[from..]);
        }
    }

    #[test]
    fn a_resync_onto_the_restored_data_is_the_wrong_way() {
        let seen = |connection: &str, replication: &str, peer_disk: &str| {
            let text = format!(
                "exists resource name:r0 role:Secondary suspended:no\n\
                 exists connection name:r0 peer-node-id:0 conn-name:peer connection:{connection} role:Secondary\n\
                 exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
                 exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:{replication} \
                 peer-disk:{peer_disk}\nexists -\n"
            );
            direction(&two_node_ha_drbd::parse_events2(&text).unwrap().resources[0])
        };
        assert_eq!(
            seen("Connected", "SyncSource", "Inconsistent"),
            Direction::Out
        );
        assert_eq!(seen("Connected", "Established", "UpToDate"), Direction::Out);
        assert_eq!(
            seen("Connected", "SyncTarget", "UpToDate"),
            Direction::Wrong
        );
        assert_eq!(seen("StandAlone", "Off", "DUnknown"), Direction::Wrong);
        assert_eq!(seen("Connecting", "Off", "DUnknown"), Direction::NotYet);
    }
}
