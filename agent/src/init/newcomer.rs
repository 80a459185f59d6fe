//! The tasks of a machine that joins a pair that runs.

use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::{Config, Node};
use two_node_ha_node::Paths;

use crate::k8s;
use crate::setup::saved_cib;
use crate::systemd::JOB;

/// `k8s join-cluster --timeout`, whose default is too short for a slow machine.
const JOIN: Duration = Duration::from_secs(600);

/// The node's configured addresses that no interface has.
pub(super) fn missing_addresses(node: &Node) -> Vec<IpAddr> {
    let mut all = [
        &[node.address, node.drbd_address][..],
        &node.corosync_addresses,
    ]
    .concat();
    all.sort_unstable();
    all.dedup();
    all.retain(|address| UdpSocket::bind((*address, 0)).is_err());
    all
}

/// Ends the cluster of one node that Debian's packages start. Of two CIBs that meet, Pacemaker keeps the one with the
/// higher version, and this one would have no resources.
pub(super) fn leave_own_cluster(paths: &Paths, runner: &dyn Runner) -> Result<(), String> {
    let off = ["disable", "--now", "pacemaker.service", "corosync.service"];
    succeed(runner, &Call::new("systemctl", JOB).args(off))?;
    saved_cib::put_aside(paths).map(drop)
}

pub(super) fn join(
    config: &Config,
    node: &Node,
    runner: &dyn Runner,
    token: &str,
    options: Option<&str>,
) -> Result<(), String> {
    let mut call = k8s::command(config, 2 * JOIN)
        .args(["join-cluster", token])
        .args([
            format!("--name={}", node.name),
            format!("--address={}", node.address),
            format!("--timeout={}s", JOIN.as_secs()),
        ]);
    if let Some(options) = options {
        call = call.args(["--file=-"]).input(options);
    }
    succeed(runner, &call)
        .map(drop)
        .map_err(|why| why.replace(token, "TOKEN"))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world::config;

    use super::*;

    #[test]
    fn a_join_names_the_configured_address_and_its_failure_does_not_show_the_token() {
        let (config, runner) = (config(), Scripted::new().answer("snap", 1, ""));
        let why = join(&config, &config.nodes[1], &runner, "hunter2", None).unwrap_err();
        assert!(!why.contains("hunter2"), "{why}");
        let named = format!("--name=hatwo --address={}", config.nodes[1].address);
        assert!(runner.calls()[0].contains(&named), "{:?}", runner.calls());
    }

    #[test]
    fn the_cib_of_a_new_machine_is_out_of_the_way_before_it_meets_the_pairs() {
        let root = tempfile::tempdir().unwrap();
        let cib = root.path().join("var/lib/pacemaker/cib/cib.xml");
        std::fs::create_dir_all(cib.parent().unwrap()).unwrap();
        std::fs::write(&cib, "<cib epoch=\"999\"/>").unwrap();
        let runner = Scripted::new().answer("systemctl disable --now", 0, "");
        leave_own_cluster(&Paths::rooted(root.path().into()), &runner).unwrap();
        assert!(!cib.exists());
    }
}
