//! Decides when the pods of a lost node may start elsewhere, and how.
//!
//! Kubernetes cannot tell a dead node from an unreachable one, so it never replaces a StatefulSet's pod. After a fencing
//! the voter can. Its agent reads a [`View`] from the API, *then* asks the [`Ledger`] whether the peer is off, and takes
//! the steps of [`plan`]. That order makes a step safe however late it arrives (I13): a pod that was terminating while
//! its node was off is never started again, and every other step is refused if its object has changed.

mod evidence;
mod idle_leases;
mod lingering;
mod progress;
pub mod shutdown;
mod steps;
#[cfg(test)]
mod tests;
mod view;

pub use evidence::{Fencings, Ledger, Presence, Ticket, Watchdog};
pub use idle_leases::IdleLeases;
pub use lingering::Lingering;
pub use progress::{Progress, Summary};
pub use steps::{WorkloadStep, is_overdue, plan, unmark};
pub use view::{Controller, KubeNode, Lease, Pod, Taint, View};
