//! The campaign: random faults at random moments under a stream of writes, judged by the clients' acknowledgements.
//!
//! [`draw`] picks a round's [`faults`] from the seed and the round's number alone; [`round`] plays them on the lab of
//! the earlier rounds; [`judge`] checks the outcome; and [`report`] presents it. Each round leaves a [`record`], so
//! that an interrupted campaign can resume.

mod draw;
mod faults;
mod judge;
mod kind;
mod leases;
mod record;
mod report;
mod round;
mod scene;
mod whole;

pub use judge::leftovers::agents;
pub use kind::Kind;
pub use record::Agent;
pub use round::{Order, play};

use crate::host;
use crate::lanes::{self, Task};
use crate::places::Places;
use crate::scenario::Length;
use crate::snap::Datastore;
use crate::up;
use anyhow::{Context, Result};
use clap::Args;
use record::Record;
use sha2::{Digest as _, Sha256};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The rounds of a mixed campaign.
const MIXED: u32 = 300;

/// What is asked of a campaign.
#[derive(Debug, Args)]
pub struct Wish {
    /// How many rounds [default: each fault once; 300 with --mixed]
    #[arg(long, value_name = "N")]
    rounds: Option<u32>,
    /// Share the rounds among the datastores, the two Debians, the application, and upgrades from the released versions
    #[arg(long, conflicts_with_all = ["datastore", "suite", "workloads", "api_server"])]
    mixed: bool,
    /// What the dice begin with: the same rounds come of the same seed
    #[arg(long, default_value_t = 1, value_name = "N")]
    seed: u64,
    /// Only these faults
    #[arg(long = "fault", value_name = "NAME", value_delimiter = ',')]
    faults: Vec<String>,
    /// Leave each round's first fault unrepaired while a second one strikes; one of the two is a disk's
    #[arg(long, conflicts_with = "faults")]
    overlap: bool,
    /// Play events that one machine would outlast, and fail if the voter is reset or loses its role
    #[arg(long, conflicts_with_all = ["faults", "overlap", "mixed"], requires = "storage")]
    harmless: bool,
    /// Only these rounds, even if they were played already
    #[arg(long, value_name = "ROUND", value_delimiter = ',')]
    only: Vec<u32>,
    /// MB in the datastore before the first fault
    #[arg(long, default_value_t = 1, value_name = "MB", value_parser = clap::value_parser!(u32).range(1..=500))]
    pub size: u32,
    /// Print the faults and what each does
    #[arg(long)]
    list: bool,
    /// Print each round's cluster and faults, and play none
    #[arg(long)]
    dry_run: bool,
    /// Print what came of the rounds that were played, and play none
    #[arg(long)]
    report: bool,
    /// Begin no further round once one has had a flaw
    #[arg(long)]
    until_flaw: bool,
    /// Labs side by side, called INSTANCE-1 and so on; each takes the next round that waits
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    lanes: u8,
    /// Begin no further round once this has run for so many minutes; the same command goes on later
    #[arg(long, value_name = "N")]
    minutes: Option<u32>,
}

impl Wish {
    /// Whether the command only prints, and so needs no nodes.
    #[must_use]
    pub const fn is_a_question(&self) -> bool {
        self.list || self.dry_run || self.report
    }

    /// The faults that a kind of cluster draws from.
    fn deck(&self, kind: Kind) -> Vec<String> {
        match self.faults.is_empty() {
            true if self.harmless => (faults::harmless::ALL.iter())
                .map(|fault| fault.name.to_owned())
                .collect(),
            true => faults::usual(kind),
            false => self.faults.clone(),
        }
    }

    /// The rounds that are asked for, each with its kind of cluster.
    fn orders(&self, asked: Kind, dir: &Path, package: &str) -> Result<Vec<(Kind, Order)>> {
        let rounds = match self.rounds {
            Some(rounds) => rounds,
            None if self.mixed => MIXED,
            None if self.overlap => u32::try_from(faults::lasting::ALL.len())?,
            None => u32::try_from(self.deck(asked).len())?,
        };
        let rounds = match self.only.is_empty() {
            true => (1..=rounds).collect(),
            false => self.only.clone(),
        };
        let order = |round| {
            let (kind, number) = match self.mixed {
                true => Kind::of_round(round),
                false => (asked, round),
            };
            let order = Order {
                seed: self.seed,
                round,
                draw: (self.seed ^ if self.mixed { kind.salt() } else { 0 }, number),
                faults: self.deck(kind),
                // The application has few rounds in the mix, and its outage is to have one cause.
                second_fault: !(self.mixed && kind.workloads),
                // A pair of a released version is upgraded in its round.
                overlaps: self.overlap && kind.from.is_none(),
                size: self.size,
                dir: dir.to_owned(),
                package: package.to_owned(),
            };
            (kind, order)
        };
        Ok(rounds.into_iter().map(order).collect())
    }
}

/// Prints the faults, the rounds, or the results of the played rounds. Returns the exit code.
pub fn answer(places: &Places, wish: &Wish, asked: Kind) -> Result<i32> {
    if wish.list {
        for fault in faults::known() {
            println!("{:<16}{}", fault.name, fault.does);
        }
        return Ok(0);
    }
    let dir = directory(places, wish, asked);
    if wish.dry_run {
        for (kind, order) in wish.orders(asked, &dir, "")? {
            let task = task(&order)?;
            println!("{:<11}{:<42} {}", task.name, kind.to_string(), task.proves);
        }
        return Ok(0);
    }
    told(&dir)
}

/// Plays the rounds that are wanted and have not been played with this package, one kind of cluster after the other.
/// Returns the exit code.
pub fn run(
    places: &Places,
    asked: Kind,
    wish: &Wish,
    plan_of: &mut dyn FnMut(Kind) -> Result<up::Plan>,
) -> Result<i32> {
    let dir = directory(places, wish, asked);
    let package = plan_of(asked)?.package;
    let package = digest(&package.context("a campaign needs the project's package")?)?;
    let records = Record::all(&dir)?;
    let is_played = |round: &u32| {
        records
            .iter()
            .any(|record| record.round == *round && record.package == package)
    };
    let mut groups: Vec<(Kind, Vec<Task>)> = Vec::new();
    for (kind, order) in wish.orders(asked, &dir, &package)? {
        if wish.only.is_empty() && is_played(&order.round) {
            continue;
        }
        match groups.iter_mut().find(|(of, _)| *of == kind) {
            Some((_, tasks)) => tasks.push(task(&order)?),
            None => groups.push((kind, vec![task(&order)?])),
        }
    }
    let until = wish
        .minutes
        .map(|minutes| Instant::now() + Duration::from_secs(u64::from(minutes) * 60));
    let mut code = 0;
    for (kind, tasks) in groups {
        if until.is_some_and(|until| Instant::now() > until) || wish.until_flaw && code != 0 {
            break;
        }
        eprintln!("{} rounds of {kind}", tasks.len());
        let order = lanes::Order {
            tasks,
            length: Length::Whole,
            lanes: if kind.workloads && wish.mixed {
                1
            } else {
                usize::from(wish.lanes)
            },
            keep: false,
            first_only: wish.until_flaw,
            until,
        };
        code = code.max(lanes::run(places, &plan_of(kind)?, &order)?);
    }
    println!();
    Ok(code.max(told(&dir)?))
}

fn task(order: &Order) -> Result<Task> {
    let drawn = order.blows()?;
    let names: Vec<_> = drawn.iter().map(|blow| blow.fault.name).collect();
    Ok(Task {
        name: format!("round {}", order.round),
        proves: names.join(" and "),
        order: serde_json::to_string(order)?,
    })
}

/// A campaign's records: of one instance, one kind of cluster or the mix, one seed, one choice of faults, and one size.
fn directory(places: &Places, wish: &Wish, asked: Kind) -> PathBuf {
    let mut faults: String = wish
        .faults
        .iter()
        .map(|fault| format!("-{fault}"))
        .collect();
    // A file's name has at most 255 bytes.
    if faults.len() > 100 {
        faults = format!("-{}", of_programs(&faults));
    }
    let instance = match &*places.name {
        "campaign" => String::new(),
        other => format!("{other}-"),
    };
    if asked.datastore != Datastore::K8sDqlite {
        faults += &format!("-{}", asked.datastore);
    }
    if wish.overlap {
        faults += "-overlap";
    }
    if wish.harmless {
        faults += "-harmless";
    }
    if asked.storage {
        faults += "-storage";
    }
    if asked.workloads {
        faults += "-workloads";
    }
    if asked.witness {
        faults += "-witness";
    }
    if asked.server {
        faults += "-ubuntu";
    }
    if wish.size > 1 {
        faults += &format!("-{}-mb", wish.size);
    }
    places.repo.join(".lab/campaign").join(format!(
        "{instance}{}-seed-{}{faults}",
        if wish.mixed {
            "mixed"
        } else {
            asked.suite.name()
        },
        wish.seed
    ))
}

/// A digest of the package without manuals and changelogs, which may change during a campaign.
fn digest(package: &Path) -> Result<String> {
    let question = ["--info".as_ref(), package.as_os_str(), "md5sums".as_ref()];
    let sums = host::run("dpkg-deb", &question)?;
    Ok(of_programs(&sums))
}

fn of_programs(sums: &str) -> String {
    let said = ["usr/share/doc/", "usr/share/man/"];
    let does = |line: &&str| !said.iter().any(|dir| line.contains(dir));
    let sums: String = sums.lines().filter(does).collect();
    let digest = Sha256::digest(sums);
    digest
        .iter()
        .take(8)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Prints the table, and writes it with all rounds beside their records; 1 if there is any flaw.
fn told(dir: &Path) -> Result<i32> {
    let mut records = Record::all(dir)?;
    // Only one package's records count: they prove nothing about another package.
    let newest = records
        .iter()
        .max_by(|one, other| one.began.total_cmp(&other.began));
    if let Some(package) = newest.map(|record| record.package.clone()) {
        records.retain(|record| record.package == package);
    }
    if records.is_empty() {
        println!("no round was played yet, in {}", dir.display());
        return Ok(0);
    }
    let rows = report::rows(&records);
    print!("{}", report::text(&records));
    for (name, text) in [
        ("report.json", serde_json::to_string_pretty(&rows)? + "\n"),
        ("report.html", report::page(&records)),
    ] {
        let path = dir.join(name);
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    println!("each round: {}", dir.join("report.html").display());
    let mut code = 0;
    for record in &records {
        for flaw in record.verdict.flaws() {
            println!(
                "round {} ({}, {}): {flaw}",
                record.round,
                record.kind,
                record.faults.join(" and ")
            );
            code = 1;
        }
    }
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::of_programs;

    #[test]
    fn a_campaign_goes_on_with_another_manual_and_not_with_another_program() {
        let sums = |program: &str, manual: &str| {
            format!(
                "{program}  usr/bin/two-node-ha\n{manual}  usr/share/man/man8/two-node-ha.8.gz\n"
            )
        };
        let one = of_programs(&sums("aa", "bb"));
        assert_eq!(one, of_programs(&sums("aa", "cc")));
        assert_ne!(one, of_programs(&sums("ab", "bb")));
        assert_eq!(one.len(), 16);
    }
}
