//! fence-peer and unfence-peer: the real program and the real cibadmin, with a file as the CIB. The peer's controller
//! and the fencer need a running cluster, so their programs are stand-ins; so is cibadmin in tests of its failures.

mod constraints;
mod deadlines;
mod evidence;
mod lead;
mod node;
mod renamed;
mod witness;
