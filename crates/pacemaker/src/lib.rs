//! Pacemaker's status and configuration as typed values, read from its XML.
//!
//! [`parse_crm_mon`] reads the output of `crm_mon --output-as=xml -1` of Pacemaker 2.1 and 3.0, as XML and never by
//! searching its text (whose wording changes between versions). [`parse_fencing_constraints`] finds the constraints of
//! DRBD's handlers in a CIB. [`parse_cib`] reads the parts of a CIB that a fence handler decides on. [`change()`]
//! brings a cluster's configuration to a wanted one. [`query`] is the interface to the running cluster that only reads.
//! [`fence`] is the interface of the fence handlers, which place and delete their one constraint and change nothing
//! else.
//!
//! The XML parser is roxmltree: a status is a few dozen KiB, which is read once into a tree and queried by element and
//! attribute name, as its schema (`crm_mon-*.rng`) is written. The parser has no unsafe code and no large dependencies,
//! and refuses DTDs, so that entities cannot explode.

mod ban;
mod change;
mod cib;
pub mod consent;
mod constraint;
pub mod corosync;
mod drift;
pub mod fence;
pub mod lock;
mod manual_constraint;
mod node_state;
mod obsolete;
mod parse;
mod patch;
pub mod query;
mod returning;
mod status;
pub mod swap;
mod verdict;
mod xml;

pub use ban::{ban, ban_against, lead_ban_id, parse_ban};
pub use change::{Blocker, Change, change};
pub use cib::{Cib, CibNode, DrbdClone, parse_cib};
pub use constraint::{FencingConstraint, parse_fencing_constraints};
pub use drift::Drift;
pub use manual_constraint::{ManualConstraint, parse_manual_constraints};
pub use node_state::{Join, NodeState};
pub use parse::{Error, parse_crm_mon};
pub use patch::escaped as escape_attribute;
pub use status::{FailedOperation, FenceEvent, FenceStatus, Node, ResourceInstance, Status};
pub use verdict::PeerMembership;
