//! A node gets a newer package from a repository of `make release`, as docs/releases.md says.

use crate::client::Lab;
use crate::cluster::Node;
use crate::host;
use crate::scenario::SETTLE;
use anyhow::{Context as _, Result, ensure};
use std::path::Path;

const PAGE: &str = include_str!("../../../../docs/releases.md");

pub fn upgrade(lab: &Lab, node: Node, repository: &Path) -> Result<()> {
    let copy = lab.places().host_dir(node.name()).join("apt");
    host::run(
        "cp",
        &["-r".as_ref(), repository.as_os_str(), copy.as_os_str()],
    )?;
    let source = PAGE
        .split("```\n")
        .find(|block| block.starts_with("Types:"));
    let source = source.context("docs/releases.md has no source")?;
    let source = source.replace("https://apt.example.org/two-node-ha", "file:/host/apt");
    lab.write(
        node,
        "/etc/apt/sources.list.d/two-node-ha.sources",
        source.as_bytes(),
    )?;
    // The nodes reach no mirror.
    let script = "rm -f /etc/apt/sources.list; cp /host/apt/two-node-ha.asc /etc/apt/keyrings/
        apt-get update >&2; DEBIAN_FRONTEND=noninteractive apt-get install --yes two-node-ha";
    let said = lab.sh(node, script, SETTLE)?;
    ensure!(
        said.contains("1 upgraded"),
        "apt has upgraded nothing:\n{said}"
    );
    let unpacked = said.lines().find(|line| line.starts_with("Unpacking"));
    eprintln!("{}", unpacked.unwrap_or_default());
    Ok(())
}
