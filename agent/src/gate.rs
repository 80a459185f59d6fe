//! Checks whether a service that writes a database may start. systemd runs this check immediately before the service
//! (`ExecCondition=` in the gate), so the result is current even if the program that requested the start had stalled.
//!
//! The token alone may be stale: since creating it, the agent may have stalled while the role and the volume moved to
//! the peer. So the gate asks the kernel where the state directory points, whether the volume is mounted here, and
//! whether the failover unit's process holds the role. It reads no configuration: the systemd generator passes
//! everything as arguments.

use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_config::Database;
use two_node_ha_datastore::dqlite::find_damaged_tail;
use two_node_ha_datastore::engine;
use two_node_ha_datastore::etcd::directory::{self, Mark};
use two_node_ha_disk::link::{self, PathKind};
use two_node_ha_host::holder;
use two_node_ha_host::links::revision::Backend;
use two_node_ha_host::mounts::{self, Mounted};
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Contents;

/// Where a state directory leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StateDirTarget {
    /// To the mounted volume.
    Volume,
    /// To this node's own disk: its spare directory, or the original directory before the initial set-up.
    Own,
    /// To any other place.
    Elsewhere(PathBuf),
    /// Nowhere: the directory is missing.
    Nowhere,
}

/// The state of this node that the gate's check depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GateState {
    /// Whether the token exists: the agent has allowed the services to run.
    pub token: bool,
    /// Where the state directory leads, if the service has one.
    pub leads: Option<StateDirTarget>,
    /// The volume's mount on this node.
    pub volume: Option<Mounted>,
    /// Whether the failover unit's process holds the role.
    pub held: bool,
}

/// Reads the state of this node.
pub fn observe(
    paths: &Paths,
    database: Option<&Path>,
    minor: Option<u32>,
) -> io::Result<GateState> {
    let all = mounts::all(&mounts::list(paths)?);
    let is_ours = |m: &Mounted| m.is_drbd() && minor.is_none_or(|minor| m.device.1 == minor);
    let leads = match database {
        None => None,
        Some(database) => Some(leads(paths, database, &all, &is_ours)?),
    };
    Ok(GateState {
        token: paths.token().exists(),
        leads,
        volume: all.iter().rev().find(|mounted| is_ours(mounted)).cloned(),
        held: holder::is_held(paths)?,
    })
}

fn leads(
    paths: &Paths,
    database: &Path,
    all: &[Mounted],
    is_ours: &dyn Fn(&Mounted) -> bool,
) -> io::Result<StateDirTarget> {
    let to = match link::inspect(&paths.at(database))? {
        PathKind::Missing => return Ok(StateDirTarget::Nowhere),
        PathKind::Foreign => return Ok(StateDirTarget::Elsewhere(database.into())),
        PathKind::Directory => return Ok(StateDirTarget::Own),
        PathKind::Link(to) => to,
    };
    if to.starts_with(paths.spares()) {
        return Ok(StateDirTarget::Own);
    }
    let below = to.strip_prefix(paths.root()).unwrap_or(&to);
    let below = Path::new("/").join(below);
    // Pick the longest matching mount point. Among stacked mounts, the last one listed is on top.
    let mount = all
        .iter()
        .filter(|mounted| below.starts_with(&mounted.point))
        .max_by_key(|mounted| mounted.point.len());
    Ok(match mount {
        Some(mount) if is_ours(mount) => StateDirTarget::Volume,
        Some(_) | None => StateDirTarget::Elsewhere(to),
    })
}

impl GateState {
    /// Checks whether the service may start. An error says why not.
    pub fn judge(&self) -> Result<(), String> {
        if !self.token {
            return Err("two-node-ha has not allowed it".into());
        }
        match (&self.leads, &self.volume) {
            (Some(StateDirTarget::Volume), Some(volume)) if volume.read_only => {
                Err("the volume is mounted read-only".into())
            }
            (Some(StateDirTarget::Volume) | None, Some(_)) if self.held => Ok(()),
            (Some(StateDirTarget::Volume) | None, Some(_)) => Err(
                "the volume is mounted here, but the failover unit does not hold the voter's role"
                    .into(),
            ),
            (Some(StateDirTarget::Volume), None) => Err("the volume is not mounted here".into()),
            (Some(StateDirTarget::Own), Some(volume)) => Err(format!(
                "it would run beside the volume, which is mounted here on {}",
                volume.point
            )),
            (Some(StateDirTarget::Own) | None, None) if self.held => Err(
                "this node holds the voter's role, and the database is not on the volume".into(),
            ),
            (Some(StateDirTarget::Own) | None, None) => Ok(()),
            (Some(StateDirTarget::Elsewhere(to)), _) => Err(format!(
                "its directory leads to {}, which is neither on the mounted volume nor this node's \
                 own",
                to.display()
            )),
            (Some(StateDirTarget::Nowhere), _) => Err("its directory is missing".into()),
        }
    }
}

/// Checks whether k8s-dqlite may start on the directory of the revision that `snap run` is about to choose. `gate` has
/// looked at the role link.
pub fn judge_in_revision(gate: &GateState, backend: &Backend) -> Result<(), String> {
    if backend.is_linked() {
        return gate.judge();
    }
    let is_directory = matches!(link::inspect(&backend.directory), Ok(PathKind::Directory));
    let is_first = gate.leads == Some(StateDirTarget::Nowhere);
    if is_directory && (is_first || backend.is_about_to_join()) {
        let own = GateState {
            leads: Some(StateDirTarget::Own),
            ..gate.clone()
        };
        return own.judge();
    }
    Err(format!(
        "{} is not the link to this node's database, as after `snap revert`. The agent puts that right",
        backend.directory.display()
    ))
}

/// Checks the log of a database of dqlite on the volume. A takeover has verified it, but a restart on the same node has not.
pub fn judge_log(gate: &GateState, state: &Path) -> Result<(), String> {
    let Some(directory) = state
        .read_link()
        .ok()
        .filter(|_| gate.leads == Some(StateDirTarget::Volume))
    else {
        return Ok(());
    };
    let Some(database) = Database::DQLITE
        .into_iter()
        .find(|one| directory.ends_with(one.name()))
    else {
        return Ok(());
    };
    match engine(database).contents(&directory) {
        // I6
        Contents::Missing | Contents::IdentityOnly | Contents::Waiting => {
            Err(format!("the volume has no database of {database}"))
        }
        _ => find_damaged_tail(database, &directory).map_or(Ok(()), Err),
    }
}

/// Checks whether etcd may start on the data directory `state`, with these arguments.
pub fn judge_etcd(gate: &GateState, state: &Path, arguments: &Arguments) -> Result<(), String> {
    if gate.leads == Some(StateDirTarget::Volume) {
        gate.judge()?;
        let directory = state.canonicalize().unwrap_or_else(|_| state.to_path_buf());
        // etcd would bootstrap a new cluster on an empty directory (invariant I6). This check also covers `Restart=`.
        return match directory::contents(&directory) {
            Contents::Database => Ok(()),
            found => Err(format!("the volume has no database of etcd ({found:?})")),
        };
    }
    // Two kinds of member may start off the volume. A node's own member is protected by raft, and the peer's member
    // needs it for quorum. The same goes for a joining member, whose arguments keep it from bootstrapping a cluster.
    let joins = arguments.get("initial-cluster-state") == Some("existing")
        && matches!(
            link::inspect(state),
            Ok(PathKind::Missing | PathKind::Directory)
        )
        && matches!(Mark::of(state), Ok(None));
    if joins || directory::is_own_member(state) {
        return Ok(());
    }
    Err("etcd runs only on the voter, on the volume".into())
}

#[cfg(test)]
mod microk8s_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    const STATE: &str = "/var/snap/k8s/common/var/lib/k8s-dqlite";
    const ROOT: &str = "21 1 98:0 / / rw - ext4 /dev/vda rw\n";
    const VOLUME: &str = "40 21 147:0 / /mnt/drbd0 rw - ext4 /dev/drbd0 rw\n";

    struct Node {
        paths: Paths,
        _dir: tempfile::TempDir,
    }

    impl Node {
        fn new(mounts: &str, leads: &str) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let paths = Paths::rooted(dir.path().to_path_buf());
            let state = paths.at(Path::new(STATE));
            for path in [
                "proc/self".into(),
                "run/two-node-ha".into(),
                state.parent().unwrap().to_path_buf(),
            ] {
                fs::create_dir_all(dir.path().join(path)).unwrap();
            }
            fs::write(dir.path().join("proc/self/mountinfo"), mounts).unwrap();
            if leads == STATE {
                fs::create_dir(&state).unwrap();
            } else if !leads.is_empty() {
                symlink(paths.at(Path::new(leads)), &state).unwrap();
            }
            fs::write(paths.token(), "").unwrap();
            Self { paths, _dir: dir }
        }

        fn asks(&self, minor: Option<u32>) -> Result<(), String> {
            observe(&self.paths, Some(Path::new(STATE)), minor)
                .unwrap()
                .judge()
        }
    }

    const SPARE: &str = "/var/lib/two-node-ha/spare/k8s-dqlite";
    const ON_VOLUME: &str = "/mnt/drbd0/k8s-dqlite";

    #[test]
    fn dqlite_does_not_start_on_the_volume_without_its_log() {
        use two_node_ha_datastore::testing::{self, ID, write_log};
        let (node, database) = (testing::Node::taking_over(), Database::K8sDqlite);
        let gate = GateState {
            token: true,
            leads: Some(StateDirTarget::Volume),
            volume: None,
            held: true,
        };
        let (volume, state) = (
            node.volume(database),
            node.paths.state_directory(&node.config, database),
        );
        let metadata = fs::read(volume.join("metadata1")).unwrap();
        fs::remove_file(volume.join("metadata1")).unwrap();
        assert!(
            judge_log(&gate, &state)
                .unwrap_err()
                .contains("no database")
        );
        fs::write(volume.join("metadata1"), metadata).unwrap();
        write_log(&volume, 1, ID);
        assert_eq!(judge_log(&gate, &state), Ok(()));
        fs::write(volume.join(format!("{0:016}-{0:016}", 2)), [1; 80]).unwrap();
        assert!(judge_log(&gate, &state).unwrap_err().contains("damaged"));
    }

    #[test]
    fn a_voter_starts_on_the_mounted_volume_while_the_role_is_held_and_at_no_other_time() {
        let mounted = format!("{ROOT}{VOLUME}");
        let node = Node::new(&mounted, ON_VOLUME);
        assert!(node.asks(Some(0)).unwrap_err().contains("does not hold"));
        let held = holder::take(&node.paths).unwrap().unwrap();
        assert_eq!(node.asks(Some(0)), Ok(()));
        assert_eq!(node.asks(None), Ok(()));
        // The volume is another one.
        assert!(node.asks(Some(1)).is_err());
        fs::remove_file(node.paths.token()).unwrap();
        assert!(node.asks(Some(0)).is_err());
        drop(held);

        for mounts in [
            ROOT.to_owned(),
            format!("{ROOT}{}", VOLUME.replace(" rw", " ro")),
            format!("{mounted}41 40 0:40 / /mnt/drbd0 rw - tmpfs tmpfs rw\n"),
        ] {
            let node = Node::new(&mounts, ON_VOLUME);
            let _held = holder::take(&node.paths).unwrap().unwrap();
            assert!(node.asks(Some(0)).is_err(), "{mounts}");
        }
    }

    #[test]
    fn a_spare_starts_while_the_volume_is_elsewhere_and_nobody_here_holds_the_role() {
        for leads in [SPARE, STATE] {
            let node = Node::new(ROOT, leads);
            assert_eq!(node.asks(Some(0)), Ok(()));
            let held = holder::take(&node.paths).unwrap().unwrap();
            assert!(node.asks(Some(0)).is_err());
            drop(held);
            let node = Node::new(&format!("{ROOT}{VOLUME}"), leads);
            assert!(node.asks(Some(0)).is_err());
            // The volume on this node is another one, for something else.
            assert_eq!(node.asks(Some(1)), Ok(()));
        }
    }

    #[test]
    fn a_database_that_leads_anywhere_else_does_not_start() {
        for leads in [
            "",
            "/srv/k8s-dqlite",
            "/var/lib/two-node-ha/sparex/k8s-dqlite",
        ] {
            assert!(Node::new(ROOT, leads).asks(Some(0)).is_err(), "{leads}");
        }
    }

    #[test]
    fn a_service_without_a_known_directory_starts_with_the_voter_or_with_the_spare() {
        let asks = |node: &Node| observe(&node.paths, None, Some(0)).unwrap().judge();
        let spare = Node::new(ROOT, SPARE);
        assert_eq!(asks(&spare), Ok(()));
        let voter = Node::new(VOLUME, ON_VOLUME);
        assert!(asks(&voter).is_err());
        let _held = holder::take(&voter.paths).unwrap().unwrap();
        assert_eq!(asks(&voter), Ok(()));
        let _held = holder::take(&spare.paths).unwrap().unwrap();
        assert!(asks(&spare).is_err());
    }
}
