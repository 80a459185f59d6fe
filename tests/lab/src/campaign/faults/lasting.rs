//! Faults that stay unrepaired while the round's next fault strikes, as at a site whose repair takes days.

use super::{Fault, network, power, processes};
use crate::campaign::scene::{Repair, Scene};
use crate::cluster::Node;
use crate::scenario::link;
use anyhow::Result;

pub const VOTERS_DISK: Fault = Fault {
    name: "voter-diskless",
    does: "the voter's disk for a volume takes no write, also after a boot, and later returns with its data",
    strike: |scene| lose_disk(scene, scene.voter),
};

pub const SPARES_DISK: Fault = Fault {
    name: "spare-diskless",
    does: "the same on the spare",
    strike: |scene| lose_disk(scene, scene.voter.peer()),
};

pub const SPARE_OFF: Fault = Fault {
    name: "spare-off",
    does: "the spare loses its power, and stays off",
    strike: |scene| stay_off(scene, scene.voter.peer()),
};

pub const VOTER_OFF: Fault = Fault {
    name: "voter-off",
    does: "the voter loses its power, and stays off",
    strike: |scene| stay_off(scene, scene.voter),
};

pub const STANDBY: Fault = Fault {
    name: "spare-standby",
    does: "Pacemaker stops DRBD on the spare, which stays on standby",
    strike: |scene| {
        let (voter, spare) = (scene.voter, scene.voter.peer());
        let set = |value| format!("crm_attribute --node {spare} --name standby --update {value}");
        scene.say(format!("{spare} is put on standby"));
        scene.sh(voter, &set("on"))?;
        scene.leave_unrepaired(Repair::Early);
        scene.say(format!("{spare} is put back into service"));
        scene.undo(voter, &set("off"));
        Ok(())
    },
};

pub const NO_LINK: Fault = Fault {
    name: "link-stays-cut",
    does: "the datastore's DRBD loses its link, which stays cut",
    strike: |scene| {
        let voter = scene.voter;
        scene.say("DRBD's link is cut");
        scene.sh(voter, link::CUT)?;
        scene.leave_unrepaired(Repair::Early);
        scene.say("DRBD's link is back");
        scene.undo(voter, &format!("{} || true", link::HEAL));
        Ok(())
    },
};

pub static ALL: [Fault; 6] = [
    VOTERS_DISK,
    SPARES_DISK,
    SPARE_OFF,
    VOTER_OFF,
    STANDBY,
    NO_LINK,
];

/// What may follow a failed disk, besides another of these. None of them waits for a healthy pair.
static AFTER_DISK: [Fault; 6] = [
    power::BOTH_CUT,
    power::VOTER_CUT,
    power::SPARE_CUT,
    power::REBOOTED,
    network::PARTITION,
    processes::KILLED,
];

/// The faults that may strike while this one lasts. One of the two is a disk's, on a node that is on.
pub fn list_followers(first: &Fault) -> Vec<&'static Fault> {
    let disks = match first.name {
        name if name == SPARE_OFF.name => &ALL[..1],
        name if name == VOTER_OFF.name => &ALL[1..2],
        name if name == STANDBY.name || name == NO_LINK.name => &ALL[..2],
        name => {
            return ALL
                .iter()
                .chain(&AFTER_DISK)
                .filter(|one| one.name != name)
                .collect();
        }
    };
    disks.iter().collect()
}

fn lose_disk(scene: &mut Scene, node: Node) -> Result<()> {
    let minor = u8::from(scene.dice.bool() && scene.lab.snap().storage);
    let file = format!("/opt/drbd{minor}-backstore");
    scene.say(format!("{file} on {node} takes no write"));
    scene.sh(node, &format!("chattr +i {file}; sync {file}"))?;
    scene.leave_unrepaired(Repair::Late);
    scene.say(format!("{file} on {node} works again"));
    // As `status` advises: a disk that was missing at the boot needs another boot.
    let repair = format!(
        "chattr -i {file}; sync {file}
        if systemctl --failed --plain | grep -q two-node-ha-loop@; then systemctl reboot --no-block
        elif drbdadm dstate r{minor} | grep -q ^Diskless; then drbdadm attach r{minor}
        fi"
    );
    scene.undo(node, &repair);
    Ok(())
}

fn stay_off(scene: &mut Scene, node: Node) -> Result<()> {
    scene.cut(node)?;
    scene.leave_unrepaired(Repair::Early);
    scene.boot(node)
}
