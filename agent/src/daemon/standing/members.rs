//! Asks the voter whether this node is a member. Its bundle has the current members, so older agents answer as well.

use std::path::Path;
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_datastore::dqlite::own_id;
use two_node_ha_disk::tree;
use two_node_ha_dqlite::parse_cluster;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Peer;
use two_node_ha_protocol::peer::{Request, Response, VERSION};

/// Added to ssh's connect timeout.
const TRANSFER: Duration = Duration::from_secs(15);

/// Whether each of dqlite's databases on the voter of `epoch` has this node's ID.
pub(super) fn ask(
    voter: &dyn Peer,
    paths: &Paths,
    config: &Config,
    epoch: u64,
) -> Result<bool, String> {
    let bundle = paths.voters_members();
    let request = Request::Bundle {
        version: VERSION,
        epoch,
    };
    let answer = match voter.fetch(&request, &bundle, config.peer.connect_timeout + TRANSFER) {
        Ok(Response::Bundle { .. }) => is_listed(&bundle, paths, config),
        Ok(Response::Refused { reason }) => Err(reason),
        Ok(other) => Err(format!("it answered with {other:?}")),
        Err(error) => Err(error.to_string()),
    };
    if let Err(error) = tree::remove_if_there(&bundle) {
        tracing::debug!(%error, "{} is left over", bundle.display());
    }
    answer
}

fn is_listed(bundle: &Path, paths: &Paths, config: &Config) -> Result<bool, String> {
    for database in config.k8s.dqlite_databases() {
        let id = own_id(paths, config, database)
            .ok_or_else(|| format!("this node's ID in {database} cannot be read"))?;
        let text = std::fs::read_to_string(bundle.join(format!("{database}.cluster.yaml")))
            .map_err(|error| format!("it has sent no members of {database}: {error}"))?;
        let members = parse_cluster(&text)
            .map_err(|error| format!("its members of {database} are invalid: {error}"))?;
        if members.is_empty() {
            return Err(format!("it has sent no members of {database}"));
        }
        if members.iter().all(|member| member.id != id) {
            return Ok(false);
        }
    }
    Ok(true)
}
