//! Whether this node is joining a Kubernetes cluster.

use std::path::Path;

use two_node_ha_node::Paths;

use crate::lock;

/// Whether `k8s join-cluster`, `k8s bootstrap` or `microk8s join` runs here. Each ends when the node's services are up. A
/// join of ours also lasts while k8sd undoes it after a failure.
pub fn is_running(paths: &Paths) -> bool {
    if lock::is_held(&paths.joining()).unwrap_or(false) {
        return true;
    }
    let processes = std::fs::read_dir(paths.at(Path::new("/proc")));
    let processes = processes.into_iter().flatten().flatten();
    processes
        .filter_map(|process| std::fs::read(process.path().join("cmdline")).ok())
        .any(|line| forms_a_cluster(&line))
}

/// Checks a command line from `/proc`. `snap run` needs no special case: it execs `k8s` with the same arguments.
fn forms_a_cluster(line: &[u8]) -> bool {
    let mut words = line.split(|byte| *byte == 0);
    let program = words.next().unwrap_or_default();
    let program = program.rsplit(|byte| *byte == b'/').next();
    if program.is_some_and(|name| name.starts_with(b"python")) {
        let script = words.next().unwrap_or_default();
        return script.starts_with(b"/snap/microk8s/") && script.ends_with(b"/join.py");
    }
    // An option may precede the subcommand.
    program == Some(b"k8s") && words.any(|word| matches!(word, b"join-cluster" | b"bootstrap"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_command_that_forms_a_cluster_is_taken_for_it() {
        for (line, is) in [
            ("k8s join-cluster TOKEN", true),
            ("/snap/k8s/18/bin/k8s --timeout 5m join-cluster TOKEN", true),
            ("/snap/k8s/18/bin/k8s bootstrap", true),
            ("/snap/k8s/18/bin/k8s get-join-token hatwo", false),
            (
                "/snap/microk8s/7/usr/bin/python3 /snap/microk8s/7/scripts/wrappers/join.py TOKEN",
                true,
            ),
            (
                "/snap/microk8s/7/usr/bin/python3 /snap/microk8s/7/scripts/wrappers/leave.py",
                false,
            ),
            ("python3 /home/somebody/join.py", false),
            ("grep join-cluster notes", false),
            ("", false),
        ] {
            assert_eq!(
                forms_a_cluster(line.replace(' ', "\0").as_bytes()),
                is,
                "{line}"
            );
        }
    }
}
