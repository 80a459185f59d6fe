//! `two-node-ha apply`: brings this node and the cluster in line with the configuration.

mod encryption;
mod growth;
mod reload;
mod relocation;
pub(super) mod storage;
mod witness;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use two_node_ha_config::{Config, Host, PATH, decode, parse};
use two_node_ha_host::snap::members;
use two_node_ha_host::systemctl;
use two_node_ha_host::systemd::RESTART_OF_THE_AGENT;
use two_node_ha_host::wait;
use two_node_ha_node::{FORWARDER_UNIT, Paths};
use two_node_ha_pacemaker::{Blocker, Change, Drift};
use two_node_ha_planner::observation::{LinkTarget, original_voter};
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, choose_for_change};
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::setup::cluster;
use two_node_ha_site::setup::cluster::ClusterState;
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::file::{State, Wanted};
use two_node_ha_site::setup::reader::Reader;
use two_node_ha_site::setup::rendered::secret;
use two_node_ha_site::setup::{change, forwarder, swap};

use crate::commands::r#move as planned;
use crate::pair;
use crate::pair::ThisNode;
use crate::tasks::relocation::accept_disks;
use crate::tasks::{Nodes, Overwrite};
use encryption::Switch;
pub(super) use growth::Outcome;

/// Apply the configuration to this node and the cluster.
///
/// Shows what differs, asks, and writes it: the files of DRBD, Corosync and multipathd, and Pacemaker's resources.
/// Settings of an earlier configuration are removed; settings that others have added stay. The agent continues with
/// the new configuration. Changes that would interrupt the datastore are skipped and
/// reported, unless --interrupt is given.
///
/// Once both nodes have applied the same files, Corosync and DRBD read them, on both nodes.
///
/// A replication in clear text gets encrypted, on both nodes at once, if a probe passes each link.
///
/// A witness is added, changed or removed on both nodes at once, with a login by ssh on the other node and on the witness.
///
/// The storage for applications is added with the same login on the other node.
///
/// The volume and the storage grow to a larger size, or to backing devices that were extended, on both nodes at once and without a login.
///
/// Either moves to another backing file or device, one node after the other. That takes one move of the voter.
///
/// Exits with 0 when all is as it should be, with 3 when something is left to do.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    #[command(flatten)]
    options: crate::procedure::Options,
    /// How ssh reaches the witness, as root or with sudo; its address by default
    #[arg(long, value_name = "DESTINATION")]
    witness_ssh: Option<String>,
    /// Set the witness up again, with a new certificate: after its machine was installed anew
    #[arg(long)]
    renew_witness: bool,
    /// Also make changes for which Pacemaker restarts the volume or the voter
    #[arg(long)]
    interrupt: bool,
    /// Overwrite the backing device or file of a new storage, or of a volume that moves, even if it holds data
    #[arg(long, value_name = "NODE:PATH")]
    overwrite: Vec<Overwrite>,
    /// Print as JSON whether anything has changed, or would with --dry-run; all else goes to standard error
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: Selection,
}

/// Of the object that --json prints.
const VERSION: u32 = 1;
/// Timeout for the voter to start after the resources are first loaded into Pacemaker.
const FIRST: Duration = Duration::from_secs(15 * 60);
/// How long Pacemaker may take to form the cluster after its start.
const JOIN: Duration = Duration::from_secs(90);

/// Returns whether nothing is left to do.
pub fn run(args: &Args) -> Result<bool, Failure> {
    let (this, bytes) = configured(args)?;
    if !args.json {
        return go(args, &this, &bytes);
    }
    let is_all = output::divert_to_stderr(|| go(args, &this, &bytes))?;
    let changed = args.options.has_changes.get();
    let result = serde_json::json!({"format": VERSION, "changed": changed, "pending": !is_all});
    out!("{}", output::json(&result)?);
    Ok(is_all)
}

/// This node, and the bytes of its configuration.
fn configured(args: &Args) -> Result<(ThisNode, Vec<u8>), Failure> {
    let paths = Paths::from_env();
    let chosen = choose_for_change(&args.selection, &paths)?;
    if let Some(fallback) = chosen.fallback {
        return Err(format!(
            "nothing was applied, because the configuration cannot be used: {}",
            fallback.warning()
        )
        .into());
    }
    let toml = String::from_utf8(chosen.bytes.clone()).unwrap_or_default();
    Ok((
        ThisNode::new(Site::new(paths, chosen.config)?, toml),
        chosen.bytes,
    ))
}

/// Runs `apply`. Returns `true` if no change remains pending.
pub fn go(args: &Args, this: &ThisNode, bytes: &[u8]) -> Result<bool, Failure> {
    let site = &this.site;
    if let Some(why) = moved_by_hand(site) {
        return Err(why.into());
    }
    if args.renew_witness && site.config.witness.is_none() {
        return Err(format!("nothing was applied: {PATH} has no [witness]").into());
    }
    storage::check_unchanged(site)?;
    let relocated = relocation::apply(&args.options, this, &args.overwrite)?;
    if relocated == Outcome::Left {
        return Ok(false);
    }
    site.config
        .volumes()
        .try_for_each(|volume| growth::check_size(&site.paths, volume))?;
    let added = storage::add(&args.options, this, &args.overwrite)?;
    if added == Outcome::Left {
        return Ok(false);
    }
    let grow = || {
        site.config
            .volumes()
            .try_fold(added.max(relocated), |so_far, volume| {
                let outcome = growth::apply(&args.options, this, volume);
                outcome.map(|outcome| so_far.max(outcome))
            })
    };
    if args.renew_witness || two_node_ha_site::witness::is_unapplied(&site.config, &site.paths) {
        // The witness first: a growth restarts the agents with the new configuration.
        let is_changed = witness::change(args, this)?;
        if !is_changed || !Switch::is_due(site) {
            return Ok(grow()? != Outcome::Left && is_changed);
        }
    }
    change_this_node(args, this, bytes, grow()?)
}

fn change_this_node(
    args: &Args,
    this: &ThisNode,
    bytes: &[u8],
    growth: Outcome,
) -> Result<bool, Failure> {
    let site = &this.site;
    let _lock = (!args.options.dry_run)
        .then(|| pair::lock(&site.paths))
        .transpose()?;
    let work = Work::find(site, bytes, args.interrupt)?;
    if work.former_storage.is_some() && !work.left.is_empty() {
        // An agent without the table would leave a storage that still runs to itself.
        return Err(format!(
            "nothing was applied, because the storage cannot be taken out: {}",
            work.left.join("\n")
        )
        .into());
    }
    out!("{}", work.describe(&site.config));
    if let Some(lacking) = secret::lacking(&site.config, &site.paths) {
        errln!("warning: {lacking}");
    }
    let is_all = growth != Outcome::Left && work.left.is_empty() && work.encryption.is_ok();
    let find_reload = || match work.joined && !Reader::list_unread(&site.paths).is_empty() {
        true => Nodes::with_agents(site, &this.toml, reload::Plan::find).map(Some),
        false => Ok(None),
    };
    let reload = |plan: Option<reload::Plan>| {
        plan.map_or(Ok(true), |plan| {
            Nodes::with_agents(site, &this.toml, |nodes| plan.carry_out(nodes))
        })
    };
    if work.is_nothing() {
        match find_reload()? {
            Some(reload::Plan::Due { readers, .. }) => out!("{}", reload::describe(&readers)),
            plan => {
                let is_all = reload(plan)? && is_all;
                if is_all && growth == Outcome::NotDue {
                    outln!("nothing to do: this node matches {PATH}");
                }
                return Ok(is_all);
            }
        }
    }
    args.options.has_changes.set(true);
    if args.options.dry_run {
        return Ok(false);
    }
    confirmed(args.options.yes, "Change this?", "nothing was changed")?;
    if !bytes.is_empty() {
        accept_disks(&site.paths, &site.config, bytes)?;
    }
    work.carry_out(site)?;
    Ok(reload(find_reload()?)? && is_all)
}

/// Refuses a configuration in which a node no longer has the address under which it is a member of Kubernetes.
fn moved_by_hand(site: &Site) -> Option<String> {
    let bytes = std::fs::read(site.paths.accepted()).ok()?;
    let accepted = parse(decode(&bytes, PATH).ok()?, PATH, Host::Any).ok()?;
    // An unchanged file needs no look at the members, which may be on a volume that hangs.
    let is_member = |address| members::addresses(&site.paths, &site.config).contains(&address);
    let mut changes = String::new();
    for before in &accepted.nodes {
        let (old, new) = (before.address, site.node(&before.name).ok()?.address);
        if old != new && is_member(old) && !is_member(new) {
            let _ = write!(changes, " {old}={new}");
        }
    }
    (!changes.is_empty()).then(|| {
        format!(
            "nothing was applied: Kubernetes knows the nodes by their old addresses. Put those back into {PATH}, and \
             then `two-node-ha readdress{changes}`; see two-node-ha-runbook(7), \"The nodes get other addresses\""
        )
    })
}

/// What has to change for the system to match the configuration.
struct Work {
    files: Vec<(Wanted, State)>,
    /// The configuration file has changed since the agent accepted it.
    agent: bool,
    /// The forwarder runs with the addresses of an earlier configuration.
    forwarder: bool,
    /// The resource file of a storage that the agent still has, and the configuration no longer.
    former_storage: Option<PathBuf>,
    /// Both nodes are in the cluster.
    joined: bool,
    /// The desired Pacemaker configuration, as CIB XML.
    xml: String,
    /// What to load into Pacemaker, if anything.
    cluster: Option<Load>,
    /// The error says why the switch has to wait.
    encryption: Result<Option<Switch>, String>,
    /// The changes that are not made, with their reasons.
    left: Vec<String>,
}

enum Load {
    /// Create the resources, which Pacemaker does not have yet.
    First,
    /// Update the existing resources.
    Change(Change),
}

impl Work {
    fn find(site: &Site, bytes: &[u8], interrupt: bool) -> Result<Self, String> {
        let Site { paths, config, .. } = site;
        let mut files = Vec::new();
        for wanted in file::wanted(config, paths)? {
            let state = wanted.state(paths)?;
            if state != State::Right {
                files.push((wanted, state));
            }
        }
        let accepted = std::fs::read(paths.accepted()).ok();
        let mut work = Self {
            files,
            // `bytes` is empty with `--config FILE`. The agent does not read that file, so it needs no restart.
            agent: !bytes.is_empty() && accepted.as_ref().is_some_and(|accepted| accepted != bytes),
            forwarder: !bytes.is_empty() && forwarder::is_outdated(&site.runner, paths, config),
            former_storage: storage::accepted(site)
                .filter(|_| config.storage.is_none())
                .and_then(|before| file::of_storage(&before, paths, None))
                .map(|file| paths.at(&file.path)),
            joined: true,
            xml: cluster::wanted(config),
            cluster: None,
            encryption: Ok(None),
            left: Vec::new(),
        };
        if accepted.is_none() {
            work.left.push(
                "the agent has never run here. Once `two-node-ha peer setup` was done on both nodes: \
                 `systemctl start two-node-ha-k8s`"
                    .into(),
            );
        } else if !bytes.is_empty() {
            work.encryption = Switch::find(site);
        }
        // Otherwise the databases would cross the network in clear text on their way onto the volume.
        let is_exposed =
            config.drbd.encrypt && Switch::is_due(site) && work.encryption != Ok(Some(Switch::On));
        let state = cluster::settled(&site.runner, config, &work.xml, JOIN, |why| {
            errln!("waiting for the cluster: {why} …");
        });
        match state {
            ClusterState::Away(why) | ClusterState::Forming(why) => {
                work.joined = false;
                work.left.push(format!(
                    "Pacemaker's resources were not checked: {why}. Once `crm_mon -1` shows both nodes online, run \
                     this again"
                ));
            }
            ClusterState::New if is_exposed => work.left.push(format!(
                "Pacemaker gets its resources once the replication can be encrypted, by {PATH} itself"
            )),
            ClusterState::New => {
                // The storage is added to a pair that runs.
                work.xml = cluster::wanted(&config.without_storage());
                work.cluster = Some(Load::First);
            }
            ClusterState::Drift(change) if storage::is_added_by(&change) => work
                .left
                .push("the storage is not set up yet: run this again".into()),
            ClusterState::Drift(change) => match swap::require_agent_on_peer(site, &change) {
                Ok(()) => work.change(change, interrupt),
                Err(why) => work.left.push(why),
            },
        }
        Ok(work)
    }

    /// Plans the Pacemaker change. If any part of it cannot be made, skips all of it and records why.
    fn change(&mut self, change: Change, interrupt: bool) {
        let disturbing: Vec<_> = change.drifts.iter().filter(|d| d.restarts).collect();
        if !disturbing.is_empty() && !interrupt {
            self.left.push(format!(
                "this change makes Pacemaker restart resources that the datastore or the storage depends on, so it was skipped; \
                 `two-node-ha apply --interrupt` does it:\n{}",
                lines(disturbing)
            ));
        } else if !change.held.is_empty() {
            self.left.extend(change.held.iter().map(held));
        } else if !change.drifts.is_empty() {
            self.cluster = Some(Load::Change(change));
        }
    }

    /// Whether the cluster has been formed with a file in this state.
    fn was_in_use(&self, state: &State) -> bool {
        self.joined || matches!(state, State::Differs(there) if file::is_ours(there.as_bytes()))
    }

    /// The programs that may run with a file whose text changes.
    fn list_readers(&self) -> BTreeSet<Reader> {
        (self.files.iter())
            .filter(|(_, state)| self.was_in_use(state) && !matches!(state, State::Mode(_)))
            .filter_map(|(file, _)| file.reader)
            .collect()
    }

    fn is_nothing(&self) -> bool {
        self.files.is_empty()
            && !self.agent
            && !self.forwarder
            && self.cluster.is_none()
            && !matches!(self.encryption, Ok(Some(_)))
    }

    fn describe(&self, config: &Config) -> String {
        let mut text = String::new();
        for (wanted, state) in &self.files {
            let path = wanted.path.display();
            let _ = match state {
                State::Right => Ok(()),
                State::Missing => writeln!(text, "{path}: is not there"),
                State::Mode(mode) => writeln!(
                    text,
                    "{path}: has mode {mode:04o}, and should have {:04o}",
                    wanted.mode
                ),
                State::Differs(there) => write!(text, "{}", wanted.difference(there)),
            };
        }
        text += &reload::describe(&self.list_readers());
        if self.agent {
            text += "two-node-ha-k8s.service: the agent does not run with this configuration\n";
        }
        if self.forwarder {
            let _ = writeln!(
                text,
                "{FORWARDER_UNIT}: runs with the addresses of another configuration"
            );
        }
        text.extend(
            self.encryption
                .iter()
                .flatten()
                .map(|switch| switch.describe()),
        );
        match &self.cluster {
            Some(Load::First) => {
                let _ = writeln!(
                    text,
                    "Pacemaker: has no resource {} yet",
                    config.pacemaker.fs_resource
                );
            }
            Some(Load::Change(change)) => {
                text += &format!("Pacemaker:\n{}", lines(&change.drifts));
                if !change.stops.is_empty() {
                    let _ = writeln!(
                        text,
                        "    stopped first, as it holds the volume or the voter: {}. Until the voter runs again, the API does \
                         not answer",
                        change.stops.join(", ")
                    );
                }
            }
            None => {}
        }
        for left in self.left.iter().chain(self.encryption.as_ref().err()) {
            let _ = writeln!(text, "left: {}", left.trim_end());
        }
        text
    }

    fn carry_out(&self, site: &Site) -> Result<(), Failure> {
        let Site {
            paths,
            config,
            runner,
            ..
        } = site;
        for reader in self.list_readers() {
            reader.mark_unread(paths)?;
        }
        for (wanted, _) in &self.files {
            let kept = wanted.write(paths)?;
            let kept = kept.map_or(String::new(), |kept| {
                format!("; the previous file is kept in {}", kept.display())
            });
            outln!("{}: written{kept}", wanted.path.display());
        }
        let systemctl = |words: &[&str]| {
            systemctl::run(runner, words, RESTART_OF_THE_AGENT).map_err(String::from)
        };
        let mut cluster = self.cluster.as_ref();
        if let Some(file) = &self.former_storage {
            // While the agent still ends the pods.
            if let Some(Load::Change(shown)) =
                cluster.take_if(|load| matches!(load, Load::Change(_)))
            {
                change::make(runner, config, &self.xml, shown)?;
            }
            file::take_back(file)?;
            file::take_back(&paths.storage_added())?;
            let lead = paths.lead_of_storage();
            two_node_ha_disk::remove_file_if_there(&lead)
                .map_err(|error| format!("removing {}: {error}", lead.display()))?;
            outln!("the storage is taken out, and its data stays");
        }
        if self.agent || self.forwarder {
            systemctl(&["daemon-reload"])?;
        }
        if self.forwarder {
            systemctl(&["restart", FORWARDER_UNIT])?;
            outln!("{FORWARDER_UNIT}: restarted; the API server connects again");
        }
        if self.agent {
            systemctl(&["restart", "two-node-ha-k8s.service"])?;
            outln!("two-node-ha-k8s.service: restarted; that moves and stops nothing");
        }
        if let Ok(Some(switch)) = self.encryption {
            switch.carry_out(site)?;
        }
        match cluster {
            None => {}
            Some(Load::Change(shown)) => {
                change::make(runner, config, &self.xml, shown)?;
                outln!("Pacemaker: updated");
            }
            Some(Load::First) => first(&self.xml, site)?,
        }
        for (file, state) in &self.files {
            if file.path == Path::new(file::MULTIPATH) {
                if let Err(why) = systemctl(&["try-reload-or-restart", "multipathd.service"]) {
                    errln!("warning: {why}. Type `multipathd reconfigure`");
                }
            } else if let Some(first) = file.first.as_ref().filter(|_| !self.was_in_use(state)) {
                outln!("for {} to take effect:\n    {first}", file.path.display());
            }
        }
        Ok(())
    }
}

/// Loads the resources into Pacemaker for the first time. Must run on the current voter, whose databases move onto the
/// volume.
fn first(xml: &str, site: &Site) -> Result<(), Failure> {
    let (here, peer) = (&site.me.name, &site.peer.name);
    let (seen, ..) = site.agent().plan()?;
    let unmoved: Vec<_> = seen
        .databases
        .values()
        .filter(|d| d.leads == LinkTarget::Directory)
        .collect();
    if !unmoved.is_empty() && original_voter(unmoved) != Some(true) {
        return Err(format!(
            "the voter of the databases is {peer}, and Pacemaker starts the voter on the node that runs this \
             command: run `two-node-ha apply` there"
        )
        .into());
    }
    outln!("Pacemaker: gets its resources, and begins on {here}");
    let until = SystemTime::now() + FIRST;
    let xml = cluster::first_on(xml, &site.config, here, until);
    cluster::load(&site.runner, &xml)?;
    let waited = planned::wait(site, here, wait::deadline(FIRST));
    let cleared = planned::clear(site);
    waited?;
    cleared?;
    outln!("{here} is the voter");
    crate::serving::until_both_serve(site)
}

/// Tells the operator how to get rid of a constraint that blocks the removal of an obsolete resource.
fn held(
    Blocker {
        constraint,
        resource,
    }: &Blocker,
) -> String {
    let first = if constraint.starts_with("cli-") {
        "`two-node-ha clear` removes it".to_owned()
    } else if constraint.starts_with("drbd-fence-by-handler-") {
        "it is removed once both copies of the volume are equal".to_owned()
    } else {
        format!(
            "two-node-ha did not create it: `cibadmin --delete --xpath \"//*[@id='{constraint}']\"` removes it"
        )
    };
    format!(
        "Pacemaker's resources are not changed: {resource} has to be removed, and the constraint {constraint} \
         refers to it; {first}. Then run this again"
    )
}

/// One line for each difference, without values that may be secret.
fn lines<'a>(drifts: impl IntoIterator<Item = &'a Drift>) -> String {
    let mut text = String::new();
    for drift in drifts {
        let owner = drift.owner.as_deref().unwrap_or("the cluster");
        let value = |value: &Option<String>| match value {
            None => "not there".to_owned(),
            Some(_) if drift.hidden => "…".to_owned(),
            Some(value) => format!("`{value}`"),
        };
        let _ = match (&drift.now, &drift.wanted) {
            _ if drift.surplus && drift.is_whole() => {
                writeln!(text, "    {owner}: is no longer wanted, and is removed")
            }
            (None, _) if drift.surplus => {
                writeln!(text, "    {owner}: {} should not be there", drift.what)
            }
            (now, _) if drift.surplus => writeln!(
                text,
                "    {owner}: {} is {}, and should not be there",
                drift.what,
                value(now)
            ),
            (None, None) => writeln!(text, "    {owner}: {} is missing", drift.what),
            (now, wanted) => writeln!(
                text,
                "    {owner}: {} is {}, and should be {}",
                drift.what,
                value(now),
                value(wanted)
            ),
        };
    }
    text
}
