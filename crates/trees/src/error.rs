//! Why a tree was not described, or not mended.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] two_node_ha_disk::FileError),
    #[error("the description of the files cannot be used: {0}")]
    Stream(#[from] std::io::Error),
    /// The caller has asked for that, and knows why.
    #[error("reading the files was given up")]
    Interrupted,
}
