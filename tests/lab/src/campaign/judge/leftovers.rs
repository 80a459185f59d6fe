//! Finds the leftovers of a round: constraints, rules, marks, copies, tarballs, failed units.

use super::super::record::Agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::time::Duration;

const LOOK: Duration = Duration::from_secs(120);

/// Prints one line for each possible leftover. Numbers in names vary, so each becomes `#`.
const LIST: &str = r##"
# Apart, since of a pipe only the end may fail.
constraints=$(cibadmin -Q -o constraints)
echo "$constraints" | grep -oE '<rsc_[a-z]+ [^>]*' | grep -oE ' id="[^"]*"' | sed 's/^/constraint/'
ip rule | sed 's/^[0-9]*:[[:space:]]*/routing rule /'
ip -6 rule 2>/dev/null | sed 's/^[0-9]*:[[:space:]]*/routing rule of IPv6 /'
for dir in / /tmp /var/tmp /opt /mnt /run/two-node-ha /var/lib/two-node-ha /var/snap/k8s/common/var/lib \
    /var/snap/k8s/common/var/lib/k8sd /run/two-node-ha/unconfirmed /var/lib/two-node-ha/spare /opt/.two-node-ha-copies \
    /run/two-node-ha/resync /var/snap/microk8s/common/two-node-ha /var/snap/microk8s/current/var/kubernetes; do
    [ ! -d $dir ] || find $dir -mindepth 1 -maxdepth 1 -printf "$dir/%f\n"
done
systemctl list-units --failed --plain --no-legend | sed 's/ .*//; s/^/failed unit /'
grep -E ' /mnt| /opt| /var/snap' /proc/mounts | cut -d' ' -f1,2 | sed 's/^/mounted: /'
"##;

/// Files that appear with the first fault and are kept on purpose, each within its own limit.
const KEPT: [&str; 16] = [
    // From the first run of the notify timer on a voter.
    "/run/two-node-ha/recorded-well",
    // These two are of version 0.5.0, in a pair that is being upgraded.
    "/run/two-node-ha/peer-doubts",
    "/run/two-node-ha/unconfirmed/.for-older-versions",
    // From the first start of etcd after a boot.
    "/run/two-node-ha/etcd.env",
    // How the last backup has ended.
    "/var/lib/two-node-ha/backup.json",
    // When both copies of the volume were compared last.
    "/var/lib/two-node-ha/trust.json",
    "/var/lib/two-node-ha/storage-trust.json",
    // One for each boot of a service.
    "/tmp/systemd-private-",
    "/var/tmp/systemd-private-",
    // The locks of DRBD's handlers.
    "/run/two-node-ha/fence.",
    // Databases that were replaced: the newest few.
    "/var/lib/two-node-ha/quarantine",
    // How this node became the voter, for `status`.
    "/var/lib/two-node-ha/takeover.json",
    "/var/lib/two-node-ha/last-move.json",
    // Copies made before a resync, up to the configured number.
    "/opt/.two-node-ha-copies",
    "/opt/.two-node-ha-storage-copies",
    // Events from DRBD's handlers that the agent has read.
    "/var/lib/two-node-ha/events",
];

/// What every cluster of this version has, and one of a released version may lack.
const ADDED_BY_UPGRADE: [&str; 11] = [
    "/var/lib/two-node-ha/lead",
    "/run/two-node-ha/resync",
    "/run/two-node-ha/resync/agent",
    "/run/two-node-ha/holder",
    "/run/two-node-ha/spent-fencings",
    "/run/two-node-ha/unconfirmed",
    "/var/lib/two-node-ha/accepted-node",
    "/var/lib/two-node-ha/accepted.toml",
    "/var/lib/two-node-ha/apt-policy",
    "/var/lib/two-node-ha/identity",
    "/var/lib/two-node-ha/interfaces.json",
];

/// Entries that restrict promotion. A healthy cluster has none, even before the first round.
const NEVER: [&str; 2] = [
    "constraint id=\"cli-",
    "constraint id=\"drbd-fence-by-handler",
];

/// An agent's resource use: memory in KiB, files, threads, and the disk's use.
const AGENT: &str = r#"
pid=$(systemctl show -P MainPID two-node-ha-k8s.service)
awk '/^VmRSS|^Threads/ { print $2 }' /proc/$pid/status
ls /proc/$pid/fd | wc -l
df --output=used / | tail -n 1
"#;

/// How many there are of each thing.
pub type Things = BTreeMap<String, usize>;

/// Lists the possible leftovers on both nodes.
pub fn list(lab: &Lab) -> Result<[Things; 2]> {
    let of = |node: Node| -> Result<Things> {
        let text = lab
            .sh(node, LIST, LOOK)
            .context("list what could be left behind")?;
        Ok(names(&text))
    };
    Ok([of(Node::One)?, of(Node::Two)?])
}

/// The same for a cluster that is about to be upgraded, with the files that the upgrade adds.
pub fn list_before_upgrade(lab: &Lab) -> Result<[Things; 2]> {
    let mut all = list(lab)?;
    for name in ADDED_BY_UPGRADE {
        all[0].entry(name.to_owned()).or_insert(1);
    }
    Ok(all)
}

/// The entries that are new or more numerous than before. A node may have its peer's earlier entries, because the nodes
/// swap roles.
#[must_use]
pub fn new(before: &[Things; 2], now: &[Things; 2]) -> Vec<String> {
    let had = |name: &str| {
        if NEVER.iter().any(|never| name.starts_with(never)) {
            return 0;
        }
        let counts = before.iter().filter_map(|things| things.get(name));
        counts.max().copied().unwrap_or_default()
    };
    let of = |node: Node| {
        let more = move |(name, count): (&String, &usize)| match had(name) {
            0 => Some(format!("{node}: {name}")),
            had if had < *count => {
                Some(format!("{node}: {name}: {count} of them, and {had} before"))
            }
            _ => None,
        };
        now[node.index()].iter().filter_map(more)
    };
    NODES.into_iter().flat_map(of).collect()
}

fn names(text: &str) -> Things {
    let mut things = Things::new();
    let lines = text.lines().map(|line| numberless(line.trim()));
    for line in lines.filter(|line| !line.is_empty()) {
        // A lock ends with its holder; the file itself means nothing.
        let is_lock = line.starts_with("/run/two-node-ha/") && line.ends_with(".lock");
        if !is_lock && !is_mount_of_pod(&line) && !KEPT.iter().any(|kept| line.starts_with(kept)) {
            *things.entry(line).or_default() += 1;
        }
    }
    things
}

/// MicroK8s keeps the mounts of running pods below /var/snap, by names that change whenever a pod is replaced.
fn is_mount_of_pod(line: &str) -> bool {
    let is_of_runtime = ["overlay", "shm", "tmpfs"]
        .iter()
        .any(|source| line.starts_with(&format!("mounted: {source} ")));
    is_of_runtime && (line.contains("/run/containerd/") || line.contains("/kubelet/pods/"))
}

/// Replaces each number with `#`.
fn numberless(line: &str) -> String {
    let mut name = String::new();
    for letter in line.chars() {
        match letter.is_ascii_digit() {
            true if name.ends_with('#') => {}
            true => name.push('#'),
            false => name.push(letter),
        }
    }
    name
}

/// The resource use of both agents.
pub fn agents(lab: &Lab) -> Result<Vec<Agent>> {
    let of = |node: Node| -> Result<Agent> {
        let said = lab.sh(node, AGENT, LOOK).context("look at the agent")?;
        let numbers: Vec<u64> = said
            .split_whitespace()
            .map_while(|word| word.parse().ok())
            .collect();
        let [memory, threads, files, disk] = numbers[..] else {
            anyhow::bail!("{node} says of its agent: {said:?}");
        };
        Ok(Agent {
            node: node.to_string(),
            memory,
            files,
            threads,
            disk,
        })
    };
    NODES.into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_new_is_found_by_its_node_and_a_number_is_no_news() {
        let set = |lines: &[&str]| names(&lines.join("\n"));
        let before = [set(&["/tmp/x-17", "rule a"]), set(&["rule a", "mount"])];
        let now = [
            set(&["/tmp/x-18", "mount"]),
            set(&["rule a", "rule b", KEPT[0]]),
        ];
        assert_eq!(new(&before, &now), ["hatwo: rule b"]);
        assert!(new(&now, &before).is_empty());
        // A ban on promotion is a leftover even if it existed from the start.
        let bar = [
            set(&["constraint id=\"cli-ban-fs_res-on-hatwo\""]),
            set(&[]),
        ];
        assert_eq!(new(&bar, &bar).len(), 1);
        // The names differ only in their numbers, and their count grows.
        let more = [set(&["/tmp/x-18", "/tmp/x-19"]), set(&[])];
        assert_eq!(
            new(&before, &more),
            ["haone: /tmp/x-#: 2 of them, and 1 before"]
        );
    }

    #[test]
    fn the_mounts_of_a_running_pod_are_no_leftovers_unless_they_hold_the_volume() {
        let found = names(
            "mounted: overlay /var/snap/microk8s/common/run/containerd/a65b/rootfs
            mounted: tmpfs /var/snap/microk8s/common/var/lib/kubelet/pods/c9/volumes/token
            mounted: /dev/drbd0 /var/snap/microk8s/common/var/lib/kubelet/pods/c9/volumes/data
            mounted: tmpfs /mnt/drbd0",
        );
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found.keys().all(|line| line.contains("drbd")), "{found:?}");
    }

    #[test]
    fn a_lock_file_is_a_leftover_only_outside_the_run_directory() {
        let found = names("/run/two-node-ha/backup.lock\n/tmp/backup.lock");
        assert_eq!(found.keys().collect::<Vec<_>>(), ["/tmp/backup.lock"]);
    }
}
