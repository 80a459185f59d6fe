//! Others come to the pair's witness: a second pair, strangers, and a pair of the same name.

use super::administrator::expect_refusal;
use super::witness_decides::{Fault, suffer};
use super::{SETTLE, Scenario, Stage};
use crate::cluster::Node;
use crate::{form, witness};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "witness-shared",
    proves: "a witness serves a second pair, and refuses a stranger without its certificate and a second pair of one name; a new witness is set up by one command",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    witness::install_packages(lab, &stage.plan, Node::Witness, &["corosync-qdevice"])?;
    let others = include_str!("witness_shared.sh").replace("WITNESS", &Node::Witness.address());
    eprint!("{}", lab.sh(Node::Witness, &others, SETTLE)?);
    suffer(stage, Fault::PlugOfVoter)?;
    let lab = &stage.lab;
    let other = lab.run(Node::Witness, &["corosync-quorumtool"], SETTLE)?;
    ensure!(
        other.contains(" A,V,"),
        "the other pair has lost its vote: {other}"
    );

    let renew = "two-node-ha apply --yes --renew-witness";
    form::log_in(lab, Node::One)?;
    lab.sh(
        Node::Witness,
        "echo other >/etc/corosync/qnetd/nssdb/cluster-lab.crt.owner",
        SETTLE,
    )?;
    expect_refusal(lab, Node::One, renew, "another pair as `lab`")?;
    form::log_out(lab)?;

    witness::install(lab, &stage.plan)?;
    witness::wait_for_votes(lab, false)?;
    form::log_in(lab, Node::One)?;
    eprint!("{}", lab.sh(Node::One, renew, 2 * SETTLE)?);
    form::log_out(lab)?;
    witness::wait_for_votes(lab, true)
}
