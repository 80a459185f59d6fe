//! The API of Kubernetes, through the server and the credentials of `k8s.kubeconfig`.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod address_pool;
mod api;
pub mod claim;
pub mod claim_template;
pub mod claim_user;
pub mod class;
mod client;
mod credentials;
pub mod endpoints;
pub mod event;
pub mod fit;
pub mod hindrance;
pub mod kubelet;
pub mod lease;
mod metadata;
pub mod node;
pub mod pod;
mod quantity;
#[cfg(any(test, feature = "testing"))]
pub mod scripted;
#[cfg(any(test, feature = "testing"))]
pub mod served;
pub mod source;
pub mod staging;
pub mod stakes;
pub mod survey;
pub mod token;
pub mod upgrade;
pub mod watch;
mod webhook;

pub use api::{Api, ApiError, FromCache, list_kinds};
pub use client::KubeClient;
pub use credentials::Credentials;
pub use http::Method;
