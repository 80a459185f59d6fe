//! systemd-networkd takes addresses away: with the carrier, at a boot, and at `netplan apply`.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::orderly_end::wait_for_end;
use super::{COMMAND, SETTLE, Scenario, Stage, switch_on, two_outlets, unplugged, whole_again};
use crate::application::ADDRESS;
use crate::client::Lab;
use crate::cluster::{LINKS, NODES, Node};
use crate::server::set_carrier;
use crate::wait::{self, Seen};
use crate::{agent, both, up, witness};
use anyhow::{Result, bail, ensure};
use std::time::Duration;

pub const LATE: Scenario = Scenario {
    name: "server-late",
    proves: "a node joins although its network comes minutes after its boot",
    run: |stage| (0..stage.length.choose(1, 3)).try_for_each(|run| boot_late(stage, run == 1)),
};

pub const NETPLAN: Scenario = Scenario {
    name: "server-netplan",
    proves: "the floating address is back after `netplan apply`, and stays away after a move; doctor's lines keep a link's address",
    run: apply_netplan,
};

pub const CARRIER: Scenario = Scenario {
    name: "server-carrier",
    proves: "DRBD connects again after its cable was out or its address was gone, but not after a person's disconnect; the floating address does not stay the source of connections",
    run: lose_carrier,
};

pub const FLAP: Scenario = Scenario {
    name: "server-flap",
    proves: "with a witness, the voter's only link loses its carrier for about the token's time: one node goes on without the other's boot",
    run: |stage| {
        let tenths = (0..stage.length.choose(1, 3)).flat_map(|_| [28, 31, 34]);
        tenths
            .map(|tenths| Duration::from_millis(100 * tenths))
            .try_for_each(|gap| flap(stage, gap))
    },
};

pub const DEAD_END: Scenario = Scenario {
    name: "server-dead-end",
    proves: "a node dies with its controller, and the direct cable with it: what status says frees the writes, also after a boot",
    run: lose_peer_and_carrier,
};

/// The link of the direct cable.
const DIRECT: usize = 1;

fn wait_in(lab: &Lab, node: Node, test: &str) -> Result<()> {
    lab.sh(node, &format!("until {test}; do sleep 1; done"), SETTLE)
        .map(drop)
}

fn boot_late(stage: &mut Stage, outlasts_wait: bool) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (late, before, clients) = (voter.peer(), lab.status()?, Clients::start(stage)?);
    let set_all = |has| (0..LINKS.len()).try_for_each(|link| set_carrier(lab, late, link, has));
    lab.sh(late, "systemctl poweroff", COMMAND)?;
    wait_for_end(lab, late, "poweroff")?;
    set_all(false)?;
    lab.boot(late, &[])?;
    up::hands(lab, late)?;
    if outlasts_wait {
        up::settled(lab, late)?;
    } else {
        // Longer than sbd may take to start, and shorter than networkd waits.
        std::thread::sleep(Duration::from_secs(110));
    }
    lab.sh(late, "! ip -4 address show vec0 | grep inet", COMMAND)?;
    set_all(true)?;
    whole_again(lab, voter, &before, 0)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    ensure!(
        lab.status()?.node(late).boots == before.node(late).boots + 1,
        "{late} was reset"
    );
    clients.finish(stage, "the late network")
}

fn apply_netplan(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let has = format!("ip -o address | grep -q {ADDRESS}/");
    let apply = format!(
        "ip -ts -o monitor address >/run/seen & netplan apply
        until grep -q 'Deleted.*{ADDRESS}/' /run/seen && {has}; do sleep 1; done; kill $!
        awk -F '[]T:]' '/{ADDRESS}/ {{ t = $2 * 3600 + $3 * 60 + $4; if (!first) first = t }} END {{ print t - first }}' /run/seen"
    );
    for _ in 0..3 {
        let away = lab.sh(voter, &apply, SETTLE)?;
        eprintln!(
            "measured: netplan apply: no floating address for {} s",
            away.trim()
        );
    }
    // Pacemaker's own check would have brought it back as well.
    lab.sh(
        voter,
        "journalctl -b -u two-node-ha-k8s | grep -q 'put .* back'",
        COMMAND,
    )?;
    lab.sh(voter, &format!("two-node-ha move {}", voter.peer()), SETTLE)?;
    whole_again(lab, voter.peer(), &before, 0)?;
    lab.sh(voter, &format!("! {has}"), COMMAND)?;

    let advice = r#"two-node-ha doctor --json | grep -o 'netplan set [^"]*netplan apply'"#;
    let follow = format!(
        "cp -a /etc/netplan /run/netplan-before; lines=$({advice}); sh -ec \"$lines\"
        if {advice}; then exit 1; fi
        rm -r /etc/netplan; mv /run/netplan-before /etc/netplan; netplan apply"
    );
    lab.sh(voter, &follow, SETTLE)?;
    clients.finish(stage, "netplan apply, and a move")
}

fn lose_carrier(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let is_alone = "drbdadm cstate r0 | grep -q StandAlone";
    let replug = || {
        both(|node| set_carrier(lab, node, DIRECT, false))?;
        both(|node| {
            wait_in(
                lab,
                node,
                "! ip -4 address show vec1 | grep -q inet && ! drbdadm cstate r0 | grep -q ^Connected",
            )
        })?;
        clients.wait_for(voter)?;
        both(|node| set_carrier(lab, node, DIRECT, true))?;
        both(|node| wait_in(lab, node, "! ip address show lo | grep -q 'inet 10'"))
    };
    for run in 0..stage.length.choose(1, 3) {
        replug()?;
        whole_again(lab, voter, &before, 0)?;
        let node = NODES[run as usize % 2];
        let address = format!("{}.{}/24 dev vec1", LINKS[DIRECT], node.number());
        lab.sh(node, &format!("ip address del {address}"), COMMAND)?;
        wait_in(lab, node, is_alone)?;
        lab.sh(node, "networkctl reconfigure vec1", COMMAND)?;
        whole_again(lab, voter, &before, 0)?;
    }
    replug_floating_address(lab, voter)?;
    whole_again(lab, voter, &before, 0)?;
    lab.sh(voter.peer(), "drbdadm disconnect r0", COMMAND)?;
    wait_in(
        lab,
        voter.peer(),
        "two-node-ha plan | grep -q 'for another reason'",
    )?;
    replug()?;
    lab.sh(
        voter.peer(),
        &format!("{is_alone}; drbdadm connect r0"),
        COMMAND,
    )?;
    whole_again(lab, voter, &before, 0)?;
    clients.finish(stage, "the direct cable")
}

/// networkd takes only the node's own address away, which then comes back behind the floating one.
fn replug_floating_address(lab: &Lab, voter: Node) -> Result<()> {
    let has = |ip: &str| format!("ip -o -4 address show vec0 | grep -q ' {ip}/'");
    let (own, floating) = (voter.address(), has(&ADDRESS.to_string()));
    set_carrier(lab, voter, 0, false)?;
    wait_in(lab, voter, &format!("! {}", has(&own)))?;
    set_carrier(lab, voter, 0, true)?;
    let is_source = format!(
        "ip route get {} | grep -q 'src {own} '",
        voter.peer().address()
    );
    wait_in(
        lab,
        voter,
        &format!("{} && {floating} && {is_source}", has(&own)),
    )
}

/// What follows depends on the moments of the heartbeats: nobody is reset, or the voter, or the spare.
fn flap(stage: &mut Stage, gap: Duration) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let (gap, protodown) = (gap.as_secs_f64(), "ip link set vec0 protodown");
    let script = format!(
        "{protodown} on; sleep {gap}; {protodown} off
        until corosync-cfgtool -s | grep -qw connected && corosync-qdevice-tool -s | grep -qw Connected; do sleep 0.5; done"
    );
    // The script ends with the node, or at its limit if the peer is reset.
    let _ = lab.sh(voter, &script, Duration::from_secs(20));
    let survivor = wait::until(
        "a whole pair, or a voter beside a node that is off",
        SETTLE,
        || {
            let now = lab.status()?;
            let (node, is_settled) = match [voter, voter.peer()].map(|node| now.node(node).on) {
                [false, false] => bail!("both nodes were reset"),
                [true, true] => (voter, lab.sh(voter, "two-node-ha status", COMMAND).is_ok()),
                [is_on, _] => {
                    let node = if is_on { voter } else { voter.peer() };
                    (
                        node,
                        agent::status(lab, node).is_ok_and(|status| status.is_voter()),
                    )
                }
            };
            Ok(match is_settled {
                true => Seen::Ready(node),
                false => Seen::NotYet(format!("{node} is not that far")),
            })
        },
    )?;
    clients.wait_for(survivor)?;
    switch_on(lab, survivor.peer())?;
    whole_again(lab, survivor, &before, 0)?;
    clients.finish(stage, &format!("no carrier for {gap} s"))
}

fn lose_peer_and_carrier(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    let (dead, usual) = (
        voter.peer(),
        lab.read(voter, witness::TOML)?.unwrap_or_default(),
    );
    two_outlets::apply(lab, &witness::with_fencing(&usual, unplugged::CONTROLLERS)?)?;
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let go_on = |headline| {
        let status = wait_for_status(lab, voter, 3, headline)?;
        let advice = status.lines().find(|line| line.contains("do: "));
        ensure!(
            advice.is_some_and(|first| first.contains("two-node-ha alone")),
            "{status}"
        );
        eprint!("{}", lab.sh(voter, "two-node-ha alone --yes", SETTLE)?);
        clients.wait_for(voter)
    };
    lab.cut(dead)?;
    set_carrier(lab, voter, DIRECT, false)?;
    // The handler has given up.
    wait_in(lab, voter, "two-node-ha plan | grep -q 'could not confirm'")?;
    go_on("CANNOT BE FENCED")?;
    lab.sh(voter, "systemctl reboot", COMMAND)?;
    wait_for_end(lab, voter, "reboot")?;
    switch_on(lab, voter)?;
    go_on("waits for both nodes")?;
    set_carrier(lab, voter, DIRECT, true)?;
    switch_on(lab, dead)?;
    whole_again(lab, voter, &before, 0)?;
    two_outlets::apply(lab, &usual)?;
    clients.finish(stage, "the dead end of the direct cable")
}
