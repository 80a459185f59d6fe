//! The encryption of the replication, for a command whose nodes may have no agents yet.

use two_node_ha_config::Config;
use two_node_ha_network::encryption::pair::{Error, Pair, list_links};
use two_node_ha_network::encryption::{Encryption, Request};

use super::local::Node;
use super::{Answer, Nodes, Task};

impl Node<'_> {
    pub(super) fn encryption(&self) -> Encryption<'_> {
        Encryption {
            config: self.config,
            paths: self.paths,
            runner: self.runner,
        }
    }
}

impl Nodes<'_> {
    pub fn with_encryption<T>(
        &self,
        work: impl FnOnce(&Pair<'_>) -> Result<T, Error>,
    ) -> Result<T, String> {
        let ask = |which: usize, request: Request| match self.ask(which, &Task::Encryption(request))
        {
            Ok(Answer::Encryption(answer)) => Ok(answer),
            Ok(_) => Err(Error::Failed(self.nonsense(which))),
            Err(why) => Err(Error::Failed(why)),
        };
        let names = self.names;
        work(&Pair { names, ask: &ask }).map_err(|error| error.to_string())
    }

    /// Fails unless ESP passes each link. `config` is as the first node reads it.
    pub fn probe_links(&self, config: &Config) -> Result<(), String> {
        self.with_encryption(|pair| {
            list_links(config)
                .into_iter()
                .try_for_each(|link| pair.probe(link))
        })
    }
}
