//! What only MicroK8s needs.

pub mod lease_times;
pub mod revisions;
#[cfg(test)]
mod tests;
