//! The faults. Each function injects one fault and removes it again, without checking the cluster's reaction.

mod evidence;
mod network;
mod node;
mod power;
mod processes;
mod typed;

use super::scene::Scene;
use anyhow::{Context, Result};

/// One way to hurt a cluster.
pub struct Fault {
    /// The name for `--fault`.
    pub name: &'static str,
    /// A description.
    pub does: &'static str,
    /// Injects the fault. All randomness comes from the scene's generator.
    pub strike: fn(&mut Scene) -> Result<()>,
}

pub static FAULTS: [Fault; 30] = [
    power::VOTER_CUT,
    power::SPARE_CUT,
    power::BOTH_CUT,
    power::SURVIVOR_CUT,
    power::RETURNING_CUT,
    power::REBOOTED,
    power::SHUT_DOWN,
    network::PARTITION,
    network::ISOLATED,
    network::FLAPPING,
    network::ONE_WAY,
    network::DRBD_ALONE,
    network::COROSYNC_ALONE,
    network::SLOW,
    network::REFUSED,
    processes::PAUSED,
    processes::KILLED,
    processes::TERMINATED,
    processes::DBUS,
    node::CLOCK,
    node::FULL,
    node::STALLED,
    node::SLUGGISH,
    node::FAILING,
    node::READ_ONLY,
    typed::MOVED,
    typed::MOVE_CUT,
    typed::SNAP,
    typed::TYPO,
    typed::UPGRADED,
];

/// Faults that are drawn only if they are named.
static BY_NAME: [Fault; 2] = [evidence::LEFT, evidence::FROZEN];

/// All faults.
pub fn known() -> impl Iterator<Item = &'static Fault> {
    FAULTS.iter().chain(&BY_NAME)
}

/// The named faults, or the usual ones. The error for an unknown name lists the known ones.
pub fn choose(names: &[String]) -> Result<Vec<&'static Fault>> {
    if names.is_empty() {
        return Ok(FAULTS.iter().collect());
    }
    let find = |name: &String| {
        known().find(|fault| fault.name == name).with_context(|| {
            let all: Vec<_> = known().map(|fault| fault.name).collect();
            format!("no fault is called {name:?}; there are: {}", all.join(", "))
        })
    };
    names.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_found_by_its_name_and_fits_its_column() {
        for fault in known() {
            let found = choose(&[fault.name.to_owned()]).unwrap();
            assert!(std::ptr::eq(found[0], fault), "{} twice", fault.name);
            assert!(fault.name.len() <= 14, "{}", fault.name);
        }
    }
}
