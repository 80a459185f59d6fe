//! The server and the certificates of a kubeconfig. kubectl reads the file, so every form that it accepts works.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

const KUBECTL: Duration = Duration::from_secs(60);

/// The current context. Certificates and key are in PEM, and empty if the file has none. It has no `Debug`, because of
/// the key.
pub struct Credentials {
    pub server: String,
    pub authority: Vec<u8>,
    pub(super) certificate: Vec<u8>,
    pub(super) key: Vec<u8>,
}

impl Credentials {
    pub fn read(runner: &dyn Runner, config: &Config, paths: &Paths) -> Result<Self, String> {
        let file = paths.at(&config.k8s.kubeconfig);
        let call = Call::new(paths.at(&config.k8s.kubectl_path), KUBECTL)
            .args([format!("--kubeconfig={}", file.display())])
            .args([
                "config",
                "view",
                "--raw",
                "--minify",
                "--flatten",
                "--output=json",
            ]);
        // A parser's error could quote the key.
        Self::parse(&succeed(runner, &call)?.stdout).ok_or_else(|| {
            format!(
                "{} names no API server, or has a damaged certificate",
                file.display()
            )
        })
    }

    fn parse(json: &[u8]) -> Option<Self> {
        let file: Value = serde_json::from_slice(json).ok()?;
        let (cluster, user) = (&file["clusters"][0]["cluster"], &file["users"][0]["user"]);
        let decoded = |value: &Value| {
            BASE64_STANDARD
                .decode(value.as_str().unwrap_or_default())
                .ok()
        };
        let server = cluster["server"].as_str()?.trim_end_matches('/');
        Some(Self {
            server: match server.contains("://") {
                true => server.to_owned(),
                false => format!("https://{server}"),
            },
            authority: decoded(&cluster["certificate-authority-data"])?,
            certificate: decoded(&user["client-certificate-data"])?,
            key: decoded(&user["client-key-data"])?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_a_scheme_is_reached_by_tls() {
        let json = br#"{"clusters": [{"cluster": {"server": "127.0.0.1:6443", "certificate-authority-data": "Y2E="}}]}"#;
        let read = Credentials::parse(json).unwrap();
        assert_eq!(
            (&*read.server, &*read.authority),
            ("https://127.0.0.1:6443", &b"ca"[..])
        );
        assert!(Credentials::parse(br#"{"clusters": null}"#).is_none());
    }
}
