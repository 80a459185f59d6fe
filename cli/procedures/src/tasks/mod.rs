//! Tasks that a command gives to both nodes. Each may be repeated.

mod addresses;
mod backing_device;
mod by_agents;
mod encryption;
mod growth;
mod leftover;
pub mod local;
mod look;
mod membership;
mod newcomer;
mod node;
mod nodes;
mod overwrite;
mod protocol;
mod readdressing;
mod reload;
pub mod relocation;
mod source_address;
mod state;
mod storage;
mod volume;
mod witness;

pub use backing_device::{BackingDevice, Candidate, Content, Demands, find_obstacle};
pub use by_agents::answer_peer;
pub use growth::{Growth, Measured, Replica};
pub use node::answer;
pub use nodes::{HERE, NodeInterface, Nodes, Pending, THERE};
pub use overwrite::Overwrite;
pub use protocol::{Answer, Ask, Task};
pub use readdressing::{KEPT_SETTINGS, Readdressing};
pub use reload::{Readiness, Reload};
#[cfg(test)]
pub use state::fresh;
pub use state::{Cluster, NodeState};
pub use two_node_ha_site::setup::configuration::Configuration;
