//! Forming the cluster: what the administrator of two fresh nodes does, once, up to the moment
//! before the first start. The result is two disks in the cache, so that each later `up` begins
//! there.

pub mod new_machines;
mod start;
mod token;

pub use start::{first_init, first_start};
pub use token::Token;

use crate::application::ADDRESS;
use crate::client::Lab;
use crate::cluster::{NODES, Node, PREFIX};
use crate::image::{self, Kernel};
use crate::places::Places;
use crate::snap::Datastore;
use crate::{both, host, microk8s, progress, snapd, up};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const STEP: Duration = Duration::from_secs(120);
/// The whole of `two-node-ha init`, beside other labs.
const INIT: Duration = Duration::from_secs(600);
/// A bootstrap or a join, with the start of a real API server.
const JOIN: Duration = Duration::from_secs(420);

/// DRBD's volume, as the cluster's TOML file has it.
const VOLUME: u32 = 192;

/// How much the nodes can hold, in MiB. Disks are sparse: what is not written costs the host nothing.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Room {
    /// The volume.
    pub volume: u32,
    /// What a node's disk has beyond its image, for the volume's copy and a spare's own directory.
    pub beyond: u32,
}

impl Room {
    /// For a volume of so many MiB, and copies of it.
    #[must_use]
    pub const fn around(volume: u32) -> Self {
        Self {
            volume,
            beyond: 3 * volume,
        }
    }

    /// With so many MiB more on the disk.
    #[must_use]
    pub const fn beside(self, more: u32) -> Self {
        Self {
            beyond: self.beyond + more,
            ..self
        }
    }

    /// Enough for a small datastore.
    #[must_use]
    pub const fn usual(datastore: Datastore) -> Self {
        match datastore {
            // etcd's log has up to seven pieces of 64 MB. The disk also holds copies of the volume.
            Datastore::Etcd => Self {
                volume: 640,
                beyond: 2048,
            },
            Datastore::K8sDqlite | Datastore::Microk8s => Self {
                volume: VOLUME,
                beyond: 0,
            },
        }
    }
}

/// Disks of two nodes that are a cluster of k8s and of DRBD, have everything installed and
/// configured, and have never started as a highly available pair.
///
/// # Errors
/// When a step of the forming fails.
pub fn disks(
    places: &Places,
    plan: &up::Plan,
    kernel: &Kernel,
    system: &Path,
) -> Result<[PathBuf; 2]> {
    let toml = with_address(own_configuration(places, plan)?, plan);
    let mut recipe = image::Recipe::new("formed", 1);
    recipe.add(system.as_os_str().as_encoded_bytes());
    recipe.add(toml.as_bytes());
    recipe.add(&plan.room.beyond.to_le_bytes());
    recipe.add(include_bytes!("mod.rs"));
    recipe.add(include_bytes!("../microk8s.rs"));
    let dir = image::cache_entry(
        &places.cache,
        "formed",
        "forming the cluster",
        recipe,
        |dir| {
            let forming = Places::new(&format!("forming-{}", places.name))?;
            let lab = up::lay_out(&forming, plan, kernel, [system, system])?;
            for node in NODES {
                grow(
                    &forming.node(node.name()).join("disk.img"),
                    plan.room.beyond,
                )?;
            }
            form(&lab, &toml).inspect_err(|_| crate::artefacts::collect(&lab, &forming.name))?;
            for node in NODES {
                let disk = forming.node(node.name()).join("disk.img");
                let kept = dir.join(node.name());
                // The cache may be on another file system.
                fs::rename(&disk, &kept)
                    .or_else(|_| crate::up::copy_disk(&disk, &kept))
                    .with_context(|| format!("keep the disk of {node}"))?;
            }
            Ok(())
        },
    )?;
    Ok(NODES.map(|n| dir.join(n.name())))
}

/// The lab's TOML file, with the plan's token and volume.
fn own_configuration(places: &Places, plan: &up::Plan) -> Result<String> {
    let toml = fs::read_to_string(places.repo.join("tests/lab/two-node-ha.toml"))
        .context("read the cluster's TOML file")?;
    let toml = match plan.snap.is_server() && !plan.snap.witness {
        true => crate::server::add_direct_cable(toml),
        false => toml,
    };
    with_volume(&plan.token.apply(&toml), plan.room.volume)
}

/// With the application's address, if the lab has workloads or netplan.
fn with_address(toml: String, plan: &up::Plan) -> String {
    match plan.snap.workloads || plan.snap.is_server() {
        true => format!("[[address]]\nip = \"{ADDRESS}/{PREFIX}\"\n\n{toml}"),
        false => toml,
    }
}

/// The cluster's TOML file with a volume of this size.
fn with_volume(toml: &str, mib: u32) -> Result<String> {
    let usual = format!("size = \"{VOLUME}MiB\"");
    ensure!(toml.contains(&usual), "the TOML file has no {usual}");
    Ok(toml.replace(&usual, &format!("size = \"{mib}MiB\"")))
}

/// Makes a disk that nothing has mounted yet larger by so many MiB, its file system with it.
pub fn grow(disk: &Path, by: u32) -> Result<()> {
    if by == 0 {
        return Ok(());
    }
    let size = format!("--size=+{by}M");
    host::run("truncate", &[size.as_ref(), disk.as_os_str()])?;
    // The image is fresh from mke2fs: there is nothing for a check to find.
    host::run("resize2fs", &["-f".as_ref(), disk.as_os_str()])
        .with_context(|| format!("make {} larger", disk.display()))
        .map(drop)
}

fn form(lab: &Lab, toml: &str) -> Result<()> {
    // Without a configuration of their own they would only cost time.
    up::boot_with(
        lab,
        &NODES,
        &[
            "systemd.mask=corosync.service",
            "systemd.mask=pacemaker.service",
        ],
    )?;
    kubernetes(lab)?;
    make_ready(lab, toml)?;
    power_off(lab)
}

/// `init` on both nodes, up to the moment before the first start.
///
/// # Errors
/// When it does not get there.
pub fn make_ready(lab: &Lab, toml: &str) -> Result<()> {
    progress::step("making both nodes ready from one TOML file", || {
        lab.write(Node::One, "/etc/two-node-ha.toml", toml.as_bytes())?;
        log_in(lab, Node::One)?;
        // 3: all but the start.
        let line = "two-node-ha check
            two-node-ha init --yes --no-start || test $? -eq 3";
        lab.sh(Node::One, line, INIT)?;
        log_out(lab)
    })
}

/// Both nodes, in good order.
///
/// # Errors
/// When one stays on.
pub fn power_off(lab: &Lab) -> Result<()> {
    progress::step("turning both nodes off", || {
        both(|node| {
            lab.sh(node, "systemctl poweroff --no-block", STEP)?;
            lab.wait_off(node, STEP)
        })
        .map(drop)
    })
}

/// The guide's prerequisite: both nodes are part of the Kubernetes cluster.
///
/// # Errors
/// When one does not join.
pub fn kubernetes(lab: &Lab) -> Result<()> {
    if lab.datastore() == Datastore::Microk8s {
        return progress::step("forming the MicroK8s cluster", || microk8s::form(lab));
    }
    join(lab)?;
    // The spare first, so that the voter has nobody to hand over to.
    snapd::change(lab, Node::Two, "snap stop k8s")?;
    snapd::change(lab, Node::One, "snap stop k8s").map(drop)
}

/// Makes a cluster of the k8s snap, and leaves it running.
fn join(lab: &Lab) -> Result<()> {
    progress::step("forming the k8s cluster", || {
        let [one, two] = NODES;
        lab.run(
            one,
            &["lab-cluster", "bootstrap", one.name(), &one.address()],
            JOIN,
        )?;
        let token = lab.run(one, &["lab-cluster", "join-token", two.name()], STEP)?;
        lab.run(
            two,
            &["lab-cluster", "join", token.trim(), &two.address()],
            JOIN,
        )?;
        lab.run(one, &["lab-cluster", "wait", "--members", "2"], STEP)?;
        crate::etcd::wait_for_members(lab, &NODES)
    })
}

/// The ssh login of the administrator, from this node to the other one.
///
/// # Errors
/// When a node does not answer.
pub fn log_in(lab: &Lab, from: Node) -> Result<()> {
    let make = "mkdir -p -m 0700 /root/.ssh
        printf 'StrictHostKeyChecking accept-new\n' >/root/.ssh/config
        ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
        cat /root/.ssh/id_ed25519.pub";
    let key = lab.sh(from, make, STEP)?;
    let witness = lab.status()?.witness.on.then_some(Node::Witness);
    for to in witness.into_iter().chain([from.peer()]) {
        lab.sh(to, "mkdir -p -m 0700 /root/.ssh", STEP)?;
        lab.write(to, "/root/.ssh/authorized_keys", key.as_bytes())?;
    }
    Ok(())
}

/// The same is over: the agents have a way of their own.
///
/// # Errors
/// When a node does not answer.
pub fn log_out(lab: &Lab) -> Result<()> {
    both(|node| lab.sh(node, "rm -r /root/.ssh", STEP)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_volume_is_the_one_that_the_labs_own_configuration_has() {
        let own = include_str!("../../two-node-ha.toml");
        assert_eq!(with_volume(own, VOLUME).unwrap(), own);
        let larger = with_volume(own, 1024).unwrap();
        assert!(larger.contains("size = \"1024MiB\""), "{larger}");
        assert!(with_volume("[volume]\nsize = \"1GiB\"", 1024).is_err());
    }
}
