//! The real Ansible plays the project's role against the three machines, over ssh and sudo.

use crate::application::ADDRESS;
use crate::client::Lab;
use crate::cluster::{MACHINES, NODES, Node, PREFIX};
use crate::scenario::{COMMAND, SETTLE};
use crate::{host, image, net, progress, up, witness};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// What Ubuntu Server has and the nodes' image lacks.
const BASE: [&str; 2] = ["python3-apt", "sudo"];
/// What the role installs from the machines' mirror.
const MIRRORED: [&str; 3] = ["corosync-qdevice", "sbd", "corosync-qnetd"];

/// The directory of the machine that runs Ansible: its key, its inventory, and the package.
pub fn locate_desk(lab: &Lab) -> PathBuf {
    lab.places().instance.join("ansible")
}

/// Boots three machines that have the snap, a mirror and a user with sudo, but not two-node-ha.
pub fn prepare(lab: &Lab, plan: &up::Plan) -> Result<()> {
    let (places, desk) = (lab.places(), locate_desk(lab));
    fs::create_dir_all(&desk)?;
    fs::copy(
        plan.package.as_ref().context("no package")?,
        desk.join("two-node-ha.deb"),
    )?;
    let key = desk.join("key").display().to_string();
    host::run("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &key])?;
    let key = fs::read_to_string(key + ".pub")?;
    let mirror = image::debs(places, &image::base(places, plan.suite)?, &MIRRORED)?;
    witness::boot_new(lab, plan)?;
    up::boot(lab, &NODES)?;
    up::hands(lab, Node::Witness)?;
    up::settled(lab, Node::Witness)?;
    progress::step("making the machines blank", || {
        MACHINES.into_iter().try_for_each(|node| {
            witness::install_packages(lab, plan, node, &BASE)?;
            let copy = places.host_dir(node.name()).join("mirror");
            let index = r#"cp -r "$0" "$1" && cd "$1" && apt-ftparchive packages . >Packages"#;
            host::run(
                "sh",
                &[
                    "-c".as_ref(),
                    index.as_ref(),
                    mirror.as_os_str(),
                    copy.as_os_str(),
                ],
            )?;
            let script = format!(
                "dpkg --purge two-node-ha
                echo 'deb [trusted=yes] file:/host/mirror ./' >/etc/apt/sources.list
                useradd --create-home --password '*' admin
                echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
                mkdir /home/admin/.ssh; echo '{key}' >/home/admin/.ssh/authorized_keys"
            );
            lab.sh(node, &script, SETTLE).map(drop)
        })
    })?;
    let describe = |node: Node| json!({"ansible_host": node.address()});
    let inventory = json!({
        "all": {"hosts": {"arbiter": describe(Node::Witness)}, "vars": {"ansible_user": "admin"}},
        "nodes": {
            "hosts": {"north1": describe(Node::One), "north2": describe(Node::Two)},
            "vars": {
                "two_node_ha_pair": "north",
                "two_node_ha_deb": desk.join("two-node-ha.deb"),
                "two_node_ha_witness": "arbiter",
                "two_node_ha_volume_size": format!("{}MiB", plan.room.volume),
                "two_node_ha_storage_size": "400MiB",
                "two_node_ha_tables": format!("[[address]]\nip = \"{ADDRESS}/{PREFIX}\""),
                "two_node_ha_backup": {"time": "02:30", "keep": 3, "repository": "/host/disk"},
                "two_node_ha_backup_password": "the lab's password",
            },
        },
    });
    Ok(fs::write(
        desk.join("inventory.json"),
        inventory.to_string(),
    )?)
}

/// Changes the inventory.
pub fn edit(lab: &Lab, change: impl FnOnce(&mut Value)) -> Result<()> {
    let file = locate_desk(lab).join("inventory.json");
    let mut inventory = serde_json::from_slice(&fs::read(&file)?)?;
    change(&mut inventory);
    Ok(fs::write(file, inventory.to_string())?)
}

/// Runs the example's play. Returns its output, which also has the reason of a failure.
pub fn try_play(lab: &Lab, options: &[&str]) -> Result<(bool, String)> {
    let desk = locate_desk(lab);
    let ssh = format!(
        "-F none -o ControlMaster=auto -o ControlPersist=60 -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile={}",
        desk.join("hosts").display()
    );
    let mut command = Command::new("ansible-playbook");
    command
        .args([
            "--inventory=inventory.json",
            "--private-key=key",
            "--timeout=120",
        ])
        .arg(lab.places().repo.join("packaging/ansible/site.yml"))
        .args(options)
        .current_dir(&desk)
        .env("HOME", &desk)
        .env("ANSIBLE_LOG_PATH", desk.join("log"))
        .env("ANSIBLE_SSH_ARGS", ssh)
        .env("ANSIBLE_PIPELINING", "true")
        .env("LC_ALL", "C.UTF-8");
    let output = progress::step(&format!("ansible-playbook {}", options.join(" ")), || {
        net::inside(lab.status()?.supervisor, || {
            command.output().context("run ansible-playbook")
        })
    })?;
    let said = [output.stdout, output.stderr].concat();
    Ok((
        output.status.success(),
        String::from_utf8_lossy(&said).into(),
    ))
}

/// The same for a play that has to succeed. Returns the number of nodes on which it has changed something.
pub fn play(lab: &Lab, options: &[&str]) -> Result<usize> {
    let (is_ok, said) = try_play(lab, options)?;
    ensure!(is_ok, "the play has failed:\n{said}");
    let recap = Vec::from_iter(said.lines().filter(|line| line.contains(" unreachable=")));
    eprintln!("{}", recap.join("\n"));
    ensure!(recap.len() == NODES.len(), "{said}");
    Ok(recap
        .iter()
        .filter(|line| !line.contains(" changed=0 "))
        .count())
}

/// From blank machines to a pair.
pub fn set_up(lab: &Lab) -> Result<()> {
    ensure!(play(lab, &["--check"])? == 2, "--check sees nothing to do");
    lab.sh(Node::One, "test ! -e /usr/bin/two-node-ha", COMMAND)?;
    play(lab, &[])?;
    // No login of root is left, so later plays show that they need none.
    let gone = "! grep -s ssh- /root/.ssh/authorized_keys && test ! -e /run/two-node-ha-ansible";
    MACHINES
        .into_iter()
        .try_for_each(|node| lab.sh(node, gone, COMMAND).map(drop))
}
