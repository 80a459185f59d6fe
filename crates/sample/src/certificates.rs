//! Certificates and keys that a test makes for itself. It needs [`OPENSSL`](crate::skip::OPENSSL).

use std::process::Command;

/// A certificate and its key, both in PEM.
#[derive(Debug)]
pub struct Identity {
    /// The certificate, which is signed by its own key.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

impl Identity {
    /// As MicroK8s' administrator has it: RSA with 2048 bits, and X.509 version 1, without extensions.
    ///
    /// # Panics
    ///
    /// If openssl fails.
    #[must_use]
    #[allow(clippy::expect_used, reason = "only tests call it")]
    pub fn make_version_1() -> Self {
        let request = "req -x509 -config /dev/null -newkey rsa:2048 -nodes -keyout - -subj /CN=admin/O=system:masters";
        // OpenSSL 3.2 and newer have to be asked for version 1, and the older ones do not know the option.
        let made = [&["-x509v1"][..], &[]].into_iter().find_map(|option| {
            let mut openssl = Command::new("openssl");
            let output = openssl
                .args(request.split(' '))
                .args(option)
                .output()
                .ok()?;
            let both = String::from_utf8(output.stdout).ok()?;
            let (key, certificate) = both.split_at(both.find("-----BEGIN CERTIFICATE")?);
            Some(Self {
                certificate: certificate.to_owned(),
                key: key.to_owned(),
            })
        });
        made.expect("`openssl req` has made no certificate")
    }
}
