//! Checks of the addresses that follow the voter: both API servers' certificates, and the load balancer's ranges.

use std::cell::LazyCell;
use std::error::Error;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{self, CertificateError, ClientConfig, ClientConnection, RootCertStore};
use two_node_ha_config::Node as Server;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_host::certificates::{self, Scope};
use two_node_ha_host::snap;
use two_node_ha_host::snap::installed::{Installed, minor};
use two_node_ha_kube as kube;
use two_node_ha_kube::{Credentials, KubeClient};
use two_node_ha_tls::cryptography;

use super::{Finding, Node};

const CERTIFICATE: &str = "address in TLS";
const BALANCER: &str = "load balancer";

/// What to type on one distribution.
struct Advice {
    show_ranges: &'static str,
    set_ranges: &'static str,
}

const OF_K8S: Advice = Advice {
    show_ranges: "k8s get load-balancer",
    set_ranges: "k8s set load-balancer.cidrs=…",
};

const OF_MICROK8S: Advice = Advice {
    show_ranges: "microk8s kubectl get ipaddresspools -A",
    set_ranges: "microk8s kubectl edit ipaddresspools -A",
};

/// The answer of `k8s get load-balancer`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct LoadBalancer {
    enabled: bool,
    l2_mode: bool,
    cidrs: Option<Vec<String>>,
}

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let config = node.config;
    if config.addresses.is_empty() {
        return Vec::new();
    }
    let credentials = Credentials::read(config, node.paths);
    let is_microk8s = config.k8s.distribution.is_microk8s();
    let balancer = match is_microk8s {
        true => pools(node),
        false => {
            let call = snap::command(config, Duration::from_secs(30));
            node.output(&call.args(["get", "load-balancer", "--output-format=json"]))
        }
    };
    let advice = if is_microk8s { &OF_MICROK8S } else { &OF_K8S };
    let addresses: Vec<_> = config.addresses.iter().map(|address| address.ip).collect();
    let scope = LazyCell::new(|| narrowest_scope(Installed::here(node.runner, config)));
    let find_remedy = |server: &Server, ip| -> Result<_, Box<dyn Error>> {
        let credentials = credentials.as_ref().map_err(String::as_str)?;
        if fetch_names(credentials, server.address, ip)?.is_some() {
            return Ok(None);
        }
        if is_microk8s {
            return Ok(Some(microk8s_remedy(ip)));
        }
        let names = fetch_names(credentials, server.address, server.address)?;
        Ok(Some(k8s_remedy(*scope, server, names, &addresses)))
    };
    let mut all = Vec::new();
    for &ip in &addresses {
        for server in &config.nodes {
            all.push(certificate(&server.name, ip, find_remedy(server, ip)));
        }
        all.push(load_balancer(advice, balancer.as_deref(), ip));
    }
    all.push(Finding::good("address serves", match snap::find_replaced_proxy(node.paths, config) {
        None => "the API, NodePorts, and the voter's pods in the host's network",
        Some(_) => "the API, and the voter's pods in the host's network, but NO NodePort: kube-proxy is off, and Cilium serves \
                    only a node's own address. Try the address in the Service's externalIPs",
    }));
    all
}

/// The ranges of MicroK8s' addon metallb, in the form of `k8s get load-balancer`.
fn pools(node: &Node<'_>) -> Option<String> {
    let api = KubeClient::new(node.config, node.paths).ok()?;
    let ranges = kube::address_pool::ranges(&api).ok()?;
    Some(serde_json::json!({"enabled": true, "l2-mode": true, "cidrs": ranges}).to_string())
}

/// An unknown version gets the command that all versions accept.
fn narrowest_scope(snap: Option<Installed>) -> Scope {
    match snap.and_then(|snap| minor(&snap.version)) {
        Some(33..) => Scope::ApiServer,
        _ => Scope::All,
    }
}

/// One command for all addresses, because a second one would drop what the first has added.
fn k8s_remedy(
    scope: Scope,
    server: &Server,
    present: Option<Vec<String>>,
    addresses: &[IpAddr],
) -> String {
    let caveat = match present {
        Some(_) => "",
        None => "; add an --extra-sans for each name that the certificate is to keep",
    };
    let mut names = present.unwrap_or_default();
    names.extend(addresses.iter().map(IpAddr::to_string));
    certificates::k8s_renewal(scope, Some(server), &names) + caveat
}

/// OpenSSL keeps only the last of several lines with the same number.
fn microk8s_remedy(ip: IpAddr) -> String {
    format!(
        "add `IP.99 = {ip}` below [ alt_names ] in /var/snap/microk8s/current/certs/csr.conf.template, with another \
         number if 99 is taken; then {}",
        certificates::microk8s_renewal("server.crt")
    )
}

fn certificate(
    server: &str,
    ip: IpAddr,
    remedy: Result<Option<String>, Box<dyn Error>>,
) -> Finding {
    match remedy {
        Ok(None) => Finding::good(
            CERTIFICATE,
            format!("the API server on {server} is valid for {ip}"),
        ),
        Ok(Some(remedy)) => Finding::warning(
            CERTIFICATE,
            format!(
                "the certificate of the API server on {server} lacks {ip}, so kubectl refuses it there"
            ),
            format!("on {server}: {remedy}"),
        ),
        Err(why) => Finding::warning(
            CERTIFICATE,
            format!("the API server on {server} cannot be checked for {ip}: {why}"),
            "run this again once `two-node-ha status` shows a voter and a spare",
        ),
    }
}

/// The names in the certificate of the API server on `server`, or `None` if `ip` is not among them. No request is sent.
fn fetch_names(
    credentials: &Credentials,
    server: IpAddr,
    ip: IpAddr,
) -> Result<Option<Vec<String>>, Box<dyn Error>> {
    let port = credentials
        .server
        .parse::<http::Uri>()?
        .port_u16()
        .unwrap_or(443);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        CertificateDer::pem_slice_iter(&credentials.authority).flatten(),
    );
    let tls = ClientConfig::builder_with_provider(cryptography())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut stream = TcpStream::connect_timeout(&SocketAddr::new(server, port), PATIENCE)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    let mut connection = ClientConnection::new(Arc::new(tls), ip.into())?;
    while connection.is_handshaking() {
        if let Err(error) = connection.complete_io(&mut stream) {
            return match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(rustls::Error::InvalidCertificate(
                    CertificateError::NotValidForName
                    | CertificateError::NotValidForNameContext { .. },
                )) => Ok(None),
                _ => Err(error.into()),
            };
        }
    }
    let chain = connection.peer_certificates().unwrap_or_default();
    Ok(chain.first().map(certificates::names_in))
}

fn load_balancer(advice: &Advice, answer: Option<&str>, ip: IpAddr) -> Finding {
    let Some(balancer) = answer.and_then(|json| serde_json::from_str::<LoadBalancer>(json).ok())
    else {
        return Finding::warning(
            BALANCER,
            "its ranges cannot be read",
            format!(
                "make sure that `{}` does not include {ip}",
                advice.show_ranges
            ),
        );
    };
    let range = balancer
        .cidrs
        .iter()
        .flatten()
        .find(|range| contains(range, ip) == Some(true));
    match range.filter(|_| balancer.enabled && balancer.l2_mode) {
        None => Finding::good(BALANCER, format!("does not announce {ip}")),
        Some(range) => Finding::bad(
            BALANCER,
            format!(
                "may give {ip} to a Service, from its range {range:?}: both nodes would answer for it"
            ),
            format!(
                "choose another [[address]], or leave it out of `{}`",
                advice.set_ranges
            ),
        ),
    }
}

/// Whether `ADDRESS/PREFIX` or `FIRST-LAST` contains the address. `None` if the text is neither.
fn contains(range: &str, ip: IpAddr) -> Option<bool> {
    let address = |text: &str| text.trim().parse::<IpAddr>().ok();
    if let Some((first, last)) = range.split_once('-') {
        return Some((address(first)?..=address(last)?).contains(&ip));
    }
    let (network, prefix) = range.split_once('/')?;
    let common = match (address(network)?, ip) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return Some(false),
    };
    Some(common >= prefix.trim().parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Grade::{Bad, Good, Warning};

    /// The remedy for two addresses on this version of the snap.
    fn remedy(version: &str, present: Option<Vec<String>>) -> String {
        let snap = Installed::of(&format!("Name\nk8s {version} 1 stable\n"));
        let config = two_node_ha_planner::world::config();
        let addresses = [100, 101].map(|last| IpAddr::from([192, 0, 2, last]));
        k8s_remedy(narrowest_scope(snap), &config.nodes[1], present, &addresses)
    }

    #[test]
    fn one_command_adds_all_addresses_and_keeps_names_and_lifetime() {
        let advice = remedy("v1.33.0", Some(vec!["hatwo".into(), "192.0.2.100".into()]));
        assert_eq!(
            advice.split('`').nth(1).unwrap(),
            "k8s refresh-certs --expires-in 20y --certificates apiserver --extra-sans hatwo \
             --extra-sans 192.0.2.100 --extra-sans 192.0.2.101"
        );
        assert!(!advice.contains("to keep") && remedy("v1.33.0", None).contains("to keep"));
    }

    #[test]
    fn a_snap_that_may_lack_the_option_is_said_to_renew_all_certificates() {
        for version in ["v1.32.9", ""] {
            let advice = remedy(version, Some(Vec::new()));
            assert!(
                !advice.contains("--certificates") && advice.contains("nine certificates"),
                "{advice}"
            );
        }
    }

    #[test]
    fn a_second_address_on_microk8s_does_not_replace_the_first() {
        assert!(microk8s_remedy([192, 0, 2, 101].into()).contains("another number"));
    }

    #[test]
    fn an_address_that_the_load_balancer_may_announce_is_a_fault() {
        let ip = "192.0.2.100".parse().unwrap();
        for (enabled, l2, range, grade) in [
            (true, true, "192.0.2.96/29", Bad),
            (true, true, "192.0.2.100/32", Bad),
            (true, true, "192.0.2.90-192.0.2.100", Bad),
            (true, true, "192.0.2.96/30", Good),
            (true, true, "192.0.2.101-192.0.2.110", Good),
            (true, true, "::/0", Good),
            (true, false, "192.0.2.96/29", Good),
            (false, true, "192.0.2.96/29", Good),
        ] {
            let answer = serde_json::json!({"enabled": enabled, "l2-mode": l2, "cidrs": [range]});
            assert_eq!(
                load_balancer(&OF_K8S, Some(&answer.to_string()), ip).grade,
                grade,
                "{answer}"
            );
        }
        assert_eq!(load_balancer(&OF_K8S, None, ip).grade, Warning);
    }
}
