//! `two-node-ha remove`: reverses `init`, one node after the other.

mod apart;
pub(super) mod databases;
mod etcd;
pub mod purge;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_command::{Call, Interrupt, System, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk::{atomic, private_directory};
use two_node_ha_drbd::query;
use two_node_ha_node::{FORWARDER_UNIT, Paths};
use two_node_ha_planner::State;
use two_node_ha_planner::record::Epoch;

use super::copies::HARMLESS;
use super::status::picture::PairStatus;
use super::status::picture_of;
use super::{Selection, confirmed, finished, site};
use crate::failure::Failure;
use crate::k8s::{datastore_units, gated_units};
use crate::setup::file;
use crate::site::Site;
use crate::store::Record as _;
use crate::systemd::{JOB, Systemd, UnitState, Units as _};

/// Take this node out of two-node-ha: it runs the snap as before `init`, with the databases in their own places
///
/// First on the spare, then on the voter. Kubernetes' datastore is down while the voter's node is taken out. Nothing
/// is deleted: files that are no longer needed are listed at the end. If it is interrupted, run it again.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// This node had the voter's role last, and the cluster cannot be started any more to confirm that
    #[arg(long)]
    voter: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    selection: Selection,
}

/// The role whose databases this node keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// The databases on the volume.
    Voter,
    /// The databases in the spare directories.
    Spare,
}

impl Part {
    fn name(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Spare => "spare",
        }
    }
}

const COMMAND: Duration = Duration::from_secs(60);
/// Timeout for the services of the snap, which stop and start together.
const SERVICES: Duration = Duration::from_secs(1800);

pub fn run(args: &Args) -> ExitCode {
    finished(go(args))
}

fn go(args: &Args) -> Result<(), Failure> {
    let site = site(&args.selection)?;
    let Site { paths, config, .. } = &site;
    let this = &site.me.name;
    let part = match begun(paths)? {
        // An earlier `remove` began while this node was the spare, and was abandoned. The node has since become the
        // voter, so its spare directories are stale: determine the role again.
        Some(Part::Spare) if databases::are_on_the_volume(paths, config) => {
            part(&site.peer.name, &picture_of(&site))?
        }
        Some(part) => part,
        None if databases::are_plain(paths, config) => {
            etcd::require_no_copy(&site, args.voter)?;
            Part::Spare
        }
        None if !paths.accepted().exists() && !databases::have_moved(paths, config) => {
            return Err(format!(
                "nothing was done: two-node-ha has never run on this node, and there is nothing to remove. To \
                 delete its configuration: rm {}",
                paths.config().display()
            )
            .into());
        }
        None if args.voter => Part::Voter,
        None => part(&site.peer.name, &picture_of(&site))?,
    };
    let joins = part == Part::Spare && etcd::has_to_join(&site);
    if joins {
        etcd::require_voter(&site)?;
    }
    let down = match part {
        Part::Spare if joins => {
            "This node gets a member of etcd again: from then on, every write needs both nodes."
        }
        Part::Voter => {
            "Kubernetes' datastore is down meanwhile, and comes back here, with nobody to take over."
        }
        Part::Spare => "The other node stays the voter, with nobody to take over.",
    };
    outln!(
        "{this} is taken out of two-node-ha: Pacemaker, Corosync and DRBD are stopped and stay off, and the {}'s \
         databases go back to their own places. {down}",
        part.name()
    );
    confirmed(args.yes, "Go on?", "nothing was done")?;
    note(paths, part)?;
    let work = Work { config, paths };
    work.stop()?;
    if joins {
        etcd::join(&site)?;
    }
    match part {
        Part::Voter => work.take_off_the_volume(this)?,
        Part::Spare => databases::settle(paths, config, &|database| paths.spare(database))?,
    }
    databases::unmark(paths, config)?;
    for file in file::wanted(config, paths)? {
        file.take_back(paths)?;
    }
    let point = apart::give_back(&paths.mount_point(config))?;
    let mut kept = apart::put(paths)?;
    kept.extend(point);
    kept.extend(databases::first_days(paths, config)?);
    work.start()?;
    if part == Part::Voter {
        crate::workloads::drain::clean_both(&site);
    }
    outln!("{}", left(config, &kept));
    Ok(())
}

/// The role that an earlier, unfinished `remove` recorded for this node.
fn begun(paths: &Paths) -> Result<Option<Part>, String> {
    let file = paths.removal();
    match std::fs::read_to_string(&file) {
        Ok(text) => {
            let part = [Part::Voter, Part::Spare];
            let part = part.into_iter().find(|part| part.name() == text.trim());
            part.map(Some)
                .ok_or_else(|| format!("{} says neither voter nor spare", file.display()))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("reading {}: {error}", file.display())),
    }
}

fn note(paths: &Paths, part: Part) -> Result<(), String> {
    let file = paths.removal();
    private_directory(&paths.state())
        .and_then(|()| atomic::replace(&file, part.name().as_bytes()))
        .map_err(|error| format!("writing {}: {error}", file.display()))
}

/// Determines which databases this node has to keep. Fails if that is uncertain.
fn part(peer: &str, picture: &PairStatus) -> Result<Part, String> {
    let status = picture.me().status.as_ref().map_err(|why| {
        format!("the agent does not say which databases are this node's: {why}. Nothing was done")
    })?;
    let cluster = picture.cluster.as_ref().ok();
    let member = cluster.and_then(|cluster| cluster.node(peer));
    match status.state {
        State::SecondaryRunning => Ok(Part::Spare),
        State::PrimaryRunning if member.is_some_and(|member| member.online) => Err(format!(
            "nothing was done: this node is the voter, and {peer} would take over while it stops. First, on {peer}: \
             two-node-ha remove"
        )),
        State::PrimaryRunning if !status.drbd.up_to_date => Err(format!(
            "nothing was done: this node's copy of the volume is not up to date ({})",
            status.drbd.summary
        )),
        State::PrimaryRunning => Ok(Part::Voter),
        _ => Err(format!(
            "nothing was done: this node is neither the voter nor the spare now. {} See `two-node-ha status`; if \
             this node was the last voter and the cluster no longer starts, pass --voter",
            picture.outlook().1
        )),
    }
}

struct Work<'a> {
    config: &'a Config,
    paths: &'a Paths,
}

impl Work<'_> {
    /// Stops the cluster, DRBD, the agent and the snap's services. Pacemaker goes first, so that the agent stops a
    /// voter as in a failover, without a handover.
    fn stop(&self) -> Result<(), String> {
        outln!("stopping Pacemaker and Corosync");
        let off = ["disable", "--now", "pacemaker.service", "corosync.service"];
        systemctl(&off, JOB)?;
        let resource = &self.config.volume.resource;
        let state = query::now(&System::new()).map_err(|error| error.to_string())?;
        if state.resource(resource).is_some() {
            succeed(
                &System::new(),
                &Call::new("drbdadm", COMMAND).args(["down", resource]),
            )?;
        }
        outln!("stopping the agent and the snap's services");
        systemctl(&["stop", "two-node-ha-k8s.service"], JOB)?;
        systemctl(&["stop", FORWARDER_UNIT, "two-node-ha-*.timer"], JOB)?;
        let systemd = systemd()?;
        let mut units = self.there(&systemd)?;
        units.reverse();
        systemd
            .stop(&units, SERVICES, &mut || {})
            .map_err(|error| error.to_string())
    }

    /// The services of the snap that this node has, in the order of their start.
    fn there(&self, systemd: &Systemd) -> Result<Vec<String>, String> {
        let mut units = datastore_units(self.config);
        let rest = gated_units(self.config).into_iter();
        let rest: Vec<String> = rest.filter(|unit| !units.contains(unit)).collect();
        units.extend(rest);
        let states = systemd.states(&units).map_err(|error| error.to_string())?;
        units.retain(|unit| {
            states
                .get(unit)
                .is_some_and(|state| *state != UnitState::NotThere)
        });
        Ok(units)
    }

    /// Copies the databases off the volume. This mounts the backing device directly, because DRBD is down and could
    /// only be promoted after being told that the peer is down too. The device is read-only, so the kernel refuses a
    /// file system that was not unmounted cleanly.
    fn take_off_the_volume(&self, this: &str) -> Result<(), String> {
        if databases::are_plain(self.paths, self.config) {
            return Ok(());
        }
        let volume = Volume::mount(self.config, self.paths)?;
        let record = volume.dir.join("epoch.json");
        let epoch = Epoch::read(&record).map_err(|error| error.to_string())?;
        let epoch = epoch.ok_or_else(|| format!("there is no {}", record.display()))?;
        if epoch.owner != this || !epoch.is_complete() {
            return Err(format!(
                "the databases on this node's volume are not those of {this} as the voter (epoch {}, of {}): take \
                 the other node out first, as it is the voter. To undo what was stopped: systemctl enable --now \
                 corosync pacemaker; systemctl start two-node-ha-k8s; rm {}",
                epoch.epoch,
                epoch.owner,
                self.paths.removal().display()
            ));
        }
        databases::settle(self.paths, self.config, &|database| {
            volume.dir.join(database.name())
        })
    }

    /// Starts the snap's services, whose gates are gone with the configuration.
    fn start(&self) -> Result<(), String> {
        outln!("starting the snap's services");
        systemctl(&["daemon-reload"], COMMAND)?;
        let systemd = systemd()?;
        let units = self.there(&systemd)?;
        systemd
            .start(&units, SERVICES, &Interrupt::default(), &mut || {})
            .map_err(|error| {
                let snap = &self.config.k8s.snap;
                format!("{error}. `snap start {snap}` tries once more")
            })
    }
}

fn systemd() -> Result<Systemd, String> {
    Systemd::connect(&[], |_| {}).map_err(|error| error.to_string())
}

fn systemctl(words: &[&str], within: Duration) -> Result<(), String> {
    succeed(&System::new(), &Call::new("systemctl", within).args(words)).map(drop)
}

/// The file system of the volume, read-only, until this is dropped.
struct Volume {
    dir: PathBuf,
    device: String,
}

impl Volume {
    fn mount(config: &Config, paths: &Paths) -> Result<Self, String> {
        let system = System::new();
        let dir = paths.run().join("volume");
        private_directory(&dir).map_err(|error| format!("creating {}: {error}", dir.display()))?;
        let backing = config.volume.backing.path();
        let attach = Call::new("losetup", COMMAND).args(["--read-only", "--find", "--show"]);
        let said = succeed(&system, &attach.args([backing]))?;
        let volume = Self {
            dir,
            device: String::from_utf8_lossy(&said.stdout).trim().to_owned(),
        };
        let fstype = &config.volume.fstype;
        let mut options = format!("ro,{HARMLESS}");
        if fstype == "xfs" {
            options += ",nouuid";
        }
        let mount =
            Call::new("mount", COMMAND).args(["-t", fstype, "-o", &options, &volume.device]);
        succeed(&system, &mount.args([&volume.dir])).map_err(|why| {
            format!(
                "{why}. If it was not unmounted cleanly, have the cluster do that: systemctl enable --now corosync \
                 pacemaker; systemctl start two-node-ha-k8s; and once `two-node-ha status` shows the voter, run \
                 this command again"
            )
        })?;
        Ok(volume)
    }
}

impl Drop for Volume {
    /// Ignores errors: a leftover mount or loop device disappears at the next reboot.
    fn drop(&mut self) {
        let _ = succeed(
            &System::new(),
            &Call::new("umount", COMMAND).args([&self.dir]),
        );
        let detach = Call::new("losetup", COMMAND).args(["--detach", &self.device]);
        let _ = succeed(&System::new(), &detach);
    }
}

/// The closing message: which files the operator can delete, and the commands that finish the clean-up.
fn left(config: &Config, kept: &[PathBuf]) -> String {
    let kept: String = kept
        .iter()
        .map(|path| format!("  {}\n", path.display()))
        .collect();
    let backing = config.volume.backing.path().display();
    let (snap, command) = (&config.k8s.snap, config.k8s.distribution.snap);
    format!(
        "This node runs the snap by itself again: see `{command} status`.\n\n\
         Kept, and to be deleted once all is well:\n\
         {kept}  {backing}, the volume\n\n\
         Corosync's key is still in /etc/corosync/authkey, in case another cluster uses it\n\
         Refreshes of the snap are still held: snap refresh --unhold {snap}\n\
         The package is not needed any more:   apt-get remove two-node-ha"
    )
}

#[cfg(test)]
mod tests {
    use super::super::status::situations::{healthy, on, silent};
    use super::*;

    #[test]
    fn the_spare_goes_first_and_a_node_without_a_role_is_refused() {
        let well = on("haone", healthy());
        let why = part("hatwo", &well).unwrap_err();
        assert!(why.contains("First, on hatwo: two-node-ha remove"), "{why}");

        let mut alone = on("haone", healthy());
        silent(&mut alone, "hatwo");
        alone.cluster.as_mut().unwrap().nodes[1].online = false;
        assert_eq!(part("hatwo", &alone), Ok(Part::Voter));
        let status = alone.nodes[0].status.as_mut().unwrap();
        status.drbd.up_to_date = false;
        assert!(
            part("hatwo", &alone)
                .unwrap_err()
                .contains("not up to date")
        );
        let status = alone.nodes[0].status.as_mut().unwrap();
        status.state = State::Blocked;
        assert!(part("hatwo", &alone).unwrap_err().contains("--voter"));
        assert_eq!(part("haone", &on("hatwo", healthy())), Ok(Part::Spare));
    }

    #[test]
    fn a_begun_removal_remembers_the_nodes_role() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        assert_eq!(begun(&paths), Ok(None));
        for part in [Part::Voter, Part::Spare] {
            note(&paths, part).unwrap();
            assert_eq!(begun(&paths), Ok(Some(part)));
        }
        std::fs::write(paths.removal(), "both").unwrap();
        assert!(begun(&paths).is_err());
    }
}
