//! Descriptions of real trees.

#![allow(clippy::unwrap_used)]

mod comparison;
mod stream;
