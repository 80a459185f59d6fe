//! What differs between the cluster of a backup and this one, outside of the datastore.

use std::net::IpAddr;

use two_node_ha_backup::{Contents, Summary};
use two_node_ha_config::Config;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_kube::{Api, token};
use two_node_ha_planner::printable::printable;
use two_node_ha_site::token_keys;

/// This cluster.
#[derive(Debug, Default)]
pub struct Cluster {
    /// By its datastore. Empty if that does not answer.
    pub summary: Summary,
    pub token_keys: Vec<String>,
    pub kubelet: Arguments,
    pub api_server: Arguments,
}

impl Cluster {
    /// Without an answer of the datastore, the keys for tokens tell.
    pub fn is_other_than(&self, backup: &Summary, its_keys: &[String]) -> bool {
        match self.summary.uid {
            Some(_) => differ(&backup.uid, &self.summary.uid),
            None => {
                !its_keys.is_empty()
                    && self
                        .token_keys
                        .last()
                        .is_some_and(|own| !its_keys.contains(own))
            }
        }
    }

    /// The first address of the range for Services.
    fn api_address(&self) -> Option<IpAddr> {
        self.summary.api_address.or_else(|| {
            Some(
                match self
                    .api_server
                    .get("service-cluster-ip-range")?
                    .split('/')
                    .next()?
                    .parse()
                    .ok()?
                {
                    IpAddr::V4(range) => IpAddr::V4((range.to_bits() | 1).into()),
                    IpAddr::V6(range) => IpAddr::V6((range.to_bits() | 1).into()),
                },
            )
        })
    }

    /// Fails if an earlier restore has had one of these keys accepted.
    pub fn require_untrusted(&self, keys: &[String], config: &Config) -> Result<(), String> {
        match keys
            .iter()
            .map(|key| token_keys::file_name(key))
            .find(|name| self.api_server.0.contains(name))
        {
            Some(name) => Err(format!(
                "an earlier restore has made the old tokens valid. On both nodes: `sed -i /{name}/d {}` and `systemctl restart {}`",
                config.k8s.arguments_file("kube-apiserver").display(),
                config.k8s.unit(config.k8s.distribution.api_server)
            )),
            None => Ok(()),
        }
    }

    /// Fails if the cluster would not work with the backup's objects.
    pub fn check(&self, backup: &Summary, is_other: bool, config: &Config) -> Result<(), String> {
        if let Some((then, now)) = backup
            .api_address
            .zip(self.api_address())
            .filter(|(then, now)| then != now)
        {
            return Err(format!(
                "the backup's Services are in a range that begins with {then}, and this cluster's begins with {now}. Form \
                 the cluster with the old range; see two-node-ha-runbook(7), \"Both nodes are lost\""
            ));
        }
        if backup.encrypted && self.api_server.get("encryption-provider-config").is_none() {
            return Err(format!(
                "the backup has encrypted objects, which this API server could not read. On both nodes, put the old \
                 cluster's --encryption-provider-config into {}",
                config.k8s.arguments_file("kube-apiserver").display()
            ));
        }
        let has_changed = is_other || differ(&backup.dns_address, &self.summary.dns_address);
        let asked = self.kubelet.get("cluster-dns").unwrap_or("no address");
        match backup.dns_address {
            Some(then) if has_changed && !asked.split(',').any(|one| one.parse() == Ok(then)) => {
                Err(format!(
                    "no pod could resolve a name: the backup has DNS at {then}, and the kubelet sends pods to {asked}. First: \
                 `k8s disable dns`, `k8s set dns.service-ip={then}`, `k8s enable dns`. If --cluster-dns is your own, add \
                 the address there"
                ))
            }
            _ => Ok(()),
        }
    }
}

fn differ<T: PartialEq>(then: &Option<T>, now: &Option<T>) -> bool {
    then.is_some() && now.is_some() && then != now
}

/// What the plan says of a backup from another cluster.
pub fn describe_other(backup: &Contents, keeps_tokens: bool) -> String {
    let secrets = backup.summary.token_secrets;
    let tokens = match keeps_tokens {
        true => format!(
            "The old tokens of service accounts stay valid ({secrets} in Secrets): both API servers get the old public key \
             as a further {}. If the old machines may be in other hands, add --new-tokens.",
            token_keys::FLAG
        ),
        false => format!(
            "Tokens of service accounts that another key has signed are made anew ({secrets} in Secrets): their users have to fetch them again."
        ),
    };
    format!(
        "THE BACKUP IS FROM ANOTHER CLUSTER. This one keeps its own certificates, so each kubeconfig needs the new authority; \
         and its own settings of the snap.\n{tokens}"
    )
}

/// Has Kubernetes replace each token that none of these keys has signed. It would keep such a token for ever.
pub fn renew_dead_tokens(api: &dyn Api, keys: &[String]) -> Result<(), String> {
    let ids: Vec<_> = keys.iter().map(|key| token_keys::id(key)).collect();
    for secret in token::list(api)? {
        if !ids.is_empty() && secret.key_id().is_some_and(|id| !ids.contains(&id)) {
            secret.renew(api)?;
            outln!("the Secret {} gets a new token", printable(&secret.name()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
    use serde_json::json;
    use two_node_ha_kube::scripted::ScriptedApi;
    use two_node_ha_planner::world::config;

    use super::*;

    fn summary(uid: &str, range: u8, dns: u8) -> Summary {
        Summary {
            uid: Some(uid.into()),
            api_address: Some([10, 0, range, 1].into()),
            dns_address: Some([10, 0, range, dns].into()),
            ..Summary::default()
        }
    }

    #[test]
    fn a_cluster_that_could_not_use_the_objects_is_refused() {
        let onto = |backup, asked: &str| {
            let kubelet = Arguments(format!("--cluster-dns={asked}"));
            let cluster = Cluster {
                summary: summary("new", 0, 21),
                kubelet,
                ..Cluster::default()
            };
            cluster.check(&backup, cluster.is_other_than(&backup, &[]), &config())
        };
        for uid in ["old", "new"] {
            assert!(
                onto(summary(uid, 0, 207), "10.0.0.21")
                    .unwrap_err()
                    .contains("dns.service-ip=10.0.0.207")
            );
        }
        assert_eq!(
            onto(summary("old", 0, 207), "192.0.2.53,10.0.0.207"),
            Ok(())
        );
        assert_eq!(onto(summary("new", 0, 21), "192.0.2.53"), Ok(()));
        assert!(
            onto(summary("old", 9, 21), "10.0.9.21")
                .unwrap_err()
                .contains("old range")
        );
        assert!(
            onto(
                Summary {
                    encrypted: true,
                    ..Summary::default()
                },
                ""
            )
            .unwrap_err()
            .contains("encrypted")
        );
    }

    #[test]
    fn a_cluster_whose_datastore_is_silent_is_known_by_its_arguments() {
        let (own, old) = (["b3du".to_owned()], ["b2xk".to_owned()]);
        let api_server = Arguments(format!(
            "--service-cluster-ip-range=10.0.0.0/24\n--file=/{}",
            token_keys::file_name(&old[0])
        ));
        let silent = Cluster {
            token_keys: own.to_vec(),
            api_server,
            ..Cluster::default()
        };
        let backup = summary("old", 0, 7);
        assert_eq!(
            [&old[..], &own, &[]].map(|keys| silent.is_other_than(&backup, keys)),
            [true, false, false]
        );
        assert_eq!(
            [0, 9].map(|range| silent
                .check(&summary("old", range, 7), false, &config())
                .is_ok()),
            [true, false]
        );
        assert_eq!(
            [own, old].map(|keys| silent.require_untrusted(&keys, &config()).is_ok()),
            [true, false]
        );
    }

    #[test]
    fn only_a_token_that_is_known_to_be_dead_is_renewed() {
        let secret = |(name, id): (&str, String)| {
            let token = format!(
                "{}.e30.",
                URL_SAFE_NO_PAD.encode(json!({"kid": id}).to_string())
            );
            json!({"metadata": {"namespace": "shop", "name": name}, "data": {"token": STANDARD.encode(token)}})
        };
        let all = [
            ("alive", token_keys::id("b3du")),
            ("dead", token_keys::id("b2xk")),
            ("unknown", String::new()),
        ];
        let api = ScriptedApi {
            secrets: all.map(secret).into(),
            ..ScriptedApi::default()
        };
        renew_dead_tokens(&api, &[]).unwrap();
        renew_dead_tokens(&api, &["b3du".into()]).unwrap();
        assert_eq!(
            api.requests(),
            ["PATCH /api/v1/namespaces/shop/secrets/dead"]
        );
    }
}
