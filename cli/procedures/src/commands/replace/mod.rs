//! `two-node-ha replace`: from one node that runs to two, with a new machine or a new disk.

mod plan;

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_config::VolumeKind;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::snap::membership::k8s::join_options::JoinOptions;
use two_node_ha_host::snap::membership::k8s::kept_files::KeptFiles;
use two_node_ha_host::snap::membership::{self, JoinSettings};
use two_node_ha_network::encryption::{Stage, read_stage};
use two_node_ha_planner::printable::printable;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::witness;
use two_node_ha_site::{Site, VolumeSite};

use super::maintenance;
use crate::pair::{Pair, ThisNode};
use crate::serving::until_both_serve;
use crate::snap_file::{READING, SnapFile, Source};
use crate::tasks::{Demands, HERE, NodeState, Nodes, Overwrite, THERE, Task};
use crate::until_both::until_both;
use crate::{joining, procedure};
use plan::{Seen, Step};

/// Replace a dead machine or disk with a new one, without downtime
///
/// Run it on the voter. A new machine needs the old one's name and addresses, this package, and the snap, freshly installed and
/// in no cluster, unless --file has it. The command logs in there by ssh, shows its steps, and asks. If it is
/// interrupted, run it again. A device or file that holds data is overwritten only if --overwrite names it.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The node whose machine or disk is new
    #[arg(value_name = "NODE")]
    target: String,
    #[command(flatten)]
    options: procedure::Options,
    #[command(flatten)]
    source: Source,
    /// The options for `k8s join-cluster --file`; by default the settings of this node's control plane, and its registry mirrors
    #[arg(long, value_name = "FILE")]
    join_config: Option<PathBuf>,
    /// Overwrite the volume's backing device or file there, even if it holds data
    #[arg(long, value_name = "NODE:PATH")]
    overwrite: Vec<Overwrite>,
}

/// The largest `--join-config`.
const LONGEST: u64 = 1 << 20;
/// How long the new node may take to join Pacemaker's cluster, and to start DRBD.
const CONNECT: Duration = Duration::from_secs(300);
/// How long the new node may take to become the spare.
const SETTLE: Duration = Duration::from_secs(900);
/// Timeout for `snap refresh`, including the download.
const DOWNLOAD: Duration = Duration::from_secs(3600);

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &procedure::this_node()?)
}

pub fn go(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let site = &this.site;
    let name = &site.node(&args.target)?.name;
    if witness::is_unapplied(&site.config, &site.paths) {
        return Err("nothing was done: the configured [witness] is not the one that this node has. Put the table back as it was".into());
    }
    may_replace(&picture_of(site), name).map_err(|why| format!("nothing was done: {why}"))?;
    let pair = this.meet(args.options.ssh.as_deref()).map_err(|why| {
        format!("{why}\nIf ssh remembers the host key of the old machine: ssh-keygen -R HOST")
    })?;
    let nodes = pair.nodes();
    errln!("checking both nodes …");
    let [here, there] = nodes.look()?;
    let picture = picture_of(site);
    // Either the host belongs to a pair, or the real peer is alive.
    if there.moved || picture.peer().state().is_some() {
        pair.require_proof().map_err(|why| {
            format!("{why}\nA new machine has to be in no pair, and the old one has to be off: two-node-ha maintenance on {name}")
        })?;
    }
    let cluster = picture.cluster.as_ref().map_err(ToString::to_string)?;
    let file = args.source.read(&nodes, &site.config.k8s.snap)?;
    let seen = Seen {
        offered: file.as_ref().map(|file| &*file.offered.version),
        here: &here,
        there: &there,
        is_online: cluster.node(name).is_some_and(|node| node.online),
        is_copied: site.agent().status()?.drbd.equal,
        volume: read_demands(&site.volume(VolumeKind::Datastore)?)?,
    };
    let mut steps = plan::plan(&seen, &site.config, &args.overwrite)
        .map_err(|why| format!("nothing was done:\n{why}"))?;
    // The storage is left alone if the other node keeps a good copy of it.
    if picture.has_applied_storage()
        && !picture
            .peer()
            .storage()
            .is_some_and(|theirs| theirs.drbd.up_to_date)
    {
        let (own, refused) = (site.volume(VolumeKind::Storage)?, |why| {
            format!("nothing was done: {why}")
        });
        let has_data = picture.require_storage_beside(name);
        if args
            .overwrite
            .iter()
            .any(|one| one.path == own.config.volume.backing.path())
        {
            has_data.clone().map_err(refused)?;
        }
        let seen = Seen {
            there: &nodes.with_storage(|nodes| nodes.state(THERE))?,
            is_copied: false,
            volume: read_demands(&own).unwrap_or_default(),
            ..seen
        };
        plan::add_storage(&mut steps, &seen, &own.config, &args.overwrite).map_err(refused)?;
        // The datastore gets its spare all the same (V2).
        if has_data.is_err() {
            steps.retain(|(step, _)| *step != Step::CopyStorage);
            errln!(
                "warning: this node's copy of the storage lacks writes, which are lost if {name} no longer has them; see \
                 two-node-ha-runbook(7), \"The storage is not mounted\""
            );
        }
    }
    if steps.is_empty() {
        outln!("there is nothing to replace: {name} is set up, and has a copy of the volume");
        return Ok(());
    }
    if site.config.drbd.encrypt && read_stage(&site.paths) != Stage::Clear {
        nodes
            .probe_links(&site.config)
            .map_err(|why| format!("nothing was done: {why}"))?;
    }
    if !there.member {
        joining::check_cluster(site, &here, args.join_config.is_some())
            .map_err(|why| format!("nothing was done: {why}"))?;
    }
    let takes_options = membership::of(&site.config).takes_options();
    let settings = match &args.join_config {
        Some(_) if !takes_options => {
            return Err("nothing was done: `microk8s join` takes no options from a file; leave --join-config out".into());
        }
        Some(file) => JoinSettings {
            options: read_options(file)?,
            ..JoinSettings::default()
        },
        None if there.member || !takes_options => JoinSettings::default(),
        None => read_own_settings(site, &nodes, &here)
            .map_err(|why| format!("nothing was done: {why}"))?,
    };
    outln!("{} stays the voter, and goes on meanwhile.", site.me.name);
    if !args.options.approve(&steps)? {
        return Ok(());
    }
    let work = Work {
        site,
        pair: &pair,
        file,
        nodes,
        here: &here,
        was_set_up: there.moved,
        settings,
    };
    procedure::take(&steps, |step| work.take(*step))
        .map_err(|why| format!("{why}\nRun the same command again to resume"))?;
    until_both(site, SETTLE, PairStatus::has_spare_for_datastore)?;
    until_both_serve(site)?;
    outln!(
        "{name} is the spare. Run `two-node-ha doctor` on each node: it also tries the fence devices"
    );
    joining::advise_on_workers(site);
    Ok(())
}

/// The data has to be here, on a disk of this node.
fn may_replace(picture: &PairStatus, name: &str) -> Result<(), String> {
    let other = &picture.other(name).name;
    if picture.me().name == name {
        return Err(format!(
            "this node is {name}. Run the command on {other}, once that is the voter"
        ));
    }
    if picture.is_voter_here() && picture.newest().is_on(HERE) {
        return Ok(());
    }
    Err(format!(
        "{other} has to work as the voter, with its own copy of the volume. {} `two-node-ha status` says what to \
             type; if {name} is off, that is usually `two-node-ha alone`",
        picture.outlook().1
    ))
}

fn read_options(file: &Path) -> Result<String, String> {
    let mut text = String::new();
    std::fs::File::open(file)
        .and_then(|opened| opened.take(LONGEST + 1).read_to_string(&mut text))
        .map_err(|error| format!("reading {}: {error}", file.display()))?;
    match text.len() as u64 > LONGEST {
        true => Err(format!("{} is longer than {LONGEST} bytes", file.display())),
        false => Ok(text),
    }
}

/// The settings of this node's control plane, if the new machine has the files that they name.
fn read_own_settings(
    site: &Site,
    nodes: &Nodes<'_>,
    here: &NodeState,
) -> Result<JoinSettings, String> {
    let options = JoinOptions::for_the_peer(&site.paths, &site.config)?;
    let kept = format!("{} here", site.config.k8s.arguments_file("").display());
    joining::warn_of_uncarried(&site.peer.name, &options.uncarried, &kept);
    let settings = options.settings().adapt_to(here.snap.as_deref())?;
    for (file, _) in settings.files.iter() {
        outln!(
            "{} gets {}, unless it has that file.",
            site.peer.name,
            printable(&file.to_string_lossy())
        );
    }
    let files = options.other_files(&site.paths, &site.config);
    match &nodes.lacking(THERE, &Task::LackingFiles(files))?[..] {
        [] => Ok(settings),
        lacking => Err(format!(
            "the snap's services here read {}. Copy that to {}, or name other settings with --join-config",
            lacking.join(", "),
            site.peer.name
        )),
    }
}

fn read_demands(site: &VolumeSite) -> Result<Demands, String> {
    let file = format!("/sys/block/drbd{}/size", site.config.volume.minor);
    let text = std::fs::read_to_string(site.paths.at(Path::new(&file)));
    let sectors = text.ok().and_then(|text| text.trim().parse::<u64>().ok());
    let size = 512 * sectors.ok_or_else(|| format!("cannot read the volume's size from {file}"))?;
    Ok(Demands::read(
        &site.paths.at(site.config.volume.backing.path()),
        size,
    ))
}

struct Work<'a> {
    site: &'a Site,
    pair: &'a Pair<'a>,
    file: Option<SnapFile>,
    nodes: Nodes<'a>,
    here: &'a NodeState,
    /// Whether only the disk is new there.
    was_set_up: bool,
    settings: JoinSettings,
}

impl Work<'_> {
    fn match_version(&self) -> Result<(), String> {
        let (config, name) = (&self.site.config, &self.site.peer.name);
        let revision = format!(
            "--revision={}",
            self.here.revision.as_deref().unwrap_or_default()
        );
        let refresh = |option| {
            self.nodes.run(
                THERE,
                &["snap", "refresh", option, &config.k8s.snap],
                DOWNLOAD,
            )
        };
        let install = |file: &SnapFile| {
            (self.nodes).run(THERE, &file.list_install_words(&config.k8s.snap), READING)
        };
        let refreshed = match &self.file {
            Some(file) => file
                .lend_to_peer(self.pair, install)
                .and_then(|_| refresh("--hold")),
            None => refresh("--hold").and_then(|_| refresh(&revision)),
        };
        if joining::versions_fit(self.here, &self.nodes.state(THERE)?, config) {
            return Ok(());
        }
        Err(format!(
            "{}. Without a store, name the snap by --file: see two-node-ha-runbook(7), \"A node cannot leave or join Kubernetes\"",
            refreshed
                .err()
                .unwrap_or_else(|| format!("{name} still has another version"))
        ))
    }

    /// Those of the repository. Without them the pair has its spare all the same.
    fn share_passwords(&self) -> Result<(), String> {
        let (
            Site {
                paths,
                config,
                peer,
                ..
            },
            mut files,
        ) = (self.site, KeptFiles::default());
        let Some(repository) = &config.backup.repository else {
            return Ok(());
        };
        for file in [&repository.password_file]
            .into_iter()
            .chain(&repository.environment_file)
        {
            match files.add(paths, vec![file.clone()]) {
                Ok(left_out) if left_out.is_empty() => outln!(
                    "{} gets {}, unless it has that file",
                    peer.name,
                    file.display()
                ),
                _ => errln!(
                    "warning: {} cannot be read as a text. Copy it to {} yourself",
                    file.display(),
                    peer.name
                ),
            }
        }
        self.nodes.ask(THERE, &Task::WriteMissing(files)).map(drop)
    }

    fn take(&self, step: Step) -> Result<(), String> {
        let Self { site, nodes, .. } = self;
        let there = |task| nodes.ask(THERE, &task).map(drop);
        let fill = |nodes: &Nodes<'_>| {
            maintenance::take_in(site, &site.peer)?;
            maintenance::uncordon(site, &site.peer);
            let say = &mut |words: &str| outln!("{words}");
            nodes.wait_until_connected(THERE, CONNECT, say)?;
            nodes.wait_until_equal(HERE, say)
        };
        if matches!(step, Step::Leave | Step::Files | Step::Volume { .. }) {
            may_replace(&picture_of(site), &site.peer.name)?;
        }
        match step {
            Step::Version => self.match_version(),
            Step::Leave => nodes.ask(HERE, &Task::RemovePeer).map(drop),
            Step::Files => {
                there(Task::LeaveOwnCluster)?;
                nodes.share_secret(HERE)?;
                // A pair that an older version has set up has had no secret so far.
                if !self.here.asks {
                    nodes.ask(HERE, &Task::Adjust)?;
                }
                if site.config.witness.is_some() {
                    nodes.share_certificate(HERE)?;
                }
                self.share_passwords()?;
                there(Task::Files)
            }
            Step::Volume { overwrite } => nodes.make_empty_copy(THERE, overwrite),
            Step::Storage { overwrite } => {
                if overwrite {
                    picture_of(site).require_storage_beside(&site.peer.name)?;
                }
                there(Task::StorageFiles)?;
                nodes.with_storage(|nodes| nodes.make_empty_copy(THERE, overwrite))
            }
            Step::CopyStorage => nodes.with_storage(|nodes| {
                nodes.both(|_| Task::Adjust)?;
                fill(nodes)
            }),
            Step::Key => {
                // The old machine has died during a rotation: the key in the file may not be in use yet.
                if self.here.rotating {
                    nodes.ask(HERE, &Task::ReloadCorosync)?;
                }
                nodes.share_key(HERE)
            }
            Step::Start => {
                nodes.exchange_keys()?;
                // The new machine takes no clear text either, before Pacemaker starts DRBD there.
                nodes.with_encryption(|pair| pair.exchange())?;
                let cluster = !picture_of(site)
                    .cluster
                    .map_err(|why| why.to_string())?
                    .node(&site.peer.name)
                    .is_some_and(|node| node.online);
                let voter = site.agent().status().map_err(|why| why.to_string())?;
                there(Task::AdoptEpoch(voter.epoch))?;
                there(Task::Start { cluster })
            }
            Step::Copy => {
                // This connects a DRBD that has given up, and attaches a new disk. On a new machine Pacemaker is at it.
                nodes.ask(HERE, &Task::Adjust)?;
                if self.was_set_up {
                    there(Task::Adjust)?;
                }
                fill(nodes)
            }
            Step::Join => nodes.join(HERE, self.settings.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, on};

    use super::*;

    #[test]
    fn only_a_voter_with_its_own_copy_replaces_and_only_the_other_node() {
        assert_eq!(may_replace(&on("haone", healthy()), "hatwo"), Ok(()));
        let why = may_replace(&on("haone", healthy()), "haone").unwrap_err();
        assert!(why.contains("Run the command on hatwo"), "{why}");
        assert!(may_replace(&on("hatwo", healthy()), "haone").is_err());
        let mut diskless = on("haone", healthy());
        diskless.nodes[0].status.as_mut().unwrap().drbd.up_to_date = false;
        assert!(may_replace(&diskless, "hatwo").is_err());
    }
}
