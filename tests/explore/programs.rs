//! The programs that the commands run.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use two_node_ha_command::{Call, Error, Exit, Output, Runner};
use two_node_ha_config::{Host, parse};
use two_node_ha_host::store::Record as _;
use two_node_ha_planner::record::Epoch;
use two_node_ha_planner::world::first_epoch;
use two_node_ha_site::setup::cluster;

use super::disk::{Flags, Volume};
use super::world::{NAMES, On, STRANGER, Trouble, World};

const BRANCH: &str = "1.34-classic/stable/fix";

impl Runner for On {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let line = call.to_string();
        let words: Vec<&str> = line.split(' ').collect();
        if words[0] == "ssh" {
            let (program, args) = (call.args[0].clone(), call.args[1..].into());
            return self.remote().run(&Call {
                program,
                args,
                ..call.clone()
            });
        }
        if words.contains(&"xfrm") || words.contains(&"-batch") {
            return self.world().machines[self.node].kernel.run(call);
        }
        let troubles = self.world().troubles.clone();
        let said = if troubles
            .iter()
            .any(|one| matches!(one, Trouble::Hangs(it) if *it == words[0]))
        {
            return Err(Error::Deadline {
                call: line,
                deadline: call.deadline,
            });
        } else if troubles
            .iter()
            .any(|one| matches!(one, Trouble::Fails(it) if *it == words[0]))
        {
            Err("failed".into())
        } else if let ["two-node-ha", "refresh", ..] = words[..] {
            (self.typed)(self, &words[1..].join(" ")).map(|()| String::new())
        } else {
            let input = call
                .input
                .as_ref()
                .map(|input| String::from_utf8_lossy(&input.0));
            let answer = self
                .world()
                .answer(self.node, &words, &input.unwrap_or_default());
            answer.unwrap_or_else(|| {
                self.change(|world| world.act(self.node, &words))?
                    .map(|()| String::new())
            })
        };
        Ok(Output {
            exit: Exit::Code(said.is_err().into()),
            stderr: said.clone().err().unwrap_or_default().into(),
            stdout: said.unwrap_or_default().into(),
        })
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let version = path.ends_with("drbd/version").then(|| b"8.4.11".into());
        version.ok_or(io::ErrorKind::NotFound.into())
    }

    fn connect(&self, _: Option<IpAddr>, to: SocketAddr, _: Duration) -> io::Result<()> {
        let world = self.world();
        match &world.machines[1 - self.node] {
            peer if !peer.is_on
                || world.has(Trouble::NoReplication) && to.port() == world.config.drbd.port =>
            {
                Err(io::ErrorKind::TimedOut.into())
            }
            peer if peer.drbd && !world.is_connected() => Ok(()),
            _ => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }
}

fn index(name: &str) -> usize {
    usize::from(name == NAMES[1])
}

impl World {
    /// The output of a program that changes nothing; `None` for any other.
    fn answer(&self, node: usize, words: &[&str], input: &str) -> Option<Result<String, String>> {
        let m = &self.machines[node];
        let (minor, patch) = (m.revision / 100, m.revision % 100);
        let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
        Some(Ok(match words {
            [tool, ..] if (tool.starts_with("crm_") || *tool == "cibadmin") && !m.pacemaker => {
                return Some(Err("not connected".into()));
            }
            ["crm_mon", ..] => self.crm_mon(),
            ["cibadmin", "--query", "--scope", "constraints"] => "<constraints/>".into(),
            ["cibadmin", ..] if words.contains(&"--query") => cluster::wanted(&self.config),
            ["drbdsetup", "events2", ..] => self.events(node),
            ["drbdadm", ..] if !m.at("/etc/drbd.d/r0.res").exists() => {
                return Some(Err("no resources defined".into()));
            }
            ["drbdadm", "get-gi", _] => {
                let bit =
                    |mask| u8::from(m.disk.flags().is_some_and(|flags| flags as u8 & mask != 0));
                format!(
                    "0000000000000AB0:{}:{}:0:0:0:{}:0",
                    bit(0x01),
                    bit(0x10),
                    bit(0x20)
                )
            }
            ["snap", "list", _] => {
                let branch = if self.has(Trouble::Branch) {
                    "/…"
                } else {
                    ""
                };
                format!(
                    "Name\nk8s v1.{minor}.{patch} {} 1.{minor}-classic/stable{branch}",
                    m.revision
                )
            }
            ["snap", "info", _] => {
                let offer = |minor| format!("1.{minor}-classic/stable: v1.{minor}.2 ({minor}02)\n");
                (32..=36).map(offer).collect::<String>() + "tracking: " + BRANCH
            }
            [
                "systemctl",
                "show",
                _,
                "--property=ActiveState",
                "pacemaker",
            ] => if m.pacemaker { "active" } else { "inactive" }.into(),
            ["crm_resource", "--wait", ..] => String::new(),
            ["systemctl", "show", ..] => m.starts.to_string(),
            ["ssh-keygen", "-Y", "sign", .., key] => format!("{}\n{input}", read(&m.at(key))),
            ["ssh-keygen", "-Y", "verify", .., signers, "-s", signature] => {
                let signed = format!("peer {}", read(signature.as_ref()));
                let is_valid = read(signers.as_ref())
                    .lines()
                    .any(|key| signed == format!("{key}\n{input}"));
                return Some(is_valid.then(String::new).ok_or("invalid".into()));
            }
            ["cat", file] => read(&m.at(file)),
            ["ip", _, _, "route", "get", ..] => r#"[{"dev": "eth0"}]"#.into(),
            ["mount", .., point] => return Some(self.mount(node, point.as_ref())),
            ["umount", point] if point.ends_with("volume") => {
                let _ = fs::remove_dir_all(point);
                String::new()
            }
            ["losetup", "--associated", _] => String::new(),
            [
                "losetup" | "systemd-escape" | "hostname" | "systemd-id128",
                ..,
            ] => "it".into(),
            [agent, ..] if agent.ends_with("fence_lab") => String::new(),
            ["corosync-cmapctl", "-g", _] if m.pacemaker => "it = 0".into(),
            ["findmnt" | "journalctl" | "corosync-cmapctl", ..] => {
                return Some(Err("there is none".into()));
            }
            _ => self.answer_of_witness(node, words)?,
        }))
    }

    fn act(&mut self, node: usize, words: &[&str]) -> Result<(), String> {
        if let ["drbdadm", "up" | "adjust", _] = words {
            self.forbid_clear_text(node);
        }
        let is_voter = self.voter == Some(node);
        let m = &mut self.machines[node];
        match words {
            ["systemctl", "daemon-reload"] => {
                let accepted = fs::read_to_string(m.paths.accepted()).unwrap_or_default();
                if let Ok(config) = parse(&accepted, "", Host::Any) {
                    let disk = m.at(config.volume.backing.path());
                    let is_swapped =
                        std::mem::replace(&mut m.disk.0, disk.clone()) != disk && m.drbd;
                    self.forbid(is_swapped, "a running DRBD loses its disk");
                }
            }
            ["shred", .., file] => {
                fs::remove_file(file).unwrap();
                let is_whole = m.disk.0 != Path::new(file) && m.is_up_to_date();
                self.forbid(
                    !is_whole,
                    "the former copy is deleted before the new one is whole",
                );
            }
            ["systemctl", verb, units @ ..] => self.systemctl(node, verb, units),
            ["drbdadm", "down", _] if is_voter => return Err("the device is open".into()),
            ["drbdadm", "create-md", ..] if m.drbd && !m.diskless => {
                return Err("the device is configured".into());
            }
            ["drbdadm", "create-md", ..] => m.disk.set_flags(Flags::Inconsistent),
            ["drbdadm", verb @ ("up" | "down" | "disconnect"), _] => m.drbd = *verb == "up",
            ["drbdadm", "primary", "--force", _] | ["drbdadm", .., "new-current-uuid", _] => {
                m.disk.set_flags(Flags::UpToDate)
            }
            ["mkfs.ext4", ..] => m.disk.set_volume(Some(Volume::default())),
            ["crm_attribute", _, _, _, "maintenance-mode", verb, ..] => {
                self.maintenance = *verb == "--update";
                // The model's CIB never differs, so this stands for the change that comes before.
                self.fences_by_watchdog |= !self.maintenance && self.config.witness.is_some();
            }
            ["crm_attribute", .., "stonith-watchdog-timeout", "--delete"] => {
                self.fences_by_watchdog = false
            }
            ["crm_attribute", .., "no-quorum-policy", _, _] => {}
            ["crm_standby", verb, .., name] => {
                self.machines[index(name)].standby = *verb == "--update"
            }
            ["crm_resource", "--move", .., name, "--lifetime", _] => {
                self.preferred = Some(index(name))
            }
            ["crm_resource", "--clear", ..] => self.preferred = None,
            ["stonith_admin", "--confirm", name] => {
                self.forbid(
                    self.machines[index(name)].is_on,
                    "a node that runs is confirmed to be off",
                );
                self.troubles
                    .retain(|trouble| *trouble != Trouble::Unfenced);
            }
            ["stonith_admin", "--reboot", name, ..] => {
                self.switch_off(index(name));
                self.boot(index(name));
            }
            ["snap", "refresh", "--hold", _] => {}
            ["snap", "refresh", options @ ..] => return self.refresh(node, options),
            ["two-node-ha", "copies", "make"] => {
                self.kept.extend(m.disk.volume().map(|volume| volume.data))
            }
            ["ssh-keygen" | "corosync-keygen", .., file] => {
                for ending in ["", ".pub"] {
                    fs::write(
                        format!("{file}{ending}"),
                        format!("ssh-ed25519 key{}", self.changes),
                    )
                    .unwrap();
                }
            }
            ["umount", point] => self.go_back(node, point.as_ref()),
            ["drbdadm", "adjust" | "primary" | "secondary", _]
            | ["crm_resource", "--cleanup", ..]
            | ["corosync-cfgtool" | "ip", ..] => {}
            _ => panic!("the model does not know {words:?}"),
        }
        Ok(())
    }

    fn forbid_clear_text(&mut self, node: usize) {
        let is_due = !self.has(Trouble::ClearText) && self.machines[node].paths.config().exists();
        self.forbid(
            is_due && self.machines[node].is_exposed(),
            "DRBD may use clear text",
        );
    }

    fn systemctl(&mut self, node: usize, verb: &str, units: &[&str]) {
        if units.contains(&"sbd") {
            self.machines[node].sbd_enabled = verb == "enable";
        }
        let runs = match verb {
            "start" | "restart" => true,
            "stop" | "disable" => false,
            _ => return,
        };
        for unit in units {
            let m = &mut self.machines[node];
            // Without a configuration there are no units, and Corosync finds no cluster.
            let is_set_up = m.paths.config().exists();
            match unit.trim_end_matches(".service") {
                "corosync" if verb == "start" => m.start_corosync(),
                // A restart names Pacemaker, too.
                "corosync" => {
                    m.corosync = None;
                    self.stop_pacemaker(node);
                    self.check_watchdogs();
                }
                "pacemaker" if runs => {
                    (m.pacemaker, m.starts) = (is_set_up, m.starts + 1);
                    m.start_corosync();
                    m.protect();
                    self.forbid_clear_text(node);
                }
                "pacemaker" => self.stop_pacemaker(node),
                "two-node-ha-k8s" => m.agent = runs && is_set_up,
                "snap.k8s.k8s-dqlite" => m.services = runs,
                _ => {}
            }
        }
    }

    fn refresh(&mut self, node: usize, options: &[&str]) -> Result<(), String> {
        let from = self.machines[node].revision;
        let to = match options.iter().find_map(|option| option.split_once('=')) {
            Some((_, channel)) if channel.contains('…') => return Err("no such channel".into()),
            Some(("--revision", revision)) => revision.parse().unwrap(),
            Some((_, channel)) => channel[2..4].parse::<u32>().unwrap() * 100 + 2,
            None => from,
        };
        self.forbid(self.voter == Some(node), "snapd stops the voter");
        self.forbid(
            !(from / 100..=35).contains(&(to / 100)),
            "that snap cannot run the datastore",
        );
        self.machines[node].revision = to;
        Ok(())
    }

    fn mount(&self, node: usize, point: &Path) -> Result<String, String> {
        let volume = self.machines[node].disk.volume().ok_or("no file system")?;
        fs::create_dir_all(point).unwrap();
        if volume.epoch > 0 {
            let mut epoch = first_epoch(NAMES[volume.owner]);
            epoch.epoch = volume.epoch;
            epoch.write(&point.join("epoch.json")).unwrap();
            for database in self
                .config
                .k8s
                .databases()
                .filter(|_| point.ends_with("volume"))
            {
                fs::create_dir_all(point.join(database.name())).unwrap();
                fs::write(
                    point.join(database.name()).join("data"),
                    volume.data.to_string(),
                )
                .unwrap();
            }
        }
        Ok(String::new())
    }

    /// Older data has got a new epoch, on purpose.
    fn go_back(&mut self, node: usize, point: &Path) {
        let Some(Epoch { epoch, .. }) = Epoch::read(&point.join("epoch.json")).unwrap() else {
            return;
        };
        let volume = self.machines[node].disk.volume().unwrap();
        self.machines[..2]
            .iter()
            .for_each(|m| m.disk.set_volume(Some(Volume { epoch, ..volume })));
        self.acknowledged = volume.data;
    }

    fn crm_mon(&self) -> String {
        let node = |m: &super::machine::Machine| {
            let unclean = !m.is_on && self.has(Trouble::Unfenced);
            format!(
                r#"<node name="{}" id="1" online="{}" standby="{}" unclean="{unclean}" expected_up="true"/>"#,
                m.name, m.pacemaker, m.standby
            )
        };
        let device = |device: &two_node_ha_config::FenceDevice| {
            format!(
                r#"<resource id="{}" resource_agent="stonith:fence_lab" role="Started" active="true" failed="false"/>"#,
                device.name
            )
        };
        let devices: String = self.config.fencing.devices.iter().map(device).collect();
        format!(
            "<pacemaker-result api-version=\"2.30\" request=\"crm_mon\"><summary><current_dc present=\"true\" name=\"haone\" \
             with_quorum=\"true\"/><cluster_options maintenance-mode=\"{}\"/></summary><nodes>{}</nodes>\
             <resources>{devices}</resources>\
             <status code=\"0\" message=\"OK\"/></pacemaker-result>",
            self.maintenance,
            self.machines[..2].iter().map(node).collect::<String>()
        )
    }

    /// The output of `drbdsetup events2`.
    pub fn events(&self, node: usize) -> String {
        if node == STRANGER || !self.machines[node].drbd {
            return "exists -\n".into();
        }
        let role = |node| {
            if self.voter == Some(node) {
                "Primary"
            } else {
                "Secondary"
            }
        };
        let disk = |node: usize| match self.machines[node].disk.flags() {
            _ if self.machines[node].diskless => "Diskless",
            Some(Flags::UpToDate | Flags::Ahead) => "UpToDate",
            Some(Flags::Outdated) => "Outdated",
            _ => "Inconsistent",
        };
        let [connection, peer_role, replication, peer_disk] = match self.is_connected() {
            true => ["Connected", role(1 - node), "Established", disk(1 - node)],
            false => ["Connecting", "Unknown", "Off", "DUnknown"],
        };
        let suspended = if self.voter == Some(node) && self.has(Trouble::Unfenced) {
            "fencing"
        } else {
            "no"
        };
        format!(
            "exists resource name:r0 role:{} suspended:{suspended}\n\
             exists connection name:r0 peer-node-id:0 conn-name:peer connection:{connection} role:{peer_role}\n\
             exists device name:r0 volume:0 minor:0 disk:{}\n\
             exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:{replication} peer-disk:{peer_disk}\n\
             exists -\n",
            role(node),
            disk(node)
        )
    }
}
