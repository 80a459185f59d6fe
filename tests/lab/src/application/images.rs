//! The images in the nodes' containerd, and new ones for them.

use super::api::until;
use crate::client::Lab;
use crate::cluster::Node;
use crate::host;
use crate::scenario::{COMMAND, SETTLE};
use anyhow::{Context, Result, ensure};
use std::process::Command;

pub const CTR: &str = "ctr --namespace k8s.io";
pub const POSTGRESQL: &str = "localhost/postgresql:1";
const ORIGINAL: &str = "/usr/lib/two-node-ha-lab/postgresql.tar";
/// Where a node finds what [`make_variant`] has made.
pub const VARIANT: &str = "/host/variant.tar";

/// The digest of the image with that name, and whether it is pinned.
pub fn find(lab: &Lab, node: Node, name: &str) -> Result<Option<(String, bool)>> {
    let table = lab.sh(
        node,
        &format!("{CTR} images list 'name==\"{name}\"'"),
        COMMAND,
    )?;
    let read = |line: &str| {
        Some((
            line.split_whitespace().nth(2)?.to_owned(),
            line.contains("containerd.pinned=pinned"),
        ))
    };
    Ok(table.lines().nth(1).and_then(read))
}

/// Gives the voter PostgreSQL's image. The spare gets it from two-node-ha.
pub fn supply_postgresql(lab: &Lab, voter: Node) -> Result<()> {
    if find(lab, voter, POSTGRESQL)?.is_none() {
        let import = format!("{CTR} images import {ORIGINAL}; sync");
        lab.sh(voter, &import, SETTLE)?;
    }
    Ok(())
}

/// Waits until the spare has the voter's image of that name, and has pinned it.
pub fn wait_for_copy(lab: &Lab, voter: Node, name: &str) -> Result<()> {
    until(&format!("{name} on the spare"), || {
        let (digest, _) = find(lab, voter, name)?.context("the voter lacks it")?;
        let copy = find(lab, voter.peer(), name)?;
        ensure!(copy == Some((digest, true)), "the spare has {copy:?}");
        Ok(())
    })
}

/// Makes [`VARIANT`] for a node: a PostgreSQL that no node has, with more layers of so many MB each.
pub fn make_variant(
    lab: &Lab,
    node: Node,
    name: &str,
    (layers, megabytes): (u32, u32),
) -> Result<()> {
    let (places, shared) = (lab.places(), lab.places().host_dir(node.name()));
    lab.sh(node, &format!("cp {ORIGINAL} /host/original.tar"), SETTLE)?;
    let mut command = Command::new(places.guest().join("containers/variant.sh"));
    command.arg(shared.join("original.tar")).args([
        name,
        &layers.to_string(),
        &megabytes.to_string(),
    ]);
    host::run_long(command.arg(shared.join("variant.tar"))).map(drop)
}

/// Imports such an image by hand, as at a site without a registry.
pub fn side_load(lab: &Lab, node: Node, name: &str, layers: (u32, u32)) -> Result<()> {
    make_variant(lab, node, name, layers)?;
    let import =
        format!("{CTR} images import --platform linux/amd64 {VARIANT}; rm {VARIANT}; sync");
    lab.sh(node, &import, SETTLE).map(drop)
}

/// Removes an image with all its names, and its blobs.
pub fn remove(lab: &Lab, node: Node, name: &str) -> Result<()> {
    let (digest, _) = find(lab, node, name)?.with_context(|| format!("{node} lacks {name}"))?;
    let script = format!(
        "{CTR} images delete --sync $({CTR} images list | awk '$3 == \"{digest}\" {{ print $1 }}')"
    );
    lab.sh(node, &script, SETTLE).map(drop)
}
