//! The model: the planner's decisions on both nodes, in every order of faults and events.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod pod_failover;
mod relief;
mod two_nodes;
