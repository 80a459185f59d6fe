//! Why an import or an export has not succeeded.

use two_node_ha_kube::ApiError;
use two_node_ha_site::workloads::claim_pods;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// With what to type.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("{0}")]
    Agent(String),
    #[error("{doing}: {why}")]
    Program { doing: String, why: String },
    #[error(transparent)]
    Tree(#[from] two_node_ha_trees::Error),
    #[error("the copy has filled its room. Give it more with --size")]
    Full,
    #[error("no pod has the source mounted any more")]
    Unmounted,
    #[error(
        "the copy keeps differing from its source: {0}. Something that is no pod of the claim may write there"
    )]
    Differs(String),
    #[error(transparent)]
    Pods(#[from] claim_pods::Error),
    #[error(
        "{0}\nThe claim has its old volume. The same command goes on with the copy, and with --cancel deletes it"
    )]
    NotExchanged(Box<Error>),
    #[error(
        "{0}\nTHE CLAIM MAY HAVE NO VOLUME NOW, and its pods wait. No data is lost: run the same command again, or with --cancel"
    )]
    Stopped(Box<Error>),
}

pub fn refuse<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(why.into()))
}
