//! Benchmarks on a running cluster: our fence handlers against drbd-utils', a resync against slower settings,
//! takeovers, this package against the last release,
//! one datastore against the other, and pods that move against Kubernetes alone.
//!
//! No time is asserted. A run fails only when something is lost or missing.

mod clients;
mod comparison;
mod datastores;
mod encryption;
mod handlers;
mod images;
mod interruptions;
mod latency;
mod phases;
mod ratios;
mod resync;
mod runs;
mod sampler;
mod starts;
mod storage;
mod table;
mod takeover;
mod workloads;

use crate::places::Places;
use crate::scenario::{Length, Stage};
use crate::snap::Datastore;
use crate::{artefacts, image, up};
use anyhow::{Result, ensure};
use clap::ValueEnum;

/// What is measured, and with how much in the database.
#[derive(Debug, clap::Args)]
pub struct Order {
    /// What to measure; without it, `handlers`, `resync` and `takeover`
    #[arg(value_enum)]
    what: Vec<What>,
    /// MB in the datastore when takeovers are measured; one after the other where there are several
    /// [default: 1 and 100]
    #[arg(long, value_name = "MB", value_parser = clap::value_parser!(u32).range(1..=500))]
    size: Vec<u32>,
    /// Accepted for older command lines: every takeover is native
    #[arg(long = "recovery", value_parser = ["native"], hide = true)]
    _recovery: Vec<String>,
    /// Only these occasions of a takeover [default: all]
    #[arg(long, value_enum)]
    case: Vec<Case>,
    /// Only this one in `datastores` [default: both]
    #[arg(long, value_enum, value_name = "DATASTORE")]
    only: Vec<Datastore>,
    /// Repetitions of each measurement [default: 5 in `clients` and `interruptions`, 3 in `encryption`, `images` and `storage`, 10 in `workloads`]
    #[arg(long, value_name = "N")]
    runs: Option<u32>,
    /// In `clients`: only these faults [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    fault: Vec<clients::Fault>,
    /// In `clients`: leave the lab up, so that the next call adds the runs that are missing
    #[arg(long)]
    keep: bool,
    /// In `clients` and `interruptions`: only these columns [default: all]
    #[arg(long, value_enum)]
    side: Vec<ratios::Side>,
    /// In `workloads`: only these ways to move the pods [default: all]
    #[arg(long, value_enum)]
    way: Vec<workloads::Way>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum What {
    /// What clients see with a witness and the storage, beside the last release; only by itself
    Clients,
    /// Commits, a resync and a takeover with an encrypted replication, beside clear text; only by itself
    Encryption,
    /// The transfer of an image of 500 MB, beside `ctr images export | ssh ctr images import`; only by itself
    Images,
    /// fence-peer and unfence-peer
    Handlers,
    /// A resync of the volume beside a datastore that writes
    Resync,
    /// From a power cut, or an order to move, to the first write
    Takeover,
    /// A power cut and idle writes on etcd and on k8s-dqlite, in one table; only by itself
    Datastores,
    /// A reboot, a planned move and a power cut on etcd, beside the last release; only by itself
    Interruptions,
    /// A takeover without the storage, with it, during its resync, and with 200 claims; only by itself
    Storage,
    /// From the first write after a power cut until the pods are ready on the survivor
    Workloads,
}

/// What makes the other node take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Case {
    /// `two-node-ha move`
    Move,
    /// The voter loses its power
    Cut,
    /// The same, and what is sent to the dead node is answered by nobody, not even by ARP
    Dropped,
}

impl Case {
    const fn name(self) -> &'static str {
        match self {
            Self::Move => "planned move",
            Self::Cut => "power cut",
            Self::Dropped => "power cut, packets to the dead dropped",
        }
    }
}

/// The requested items, or all if none was requested.
fn chosen<T: Clone>(asked: &[T], all: &[T]) -> Vec<T> {
    if asked.is_empty() { all } else { asked }.to_vec()
}

impl Order {
    /// Whether the order is `datastores`, which has defaults of its own.
    #[must_use]
    pub fn compares_datastores(&self) -> bool {
        self.what.contains(&What::Datastores)
    }

    /// Whether the order is `interruptions`, which has defaults of its own.
    #[must_use]
    pub fn compares_releases(&self) -> bool {
        self.what.contains(&What::Interruptions)
    }

    /// Whether the order is `clients`, which has defaults of its own.
    #[must_use]
    pub fn asks_clients(&self) -> bool {
        self.what.contains(&What::Clients)
    }

    /// Whether the order needs a lab with a witness, on new machines.
    #[must_use]
    pub fn needs_witness(&self) -> bool {
        self.asks_clients() || self.what.contains(&What::Encryption)
    }

    /// Whether the order needs a lab with the storage.
    #[must_use]
    pub fn needs_storage(&self) -> bool {
        self.what.contains(&What::Storage)
            || self.what.contains(&What::Images)
            || self.needs_witness()
    }

    /// Whether the order needs a lab with workloads.
    #[must_use]
    pub fn moves_pods(&self) -> bool {
        self.what.contains(&What::Workloads)
    }

    /// Refuses what would be ignored.
    fn check(&self) -> Result<()> {
        ensure!(
            !(self.compares_releases() || self.needs_storage())
                || (self.what.len() == 1
                    && self
                        .case
                        .iter()
                        .all(|case| *case == Case::Move && self.compares_releases())
                    && self.size.is_empty()),
            "`interruptions`, `clients`, `encryption`, `images` and `storage` are measured by themselves, without --size; only the first takes `--case move`"
        );
        ensure!(
            self.asks_clients() || self.fault.is_empty() && !self.keep,
            "--fault and --keep are for `clients`"
        );
        if self.compares_datastores() {
            ensure!(
                self.what.len() == 1 && self.case.iter().all(|case| *case == Case::Cut),
                "`datastores` is measured by itself, and only with a power cut"
            );
        } else {
            ensure!(
                self.only.is_empty(),
                "--only is for `datastores`; use --datastore"
            );
        }
        Ok(())
    }

    /// The sizes in ascending order, because the database only grows.
    fn sizes(&self) -> Vec<u32> {
        let mut sizes = chosen(&self.size, &[1, 100]);
        sizes.sort_unstable();
        sizes.dedup();
        sizes
    }

    fn cases(&self) -> Vec<Case> {
        chosen(&self.case, Case::value_variants())
    }

    fn measures(&self, what: What) -> bool {
        self.what.is_empty() || self.what.contains(&what)
    }

    /// Sizes the nodes for the largest requested database.
    fn make_room(&self, plan: &mut up::Plan) {
        let largest = self.sizes().last().copied().unwrap_or_default();
        if self.measures(What::Takeover) || self.compares_datastores() {
            plan.hold(largest);
        }
    }
}

/// Brings up a lab of its own, measures, and ends it.
pub fn run(places: &Places, mut plan: up::Plan, order: &Order) -> Result<()> {
    order.check()?;
    if order.asks_clients() {
        return clients::run(places, &plan, order);
    }
    if order.what.contains(&What::Encryption) {
        return encryption::run(places, &plan, order.runs.unwrap_or(3));
    }
    if order.what.contains(&What::Images) {
        return images::run(places, &plan, order.runs.unwrap_or(3));
    }
    if order.needs_storage() {
        return storage::run(places, &plan, order.runs.unwrap_or(3));
    }
    if order.compares_releases() {
        return interruptions::run(places, &plan, order);
    }
    if order.compares_datastores() {
        return datastores::run(places, &plan, order);
    }
    order.make_room(&mut plan);
    let mut stage = Stage::raise(places, &plan, Length::Smoke)?;
    let measured = measure(&mut stage, order).and_then(|()| {
        let tree = image::base(places, plan.suite)?;
        println!("{}", starts::compare(&stage.lab, &tree)?);
        Ok(())
    });
    if measured.is_err() {
        artefacts::collect(&stage.lab, "bench");
    }
    measured
}

fn measure(stage: &mut Stage, order: &Order) -> Result<()> {
    stage.settle()?;
    if order.measures(What::Handlers) {
        handlers::run(&stage.lab)?;
    }
    if order.measures(What::Resync) {
        resync::run(stage)?;
    }
    if order.measures(What::Takeover) {
        takeover::run(stage, order)?;
    }
    if order.moves_pods() {
        workloads::run(stage, order)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::form::Room;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        order: Order,
    }

    fn order(words: &[&str]) -> Order {
        let words = ["bench"].iter().chain(words);
        Line::try_parse_from(words).unwrap().order
    }

    fn plan() -> up::Plan {
        up::Plan {
            suite: crate::image::Suite::default(),
            memory: 768,
            package: None,
            package_follows: false,
            from: None,
            snap: crate::snap::Snap::default(),
            room: Room::usual(Datastore::K8sDqlite),
            token: crate::form::Token::Lab,
        }
    }

    #[test]
    fn the_datastores_are_compared_only_on_request_and_by_themselves() {
        assert!(!order(&[]).compares_datastores());
        assert!(order(&["datastores", "--only", "etcd"]).check().is_ok());
        for words in [
            ["datastores", "resync"],
            ["datastores", "--case=move"],
            ["takeover", "--only=etcd"],
            ["takeover", "--fault=move"],
            ["storage", "--keep"],
            ["clients", "resync"],
        ] {
            assert!(order(&words).check().is_err(), "{words:?}");
        }
    }

    #[test]
    fn everything_is_measured_unless_something_is_named() {
        let all = order(&[]);
        assert!(all.measures(What::Handlers) && all.measures(What::Takeover));
        assert_eq!(all.sizes(), [1, 100]);
        assert_eq!(all.cases(), [Case::Move, Case::Cut, Case::Dropped]);
        let words = "takeover --size 500 --size 1 --case cut --recovery native";
        let some = order(&words.split(' ').collect::<Vec<_>>());
        assert!(!some.measures(What::Handlers));
        assert_eq!(some.sizes(), [1, 500]);
        assert_eq!(some.cases(), [Case::Cut]);
    }

    #[test]
    fn the_nodes_are_the_usual_ones_unless_a_large_database_is_to_be_in_them() {
        for words in [&["handlers"][..], &["takeover", "--size", "1"]] {
            let mut usual = plan();
            order(words).make_room(&mut usual);
            assert_eq!((usual.memory, usual.room.beyond), (768, 0), "{words:?}");
        }
        let mut large = plan();
        order(&[]).make_room(&mut large);
        assert_eq!((large.memory, large.room.volume), (1368, 1192));
        // The disk holds the volume that it was made larger for.
        assert!(large.room.beyond > large.room.volume);
    }
}
