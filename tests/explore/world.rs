//! What DRBD, Pacemaker and the agents do after each change, and what must hold then.

use std::fs;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};

use two_node_ha_config::{Config, Host, parse};
use two_node_ha_host::holder;

use super::disk::{Flags, Volume};
use super::machine::Machine;

pub static TOML: LazyLock<String> = LazyLock::new(|| {
    format!(
        "workloads.drain_timeout = \"0s\"\n{}",
        two_node_ha_planner::world::TOML
    )
});
static CONFIG: LazyLock<Config> = LazyLock::new(|| parse(&TOML, "", Host::Node("haone")).unwrap());
pub const NAMES: [&str; 2] = ["haone", "hatwo"];
/// The index of a machine of another pair. If there is one, ssh leads there.
pub const STRANGER: usize = 2;

/// A circumstance that lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// A node is gone, and no fence device confirms it.
    Unfenced,
    /// DRBD's link is down.
    NoReplication,
    SlowResync,
    /// The pair was set up by a version without encryption.
    ClearText,
    /// No node becomes the voter.
    NoStart,
    /// The agents do not reach each other.
    NoChannel,
    /// This program fails.
    Fails(&'static str),
    /// This program runs into its time limit.
    Hangs(&'static str),
    NoApi,
    /// Whichever node is the voter says that it cannot serve.
    UnfitVoter,
    NoWitness,
    OlderPeer,
    OlderWorker,
    ThirdNode,
    Upgrade,
    Branch,
    /// At the command's first change, hatwo boots.
    SpareReturns,
    /// At the command's first change, haone dies.
    VoterDies,
}

#[derive(Debug)]
pub struct World {
    pub config: Config,
    pub machines: Vec<Machine>,
    pub troubles: Vec<Trouble>,
    /// Whether Pacemaker has the resources.
    pub loaded: bool,
    pub maintenance: bool,
    /// Whether Pacemaker has `stonith-watchdog-timeout`.
    pub fences_by_watchdog: bool,
    pub voter: Option<usize>,
    /// By the constraint of a move.
    pub preferred: Option<usize>,
    /// The number of the last write.
    pub acknowledged: u64,
    /// The last write in each backup and protected copy.
    pub kept: Vec<u64>,
    /// The node whose data the person has said not to keep.
    pub discarded: Option<usize>,
    pub half_restored: bool,
    pub changes: usize,
    /// How many changes succeed. After those, nothing does.
    pub left: Option<usize>,
    pub needs_lock: bool,
    pub repeats_tasks: bool,
    /// The first one.
    pub harm: Option<String>,
}

/// The world, seen from one machine.
#[derive(Debug, Clone)]
pub struct On {
    world: Arc<Mutex<World>>,
    pub node: usize,
    pub typed: Typed,
}

/// Runs a command of two-node-ha.
pub type Typed = fn(&On, &str) -> Result<(), String>;

impl On {
    pub fn new(world: World, typed: Typed) -> Self {
        Self {
            world: Arc::new(world.into()),
            node: 0,
            typed,
        }
    }

    pub fn at(&self, node: usize) -> Self {
        Self {
            node,
            ..self.clone()
        }
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// Where ssh leads.
    pub fn remote(&self) -> Self {
        let has_stranger = self.world().machines.len() > STRANGER;
        self.at(if has_stranger {
            STRANGER
        } else {
            1 - self.node
        })
    }

    /// A change that a command makes on this machine, unless the command is cut before it.
    pub fn change<T>(&self, change: impl FnOnce(&mut World) -> T) -> Result<T, String> {
        let mut world = self.world();
        world.left = world
            .left
            .map(|left| left.checked_sub(1).ok_or("cut"))
            .transpose()?;
        if world.changes == 0 && world.has(Trouble::SpareReturns) {
            world.boot(1);
        } else if world.changes == 0 && world.has(Trouble::VoterDies) {
            world.troubles.push(Trouble::Unfenced);
            world.switch_off(0);
        }
        world.changes += 1;
        world.forbid(
            self.node == STRANGER,
            "a machine of another pair is changed",
        );
        let is_locked = world.needs_lock && world.machines[self.node].lock.is_some();
        world.forbid(is_locked, "a node is changed beside another command");
        if !world.machines[self.node].is_on || self.node == STRANGER {
            return Err("cut".into());
        }
        let result = change(&mut world);
        world.advance();
        Ok(result)
    }
}

impl World {
    /// Two members of Kubernetes, with the configuration on both. haone is the voter.
    pub fn plain() -> Self {
        let config = CONFIG.clone();
        let machines = [0, 1].map(|node| {
            let mut machine = Machine::new(NAMES[node], &config);
            machine.member = Some(config.nodes[node].address);
            machine.write(two_node_ha_config::PATH, &*TOML);
            machine
        });
        fs::write(machines[0].plain_file(&config), "1").unwrap();
        Self {
            config,
            machines: machines.into(),
            troubles: Vec::new(),
            loaded: false,
            maintenance: false,
            fences_by_watchdog: false,
            voter: None,
            preferred: None,
            acknowledged: 1,
            kept: Vec::new(),
            discarded: None,
            half_restored: false,
            changes: 0,
            left: None,
            needs_lock: true,
            repeats_tasks: false,
            harm: None,
        }
    }

    /// Set up, before Pacemaker's first start.
    pub fn prepared() -> Self {
        let mut world = Self::plain();
        for machine in &mut world.machines {
            machine.set_up(&TOML, &world.config, "ours");
            machine.disk.set_flags(Flags::UpToDate);
            machine.disk.set_volume(Some(Volume::default()));
        }
        world.loaded = true;
        world
    }

    pub fn well() -> Self {
        let mut world = Self::prepared();
        world.advance();
        world
    }

    /// Ends the preparation.
    pub fn begin(&mut self, cut: Option<usize>) {
        self.advance();
        (self.changes, self.left, self.repeats_tasks) = (0, cut, cut.is_none());
    }

    pub fn has(&self, trouble: Trouble) -> bool {
        self.troubles.contains(&trouble)
    }

    pub fn forbid(&mut self, is_so: bool, harm: &str) {
        if is_so {
            self.harm.get_or_insert_with(|| harm.into());
        }
    }

    pub fn switch_off(&mut self, node: usize) {
        let m = &mut self.machines[node];
        (m.is_on, m.pacemaker, m.drbd, m.agent, m.services) = (false, false, false, false, false);
        m.corosync = None;
        self.advance();
    }

    pub fn boot(&mut self, node: usize) {
        let m = &mut self.machines[node];
        (m.is_on, m.pacemaker, m.agent, m.services) = (true, true, true, true);
        m.start_corosync();
        self.advance();
    }

    pub fn stop_pacemaker(&mut self, node: usize) {
        let m = &mut self.machines[node];
        m.drbd &= !std::mem::take(&mut m.pacemaker) || self.maintenance;
    }

    pub fn is_connected(&self) -> bool {
        self.machines[0].drbd && self.machines[1].drbd && !self.has(Trouble::NoReplication)
    }

    /// Whether the snap runs a voter there by itself.
    fn serves_plain(&self, node: usize) -> bool {
        let m = &self.machines[node];
        m.services && m.plain_data(&self.config).is_some()
    }

    pub fn require_service(&self) -> Result<(), String> {
        let serves = self.voter.is_some() || self.serves_plain(0) || self.serves_plain(1);
        serves.then_some(()).ok_or("no leader".into())
    }

    pub fn advance(&mut self) {
        for m in &mut self.machines[..2] {
            if m.pacemaker && self.loaded && !self.maintenance {
                m.drbd = !m.standby && m.disk.flags().is_some();
            }
            let copies = fs::read_dir(m.at(&self.config.hooks.copy_dir)).map_or(0, Iterator::count);
            self.kept
                .extend((copies > m.last_look.0).then_some(m.last_look.1));
            m.last_look = (copies, m.disk.volume().unwrap_or_default().data);
        }
        self.check_watchdogs();
        self.resynchronise();
        self.place_voter();
        self.take_a_write();
        let discarded = self
            .discarded
            .and_then(|node| self.machines[node].disk.volume());
        self.kept.extend(discarded.map(|volume| volume.data));
        // A dead machine is gone, and `remove` lists its node's copy for deletion.
        let has_all = |m: &Machine| {
            let volume = m.disk.volume().filter(|_| {
                (m.is_relied_on || m.paths.accepted().exists())
                    && m.disk.flags() != Some(Flags::Inconsistent)
            });
            m.is_on
                && [volume.map(|volume| volume.data), m.plain_data(&self.config)]
                    .contains(&Some(self.acknowledged))
        };
        let is_safe =
            self.machines[..2].iter().any(has_all) || self.kept.contains(&self.acknowledged);
        self.forbid(!is_safe, "the newest data is given up");
    }

    fn resynchronise(&mut self) {
        let nodes = &self.machines[..2];
        let current = nodes.iter().filter(|m| m.is_up_to_date());
        let source = current.max_by_key(|m| m.disk.volume().map(|volume| volume.data));
        if let Some(source) =
            source.filter(|_| self.is_connected() && !self.has(Trouble::SlowResync))
        {
            let volume = source.disk.volume();
            for m in nodes.iter().filter(|m| !m.diskless) {
                m.disk.set_volume(volume);
                m.disk.set_flags(Flags::UpToDate);
            }
        }
    }

    fn place_voter(&mut self) {
        let may_run = |node: &usize| {
            let m = &self.machines[*node];
            self.loaded && m.pacemaker && m.drbd && self.preferred.is_none_or(|only| only == *node)
        };
        let may_start = |node: &usize| {
            let m = &self.machines[*node];
            m.is_up_to_date()
                && m.agent
                && m.member.is_some()
                && !self.has(Trouble::Unfenced)
                && !self.has(Trouble::NoStart)
        };
        let next = self
            .voter
            .filter(may_run)
            .or((0..2).filter(may_run).find(may_start));
        if next == self.voter || self.maintenance {
            return;
        }
        if let Some(last) = std::mem::replace(&mut self.voter, next) {
            let m = &mut self.machines[last];
            m.role = None;
            fs::remove_file(m.paths.holder()).unwrap();
            m.become_part(&self.config, false, None);
        }
        let Some(owner) = next else { return };
        let m = &mut self.machines[owner];
        let mut volume = m.disk.volume().unwrap_or_default();
        if volume.epoch == 0 {
            volume.data = m.plain_data(&self.config).unwrap_or(0);
        }
        volume.epoch += u64::from(volume.epoch == 0 || volume.owner != owner);
        m.disk.set_volume(Some(Volume { owner, ..volume }));
        m.role = holder::take(&m.paths).unwrap().ok();
        m.become_part(&self.config, true, Some(volume.epoch));
    }

    fn take_a_write(&mut self) {
        let is_open =
            |m: &Machine| m.services && m.member.is_some() && !m.paths.restoring().exists();
        let has_api = self.machines[..2].iter().any(is_open) || self.has(Trouble::ThirdNode);
        self.forbid(
            has_api && self.half_restored,
            "half a restore is in service",
        );
        let plain: Vec<_> = (0..2).filter(|node| self.serves_plain(*node)).collect();
        self.forbid(
            plain.len() + usize::from(self.voter.is_some()) > 1,
            "two voters run",
        );
        let next = self.acknowledged + u64::from(has_api);
        let found = if let Some(voter) = self.voter.filter(|_| !self.has(Trouble::Unfenced)) {
            self.write_to_the_volume(voter, next)
        } else if let Some(m) = plain.first().map(|node| &self.machines[*node]) {
            let found = m.plain_data(&self.config);
            fs::write(m.plain_file(&self.config), next.to_string()).unwrap();
            found
        } else {
            return;
        };
        self.forbid(found.is_none(), "the voter's only disk is switched off");
        self.forbid(
            found != Some(self.acknowledged),
            "a voter runs on older data",
        );
        self.acknowledged = next;
    }

    /// Returns the last write before this one.
    fn write_to_the_volume(&mut self, voter: usize, data: u64) -> Option<u64> {
        let [own, other] = [voter, 1 - voter].map(|node| &self.machines[node]);
        let mut disks = vec![own];
        if self.is_connected() {
            disks.push(other);
        } else if own.is_up_to_date() {
            own.disk.set_flags(Flags::Ahead);
            // Nobody tells a node on which nothing runs.
            if other.is_up_to_date() && other.agent {
                other.disk.set_flags(Flags::Outdated);
            }
        }
        disks.retain(|m| m.is_up_to_date());
        let before = disks.first()?.disk.volume()?;
        disks
            .iter()
            .for_each(|m| m.disk.set_volume(Some(Volume { data, ..before })));
        let spare = &mut self.machines[1 - voter];
        // An agent may be stopped right after Pacemaker, before it has heard of the next voter.
        if spare.agent && spare.pacemaker && spare.member.is_some() {
            spare.become_part(&self.config, false, Some(before.epoch));
        }
        Some(before.data)
    }
}
