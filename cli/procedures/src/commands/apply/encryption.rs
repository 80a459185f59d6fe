//! Switches the encryption of a running pair on or off, through the agents' channel. DRBD stays connected.

use two_node_ha_config::PATH;
use two_node_ha_network::encryption::pair::{Error, Pair, list_links, through_agent};
use two_node_ha_network::encryption::{Stage, read_stage};
use two_node_ha_site::Site;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Switch {
    On,
    Off,
}

fn with_peer<T>(site: &Site, work: impl FnOnce(&Pair<'_>) -> Result<T, Error>) -> Result<T, Error> {
    let peer = site.runner.peer(&site.paths, &site.config, &site.peer);
    through_agent(site.encryption(), &*peer, work)
}

impl Switch {
    pub fn is_due(site: &Site) -> bool {
        read_stage(&site.paths)
            != if site.config.drbd.encrypt {
                Stage::Required
            } else {
                Stage::Clear
            }
    }

    /// The switch that is due. The error says why it has to wait; nothing has changed then.
    pub fn find(site: &Site) -> Result<Option<Self>, String> {
        if !site.config.drbd.encrypt || !Self::is_due(site) {
            return Ok(Self::is_due(site).then_some(Self::Off));
        }
        let probed = with_peer(site, |pair| {
            let [_, theirs] = pair.look()?;
            if !theirs.is_wanted {
                return Err(Error::Failed(format!(
                    "the agent on {} runs with drbd.encrypt = false. Give it this {PATH}, and type `two-node-ha apply` there",
                    site.peer.name
                )));
            }
            list_links(&site.config)
                .into_iter()
                .try_for_each(|link| pair.probe(link))
        });
        probed
            .map(|()| Some(Self::On))
            .map_err(|why| format!("the replication stays in clear text: {why}"))
    }

    pub fn describe(self) -> &'static str {
        match self {
            Self::On => {
                "the replication: is in clear text, and gets encrypted; ESP passes each link\n"
            }
            Self::Off => {
                "the replication: is encrypted, and goes into CLEAR TEXT once both nodes have drbd.encrypt = false\n"
            }
        }
    }

    pub fn carry_out(self, site: &Site) -> Result<(), String> {
        let peer = &site.peer.name;
        let reached = with_peer(site, |pair| match self {
            Self::On => pair.begin(),
            Self::Off => pair.exchange(),
        });
        match (self, reached) {
            (Self::On, Ok(Stage::Required)) => outln!("the replication: encrypted, on both nodes"),
            (Self::On, Ok(_)) => {
                return Err(format!(
                    "the replication is not encrypted yet, because drbd.encrypt has changed on {peer}. Make {PATH} the same on both nodes, and run this again"
                ));
            }
            (Self::On, Err(why)) => {
                return Err(format!(
                    "the replication is not encrypted yet: {why}. The agents go on with it when they can; `two-node-ha status` shows the result"
                ));
            }
            (Self::Off, Ok(Stage::Clear)) => {
                outln!("the replication: in clear text, on both nodes")
            }
            (Self::Off, _) => outln!(
                "the replication: stays encrypted until the agent on {peer} runs with drbd.encrypt = false, too"
            ),
        }
        Ok(())
    }
}
