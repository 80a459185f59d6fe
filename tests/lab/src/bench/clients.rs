//! Measures how long clients go without an answer: on the last release, and on the same pair after its upgrade.

use super::ratios::Side;
use super::runs::Runs;
use super::takeover::{TIMELINE, bring_back, machine};
use super::{Order, chosen};
use crate::application::network::{ANY_PROBE, Attempts, Target};
use crate::application::{self, Clerk, Visitor};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, longest_gap};
use crate::journal::{self, Record, epoch};
use crate::places::Places;
use crate::release::Release;
use crate::scenario::cannot_take_over::wait_for_status;
use crate::scenario::{
    COMMAND, Length, SETTLE, Stage, copies_are_trusted, orderly_end, unfit_voter, unplugged,
};
use crate::{artefacts, released, unfit, up, witness};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::time::SystemTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub enum Fault {
    /// The spare's plug
    SparePlug,
    /// The voter's plug
    VoterPlug,
    /// A move
    Move,
    /// `poweroff` of the voter
    Poweroff,
    /// `reboot` of the voter
    Reboot,
    /// A reset of the voter, which boots again at once
    Reset,
    /// The voter's plug, with a switched outlet before the watchdog
    Outlet,
    /// The voter's plug, with a management controller that dies with it
    Controller,
    /// The voter's root disk fills up, and its kubelet evicts PostgreSQL
    Sick,
}

/// The last three need the pod network.
const FIGURES: [&str; 8] = [
    "the API",
    "rows",
    "from the first write to the first row",
    "from the end of the fencing to the first row",
    "`status`, before the fault",
    "a NodePort",
    "last failure after the first write: Service",
    "last failure after the first write: API from a pod",
];

/// The place of the rows in [`FIGURES`].
const ROWS: usize = 1;

/// A lab that is up already is taken as it is, with the runs that it has had.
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
        (first.from, first.package) = (Some(Release::Last), Some(Release::Last.package(places)?));
    }
    let mut stage = match Lab::is_up(places) {
        true => Stage::serving(Lab::connect(places)?, plan, Length::Smoke),
        false => Stage::raise(places, &first, Length::Smoke)?,
    };
    if order.keep {
        // At once, so that an interruption leaves the lab and its runs.
        std::mem::replace(&mut stage.lab, Lab::connect(places)?).detach()?;
    }
    let mut runs = Runs::load(places.instance.join("clients.json"))?;
    let measured = sides.into_iter().try_for_each(|side| {
        NODES
            .into_iter()
            .try_for_each(|node| bring_back(&stage.lab, node))?;
        stage.settle()?;
        match (
            side,
            Release::Last.is_installed(places, &stage.lab, Node::One)?,
        ) {
            // Also an upgrade that was interrupted.
            (Side::This, is_old) if is_old || runs.has(Side::Released) && !runs.has(side) => {
                upgrade(&mut stage, plan)?
            }
            (Side::Released, false) if runs.has(side) => return Ok(()),
            (Side::Released, false) => anyhow::bail!("the lab that is up has been upgraded"),
            _ => {}
        }
        chosen(&order.fault, Fault::value_variants())
            .into_iter()
            .try_for_each(|fault| {
                repeat(
                    &mut stage,
                    (side, fault),
                    order.runs.unwrap_or(5),
                    &mut runs,
                )
            })
    });
    let measured = measured.and_then(|()| set_devices(&stage.lab, None));
    let all = runs.tabulate();
    let table = all.compare(|(fault, row)| format!("{fault:?}: {}", FIGURES[row]));
    println!("\n{table}");
    for (back, off) in [
        (Fault::Reboot, Fault::Poweroff),
        (Fault::Reset, Fault::VoterPlug),
    ] {
        let ratio = all.ratio((Side::This, (back, ROWS)), (Side::This, (off, ROWS)));
        println!("seconds without a row, {back:?} : {off:?} = {ratio}");
    }
    println!("{}", machine());
    if measured.is_err() && !order.keep {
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
    wanted: u32,
    runs: &mut Runs<Fault>,
) -> Result<()> {
    let missing = runs.count(side, fault)..wanted as usize;
    if missing.is_empty() {
        return Ok(());
    }
    let devices = match fault {
        Fault::Controller => Some(unplugged::CONTROLLERS.to_owned()),
        Fault::Outlet => Some(unplugged::CONTROLLERS.replace("{ port", "{ outlet = true, port")),
        _ => None,
    };
    set_devices(&stage.lab, devices.as_deref())?;
    for _ in missing {
        let lab = &stage.lab;
        let voter = copies_are_trusted(lab)?;
        let struck = if fault == Fault::SparePlug {
            voter.peer()
        } else {
            voter
        };
        application::lead(lab, voter)?;
        wait_for_status(lab, voter, 0, "can take over")?;
        runs.add(side, fault, &measure(stage, fault, struck)?)?;
        if fault == Fault::Sick {
            stage.lab.sh(struck, unfit::FULL_DISK.cure, SETTLE)?;
            unfit_voter::prepare(&stage.lab)?;
        }
        bring_back(&stage.lab, struck)?;
        stage.settle()?;
    }
    Ok(())
}

/// Replaces the fence devices of the runs before.
fn set_devices(lab: &Lab, devices: Option<&str>) -> Result<()> {
    const HEADING: &str = "\n# The benchmark's fence devices\n";
    let now = lab.read(Node::One, witness::TOML)?.unwrap_or_default();
    let usual = now.split_once(HEADING).map_or(&*now, |parts| parts.0);
    let wanted = devices.map_or(usual.into(), |devices| format!("{usual}{HEADING}{devices}"));
    witness::configure(lab, &wanted)?;
    NODES
        .into_iter()
        .try_for_each(|node| lab.sh(node, "two-node-ha apply --yes", SETTLE).map(drop))
}

/// The median of five calls, in seconds.
fn time_status(lab: &Lab, node: Node) -> Result<f64> {
    let script = "TIMEFORMAT=%R; for _ in 1 2 3 4 5; do time two-node-ha status >/dev/null 2>&1; done 2>&1 | sort -n | sed -n 3p";
    let said = lab.run(node, &["bash", "-c", script], SETTLE)?;
    said.trim().parse().context("read the time of `status`")
}

/// Returns the seconds of [`FIGURES`].
pub(super) fn measure(stage: &mut Stage, fault: Fault, struck: Node) -> Result<Vec<f64>> {
    let (lab, survivor) = (&stage.lab, struck.peer());
    let (supervisor, status) = (lab.status()?.supervisor, time_status(lab, survivor)?);
    let writer = Writer::patient(
        supervisor,
        &format!("clients{:.0}", epoch(SystemTime::now())),
        survivor,
    );
    let clerk = Clerk::start(lab)?;
    let visit = || Visitor::of_service(supervisor, Some(ANY_PROBE), SETTLE);
    let visitor = lab.snap().network.then(visit).transpose()?;
    writer.wait_count(10, SETTLE)?;
    eprintln!("{fault:?} of {struck} at {:.1}", epoch(SystemTime::now()));
    match fault {
        Fault::Move => drop(lab.run(struck, &["two-node-ha", "move", survivor.name()], SETTLE)?),
        Fault::Poweroff | Fault::Reboot => {
            let command = format!("{fault:?}").to_lowercase();
            lab.run(struck, &["systemctl", &command], COMMAND)?;
            orderly_end::wait_for_end(lab, struck, &command)?;
        }
        Fault::Sick => {
            lab.sh(struck, unfit::FULL_DISK.cause, SETTLE)?;
            clerk.wait_for_row(survivor, SystemTime::now())?;
        }
        _ => drop(lab.cut(struck)?),
    }
    let boots_at_once = matches!(fault, Fault::Reboot | Fault::Reset);
    if boots_at_once {
        lab.boot(struck, &[])?;
    }
    let ended = SystemTime::now();
    writer.wait_after(ended, SETTLE)?;
    // Further writes would only take the processor from the pods.
    let acks = writer.stop();
    let (last, first) = longest_gap(&acks).context("nothing was written")?;
    let row = clerk.wait_for_row(survivor, first)?;
    let is_fenced = |record: &Record| record.message.contains("was terminated (");
    let mut of_network = Vec::new();
    if let Some(visitor) = visitor {
        let attempts = Attempts::wait_until_steady(lab, survivor, first)?;
        visitor.wait_for_answer(SETTLE)?;
        of_network.push(visitor.longest_silence().as_secs_f64());
        of_network.extend([Target::Service, Target::Api].map(|target| {
            attempts
                .find_last_failure(target)
                .map_or(0.0, |at| (epoch(at) - epoch(first)).max(0.0))
        }));
    }
    let fenced = journal::first(&journal::journal(lab, survivor, ended)?, 0.0, is_fenced);
    let mut figures = vec![
        epoch(first) - epoch(last),
        clerk.find_longest_gap().as_secs_f64(),
        epoch(row) - epoch(first),
        fenced.map_or(0.0, |at| epoch(row) - at),
        status,
    ];
    figures.extend(of_network);
    clerk.finish(lab)?;
    if fault != Fault::SparePlug {
        let name = format!("takeover-{:.0}.svg", epoch(first));
        let words = ["two-node-ha", "timeline", "--svg", &format!("/host/{name}")];
        eprint!("{}", lab.try_run(survivor, &words, TIMELINE)?.out);
        let picture = lab.places().host_dir(survivor.name()).join(name);
        eprintln!("its picture, while the lab is up: {}", picture.display());
    }
    if boots_at_once {
        up::hands(lab, struck)?;
    }
    stage.acks.extend(acks);
    Ok(figures)
}
