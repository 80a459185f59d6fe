//! What an administrator does in several scenarios.

use super::{COMMAND, SETTLE, Stage, runbook};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::http;
use crate::{agent, form, net, up};
use anyhow::{Context as _, Result, ensure};

/// Gives both nodes their configuration with these lines behind it, or with `None` as it was before.
pub fn configure(lab: &Lab, more: Option<&str>) -> Result<()> {
    let (file, before) = ("/etc/two-node-ha.toml", "/root/before.toml");
    let change = match more {
        Some(more) => format!("cp -p {file} {before}; cat >>{file} <<'END'\n{more}\nEND"),
        None => format!("mv {before} {file}"),
    };
    let script = format!("{change}\nsync; two-node-ha apply --yes");
    NODES
        .iter()
        .try_for_each(|node| lab.sh(*node, &script, SETTLE).map(drop))
}

/// Gives nodes that are off a disk that has only the packages installed.
pub fn empty_disks(stage: &Stage, nodes: &[Node]) -> Result<()> {
    let places = stage.lab.places();
    let (_, system) = up::images(places, &stage.plan)?;
    for node in nodes {
        let disk = places.node(node.name()).join("disk.img");
        up::copy_disk(&system, &disk)?;
        form::grow(&disk, stage.plan.room.beyond)?;
    }
    Ok(())
}

/// Types a command that has to fail with these words.
pub fn expect_refusal(lab: &Lab, node: Node, command: &str, words: &str) -> Result<()> {
    let said = lab.try_run(node, &["sh", "-c", command], SETTLE)?;
    eprint!("{}", said.err);
    ensure!(
        said.code == 1 && said.err.contains(words),
        "`{command}` on {node} was to be refused with {words:?}: {said:?}"
    );
    Ok(())
}

/// For [`interrupt`]: a command prints either line while DRBD copies, depending on how far that is at its first look.
pub const COPYING: &str = "waiting for DRBD\n% are copied";

/// Starts a command, and kills it as soon as it has printed a line with these words.
pub fn interrupt(lab: &Lab, node: Node, command: &str, words: &str) -> Result<()> {
    let script = format!(
        ": >/run/said; {command} >/run/said 2>&1 &
        until grep --quiet --fixed-strings '{words}' /run/said; do
            kill -0 $! || {{ cat /run/said >&2; exit 1; }}
            sleep 0.1
        done
        kill -KILL $!; cat /run/said"
    );
    eprint!("{}", lab.sh(node, &script, SETTLE)?);
    eprintln!("killed");
    Ok(())
}

/// Waits until the node's status has a warning that names this entry of the runbook, or until it has none.
pub fn warns(lab: &Lab, node: Node, entry: &str, wanted: bool) -> Result<()> {
    let is =
        |status: &agent::Status| status.warnings.iter().any(|one| one.contains(entry)) == wanted;
    agent::wait_for(lab, node, &format!("{entry:?} to be {wanted}"), SETTLE, is).map(drop)
}

/// Waits until `status` has this condition with these words. Returns the first command of its remedy.
pub fn wait_for_condition(lab: &Lab, node: Node, id: &str, words: &str) -> Result<String> {
    let commands = super::sickness::wait_for_advice(lab, node, id, words)?;
    Ok(commands.into_iter().next().unwrap_or_default())
}

/// Types what `status` says about this condition, and answers yes.
pub fn type_remedy(lab: &Lab, node: Node, id: &str) -> Result<()> {
    let command = wait_for_condition(lab, node, id, "")?;
    eprint!(
        "{}",
        runbook::typed(lab, node, &format!("{command} --yes"), SETTLE)?
    );
    Ok(())
}

/// Gives kubectl a manifest.
pub fn kubectl(lab: &Lab, node: Node, verb: &str, manifest: &str) -> Result<()> {
    lab.write(node, "/run/manifest.yaml", manifest.as_bytes())?;
    lab.sh(
        node,
        &format!(
            "/snap/bin/{} kubectl {verb} -f /run/manifest.yaml",
            lab.datastore().snap()
        ),
        SETTLE,
    )
    .map(drop)
}

/// A command has just reported success, so this node's API server has to take a write at the first attempt.
pub fn expect_api(lab: &Lab, node: Node) -> Result<()> {
    let put = || http::request(node, "PUT", "/kv/after-a-command", "yes", COMMAND);
    let written = net::inside(lab.status()?.supervisor, put);
    written
        .map(drop)
        .with_context(|| format!("the command has ended, and {node}'s API server takes no write"))
}

/// Has the stand-in for the API server take as long for each start as the original has been seen to, or its usual time.
pub fn slow_down_api(lab: &Lab, node: Node, is_slow: bool) -> Result<()> {
    let time = if is_slow { "40s" } else { "" };
    lab.write(node, "/var/lib/lab-api-start", time.as_bytes())
}
