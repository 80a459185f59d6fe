//! Tests of the real program. They are one test program, because they share [`machine`].
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod alarm;
mod calls;
mod fence;
mod machine;
mod manual;
mod no_change;
mod resync;
