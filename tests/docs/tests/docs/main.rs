//! Tests that compare the documents and the scripts with the code.
#![allow(clippy::expect_used, clippy::unwrap_used)] // A test that panics has failed.

mod advice;
mod architecture;
mod conditions;
mod configuration;
mod contracts;
mod layout;
mod links;
mod machine;
mod monitoring;
mod papers;
mod planning;
mod runbook;
mod settings;
mod side_by_side;
mod steps;
mod storage_words;
