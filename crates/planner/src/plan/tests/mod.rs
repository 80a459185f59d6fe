//! Tests of `plan`: the usual sequences of a node's life, the refusals, and the invariants for every combination of
//! observed values.

mod ahead;
mod arrivals;
mod conditions;
mod configuration;
mod doubt;
mod epochs;
mod etcd;
mod evidence;
mod exhaustive;
mod health;
mod life;
mod member;
mod observations;
mod refresh;
mod refusals;
mod rest;
mod silent;
mod started_alone;
mod starts;
