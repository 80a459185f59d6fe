//! What the cluster's units need for a last node, a late network, a hung controller and a maintenance.
//! It comes with the package, and so needs no `apply`.

use two_node_ha_config::Config;
use two_node_ha_node::{PAUSED, VOTE_UNIT};

use super::{Origin, environment};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, UNIT_DIR, Unit, span};

pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    let Some(witness) = &config.witness else {
        return Ok(());
    };
    tree.symlink(
        format!("corosync.service.wants/{VOTE_UNIT}"),
        format!("{UNIT_DIR}/{VOTE_UNIT}"),
    );
    let mut vote = Unit::new(origin.source, "Which node this is.");
    vote.section("Service");
    environment(&mut vote, origin)?;
    tree.file(format!("{VOTE_UNIT}.d/{DROP_IN}"), vote.finish());

    let mut device = Unit::new(
        origin.source,
        "A node that starts alone asks the witness only if it has the only current data.",
    );
    device.section("Service");
    device.set("ExecCondition", "/usr/bin/two-node-ha witness gate");
    device.comment(
        "That command also waits for the peer, which two-node-ha-witness.conf does with a pause.",
    );
    device.set("ExecStartPre", "");
    device.set(
        "TimeoutStartSec",
        &span(witness.peer_wait() + std::time::Duration::from_secs(90)),
    );
    environment(&mut device, origin)?;
    // The name sorts after that file's.
    tree.file(
        "corosync-qdevice.service.d/two-node-ha.conf".to_owned(),
        device.finish(),
    );

    let mut sbd = Unit::new(
        origin.source,
        "sbd's start ends only once Corosync runs, which waits for the network.",
    );
    sbd.set("Wants", "network-online.target");
    sbd.set("After", "network-online.target");
    tree.file(format!("sbd.service.d/{DROP_IN}"), sbd.finish());

    let mut pacemaker = Unit::new(
        origin.source,
        "The node is reset if one of Pacemaker's daemons hangs or crashes.",
    );
    pacemaker.section("Service");
    pacemaker.comment(
        "A new controller would not know that the quorum was lost, and could promote an old copy.",
    );
    pacemaker.set("Environment", "PCMK_fail_fast=yes");
    tree.file(
        "pacemaker.service.d/50-two-node-ha-fail-fast.conf".to_owned(),
        pacemaker.finish(),
    );

    for unit in ["corosync", "pacemaker", "sbd"] {
        let mut paused = Unit::new(
            origin.source,
            "`two-node-ha maintenance off` starts this again.",
        );
        paused.set("ConditionPathExists", &format!("!{PAUSED}"));
        tree.file(
            format!("{unit}.service.d/50-two-node-ha-paused.conf"),
            paused.finish(),
        );
    }
    Ok(())
}
