//! The Ansible role changes and upgrades the pair that it has set up.

use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::client::Lab;
use crate::cluster::{LINKS, NODES};
use crate::{agent, ansible, host};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "storage-ansible",
    proves: "one play gives the pair a newer package, a second cable and a larger storage under writes, without a login between the nodes, and the next one changes nothing",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = lab.status()?;
    lab.sh(voter, "two-node-ha backup", SETTLE)?;
    let (is_ok, said) = ansible::try_play(lab, &["--limit=north1"])?;
    ensure!(!is_ok && said.contains("needs two hosts"), "{said}");

    let clients = Clients::start(stage)?;
    raise_version(lab)?;
    ansible::edit(lab, |inventory| {
        let nodes = &mut inventory["nodes"];
        nodes["vars"]["two_node_ha_storage_size"] = "600MiB".into();
        for number in NODES.map(|node| node.number()) {
            nodes["hosts"][format!("north{number}")]["two_node_ha_cable_address"] =
                format!("{}.{number}", LINKS[1]).into();
        }
    })?;
    ensure!(
        ansible::play(lab, &[])? == 2,
        "the play has not changed both nodes"
    );
    let shown = format!(
        "test $(corosync-cfgtool -s | grep -c '^LINK ID') = 2
        for resource in r0 r1; do drbdsetup show $resource | grep -F {}.; done
        test $(cat /sys/block/drbd1/size) -gt $((590 * 2048))
        stat -c %Z /usr/bin/two-node-ha",
        LINKS[1]
    );
    let [of_voter, of_spare] = [voter, voter.peer()].map(|node| {
        let said = lab.sh(node, &shown, COMMAND)?;
        anyhow::Ok(said.lines().last().unwrap_or_default().parse::<u64>()?)
    });
    ensure!(
        of_spare? < of_voter?,
        "the voter was not upgraded after the spare"
    );
    lab.sh(
        voter,
        "test $(df -m --output=size /mnt/drbd1 | tail -1) -gt 500",
        COMMAND,
    )?;
    clients.wait_for(voter)?;
    clients.report("the change");

    for options in [&[][..], &["--check"]] {
        ensure!(
            ansible::play(lab, options)? == 0,
            "a further play has changed something"
        );
    }
    super::whole_again(lab, voter, &before, 0)?;
    clients.finish(stage, "all plays")
}

/// Packs the same programs as a newer version.
fn raise_version(lab: &Lab) -> Result<()> {
    let script = r#"cd "$0"; dpkg-deb --raw-extract two-node-ha.deb tree
        sed -i '/^Version:/s/$/+next/' tree/DEBIAN/control
        dpkg-deb -Znone --build tree two-node-ha.deb"#;
    let desk = ansible::locate_desk(lab);
    host::run("sh", &["-ec".as_ref(), script.as_ref(), desk.as_os_str()]).map(drop)
}
