//! A newcomer follows the README on three machines that have only their packages.

use super::administrator::empty_disks;
use super::{SETTLE, Scenario, Stage, runbook};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use crate::{form, readme};
use anyhow::Result;

pub const SCENARIO: Scenario = Scenario {
    name: "readme",
    proves: "the README's configuration and commands set a pair up, whose status is the one shown there, and its daily commands work",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    for node in NODES {
        stage.lab.cut(node)?;
    }
    stage.acks.clear();
    // For a volume of the default size, and a copy of it.
    stage.plan.room = form::Room::around(readme::VOLUME);
    empty_disks(stage, &NODES)?;
    let lab = &stage.lab;
    form::new_machines::boot_and_configure(lab, &stage.plan, &readme::configuration()?)?;
    form::first_init(lab)?;

    let shown = readme::healthy_status()?;
    wait::until("the README's status", SETTLE, || {
        let said = lab.try_run(Node::One, &["two-node-ha", "status"], SETTLE)?;
        Ok(if said.code == 0 && said.out.starts_with(shown) {
            Seen::Ready(())
        } else {
            Seen::NotYet(said.out)
        })
    })?;
    let writer = super::witness_decides::start_writer(stage)?;
    NODES.iter().try_for_each(|node| form::log_in(lab, *node))?;
    lab.auto_boot(true)?;
    let mut commands = readme::commands("Day to day");
    // A new pair has no takeover to show.
    commands.sort_by_key(|command| command.ends_with("timeline"));
    for command in commands {
        type_command(lab, command)?;
    }
    lab.auto_boot(false)?;
    form::log_out(lab)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

/// Types it on a healthy pair, and answers yes.
fn type_command(lab: &Lab, command: &str) -> Result<()> {
    let voter = super::copies_are_trusted(lab)?;
    let name = command.split(' ').nth(1).unwrap_or_default();
    let on = if name == "drill" { voter.peer() } else { voter };
    let line = match name {
        // The nodes have no time server, which is a warning.
        "doctor" => format!("{command} || [ $? = 3 ]"),
        "maintenance" => format!("{command} && {}", command.replace(" on ", " off ")),
        "apply" | "drill" | "refresh" | "replace" => format!("{command} --yes"),
        _ => command.to_owned(),
    };
    eprint!("{}", runbook::typed(lab, on, &line, 2 * SETTLE)?);
    Ok(())
}
