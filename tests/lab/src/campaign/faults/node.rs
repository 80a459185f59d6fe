//! Other faults within a node.

use super::Fault;
use crate::campaign::scene::Scene;
use crate::cluster::Node;
use crate::trouble;
use anyhow::Result;

pub const CLOCK: Fault = Fault {
    name: "clock",
    does: "a node's clock jumps, and back",
    strike: |scene| {
        let node = scene.any();
        jump(scene, node)
    },
};

pub const CLOCK_CUT: Fault = Fault {
    name: "clock-cut",
    does: "the voter loses its power, and the other node's clock jumps during the takeover",
    strike: |scene| {
        let voter = scene.voter;
        scene.cut(voter)?;
        scene.pause(3.0, 25.0);
        jump(scene, voter.peer())?;
        scene.boot(voter)
    },
};

fn jump(scene: &mut Scene, node: Node) -> Result<()> {
    let by = scene.dice.i64(5..7200) * if scene.dice.bool() { 1 } else { -1 };
    scene.say(format!("the clock of {node} jumps by {by} s"));
    // The jump is relative, so jumping back restores the clock however much time has passed.
    let jump = |by: i64| format!("date --set=\"@$(($(date +%s) + {by}))\" >/dev/null");
    if scene.sh(node, &jump(by))? {
        scene.pause(5.0, 60.0);
        // A reboot also resets the clock.
        scene.sh(node, &jump(-by))?;
        scene.say(format!("the clock of {node} is right again"));
    }
    Ok(())
}

pub const FULL: Fault = Fault {
    name: "full",
    does: "a file system is full to the last block for a while: /, /run, or the volume",
    strike: |scene| {
        let voter = scene.voter;
        let (node, path) = match scene.dice.u32(..3) {
            0 => (scene.any(), "/"),
            1 => (scene.any(), "/run"),
            _ => (voter, "/mnt/drbd0"),
        };
        scene.say(format!("{path} of {node} fills up"));
        // The disk is full except for blocks that other processes free meanwhile.
        match trouble::fill(scene.lab, node, path) {
            Ok(()) => scene.say(format!("{path} of {node} is full")),
            Err(error) => scene.say(format!("{path} of {node} is not quite full: {error:#}")),
        }
        scene.pause(5.0, 60.0);
        scene.undo(node, &format!("rm -f {path}/{}", trouble::FILL));
        scene.say(format!("{path} of {node} has room again"));
        Ok(())
    },
};

/// A file system that is frozen cannot be frozen once more: the second fault of a round waits for the first.
const ALONE: &str = "exec 9</run; flock 9";

pub const STALLED: Fault = Fault {
    name: "disk-stalls",
    does: "a node's disk takes no write for a while",
    strike: |scene| {
        let node = scene.any();
        let seconds = scene.dice.u32(2..40);
        scene.say(format!("the disk of {node} takes no write for {seconds} s"));
        // One shell freezes and thaws: a command that writes before it runs could not start in between.
        let stall = format!("{ALONE}; fsfreeze --freeze /; sleep {seconds}; fsfreeze --unfreeze /");
        scene.sh(node, &stall)?;
        scene.say(format!("the disk of {node} takes writes again"));
        Ok(())
    },
};

pub const SLUGGISH: Fault = Fault {
    name: "disk-slow",
    does: "a node's disk takes up to half a second for each write, for a while",
    strike: |scene| {
        let node = scene.any();
        let (times, each) = (scene.dice.u32(10..60), scene.dice.u32(1..6));
        scene.say(format!(
            "each write to the disk of {node} takes up to {each}00 ms"
        ));
        let slow = format!(
            "{ALONE}
            for time in $(seq {times}); do
                fsfreeze --freeze /; sleep 0.{each}; fsfreeze --unfreeze /; sleep 0.05
            done"
        );
        scene.sh(node, &slow)?;
        scene.say(format!("the disk of {node} is as fast as before"));
        Ok(())
    },
};

/// DRBD's own fault injection: the bits of what may fail are reads and writes of its metadata, of a resync, and of
/// data (drbd_int.h), and the rate is in percent.
const FAULTS: &str = "/sys/module/drbd/parameters";

/// DRBD does not reattach a disk by itself after errors.
const ATTACH: &str = "for resource in $(drbdadm sh-resources); do
    drbdadm dstate $resource | grep -q ^Diskless && drbdadm attach $resource || true
done";

pub const FAILING: Fault = Fault {
    name: "disk-fails",
    does: "the volume's disk has errors for a while: some, or nothing else",
    strike: |scene| {
        let node = scene.any();
        let rate = if scene.dice.bool() {
            100
        } else {
            scene.dice.u32(1..30)
        };
        scene.say(format!(
            "{rate} % of what DRBD reads and writes fails on {node}"
        ));
        let fail = format!("echo 63 >{FAULTS}/enable_faults; echo {rate} >{FAULTS}/fault_rate");
        // Simulates a replaced disk or cable.
        let mend = format!("echo 0 >{FAULTS}/fault_rate; {ATTACH}");
        scene.for_a_while(node, &fail, (1.0, 40.0), &mend)?;
        scene.say(format!("the disk of {node} is as good as new"));
        Ok(())
    },
};

/// ext4 refuses a read-write remount if a deleted file was open. The kernel logs that, and an administrator reboots.
/// The rest of the repair follows the reboot.
const REBOOT: &str = "{ ! dmesg | grep -q 'RDWR because of unprocessed orphan' || systemctl reboot --force; exit 1; }";

pub const READ_ONLY: Fault = Fault {
    name: "read-only",
    does: "a node's file systems are read-only for a while, as the kernel makes them after an error",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("the file systems of {node} are read-only"));
        // The volume's copy is a file there, and DRBD has had errors, too.
        let back = format!(
            "for dir in / /mnt/drbd0 /mnt/drbd1; do
                ! mountpoint -q $dir || mount -o remount,rw $dir || {REBOOT}
            done
            {ATTACH}"
        );
        scene.for_a_while(node, "echo u >/proc/sysrq-trigger", (2.0, 60.0), &back)?;
        scene.say(format!("the file systems of {node} are written again"));
        Ok(())
    },
};
