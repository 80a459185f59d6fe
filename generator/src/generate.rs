//! Turns a configuration into a tree of files. This has no side effects, so that every case can be tested without a
//! system, and nothing is written before all of it is known to be right.

mod forwarder;
mod gates;
mod invalid;
mod k8s;
mod metrics;
mod precedence;
mod shutdown;
mod timers;
mod volume;
mod witness;

pub use invalid::Problem;

use two_node_ha_config::{Config, Fallback};

use crate::salvage::Salvage;
use crate::tree::Tree;
use crate::unit::{InvalidValue, Unit, argument};

/// The configuration source that the generated files refer to, and the machine that they are for.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    /// The configuration file, by its path on the running system (never below a test's root).
    pub source: &'a str,
    /// `TWO_NODE_HA_NODE`, which the services need as well.
    pub node: Option<&'a str>,
    /// The machine's memory in MiB, if the kernel has said.
    pub memory: Option<u32>,
}

/// Everything that is to be written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Output {
    /// The drop-ins that keep the datastore from starting by itself. The gates are kept separate, because they are
    /// written first and stay if writing the rest fails: a datastore that does not start is an outage, one that starts
    /// on the wrong data loses data.
    pub gates: Tree,
    /// Everything else.
    pub units: Tree,
}

/// Generates the files for a valid configuration. Fails if a value cannot be written into a unit file, or if a path is
/// too long for a unit's name.
pub fn valid(config: &Config, origin: Origin<'_>) -> Result<Output, InvalidValue> {
    let mut output = Output::default();
    let services = gates::Services::of(config)?;
    gates::write(&mut output.gates, &services, origin);
    volume::write(&mut output.units, config, origin)?;
    k8s::write(&mut output.units, config, origin)?;
    forwarder::write(&mut output.units, config, origin)?;
    shutdown::write(&mut output.units, config, origin)?;
    precedence::write(&mut output.units, config, origin);
    witness::write(&mut output.units, config, origin)?;
    timers::write(&mut output.units, config, origin)?;
    metrics::write(&mut output.units, config, origin)?;
    Ok(output)
}

/// Passes `TWO_NODE_HA_NODE` on to the service, if it is set.
fn environment(unit: &mut Unit, origin: Origin<'_>) -> Result<(), InvalidValue> {
    if let Some(node) = origin.node {
        let assignment = argument("TWO_NODE_HA_NODE", &format!("TWO_NODE_HA_NODE={node}"))?;
        unit.set("Environment", &assignment);
    }
    Ok(())
}

/// Generates the units while the configuration file is unusable: the error unit, and all units of the last accepted
/// configuration, so that running services are unaffected.
pub fn accepted(
    config: &Config,
    fallback: &Fallback,
    origin: Origin<'_>,
) -> Result<Output, InvalidValue> {
    let mut output = valid(config, origin)?;
    invalid::write_beside(&mut output.units, fallback, origin);
    Ok(output)
}

/// The gates of the default services, for a configuration that has not been read yet.
pub fn default_gates(origin: Origin<'_>) -> Tree {
    let mut gates = Tree::default();
    let salvage = Salvage::default();
    gates::write(&mut gates, &gates::Services::salvaged(&salvage), origin);
    gates
}

/// Generates the files for an invalid configuration. The units show the error, and keep the datastore, the agent and
/// drbd-utils' own units from starting. Cannot fail.
pub fn invalid(problem: &Problem, salvage: &Salvage, origin: Origin<'_>) -> Output {
    let mut output = Output::default();
    gates::write(
        &mut output.gates,
        &gates::Services::salvaged(salvage),
        origin,
    );
    invalid::write(&mut output.units, problem, salvage, origin);
    output
}
