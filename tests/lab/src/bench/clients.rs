//! Measures how long clients go without an answer: on the last release, and on the same pair after its upgrade.

use super::ratios::{Ratios, Side};
use super::takeover::{TIMELINE, bring_back, machine};
use super::{Order, chosen};
use crate::application::network::{ANY_PROBE, Attempts, Target};
use crate::application::{self, Clerk, Visitor};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, longest_gap};
use crate::journal::epoch;
use crate::places::Places;
use crate::release::Release;
use crate::scenario::cannot_take_over::wait_for_status;
use crate::scenario::{COMMAND, Length, SETTLE, Stage, copies_are_trusted, orderly_end, unplugged};
use crate::{artefacts, released, up, witness};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use std::time::SystemTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Fault {
    /// The spare's plug
    SparePlug,
    /// The voter's plug
    VoterPlug,
    /// A move
    Move,
    /// `poweroff` of the voter; the last release does not move its pods
    Poweroff,
    /// `reboot` of the voter; likewise
    Reboot,
    /// The voter's plug, with a switched outlet before the watchdog
    Outlet,
    /// The voter's plug, with a management controller that dies with it
    Controller,
}

type Table = Ratios<(Fault, usize)>;

const FIGURES: [&str; 5] = [
    "the API",
    "rows",
    "a NodePort",
    "last failure after the first write: Service",
    "last failure after the first write: API from a pod",
];

/// A lab that is up already is taken as it is.
pub fn run(places: &Places, plan: &up::Plan, order: &Order) -> Result<()> {
    let sides = chosen(&order.side, &[Side::Released, Side::This]);
    ensure!(
        matches!(
            sides[..],
            [Side::Released | Side::This] | [Side::Released, Side::This]
        ),
        "`clients` has the sides `released` and `this`, in that order"
    );
    let mut first = plan.clone();
    if sides[0] == Side::Released {
        (first.from, first.package) = (
            Some(Release::Fourth),
            Some(Release::Fourth.package(places)?),
        );
    }
    let mut stage = match Lab::is_up(places) {
        true => Stage::serving(Lab::connect(places)?, plan, Length::Smoke),
        false => Stage::raise(places, &first, Length::Smoke)?,
    };
    let mut table = Table::default();
    let measured = sides.into_iter().try_for_each(|side| {
        stage.settle()?;
        let version = stage
            .lab
            .run(Node::One, &["two-node-ha", "--version"], COMMAND)?;
        match (side, version.contains(Release::Fourth.version())) {
            (Side::This, true) => upgrade(&mut stage, plan)?,
            (Side::Released, false) => anyhow::bail!("the lab that is up has {version}"),
            _ => {}
        }
        chosen(&order.fault, Fault::value_variants())
            .into_iter()
            .filter(|fault| side == Side::This || !matches!(fault, Fault::Poweroff | Fault::Reboot))
            .try_for_each(|fault| {
                repeat(
                    &mut stage,
                    (side, fault),
                    order.runs.unwrap_or(5),
                    &mut table,
                )
            })
    });
    if order.keep {
        stage.lab.detach()?;
    } else if measured.is_err() {
        artefacts::collect(&stage.lab, "bench");
    }
    measured
}

fn upgrade(stage: &mut Stage, plan: &up::Plan) -> Result<()> {
    let lab = &stage.lab;
    let package = std::fs::read(plan.package.as_ref().context("--bare has no package")?)?;
    released::with_rows(lab, || {
        let voter = copies_are_trusted(lab)?;
        for node in [voter.peer(), voter] {
            released::install_package(lab, node, &package)?;
        }
        wait_for_status(lab, voter, 0, "can take over")?;
        released::finish_upgrade(lab)
    })
}

fn repeat(
    stage: &mut Stage,
    (side, fault): (Side, Fault),
    runs: u32,
    table: &mut Table,
) -> Result<()> {
    let devices = match fault {
        Fault::Controller => Some(unplugged::CONTROLLERS.to_owned()),
        Fault::Outlet => Some(unplugged::CONTROLLERS.replace("{ port", "{ outlet = true, port")),
        _ => None,
    };
    let usual = stage
        .lab
        .read(Node::One, witness::TOML)?
        .unwrap_or_default();
    if let Some(devices) = &devices {
        apply(&stage.lab, &format!("{usual}\n{devices}"))?;
    }
    for _ in 0..runs {
        let lab = &stage.lab;
        let voter = copies_are_trusted(lab)?;
        let struck = if fault == Fault::SparePlug {
            voter.peer()
        } else {
            voter
        };
        application::lead(lab, voter)?;
        wait_for_status(lab, voter, 0, "can take over")?;
        for (row, seconds) in measure(stage, fault, struck)?.into_iter().enumerate() {
            table.add(side, (fault, row), seconds);
        }
        bring_back(&stage.lab, struck)?;
        stage.settle()?;
    }
    let text = table.compare(|(fault, row)| format!("{fault:?}: {}", FIGURES[row]));
    println!("\n{text}{}", machine());
    devices.map_or(Ok(()), |_| apply(&stage.lab, &usual))
}

fn apply(lab: &Lab, toml: &str) -> Result<()> {
    witness::configure(lab, toml)?;
    NODES
        .into_iter()
        .try_for_each(|node| lab.sh(node, "two-node-ha apply --yes", SETTLE).map(drop))
}

/// Returns the seconds of [`FIGURES`].
fn measure(stage: &mut Stage, fault: Fault, struck: Node) -> Result<[f64; 5]> {
    let (lab, survivor) = (&stage.lab, struck.peer());
    let supervisor = lab.status()?.supervisor;
    let writer = Writer::patient(
        supervisor,
        &format!("clients{:.0}", epoch(SystemTime::now())),
        survivor,
    );
    let (clerk, visitor) = (
        Clerk::start(lab)?,
        Visitor::of_service(supervisor, Some(ANY_PROBE), SETTLE)?,
    );
    writer.wait_count(10, SETTLE)?;
    eprintln!("{fault:?} of {struck} at {:.1}", epoch(SystemTime::now()));
    match fault {
        Fault::Move => drop(lab.run(struck, &["two-node-ha", "move", survivor.name()], SETTLE)?),
        Fault::Poweroff | Fault::Reboot => {
            let command = format!("{fault:?}").to_lowercase();
            lab.run(struck, &["systemctl", &command], COMMAND)?;
            orderly_end::wait_for_end(lab, struck, &command)?;
        }
        _ => drop(lab.cut(struck)?),
    }
    if fault == Fault::Reboot {
        lab.boot(struck, &[])?;
    }
    let ended = SystemTime::now();
    writer.wait_after(ended, SETTLE)?;
    // Further writes would only take the processor from the pods.
    let acks = writer.stop();
    let (last, first) = longest_gap(&acks).context("nothing was written")?;
    clerk.wait_for_row(survivor, ended)?;
    let attempts = Attempts::wait_until_steady(lab, survivor, first)?;
    visitor.wait_for_answer(SETTLE)?;
    let [service, api] = [Target::Service, Target::Api].map(|target| {
        attempts
            .find_last_failure(target)
            .map_or(0.0, |at| (epoch(at) - epoch(first)).max(0.0))
    });
    let figures = [
        epoch(first) - epoch(last),
        clerk.find_longest_gap().as_secs_f64(),
        visitor.longest_silence().as_secs_f64(),
        service,
        api,
    ];
    clerk.finish(lab)?;
    if fault != Fault::SparePlug {
        eprint!(
            "{}",
            lab.try_run(survivor, &["two-node-ha", "timeline"], TIMELINE)?
                .out
        );
    }
    if fault == Fault::Reboot {
        up::hands(lab, struck)?;
    }
    stage.acks.extend(acks);
    Ok(figures)
}
