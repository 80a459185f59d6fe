//! What procedures do on the witness, and to a pair that has one.

pub mod host;
pub mod pause;
