//! The evidence of a failure: journals, consoles, states.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::host;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const LIMIT: Duration = Duration::from_secs(40);

/// The summary is also printed, because in CI the files may be out of reach.
const SUMMARY: &str = "summary.txt";

/// The commands to run on each node: output file name and shell line.
const QUESTIONS: [(&str, &str); 9] = [
    (
        SUMMARY,
        "timeout 20 crm_mon -1 -r -f 2>&1 | sed '1,/List of Resources/d'; \
        journalctl --no-pager -o short-precise -b -p warning -n 15",
    ),
    (
        "journal.txt",
        "journalctl --no-pager -o short-iso-precise -b",
    ),
    (
        "journal-of-the-boot-before.txt",
        "journalctl --no-pager -o short-iso-precise -b -1",
    ),
    (
        "cluster.txt",
        "timeout 20 crm_mon -1 -A -f -r -n 2>&1; timeout 20 cibadmin -Ql",
    ),
    (
        "drbd.txt",
        "cat /proc/drbd /sys/module/drbd/version; timeout 10 drbdsetup status --verbose --statistics",
    ),
    (
        "units.txt",
        "systemctl --no-pager --failed; systemctl --no-pager list-jobs; systemctl --no-pager list-units '*k8s*' '*two-node*' pacemaker corosync",
    ),
    (
        "agent.txt",
        "timeout 20 two-node-ha status 2>&1; timeout 20 two-node-ha plan 2>&1",
    ),
    (
        "processes.txt",
        "ps axfww -o pid,stat,wchan:20,etime,args; df -h; free -m",
    ),
    (
        "files.txt",
        "ls -laR /var/lib/two-node-ha /run/two-node-ha /mnt/drbd0 /var/snap/*/common /var/snap/*/x*/var/kubernetes 2>&1",
    ),
];

/// Collects evidence from both nodes into a new directory under `.lab/artefacts`, and prints its path. Continues after
/// errors: partial evidence is better than none.
pub fn collect(lab: &Lab, why: &str) {
    let places = lab.places();
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_secs());
    let dir = places
        .repo
        .join(".lab/artefacts")
        .join(format!("{why}-{now}"));
    for node in NODES {
        let own = dir.join(node.name());
        if let Err(error) = fs::create_dir_all(&own) {
            eprintln!("no artefacts: {}: {error}", own.display());
            return;
        }
        let from = places.node(node.name());
        let _ = fs::copy(from.join("console.log"), own.join("console.txt"));
        let on = lab.status().is_ok_and(|s| s.node(node).on);
        if on {
            ask(lab, node, &own);
            let summary = fs::read_to_string(own.join(SUMMARY)).unwrap_or_default();
            eprintln!("--- {node}\n{}", summary.trim());
        } else {
            dig(&from.join("disk.img"), &own);
            eprintln!("--- {node} is off");
        }
    }
    let _ = fs::copy(places.supervisor_log(), dir.join("supervisor.txt"));
    eprintln!("journals and states of both nodes: {}", dir.display());
}

/// Saves both disks, as a power cut leaves them, beside the output of [`collect`]. Disks are large, so only each lab's
/// last failure keeps them. The lab is unusable afterwards.
pub fn keep_disks(lab: &Lab) -> Result<()> {
    let places = lab.places();
    let dir = places
        .repo
        .join(".lab/artefacts")
        .join(format!("disks-{}", places.name));
    let new = dir.with_extension("new");
    let _ = fs::remove_dir_all(&new);
    fs::create_dir_all(&new).with_context(|| format!("make {}", new.display()))?;
    for node in NODES {
        if lab.status()?.node(node).on {
            lab.cut(node)?;
        }
        let disk = places.node(node.name()).join("disk.img");
        let to = new.join(format!("{node}.img"));
        let sparse = ["--sparse=always".as_ref(), "--reflink=auto".as_ref()];
        host::run(
            "cp",
            &[&sparse[..], &[disk.as_os_str(), to.as_os_str()]].concat(),
        )?;
    }
    let _ = fs::remove_dir_all(&dir);
    fs::rename(&new, &dir).with_context(|| format!("put {} in place", dir.display()))?;
    eprintln!("their disks: {}", dir.display());
    Ok(())
}

fn ask(lab: &Lab, node: Node, dir: &Path) {
    // The commands run in parallel: on a hung node each would wait for its time-out.
    std::thread::scope(|scope| {
        for (file, question) in QUESTIONS {
            scope.spawn(move || {
                let text = match lab.try_run(node, &["sh", "-c", question], LIMIT) {
                    Ok(output) => format!("{}{}", output.out, output.err),
                    Err(error) => format!("{error:#}\n"),
                };
                let _ = fs::write(dir.join(file), text);
            });
        }
    });
}

/// Extracts the journal of a node that is off from its disk into `DIR/journal/journal`.
pub fn dig(disk: &Path, dir: &Path) {
    if host::find("debugfs").is_some() {
        let to: PathBuf = dir.join("journal");
        let _ = fs::create_dir_all(&to);
        let request = format!("rdump /var/log/journal {}", to.display());
        let _ = host::run(
            "debugfs",
            &["-R".as_ref(), request.as_ref(), disk.as_os_str()],
        );
    }
}
