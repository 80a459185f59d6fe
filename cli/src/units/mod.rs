//! What systemd and Pacemaker call. [`crate::internal`] refuses it to people.

mod after_pods;
pub mod agent;
pub mod drbd;
pub mod failover;
pub mod forwarder;
pub mod gate;
pub mod loopdev;
pub mod mount;
pub mod relieve;
pub mod returning;
pub mod shutdown;
pub mod voter;
pub mod witness;

mod logging;
