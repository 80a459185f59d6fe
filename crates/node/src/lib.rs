//! All paths of this project on a node. The crate `config` has those that a configuration must not use for anything
//! else.

pub mod database;
mod paths;

pub use paths::{
    EVENTS, EVIDENCE, FORWARDER_UNIT, JOURNAL, PEER_LOG, Paths, ROOT_VARIABLE, RUN, TOKEN,
};
