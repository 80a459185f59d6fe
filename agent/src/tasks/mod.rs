//! Tasks that a command gives to both nodes, over the administrator's ssh login. Each may be repeated.

mod addresses;
mod backing_device;
pub mod configuration;
mod local;
mod look;
mod membership;
mod newcomer;
mod node;
mod nodes;
mod overwrite;
mod protocol;
mod reach;
mod readdressing;
mod source_address;
mod state;
mod volume;

pub use backing_device::{BackingDevice, Content};
pub use node::answer;
pub use nodes::{NodeInterface, Nodes};
pub use overwrite::Overwrite;
pub use protocol::{Answer, Ask, Task};
pub use reach::{Here, There};
pub use readdressing::Readdressing;
#[cfg(test)]
pub use state::fresh;
pub use state::{Cluster, Configuration, NodeState};
