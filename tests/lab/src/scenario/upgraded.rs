//! A newer package is installed on both nodes, while the voter writes.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{HOST_BYTE, LINKS, Node};
use crate::demo::writer::{Writer, longest_gap};
use crate::{net, progress};
use anyhow::{Context as _, Result, bail, ensure};
use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "upgraded",
    proves: "an upgrade of the package restarts the agent, and neither the voter, nor the role, nor a write notices",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let scratch = tempfile::tempdir()?;
    let installed = stage
        .plan
        .package
        .as_ref()
        .context("the nodes have no package")?;
    let package = newer(installed, scratch.path())?;
    let writer = Writer::start(lab.status()?.supervisor, "upgraded");
    writer.wait_count(20, COMMAND)?;
    // The spare first, as one would; meanwhile the two nodes have different versions.
    for node in [voter.peer(), voter] {
        let before = processes(lab, node)?;
        progress::step(&format!("a newer package on {node}"), || {
            carry(lab, node, &package, "/run/newer.deb")?;
            let install = "dpkg --install /run/newer.deb; rm /run/newer.deb";
            lab.sh(node, install, SETTLE).map(drop)
        })?;
        let now = processes(lab, node)?;
        ensure!(
            before.agent != now.agent,
            "{node} goes on with the agent of before"
        );
        ensure!(
            before.others == now.others,
            "{node}: more than the agent was restarted: {:?}, and before {:?}",
            now.others,
            before.others
        );
        writer.wait_after(SystemTime::now(), COMMAND)?;
    }
    let still = agent::voter(lab, SETTLE)?;
    ensure!(still == voter, "the voter moved from {voter} to {still}");
    agent::spare(lab, voter.peer(), SETTLE)?;
    let acks = writer.stop();
    if let Some((from, to)) = longest_gap(&acks) {
        let gap = to.duration_since(from).unwrap_or_default();
        eprintln!("at most {} without a write", progress::seconds(gap));
    }
    stage.acks.extend(acks);
    stage.check_writes()
}

/// Writes a large file in a node over the lab's network: the serial line takes a minute for a package.
pub fn carry(lab: &Lab, node: Node, data: &[u8], path: &str) -> Result<()> {
    let supervisor = lab.status()?.supervisor;
    std::thread::scope(|scope| {
        let (tell, told) = std::sync::mpsc::channel();
        let served = scope.spawn(move || -> Result<()> {
            net::enter(supervisor)?;
            let listener = TcpListener::bind((format!("{}.{HOST_BYTE}", LINKS[0]), 0))?;
            tell.send(listener.local_addr()?)?;
            listener.accept()?.0.write_all(data).context("send it")
        });
        let address = told.recv().context("listen in the lab's network")?;
        let fetch = format!(
            "cat </dev/tcp/{}/{} >{path}; test $(stat -c %s {path}) = {}",
            address.ip(),
            address.port(),
            data.len()
        );
        let fetched = lab.run(node, &["bash", "-euc", &fetch], COMMAND);
        if fetched.is_err() {
            // The wait here must end even if the node failed.
            let _ = scope
                .spawn(move || net::enter(supervisor).map(|()| drop(TcpStream::connect(address))));
        }
        let served = served.join();
        fetched?;
        served.unwrap_or_else(|_| bail!("the thread that sends it panicked"))
    })
}

/// The same programs under a higher version, as a file.
fn newer(package: &Path, scratch: &Path) -> Result<Vec<u8>> {
    let script = "dpkg-deb --raw-extract \"$1\" \"$2/tree\"
        sed -i 's/^Version: .*/&+newer/' \"$2/tree/DEBIAN/control\"
        dpkg-deb --root-owner-group -Zgzip --build \"$2/tree\" \"$2/newer.deb\"";
    let output = Command::new("sh")
        .args(["-euc", script, "sh"])
        .args([package, scratch])
        .output()
        .context("run dpkg-deb")?;
    ensure!(
        output.status.success(),
        "packing {} anew: {}",
        package.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    std::fs::read(scratch.join("newer.deb")).context("read the newer package")
}

/// The PIDs of the processes that matter.
struct Processes {
    agent: String,
    others: Vec<String>,
}

fn processes(lab: &Lab, node: Node) -> Result<Processes> {
    let units = format!(
        "for unit in two-node-ha-k8s two-node-ha-k8s-failover {} snap.k8s.k8sd \
                 {}; do systemctl show -P MainPID $unit; done",
        lab.datastore().unit(),
        lab.datastore().unit_of("kube-apiserver")
    );
    let said = lab.sh(node, &units, COMMAND)?;
    let mut all = said.lines().map(str::to_owned);
    let agent = all.next().context("systemd names no process")?;
    Ok(Processes {
        agent,
        others: all.collect(),
    })
}
