//! Why claims were not restored.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// With what to type.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Api(#[from] two_node_ha_kube::ApiError),
    #[error(transparent)]
    Repository(#[from] two_node_ha_repository::Error),
    #[error(transparent)]
    Pods(#[from] two_node_ha_site::workloads::claim_pods::Error),
}
