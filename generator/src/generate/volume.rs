//! Orders Pacemaker after the loop device or backing disk, and masks the DRBD units that would compete with Pacemaker.

use std::path::Path;

use two_node_ha_config::{Backing, Config, Volume};

use super::Origin;
use crate::escape::{self, UNIT_NAME_MAX};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, UNIT_DIR, Unit, argument};

/// The units of drbd-utils that bring a resource up or make it primary by themselves; the instance follows `@`. Units
/// that only depend on one of these (`drbd-lvchange@`, `drbd-demote-or-escalate@`, …) are never started then. The
/// graceful shutdown units are not masked: they start after Pacemaker has stopped, and do no harm.
const DRBD_UNITS: [&str; 6] = [
    "drbd@.service",
    "drbd@.target",
    "drbd-promote@.service",
    "drbd-services@.target",
    "drbd-wait-promotable@.service",
    "drbd-reconfigure-suspend-or-error@.service",
];

/// Writes the unit of the loop device, Pacemaker's drop-in and the masks. Fails if a path cannot be escaped into a unit
/// name, or if the name is too long.
pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    let units: Result<Vec<_>, _> = config
        .volumes()
        .map(|volume| write_one(tree, volume, origin))
        .collect();
    tree.file(
        format!("pacemaker.service.d/{DROP_IN}"),
        pacemaker_drop_in(&units?.join(" "), origin)?,
    );
    Ok(())
}

/// Returns the unit of the volume's disk.
fn write_one(tree: &mut Tree, volume: &Volume, origin: Origin<'_>) -> Result<String, InvalidValue> {
    let backing_unit = match &volume.backing {
        Backing::File {
            path,
            symlink,
            direct_io,
            ..
        } => {
            let unit = loop_instance(path)?;
            let content = loop_drop_in(volume, symlink, *direct_io, origin)?;
            tree.file(format!("{unit}.d/{DROP_IN}"), content);
            // Pacemaker wants this target and starts after it. Pacemaker's documentation recommends it for the units
            // that its resources need.
            tree.symlink(
                format!("resource-agents-deps.target.wants/{unit}"),
                format!("{UNIT_DIR}/two-node-ha-loop@.service"),
            );
            unit
        }
        Backing::Device(path) => instance("", path, ".device")?,
    };
    masks(tree, &volume.resource)?;
    Ok(backing_unit)
}

/// The unit that attaches the volume's backing file, if there is one. Fails if the path cannot be escaped into a unit
/// name, or if the name is too long.
pub fn loop_unit(volume: &Volume) -> Result<Option<String>, InvalidValue> {
    match &volume.backing {
        Backing::File { path, .. } => loop_instance(path).map(Some),
        Backing::Device(_) => Ok(None),
    }
}

fn loop_instance(path: &Path) -> Result<String, InvalidValue> {
    instance("two-node-ha-loop@", path, ".service")
}

/// The unit's name: `before`, the escaped path, `after`.
fn instance(before: &str, path: &Path, after: &str) -> Result<String, InvalidValue> {
    let name = path
        .to_str()
        .and_then(escape::path)
        .map(|escaped| format!("{before}{escaped}{after}"))
        .ok_or_else(|| {
            InvalidValue(
                "the path of the backing file or device is not absolute, or holds `..`".to_owned(),
            )
        })?;
    if name.len() > UNIT_NAME_MAX {
        return Err(InvalidValue(format!(
            "the path of the backing file or device is too long: the name of its unit has {} characters, and \
             systemd takes {UNIT_NAME_MAX}; move it to a shorter path",
            name.len()
        )));
    }
    Ok(name)
}

fn loop_drop_in(
    volume: &Volume,
    symlink: &Path,
    direct_io: bool,
    origin: Origin<'_>,
) -> Result<String, InvalidValue> {
    let name = symlink
        .strip_prefix("/dev")
        .ok()
        .and_then(Path::to_str)
        .ok_or_else(|| InvalidValue(format!("{} is not below /dev", symlink.display())))?;
    let resource = escape::string(&volume.resource);
    let mut unit = Unit::new(origin.source, "The loop device under the DRBD volume.");
    unit.comment(
        "The loop device starts before the units that use it, and at shutdown it outlives them.",
    );
    unit.set(
        "Before",
        &format!(
            "resource-agents-deps.target pacemaker.service drbd.service \
             drbd@{resource}.service drbd@{resource}.target"
        ),
    );
    unit.section("Service");
    unit.set("ExecStart", "");
    unit.set(
        "ExecStart",
        &format!(
            ":/usr/bin/two-node-ha loop attach --file %f --symlink-name {} --direct-io={}",
            argument("loop_symlink", name)?,
            if direct_io { "yes" } else { "no" }
        ),
    );
    Ok(unit.finish())
}

fn pacemaker_drop_in(backing_unit: &str, origin: Origin<'_>) -> Result<String, InvalidValue> {
    let mut unit = Unit::new(
        origin.source,
        "Pacemaker starts after the disk of its DRBD resource.",
    );
    unit.comment(
        "Without D-Bus, Pacemaker cannot control systemd units, and a reboot can lead to a split brain.",
    );
    unit.set("Wants", "dbus.service");
    unit.set("After", "dbus.service");
    unit.comment(
        "Wants= and not BindsTo= or Requires=: a disk that fails or never appears must not stop Pacemaker. DRBD\n\
         continues without the disk, with the peer's data.",
    );
    unit.set("Wants", backing_unit);
    unit.set("After", backing_unit);
    unit.section("Service");
    unit.comment(
        "If another program sends Pacemaker SIGTERM, it exits with success, and this node would stay out of the\n\
         cluster. The exit code 100 means that it must not be restarted.",
    );
    unit.set("Restart", "always");
    unit.set("RestartPreventExitStatus", "100");
    unit.comment(
        "An encrypted replication must not begin in clear text, even if the agent has not started.",
    );
    let node = origin
        .node
        .map(|node| argument("TWO_NODE_HA_NODE", &format!("--node={node}")));
    let node = node
        .transpose()?
        .map_or_else(String::new, |node| format!(" {node}"));
    unit.set(
        "ExecStartPre",
        &format!(":/usr/bin/two-node-ha peer protect{node}"),
    );
    Ok(unit.finish())
}

/// Masks the DRBD units that would compete with Pacemaker for the resource. Fails if the resource's name is too long
/// for a unit.
///
/// The masks are in the normal directory, so that an administrator's own file in `/etc` overrides them.
pub fn masks(tree: &mut Tree, resource: &str) -> Result<(), InvalidValue> {
    let mut mask = |name: String| tree.symlink(name, "/dev/null".to_owned());
    mask("drbd.service".to_owned());
    let instance = escape::string(resource);
    for template in DRBD_UNITS {
        let name = template.replacen('@', &format!("@{instance}"), 1);
        if name.len() > UNIT_NAME_MAX {
            return Err(InvalidValue(
                "the name of the DRBD resource is too long for a unit".to_owned(),
            ));
        }
        mask(name);
    }
    Ok(())
}
