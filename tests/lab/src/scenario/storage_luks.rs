//! Both volumes move from their files onto LUKS, which a Tang server on the witness unlocks.

use super::administrator::{COPYING, expect_refusal, interrupt, wait_for_condition};
use super::witness_decides::start_writer;
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, runbook};
use crate::application::Clerk;
use crate::client::Lab;
use crate::cluster::{MACHINES, NODES, Node};
use crate::encryption::{PASSWORD, plant_password};
use crate::{agent, application, both, form, unfit, up, witness};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-luks",
    proves: "`apply`, also if it is killed, moves both volumes onto LUKS under writes; no raw device has the password; after a power cut the pair waits for Tang, and is back with nobody typing",
    run,
};

const NODE_PACKAGES: [&str; 5] = [
    "cryptsetup",
    "systemd-cryptsetup",
    "clevis",
    "clevis-luks",
    "clevis-systemd",
];

/// Two disks of files, made as docs/guides/encryption.md says, but with a cheap passphrase. The volume gets the first, and
/// the storage a file on the second. ext4 can do with large sectors, and XFS cannot.
const ENCRYPT: &str = r#"rm -f /etc/systemd/system-generators/systemd-cryptsetup-generator
    printf recovery >/run/passphrase
    encrypt() {
        truncate --size=$2M /opt/raw-$1
        cryptsetup luksFormat --batch-mode --sector-size $3 --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /opt/raw-$1 /run/passphrase
        clevis luks bind -y -k /run/passphrase -d /opt/raw-$1 tang "{\"url\": \"http://$TANG\"}"
        echo "$1 UUID=$(cryptsetup luksUUID /opt/raw-$1) none luks,_netdev,nofail,tries=0" >>/etc/crypttab
    }
    printf '%s\n' '[Service]' Type=oneshot 'ExecStartPre=modprobe loop' 'ExecStart=losetup --find --direct-io=on /opt/raw-%i' \
        '[Install]' WantedBy=multi-user.target >/etc/systemd/system/lab-disk@.service
    encrypt volume $((VOLUME + 48)) 4096
    encrypt files 600 512
    systemctl enable --now lab-disk@volume lab-disk@files clevis-luks-askpass.path remote-cryptsetup.target
    systemctl daemon-reload
    systemctl start systemd-cryptsetup@volume systemd-cryptsetup@files
    mkfs.ext4 -q -m 0 /dev/mapper/files
    echo '/dev/mapper/files /srv/files ext4 _netdev,nofail' >>/etc/fstab
    systemctl daemon-reload
    mount --mkdir /srv/files
    sed -i '/^\[volume\]/,/^$/{s|^backing_file.*|backing_device = "/dev/mapper/volume"|; /^size/d}
        s|/opt/drbd1-backstore|/srv/files/storage|' /etc/two-node-ha.toml
    sync"#;

fn count_password(lab: &Lab, node: Node, files: &str) -> Result<Vec<bool>> {
    let script = format!(
        "for file in {files}; do grep -qaF {PASSWORD} $file && echo yes || test $? -eq 1; echo .; done"
    );
    Ok(lab
        .sh(node, &script, SETTLE)?
        .split_terminator(".\n")
        .map(|said| !said.is_empty())
        .collect())
}

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, plan) = (&stage.lab, &stage.plan);
    witness::install_packages(lab, plan, Node::Witness, &["tang"])?;
    NODES
        .into_iter()
        .try_for_each(|node| witness::install_packages(lab, plan, node, &NODE_PACKAGES))?;
    let voter = copies_are_trusted(lab)?;
    plant_password(lab, voter)?;
    ensure!(
        count_password(lab, voter.peer(), "/opt/drbd?-backstore")? == [true; 2],
        "the password is not in the files"
    );
    let variables = format!(
        "TANG={} VOLUME={}",
        Node::Witness.address(),
        plan.room.volume
    );
    both(|node| lab.sh(node, &format!("{variables}\n{ENCRYPT}"), SETTLE))?;

    let (writer, clerk) = (start_writer(stage)?, Clerk::start(lab)?);
    form::log_in(lab, voter)?;
    // A new mapping reads as noise.
    expect_refusal(
        lab,
        voter,
        "two-node-ha apply --yes",
        "--overwrite haone:/dev/mapper/volume",
    )?;
    let apply = "two-node-ha apply --yes --overwrite haone:/dev/mapper/volume --overwrite hatwo:/dev/mapper/volume";
    interrupt(lab, voter, apply, COPYING)?;
    wait_for_condition(lab, voter, "relocating", "")?;
    both(|node| {
        lab.sh(
            node,
            "ls /opt/drbd0-backstore /opt/drbd1-backstore",
            COMMAND,
        )
    })?;
    // Without AES instructions, the resync leaves a node's one processor no time for a login.
    copies_are_trusted(lab)?;
    eprint!("{}", runbook::typed(lab, voter, apply, 4 * SETTLE)?);
    form::log_out(lab)?;
    let voter = copies_are_trusted(lab)?;
    plant_password(lab, voter)?;
    for node in NODES {
        lab.sh(node, "! ls /opt/drbd?-backstore", COMMAND)?;
        let found = count_password(
            lab,
            node,
            "/opt/raw-volume /opt/raw-files /dev/mapper/volume /srv/files/storage",
        )?;
        ensure!(
            found == [false, false, true, true],
            "the password on {node}: {found:?}"
        );
        let said = lab.sh(
            node,
            "two-node-ha doctor | grep -e '^ok    at rest' -e '^ok    on the wire'",
            SETTLE,
        )?;
        eprint!("{said}");
        ensure!(
            said.matches(" encrypted: dm-crypt is below").count() == 2 && said.lines().count() == 6,
            "doctor says otherwise"
        );
    }
    clerk.wait_for_row(voter, SystemTime::now())?;

    MACHINES
        .into_iter()
        .try_for_each(|machine| lab.cut(machine).map(drop))?;
    // A boot does not end while a device is locked, so `up::boot` would wait in vain.
    NODES.into_iter().try_for_each(|node| lab.boot(node, &[]))?;
    for node in NODES {
        up::hands(lab, node)?;
        // systemd has stopped waiting for the disks, and Pacemaker has given DRBD up.
        lab.sh(
            node,
            "until crm_failcount --query --resource drbd_res | grep -q value=3; do sleep 10; done",
            3 * SETTLE,
        )?;
        wait_for_condition(
            lab,
            node,
            "disk-failed",
            &format!("{node}'s disk for the volume is locked"),
        )?;
    }
    eprint!(
        "{}",
        lab.try_run(Node::One, &["two-node-ha", "status"], COMMAND)?
            .out
    );
    witness::switch_on(lab)?;
    let voter = agent::voter(lab, SETTLE)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    clerk.wait_for_row(voter, SystemTime::now())?;
    application::settle(lab)?;
    unfit::wait_until_well(lab, voter)?;
    clerk.finish(lab)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}
