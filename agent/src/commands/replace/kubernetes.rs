//! The voter's part in giving a new machine the old one's place in Kubernetes.

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::succeed;
use two_node_ha_config::Config;
use two_node_ha_planner::State;

use crate::k8s;
use crate::site::Site;
use crate::wait;

/// The snap waits for a member that is gone for minutes.
const COMMAND: Duration = Duration::from_secs(600);
/// The largest `--join-config`.
const LONGEST: u64 = 1 << 20;

/// The file for `k8s join-cluster --file`, if one is needed.
pub fn options(config: &Config, file: Option<&Path>) -> Result<Option<String>, String> {
    let Some(file) = file else {
        let names: Vec<String> = config
            .addresses
            .iter()
            .map(|one| format!("- \"{}\"\n", one.ip))
            .collect();
        return Ok((!names.is_empty()).then(|| format!("extra-sans:\n{}", names.concat())));
    };
    let mut text = String::new();
    std::fs::File::open(file)
        .and_then(|opened| opened.take(LONGEST + 1).read_to_string(&mut text))
        .map_err(|error| format!("reading {}: {error}", file.display()))?;
    match text.len() as u64 > LONGEST {
        true => Err(format!("{} is longer than {LONGEST} bytes", file.display())),
        false => Ok(Some(text)),
    }
}

/// With `--force` this also succeeds if the node was removed before.
pub fn remove_peer(site: &Site) -> Result<(), String> {
    let call =
        k8s::command(&site.config, COMMAND).args(["remove-node", &site.peer.name, "--force"]);
    succeed(&site.runner, &call).map(drop)
}

/// Waits until the peer's agent has made room for a join, and returns the token for it.
pub fn token(site: &Site) -> Result<String, String> {
    let mut last = String::new();
    let ready = wait::until(wait::deadline(COMMAND), Duration::from_secs(1), || {
        let status = site.peer_agent().status(Duration::from_secs(15));
        last = status
            .as_ref()
            .map_or_else(ToString::to_string, |status| status.reasons.join("; "));
        let blocked = status.is_ok_and(|status| status.state == State::Blocked);
        Ok::<_, String>((blocked && last.contains("in no Kubernetes cluster")).then_some(()))
    })?;
    ready.ok_or_else(|| format!("{} is not ready to join: {last}", site.peer.name))?;
    let call = k8s::command(&site.config, COMMAND).args(["get-join-token", &site.peer.name]);
    let token = succeed(&site.runner, &call)?.stdout;
    Ok(String::from_utf8_lossy(&token).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use two_node_ha_config::FloatingAddress;

    use super::*;

    #[test]
    fn the_new_api_server_is_valid_for_the_addresses_that_follow_the_voter() {
        let mut config = two_node_ha_planner::world::config();
        assert_eq!(options(&config, None), Ok(None));
        config.addresses.push(FloatingAddress {
            ip: "2001:db8::100".parse().unwrap(),
            prefix: 64,
            nic: None,
        });
        let wanted = "extra-sans:\n- \"2001:db8::100\"\n";
        assert_eq!(options(&config, None), Ok(Some(wanted.into())));
    }
}
