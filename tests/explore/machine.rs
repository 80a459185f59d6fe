//! One machine of the model: its files, and what runs on it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use two_node_ha_config::{Config, Host, PEER_HOME, parse};
use two_node_ha_disk::link::kept_name;
use two_node_ha_host::lock::Lock;
use two_node_ha_host::store::{Record as _, journal_or_new};
use two_node_ha_network::encryption::scripted_kernel::ScriptedKernel;
use two_node_ha_network::encryption::{Answer, Encryption, Request};
use two_node_ha_node::Paths;
use two_node_ha_planner::record::Journal;
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::rendered::secret;

use super::disk::{Disk, Flags, SIZE};

/// What Corosync has started with.
#[derive(Debug, Clone, Copy)]
pub struct Corosync {
    pub has_device: bool,
    pub has_sbd: bool,
}

#[derive(Debug)]
pub struct Machine {
    _root: TempDir,
    pub paths: Paths,
    pub name: &'static str,
    pub disk: Disk,
    pub is_on: bool,
    pub corosync: Option<Corosync>,
    pub sbd_enabled: bool,
    pub pacemaker: bool,
    /// How often Pacemaker was started.
    pub starts: u32,
    pub standby: bool,
    pub drbd: bool,
    pub diskless: bool,
    pub kernel: ScriptedKernel,
    /// Its copy counts although the node is taken out.
    pub is_relied_on: bool,
    pub agent: bool,
    /// The snap's services run.
    pub services: bool,
    /// The address under which it is a member of Kubernetes.
    pub member: Option<std::net::IpAddr>,
    /// The snap's revision: 3402 is v1.34.2.
    pub revision: u32,
    pub role: Option<Lock>,
    /// Of another command.
    pub lock: Option<Lock>,
    /// How many protected copies it had at the last look, and the data on its disk then.
    pub last_look: (usize, u64),
}

impl Machine {
    /// A machine with the packages and an empty disk.
    pub fn new(name: &'static str, config: &Config) -> Self {
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let paths = Paths::rooted(root.path().into());
        let machine = Self {
            disk: Disk(paths.at(config.volume.backing.path())),
            _root: root,
            paths,
            name,
            is_on: true,
            corosync: None,
            sbd_enabled: false,
            pacemaker: false,
            starts: 0,
            standby: false,
            drbd: false,
            diskless: false,
            kernel: ScriptedKernel::default(),
            is_relied_on: false,
            agent: false,
            services: true,
            member: None,
            revision: 3402,
            role: None,
            lock: None,
            last_look: (usize::MAX, 0),
        };
        machine.write("/proc/sys/kernel/hostname", name);
        machine.write(
            "/etc/ssh/ssh_host_ed25519_key.pub",
            "ssh-ed25519 ofTheImage",
        );
        machine.write("/sys/block/drbd0/size", "8");
        machine.write(config.k8s.arguments_file("kubelet"), "");
        machine.write(config.volume.backing.path(), vec![0; SIZE as usize]);
        for directory in [
            "/dev",
            "/proc",
            "/snap/k8s",
            "/etc/corosync",
            "/run/two-node-ha",
            "/var/lib/two-node-ha",
        ] {
            fs::create_dir_all(machine.at(directory)).unwrap();
        }
        for database in config.k8s.databases() {
            fs::create_dir_all(machine.paths.state_directory(config, database)).unwrap();
        }
        if let two_node_ha_config::Backing::File { symlink, .. } = &config.volume.backing {
            machine.write(symlink, "");
        }
        symlink(&machine.disk.0, machine.at(&config.volume.device)).unwrap();
        symlink("1", machine.at("/snap/k8s/current")).unwrap();
        machine
    }

    /// Gives it the files and keys of a node of that pair.
    pub fn set_up(&mut self, toml: &str, config: &Config, pair: &str) {
        let peer = if self.name == "haone" {
            "hatwo"
        } else {
            "haone"
        };
        self.write(two_node_ha_config::PATH, toml);
        self.write("/etc/corosync/authkey", pair);
        for key in ["id_ed25519", "id_ed25519.pub"] {
            self.write(
                format!("/var/lib/two-node-ha/peer/{key}"),
                format!("ssh-ed25519 {pair}{}", self.name),
            );
        }
        self.write(
            format!("{PEER_HOME}/.ssh/authorized_keys"),
            format!("restrict ssh-ed25519 {pair}{peer}\n"),
        );
        secret::write(config, &self.paths, &pair.repeat(6)).unwrap();
        for file in file::wanted(config, &self.paths).unwrap() {
            file.write(&self.paths).unwrap();
        }
        (self.pacemaker, self.agent) = (true, true);
        self.start_corosync();
        fs::write(
            self.paths.encryption(),
            r#"{"format": 1, "stage": "required"}"#,
        )
        .unwrap();
        self.protect();
    }

    /// Its agent's answer, or with `None` what Pacemaker's unit does first.
    pub fn encrypt(&self, request: Option<&Request>) -> Result<Answer, String> {
        let toml = fs::read_to_string(self.paths.config()).unwrap_or_default();
        let config = &parse(&toml, "", Host::Node(self.name)).map_err(|_| "no configuration")?;
        let own = Encryption {
            config,
            paths: &self.paths,
            runner: &self.kernel,
        };
        let answer = request.map_or_else(
            || own.protect().map(|()| Answer::Done),
            |request| own.answer(request),
        );
        answer.map_err(|error| error.to_string())
    }

    pub fn protect(&self) {
        let _ = self.encrypt(None);
    }

    /// Whether DRBD could send or take clear text at the address in its resource file.
    pub fn is_exposed(&self) -> bool {
        let text = fs::read_to_string(self.at("/etc/drbd.d/r0.res")).unwrap_or_default();
        let own = text
            .split(&format!("on {} ", self.name))
            .nth(1)
            .unwrap_or_default();
        let address = own
            .split("address")
            .nth(1)
            .and_then(|rest| rest.split(':').next());
        address.is_some_and(|address| self.kernel.protects(address.trim(), 7788) != [true; 2])
    }

    pub fn start_corosync(&mut self) {
        let text = fs::read_to_string(self.at("/etc/corosync/corosync.conf")).unwrap_or_default();
        self.corosync.get_or_insert(Corosync {
            has_device: text.contains("model: net"),
            has_sbd: self.sbd_enabled,
        });
    }

    pub fn at(&self, path: impl AsRef<Path>) -> PathBuf {
        self.paths.at(path.as_ref())
    }

    pub fn write(&self, path: impl AsRef<Path>, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(self.at(&path).parent().unwrap()).unwrap();
        fs::write(self.at(path), bytes).unwrap();
    }

    pub fn is_up_to_date(&self) -> bool {
        !self.diskless && matches!(self.disk.flags(), Some(Flags::UpToDate | Flags::Ahead))
    }

    pub fn has_moved(&self, config: &Config) -> bool {
        two_node_ha_host::links::have_moved(&self.paths, config)
    }

    /// The file that stands for a voter's database in the snap's own directory.
    pub fn plain_file(&self, config: &Config) -> PathBuf {
        self.paths
            .state_directory(config, config.k8s.datastore())
            .join("data")
    }

    pub fn plain_data(&self, config: &Config) -> Option<u64> {
        fs::read_to_string(self.plain_file(config))
            .ok()?
            .parse()
            .ok()
    }

    pub fn journal(&self) -> Journal {
        journal_or_new(&self.paths.journal(), self.name).unwrap()
    }

    /// What the agent does to become the voter or the spare. Without an epoch it only leaves the volume.
    pub fn become_part(&mut self, config: &Config, is_voter: bool, epoch: Option<u64>) {
        let (paths, before) = (&self.paths, self.journal());
        let mut journal = before.clone();
        for database in config.k8s.databases() {
            let (state, spare) = (
                paths.state_directory(config, database),
                paths.spare(database),
            );
            let target = if is_voter {
                paths.on_volume(config, database)
            } else {
                spare.clone()
            };
            if fs::read_link(&state).ok().as_ref() != Some(&target) {
                fs::create_dir_all(spare).unwrap();
                fs::File::options()
                    .append(true)
                    .create(true)
                    .open(paths.accepted())
                    .unwrap();
                fs::remove_file(&state)
                    .or_else(|_| fs::rename(&state, kept_name(&state)))
                    .unwrap();
                symlink(target, state).unwrap();
            }
            journal
                .spare_epoch
                .extend(epoch.filter(|_| !is_voter).map(|epoch| (database, epoch)));
        }
        journal.remember_epoch(epoch.unwrap_or(0));
        if journal != before {
            journal.write(&paths.journal()).unwrap();
        }
    }
}
