//! The login on the witness, which has only Debian's corosync-qnetd.

use std::time::Duration;

use two_node_ha_command::succeed;
use two_node_ha_config::Witness;
use two_node_ha_site::Site;
use two_node_ha_site::witness::Certificate;

use crate::pair::{Remote, ThisNode};
use crate::tasks::{NodeState, Nodes, Task};

const COMMAND: Duration = Duration::from_secs(120);
const SCRIPT: &str = include_str!("host.sh");
const TLS_REQUIRED: &str = "Required (client certificate required)";

/// A witness that can take this pair.
pub struct WitnessHost<'a> {
    site: &'a Site,
    login: Box<dyn Remote>,
    /// What tells this pair from another one of the same name.
    owner: String,
    /// Whether it still accepts clients without a certificate.
    is_open: bool,
}

impl ThisNode {
    /// Logs in to the configured witness, by default at its address, and checks it. Changes nothing.
    pub fn meet_witness(
        &self,
        destination: Option<&str>,
        nodes: &Nodes<'_>,
        here: &NodeState,
    ) -> Result<Option<WitnessHost<'_>>, String> {
        let site = &self.site;
        let Some(witness) = &site.config.witness else {
            return Ok(None);
        };
        let owner = here.cluster_certificate.clone();
        let owner = owner.ok_or("the certificate of this Kubernetes cluster cannot be read")?;
        let address = witness.address.to_string();
        let login = self
            .transport
            .log_in(destination.unwrap_or(&address), &site.paths)
            .map_err(|why| why.replace("--ssh", "--witness-ssh"))?;
        let mut host = WitnessHost {
            site,
            login,
            owner,
            is_open: false,
        };
        let checked = host.check(witness);
        host.is_open =
            checked.map_err(|why| format!("{}, the witness: {why}", host.login.host()))?;
        nodes.both(|_| Task::ReachWitness)?;
        Ok(Some(host))
    }
}

impl WitnessHost<'_> {
    /// What [`Self::admit`] does, for a plan.
    pub fn describe(&self) -> String {
        let close = match self.is_open {
            true => "have corosync-qnetd require TLS, restart it, and ",
            false => "",
        };
        let (host, name) = (self.login.host(), &self.site.config.cluster.name);
        format!("{host}: {close}make a certificate for the pair `{name}`, which both nodes get")
    }

    /// Gives both nodes a new certificate of this witness.
    pub fn admit(&self, nodes: &Nodes<'_>) -> Result<(), String> {
        let host = self.login.host();
        let certificate = self
            .issue()
            .map_err(|why| format!("{host}, the witness: {why}"))?;
        nodes
            .both(|_| Task::Certificate(Some(certificate.clone())))
            .map(drop)
    }

    fn issue(&self) -> Result<Certificate, String> {
        let witness = self
            .site
            .config
            .witness
            .as_ref()
            .ok_or("none is configured")?;
        // The question may have stood for hours.
        if self.check(witness)? {
            self.run("require-tls")?;
            if self.check(witness)? {
                return Err("it still accepts clients without a certificate: see `systemctl cat corosync-qnetd` there".into());
            }
        }
        let text = self.run("issue")?;
        match text.lines().collect::<Vec<_>>()[..] {
            [.., one, other] => Ok(Certificate([one.into(), other.into()])),
            _ => Err("it has made no certificate".into()),
        }
    }

    fn check(&self, witness: &Witness) -> Result<bool, String> {
        let config = &self.site.config;
        if config
            .nodes
            .iter()
            .any(|node| node.hostname == self.login.host())
        {
            return Err(
                "that is one of the two nodes. --witness-ssh USER@HOST selects the third machine"
                    .into(),
            );
        }
        judge(
            &self.run("look")?,
            witness.port,
            &config.cluster.name,
            &self.owner,
        )
    }

    fn run(&self, action: &str) -> Result<String, String> {
        let words = [
            "sh",
            "-s",
            action,
            &self.site.config.cluster.name,
            &self.owner,
        ];
        let call = self.login.call(&words, COMMAND).input(SCRIPT);
        let output = succeed(&self.site.runner, &call)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Whether the witness has to be restarted with TLS, by what the script has found there. Fails if it cannot take the pair.
fn judge(found: &str, port: u16, name: &str, owner: &str) -> Result<bool, String> {
    let value = |key: &str| {
        let mut lines = found.lines();
        lines.find_map(|line| Some(line.strip_prefix(key)?.strip_prefix(':')?.trim()))
    };
    let (Some(address), Some(tls)) = (value("QNetd address"), value("TLS")) else {
        return Err("corosync-qnetd does not run there: apt-get install corosync-qnetd; systemctl enable --now corosync-qnetd".into());
    };
    if !address.ends_with(&format!(":{port}")) {
        return Err(format!(
            "it listens on {address:?}, and witness.port is {port}"
        ));
    }
    // qnetd would take the nodes of two pairs with one name for one cluster.
    if value("Owner").is_some_and(|theirs| theirs != owner) {
        return Err(format!(
            "it knows another pair as `{name}`. Give this one a `name` of its own in [cluster]; or, if the other one is \
             gone, there: rm /etc/corosync/qnetd/nssdb/cluster-{name}.crt"
        ));
    }
    let is_open = tls != TLS_REQUIRED;
    // Its clients include those that it is about to refuse, such as nodes with the certificate of a former witness.
    if is_open && value("Connected clusters") != Some("0") {
        return Err("it accepts clients without a certificate, and a restart would take the vote from those that are \
                    connected. When they all use TLS and are well: add `-s req` to COROSYNC_QNETD_OPTIONS in \
                    /etc/default/corosync-qnetd there, and restart it"
            .into());
    }
    Ok(is_open)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(tls: &str, clusters: u32, more: &str) -> Result<bool, String> {
        let text = format!(
            "QNetd address:\t\t\t*:5403\nTLS:\t\t\t\t{tls}\nConnected clients:\t\t2\nConnected clusters:\t\t{clusters}\n{more}"
        );
        judge(&text, 5403, "ha", "ours")
    }

    #[test]
    fn a_witness_is_restarted_only_if_it_is_open_and_serves_nobody() {
        let open = "Supported (client certificate required)";
        assert_eq!(found(open, 0, ""), Ok(true));
        assert_eq!(
            found("Required (client certificate not required)", 0, ""),
            Ok(true)
        );
        assert!(found(open, 2, "").unwrap_err().contains("-s req"));
        assert_eq!(found(TLS_REQUIRED, 2, ""), Ok(false));
    }

    #[test]
    fn a_name_belongs_to_one_pair() {
        assert_eq!(found(TLS_REQUIRED, 2, "Owner: ours"), Ok(false));
        for theirs in ["Owner: theirs", "Owner: "] {
            let why = found(TLS_REQUIRED, 0, theirs).unwrap_err();
            assert!(why.contains("another pair as `ha`"), "{why}");
        }
    }

    #[test]
    fn a_witness_that_does_not_listen_where_it_should_is_refused() {
        let why = judge("", 5403, "ha", "ours").unwrap_err();
        assert!(why.contains("apt-get install corosync-qnetd"), "{why}");
        let why = judge("QNetd address: *:15403\nTLS: x", 5403, "ha", "ours").unwrap_err();
        assert!(why.contains("witness.port is 5403"), "{why}");
    }
}
