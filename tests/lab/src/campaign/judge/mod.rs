//! Judges a round by the clients' acknowledgements and the state afterwards, never by the product's own reports.

mod address;
pub mod history;
pub mod leftovers;
pub mod onlookers;
