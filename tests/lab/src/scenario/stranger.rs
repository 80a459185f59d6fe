//! The spare is dead, and a stranger connects to DRBD in its place. Needs DRBD 8.4, which does not check the peer's
//! address.

mod greeting;

use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare};
use crate::client::Lab;
use crate::cluster::{HOST_BYTE, LINKS, Node};
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use crate::{agent, drbd, progress};
use anyhow::{Result, ensure};
use greeting::{Answer, greet};
use two_node_ha_drbd::ConnectionState;

pub const SCENARIO: Scenario = Scenario {
    name: "stranger",
    proves: "whoever speaks DRBD to a node whose peer is off is not heard without ESP, and refused without the secret",
    run,
};

/// The same cluster without its secret, on this node alone. Fails where there is none.
const FORGET: &str = "grep -q '^ *shared-secret ' /etc/drbd.d/r0.res
    sed -i.kept '/^ *shared-secret /d; /^ *cram-hmac-alg /d' /etc/drbd.d/r0.res
    drbdadm adjust r0";
const REMEMBER: &str =
    "test ! -e /etc/drbd.d/r0.res.kept || mv /etc/drbd.d/r0.res.kept /etc/drbd.d/r0.res
    drbdadm adjust r0";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    agent::spare(lab, spare, SETTLE)?;
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "stranger");
    writer.wait_count(20, SETTLE)?;
    let cut = lab.cut(spare)?;
    // The spare is fenced, and stays off.
    let served = writer.wait_after(cut, SETTLE);
    let greeted = served.and_then(|_| both_ways(lab, before.supervisor, voter));
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    return_as_spare::switch_on(lab, spare)?;
    greeted?;
    super::whole_again(lab, voter, &before, 1)?;
    stage.check_writes()
}

fn both_ways(lab: &Lab, supervisor: u32, voter: Node) -> Result<()> {
    let greeted = |how: &str| {
        waits(lab, voter)?;
        progress::step(&format!("a stranger speaks DRBD to {voter}, {how}"), || {
            greet(supervisor, voter)
        })
    };
    let unheard = greeted("which takes only ESP");
    ensure!(
        unheard
            .as_ref()
            .is_err_and(|error| format!("{error:#}").contains("timed out")),
        "he was {unheard:?}"
    );
    let admit = format!(
        "ip xfrm policy add src {}.{HOST_BYTE} dir in priority 1",
        LINKS[0]
    );
    lab.sh(voter, &admit, COMMAND)?;
    let refused = greeted("which has a secret")?;
    // Without the secret the stranger is accepted, which proves that the secret caused the refusal.
    let forgotten = lab.sh(voter, FORGET, COMMAND);
    let taken = forgotten.and_then(|_| greeted("which has none for now"));
    lab.sh(voter, REMEMBER, COMMAND)?;
    lab.sh(voter, "ip xfrm policy deleteall priority 1", COMMAND)?;
    ensure!(
        refused == Answer::Refused,
        "with the secret he was {refused:?}"
    );
    let taken = taken?;
    ensure!(
        taken == Answer::TakenForThePeer,
        "without a secret he was {taken:?}"
    );
    // The stranger has not blocked the real peer's return.
    waits(lab, voter)
}

/// DRBD waits for its peer.
fn waits(lab: &Lab, node: Node) -> Result<()> {
    wait::until(
        &format!("DRBD on {node} to wait for its peer"),
        SETTLE,
        || {
            let seen = drbd::seen(lab, node)?;
            Ok(match seen.connection() {
                ConnectionState::Connecting => Seen::Ready(()),
                _ => Seen::NotYet(seen.to_string()),
            })
        },
    )
}
