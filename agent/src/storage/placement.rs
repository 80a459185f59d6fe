//! Has the pods with claims follow the storage. The label only guides the scheduler: what keeps a container off the wrong
//! node is the immutable mount point (V1).

use two_node_ha_config::{Node, Storage};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, node};

/// The storage on the voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    Absent,
    /// Mounted since the last turn.
    Arrived,
    Served,
    /// Pacemaker is about to unmount it.
    Leaving,
}

impl Presence {
    pub fn is_served(self) -> bool {
        matches!(self, Self::Arrived | Self::Served)
    }
}

pub struct Placed {
    pub survey: Survey,
    /// The pods that have yet to end.
    pub ending: Vec<String>,
    /// The pods that stay on a node without the storage.
    pub kept: Vec<String>,
}

/// Moves the label first, which takes no longer for many claims, and then ends the pods that cannot have their claims.
pub fn place(
    api: &dyn Api,
    here: &Node,
    storage: &Storage,
    presence: Presence,
) -> Result<Placed, ApiError> {
    let nodes = node::list(api)?;
    let own = node::find(&nodes, here);
    let name = own.map_or(&*here.name, |own| own.name()).to_owned();
    nodes
        .iter()
        .filter(|other| other.name() != name)
        .try_for_each(|other| other.set_storage(api, false))?;
    own.map_or(Ok(()), |own| own.set_storage(api, presence.is_served()))?;

    let survey = Survey::read_beside(api, nodes)?;
    let mut pods = survey.list_on_storage(storage);
    pods.retain(|pod| match presence {
        Presence::Absent => false,
        // A container that has failed for want of the mount would wait out its back-off.
        Presence::Arrived => pod.node() != name || pod.is_stranded(),
        Presence::Served => pod.node() != name,
        Presence::Leaving => pod.node() == name,
    });
    let (kept, pods): (Vec<_>, Vec<_>) = pods.into_iter().partition(|pod| pod.is_kept());
    for pod in pods.iter().filter(|pod| !pod.is_terminating()) {
        match pod.end(api) {
            Ok(()) => tracing::info!(
                "the pod {} on {} is deleted, to follow the storage",
                pod.name(),
                pod.node()
            ),
            Err(error) => tracing::warn!(
                "the pod {} does not follow the storage: {error}",
                pod.name()
            ),
        }
    }
    let [ending, kept] = [pods, kept].map(|pods| {
        pods.iter()
            .map(|pod| format!("{} on {}", pod.name(), pod.node()))
            .collect()
    });
    Ok(Placed {
        survey,
        ending,
        kept,
    })
}
