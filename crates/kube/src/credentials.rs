//! The server and the certificates of a kubeconfig.

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use kube::config::{Kubeconfig, KubeconfigError};
use secrecy::ExposeSecret as _;
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

/// The current context. Certificates and key are in PEM, and empty if the file has none. It has no `Debug`, because of
/// the key.
#[derive(PartialEq, Eq)]
pub struct Credentials {
    pub server: String,
    pub authority: Vec<u8>,
    pub(super) certificate: Vec<u8>,
    pub(super) key: Vec<u8>,
}

/// The errors of the parsers may quote the key, and are not kept.
#[derive(Debug, thiserror::Error)]
enum Unreadable {
    #[error(transparent)]
    File(std::io::Error),
    #[error("it is no kubeconfig")]
    Syntax,
    #[error("its current context names no API server")]
    NoServer,
    #[error("a certificate or the key in it is not Base64")]
    Base64,
    #[error("it refers to {0}: {1}")]
    Reference(String, std::io::Error),
}

impl Credentials {
    pub fn read(config: &Config, paths: &Paths) -> Result<Self, String> {
        let file = paths.at(&config.k8s.kubeconfig);
        Self::read_file(&file).map_err(|why| format!("reading {}: {why}", file.display()))
    }

    fn read_file(file: &Path) -> Result<Self, Unreadable> {
        let all = Kubeconfig::read_from(file).map_err(|error| match error {
            KubeconfigError::ReadConfig(error, _) => Unreadable::File(error),
            _ => Unreadable::Syntax,
        })?;
        let context = (all.contexts.into_iter())
            .find(|one| Some(&one.name) == all.current_context.as_ref())
            .and_then(|one| one.context)
            .ok_or(Unreadable::NoServer)?;
        let cluster = (all.clusters.into_iter())
            .find(|one| one.name == context.cluster)
            .and_then(|one| one.cluster)
            .unwrap_or_default();
        let user = (all.auth_infos.into_iter())
            .find(|one| Some(&one.name) == context.user.as_ref())
            .and_then(|one| one.auth_info)
            .unwrap_or_default();
        let server = cluster.server.ok_or(Unreadable::NoServer)?;
        let scheme = if server.contains("://") {
            ""
        } else {
            "https://"
        };
        let key = user.client_key_data.as_ref().map(|key| key.expose_secret());
        Ok(Self {
            server: format!("{scheme}{}", server.trim_end_matches('/')),
            authority: load(
                cluster.certificate_authority_data.as_deref(),
                cluster.certificate_authority,
            )?,
            certificate: load(
                user.client_certificate_data.as_deref(),
                user.client_certificate,
            )?,
            key: load(key, user.client_key)?,
        })
    }
}

/// kube loads these only for its own TLS. Go ignores the line breaks in Base64.
fn load(data: Option<&str>, file: Option<String>) -> Result<Vec<u8>, Unreadable> {
    let data = data.unwrap_or_default().replace(['\r', '\n'], "");
    match file.filter(|_| data.is_empty()) {
        Some(file) => std::fs::read(&file).map_err(|error| Unreadable::Reference(file, error)),
        None => BASE64_STANDARD.decode(data).map_err(|_| Unreadable::Base64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(user: &str) -> Result<Credentials, Unreadable> {
        let dir = tempfile::tempdir().unwrap();
        let text = format!(
            "current-context: own\n\
             contexts: [{{name: other, context: {{cluster: other}}}}, {{name: own, context: {{cluster: own, user: admin}}}}]\n\
             clusters:\n\
             - {{name: other, cluster: {{server: 'https://192.0.2.9'}}}}\n\
             - {{name: own, cluster: {{server: '127.0.0.1:6443/', certificate-authority-data: Y2E=}}}}\n\
             users: [{{name: admin, user: {{{user}}}}}]\n"
        );
        std::fs::write(dir.path().join("admin.conf"), text).unwrap();
        std::fs::write(dir.path().join("admin.crt"), "certificate").unwrap();
        Credentials::read_file(&dir.path().join("admin.conf"))
    }

    #[test]
    fn the_current_context_is_read_with_its_data_and_its_files() {
        let found = read("client-certificate: admin.crt, client-key-data: a2V5").unwrap();
        assert_eq!(found.server, "https://127.0.0.1:6443");
        assert_eq!(
            [&*found.authority, &found.certificate, &found.key],
            ["ca", "certificate", "key"].map(str::as_bytes)
        );
    }

    #[test]
    fn no_error_quotes_the_key() {
        for (user, words) in [
            ("client-key-data: SECRET!", "not Base64"),
            ("client-key-data: [SECRET", "no kubeconfig"),
            ("client-key: gone.key", "gone.key: No such file"),
        ] {
            let why = read(user).err().unwrap().to_string();
            assert!(why.contains(words) && !why.contains("SECRET"), "{why}");
        }
    }
}
