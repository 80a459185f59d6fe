//! Carries out the peer's orders. None of them concerns the machine, so none waits for the loop.

use two_node_ha_command::Runner;
use two_node_ha_host::{pause, quorum};
use two_node_ha_protocol::peer::{NO_REQUEST, Order, Response};

use super::shared::Shared;
use crate::keepers::Name;

impl Shared {
    /// An error is the reason of the refusal.
    pub(super) fn carry_out(&self, order: Order, runner: &dyn Runner) -> Result<Response, String> {
        let require_witness = || match self.config.witness {
            Some(_) => Ok(()),
            None => Err(format!(
                "the agent on {} runs without [witness]",
                self.node.name
            )),
        };
        match order {
            // The peer takes any answer as proof of this node's version. It gets the refusal of the version that comes.
            Order::AskLastNode if self.paths.downgrading().exists() => {
                return Err(format!(
                    "{NO_REQUEST} for the older version to which {} goes back; once that is installed, type there: \
                     systemctl restart two-node-ha-k8s",
                    self.node.name
                ));
            }
            Order::AskLastNode => {
                require_witness()?;
                let is = quorum::read_votes(runner, quorum::COMMAND)?.is_last_node();
                return Ok(Response::LastNode { is });
            }
            Order::WaiveWitness => {
                require_witness()?;
                quorum::waive_witness(runner)?;
                self.keepers.wake_each(Name::Quorum);
            }
            Order::Pause => {
                require_witness()?;
                pause::begin(&self.paths, runner).map_err(|error| error.to_string())?;
            }
            Order::Resume => pause::end(&self.paths, runner).map_err(|error| error.to_string())?,
            Order::AskTicket => {
                let peer = self.config.peer_node().ok_or(super::NO_NODE)?;
                let ticket = self
                    .workloads
                    .issue_ticket(quorum::read_join(runner, peer.id)?);
                return Ok(Response::Ticket { ticket });
            }
            Order::NoteHalt { ticket } => {
                if !self.workloads.note_halt(&ticket) {
                    return Err("the ticket has expired".into());
                }
                tracing::info!("the peer is shutting down, and has ended its containers");
            }
        }
        Ok(Response::Taken)
    }
}
