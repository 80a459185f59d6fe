//! The API of Kubernetes, through the server and the credentials of `k8s.kubeconfig`.

pub mod address_pool;
mod api;
mod client;
mod credentials;
pub mod lease;
mod metadata;
pub mod node;
pub mod pod;
#[cfg(test)]
pub mod scripted;
pub mod upgrade;

pub use api::{Api, ApiError};
pub use client::KubeClient;
pub use credentials::Credentials;
