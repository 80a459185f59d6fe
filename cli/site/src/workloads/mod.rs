//! What commands do to the Nodes and pods of Kubernetes.

pub mod claim_pods;
pub mod drain;
pub mod followers;
pub mod images;
pub mod labelling;
pub mod workers;
