//! The public keys by which this node's API server checks the tokens of service accounts. Each is a SubjectPublicKeyInfo
//! in base64.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use sha2::{Digest as _, Sha256};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use two_node_ha_config::Config;
use two_node_ha_disk::atomic;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::Paths;
use two_node_ha_tls as tls;

pub const FLAG: &str = "--service-account-key-file";

fn arguments_file(paths: &Paths, config: &Config) -> PathBuf {
    paths.at(&config.k8s.arguments_file("kube-apiserver"))
}

fn files(arguments: &Arguments) -> impl Iterator<Item = &str> {
    arguments
        .all()
        .filter(|(name, _)| *name == FLAG)
        .map(|(_, file)| file)
}

/// Fails rather than leave a key out.
pub fn read(paths: &Paths, config: &Config) -> Result<Vec<String>, String> {
    let mut all = Vec::new();
    for file in files(&Arguments::read(&arguments_file(paths, config))?) {
        let pem = std::fs::read_to_string(paths.at(&config.k8s.expand(file)))
            .map_err(|error| format!("reading {file}: {error}"))?;
        let public = SubjectPublicKeyInfoDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok);
        let private = PrivateKeyDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok);
        let keys: Vec<_> = public
            .map(|key| STANDARD.encode(key))
            .chain(private.filter_map(public_half))
            .collect();
        if keys.len() != pem.matches("-----BEGIN ").count() {
            return Err(format!(
                "{file} has a key in a form that two-node-ha does not read"
            ));
        }
        all.extend(keys);
    }
    Ok(all)
}

fn public_half(private: PrivateKeyDer<'static>) -> Option<String> {
    let key = tls::cryptography()
        .key_provider
        .load_private_key(private)
        .ok()?;
    key.public_key().map(|public| STANDARD.encode(public))
}

/// The name of a key in the tokens that it has signed.
pub fn id(key: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(STANDARD.decode(key).unwrap_or_default()))
}

/// The file in which [`trust`] keeps a key.
pub fn file_name(key: &str) -> String {
    format!("restored-{:.8}.pub", id(key))
}

/// Has the API server accept these keys, too, from its next start on. Its own key stays the last argument, also in the
/// order of the alphabet: where the snap keeps only one value of a flag, it keeps that one.
pub fn trust(paths: &Paths, config: &Config, keys: &[String]) -> Result<(), String> {
    let (path, known) = (
        arguments_file(paths, config),
        read(paths, config).unwrap_or_default(),
    );
    let write = |path: &Path, text: &str| {
        atomic::replace(path, text.as_bytes())
            .map_err(|error| format!("writing {}: {error}", path.display()))
    };
    for key in keys.iter().filter(|key| !known.contains(key)) {
        STANDARD
            .decode(key)
            .map_err(|error| format!("a key for tokens in the backup: {error}"))?;
        let arguments = Arguments::read(&path)?;
        let own = files(&arguments)
            .last()
            .ok_or_else(|| format!("{} has no {FLAG}", path.display()))?;
        let file = Path::new(own)
            .with_file_name(file_name(key))
            .display()
            .to_string();
        write(
            &paths.at(&config.k8s.expand(&file)),
            &format!("-----BEGIN PUBLIC KEY-----\n{key}\n-----END PUBLIC KEY-----\n"),
        )?;
        if !files(&arguments).any(|named| named == file) {
            // MicroK8s' kubelite would take quotes for a part of the name.
            let quote = if config.k8s.distribution.has_kubelite {
                ""
            } else {
                "\""
            };
            let line = format!("{FLAG}={quote}{file}{quote}\n");
            write(&path, &(line + &arguments.0))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world::microk8s_config;

    use super::*;

    #[test]
    fn a_key_is_trusted_once_before_the_own_one_and_an_unknown_form_is_not_passed_over() {
        let (root, config) = (tempfile::tempdir().unwrap(), microk8s_config());
        let paths = Paths::rooted(root.path().into());
        let (file, own) = (
            arguments_file(&paths, &config),
            paths.at(&config.k8s.arguments_file("own")),
        );
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, format!("{FLAG}=${{SNAP_DATA}}/args/own")).unwrap();
        std::fs::write(
            &own,
            "-----BEGIN PUBLIC KEY-----\nb3du\n-----END PUBLIC KEY-----\n",
        )
        .unwrap();
        for _ in 0..2 {
            trust(&paths, &config, &["b3du".into(), "b2xk".into()]).unwrap();
            assert_eq!(read(&paths, &config).unwrap(), ["b2xk", "b3du"]);
        }
        assert!(trust(&paths, &config, &["no\nbase64".into()]).is_err());
        std::fs::write(
            &own,
            "-----BEGIN CERTIFICATE-----\nb3du\n-----END CERTIFICATE-----\n",
        )
        .unwrap();
        assert!(read(&paths, &config).is_err());
    }
}
