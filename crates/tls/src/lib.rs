//! The cryptography of all TLS clients.
//!
//! rustls compares a client's key with its certificate, and can read only X.509 version 3 for that. MicroK8s signs its clients'
//! certificates without extensions, for which OpenSSL 3.0 writes version 1. The servers accept those.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, KeyProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, Signer, SigningKey};
use tokio_rustls::rustls::{self, InconsistentKeys, SignatureAlgorithm, SignatureScheme};
use x509_cert::der::{self, Decode as _, Encode as _};

/// Why a client cannot identify itself. No variant quotes the key.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("the client's key is not one of RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519")]
    Key(#[source] rustls::Error),
    #[error("the client's certificate cannot be read: {0}")]
    Certificate(der::Error),
    #[error("the client's key does not belong to its certificate")]
    Mismatch,
}

/// For a client without a certificate.
#[allow(
    deprecated,
    reason = "ring has no post-quantum key exchange; the snap's servers are on the two nodes"
)]
pub fn cryptography() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// For a client with this certificate and key, which rustls then accepts.
pub fn cryptography_for(
    certificate: &CertificateDer<'_>,
    key: &PrivateKeyDer<'_>,
) -> Result<Arc<CryptoProvider>, IdentityError> {
    let usual = cryptography();
    let key = usual.key_provider.load_private_key(key.clone_key());
    let pair = CertifiedKey::new(
        vec![certificate.clone().into_owned()],
        key.map_err(IdentityError::Key)?,
    );
    match pair.keys_match() {
        Ok(()) => return Ok(usual),
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            return Err(IdentityError::Mismatch);
        }
        Err(_) => {}
    }
    let certified = x509_cert::Certificate::from_der(certificate)
        .and_then(|read| read.tbs_certificate.subject_public_key_info.to_der())
        .map_err(IdentityError::Certificate)?;
    if pair.key.public_key().as_deref() != Some(&certified[..]) {
        return Err(IdentityError::Mismatch);
    }
    Ok(Arc::new(CryptoProvider {
        key_provider: &ComparedKeys,
        ..Arc::unwrap_or_clone(usual)
    }))
}

/// Loads each key as a [`ComparedKey`].
#[derive(Debug)]
struct ComparedKeys;

impl KeyProvider for ComparedKeys {
    fn load_private_key(
        &self,
        key: PrivateKeyDer<'static>,
    ) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        let key = cryptography().key_provider.load_private_key(key)?;
        Ok(Arc::new(ComparedKey(key)))
    }
}

/// A key that does not tell its public half, so that rustls does not read its certificate.
#[derive(Debug)]
struct ComparedKey(Arc<dyn SigningKey>);

impl SigningKey for ComparedKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        self.0.choose_scheme(offered)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}

#[cfg(test)]
mod tests {
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;
    use two_node_ha_sample::certificates::Identity;
    use two_node_ha_sample::skip_without;

    use super::*;

    const VERSION_3: &str = include_str!("../../host/tests/fixtures/certificates/until-2051.crt");

    fn read(certificate: &str, key: &str) -> (CertificateDer<'static>, PrivateKeyDer<'static>) {
        (
            CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap(),
            PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
        )
    }

    #[test]
    fn a_client_signs_with_the_key_of_a_certificate_of_version_1() {
        skip_without!(OPENSSL);
        let own = Identity::make_version_1();
        let (certificate, key) = read(&own.certificate, &own.key);
        let sign = |provider: &CryptoProvider| {
            let pair =
                CertifiedKey::from_der(vec![certificate.clone()], key.clone_key(), provider)?;
            let signer = pair.key.choose_scheme(&[SignatureScheme::RSA_PSS_SHA256]);
            signer.unwrap().sign(b"handshake")
        };
        sign(&cryptography()).expect_err("rustls reads version 1, so ComparedKey can go");
        sign(&cryptography_for(&certificate, &key).unwrap()).unwrap();
    }

    #[test]
    fn another_key_or_a_damaged_certificate_is_refused_in_each_version() {
        skip_without!(OPENSSL);
        let [own, other] = [(); 2].map(|()| Identity::make_version_1());
        for certificate in [&own.certificate, VERSION_3] {
            let (certificate, key) = read(certificate, &other.key);
            let refuse = |bytes: &[u8]| cryptography_for(&bytes.into(), &key).unwrap_err();
            assert!(matches!(refuse(&certificate), IdentityError::Mismatch));
            assert!(matches!(
                refuse(&certificate[..99]),
                IdentityError::Certificate(_)
            ));
        }
    }
}
