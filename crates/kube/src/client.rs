//! Requests to the API server over HTTPS.

use std::io::Read as _;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use http::{Method, Request, Response};
use serde_json::Value;
use tokio_rustls::rustls::CertificateError::{ExpiredContext, NotValidYetContext};
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_host::tls::{self, IdentityError};
use two_node_ha_node::Paths;
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

use super::api::{Api, ApiError};
use super::credentials::Credentials;

const TIMEOUT: Duration = Duration::from_secs(15);
/// Webhooks that are waited for in vain take up to 30 s, and hanging up cancels the write. The server gives up after 60.
const WRITE: Duration = Duration::from_secs(65);
const WATCH: Duration = Duration::from_secs(300);

/// The largest answer, in bytes.
const LARGEST: u64 = 64 << 20;

/// A client that keeps its connection between requests.
#[derive(Clone)]
pub struct KubeClient {
    agent: ureq::Agent,
    server: String,
    /// For a read.
    timeout: Duration,
}

impl KubeClient {
    /// Reads the credentials, and does not connect yet.
    pub fn new(runner: &dyn Runner, config: &Config, paths: &Paths) -> Result<Self, String> {
        Self::with(Credentials::read(runner, config, paths)?).map_err(|why| {
            format!(
                "the certificates or the key in {} cannot be used: {why}",
                config.k8s.kubeconfig.display()
            )
        })
    }

    /// The same for the API server of the node with this address.
    pub fn on(self, address: IpAddr) -> Result<Self, String> {
        let own: http::Uri = self
            .server
            .parse()
            .map_err(|error| format!("{}: {error}", self.server))?;
        let theirs = SocketAddr::new(address, own.port_u16().unwrap_or(443));
        let server = format!("{}://{theirs}", own.scheme_str().unwrap_or("https"));
        Ok(Self { server, ..self })
    }

    /// The same with another limit for a read.
    pub fn within(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Waits for a change in a collection, or for some minutes. No change after the call of `watching` is missed.
    pub fn wait_for_change(&self, path: &str, watching: impl FnOnce()) -> Result<(), ApiError> {
        let list: Value = super::api::read(self, path, &[("limit", "1")])?;
        let version = list["metadata"]["resourceVersion"]
            .as_str()
            .unwrap_or_default();
        watching();
        let query = [
            ("watch", "1"),
            ("resourceVersion", version),
            ("timeoutSeconds", &WATCH.as_secs().to_string()),
        ];
        let request = self
            .agent
            .get(format!("{}{path}", self.server))
            .query_pairs(query);
        match request
            .config()
            .timeout_global(Some(WATCH + TIMEOUT))
            .build()
            .call()
        {
            Ok(mut answer) if answer.status().is_success() => answer
                .body_mut()
                .as_reader()
                .read(&mut [0])
                .map(drop)
                .map_err(|error| ApiError::new(&Method::GET, path, None, error)),
            answer => body(&Method::GET, path, answer).map(drop),
        }
    }

    fn with(credentials: Credentials) -> Result<Self, Unusable> {
        let config = ureq::Agent::config_builder()
            .tls_config(configure_tls(&credentials)?)
            .proxy(None)
            .max_redirects(0)
            .http_status_as_error(false)
            .timeout_global(Some(TIMEOUT))
            .user_agent("two-node-ha")
            .accept("application/json");
        Ok(Self {
            agent: config.build().into(),
            server: credentials.server,
            timeout: TIMEOUT,
        })
    }
}

/// Why no client can be made of a kubeconfig. The error of the PEM parser may quote the key, and is not kept.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("{0} is missing, or is not complete PEM")]
    Pem(&'static str),
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

fn configure_tls(credentials: &Credentials) -> Result<TlsConfig, Unusable> {
    let read = |pem, what| {
        CertificateDer::pem_slice_iter(pem)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|_| Unusable::Pem(what))
    };
    let converted = |all: &[CertificateDer<'_>]| {
        all.iter()
            .map(|der| Certificate::from_der(der).to_owned())
            .collect::<Vec<_>>()
    };
    let roots = read(&credentials.authority, "the authority's certificate")?;
    let chain = read(&credentials.certificate, "the client's certificate")?;
    let (mut cryptography, mut client) = (tls::cryptography(), None);
    if let Some(certificate) = chain.first() {
        let (key, for_ureq) = PrivateKeyDer::from_pem_slice(&credentials.key)
            .ok()
            .zip(PrivateKey::from_pem(&credentials.key).ok())
            .ok_or(Unusable::Pem("the client's key"))?;
        cryptography = tls::cryptography_for(certificate, &key)?;
        client = Some(ClientCert::new_with_certs(&converted(&chain), for_ureq));
    }
    let config = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(cryptography)
        .root_certs(RootCerts::new_with_certs(&converted(&roots)))
        .client_cert(client);
    Ok(config.build())
}

impl Api for KubeClient {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        let request = self.agent.get(format!("{}{path}", self.server));
        body(
            &Method::GET,
            path,
            request
                .query_pairs(query.iter().copied())
                .config()
                .timeout_global(Some(self.timeout))
                .build()
                .call(),
        )
    }

    fn change(&self, method: Method, path: &str, content: &Value) -> Result<(), ApiError> {
        let kind = match method {
            Method::PATCH => "application/strategic-merge-patch+json",
            _ => "application/json",
        };
        let request = Request::builder()
            .method(&method)
            .uri(format!("{}{path}", self.server))
            .header("content-type", kind)
            .body(content.to_string());
        let answer = request.map_err(Into::into).and_then(|request| {
            self.agent.run(
                self.agent
                    .configure_request(request)
                    .timeout_global(Some(WRITE))
                    .build(),
            )
        });
        body(&method, path, answer).map(drop)
    }

    fn for_thread(&self) -> Option<Box<dyn Api + Send>> {
        Some(Box::new(self.clone()))
    }
}

/// rustls names the present time in its words about a certificate's dates. The same failure has to keep its text, since the
/// journal gets each text once.
fn describe(error: &ureq::Error) -> String {
    let cause = match error {
        ureq::Error::Io(error) => error.get_ref().and_then(|cause| cause.downcast_ref()),
        _ => None,
    };
    match cause {
        Some(InvalidCertificate(ExpiredContext { .. })) => {
            "the server's certificate has expired".into()
        }
        Some(InvalidCertificate(NotValidYetContext { .. })) => {
            "the server's certificate is not valid yet, by this node's clock".into()
        }
        _ => error.to_string(),
    }
}

/// The body of a successful answer.
fn body(
    method: &Method,
    path: &str,
    answer: Result<Response<ureq::Body>, ureq::Error>,
) -> Result<Vec<u8>, ApiError> {
    let failed = |error| ApiError::new(method, path, None, describe(&error));
    let mut answer = answer.map_err(failed)?;
    let bytes = answer
        .body_mut()
        .with_config()
        .limit(LARGEST)
        .read_to_vec()
        .map_err(failed)?;
    let status = answer.status();
    if status.is_success() {
        return Ok(bytes);
    }
    let refusal: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let why = refusal["message"]
        .as_str()
        .map_or_else(|| status.to_string(), str::to_owned);
    Err(ApiError::new(method, path, Some(status.as_u16()), why))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use two_node_ha_sample::certificates::Identity;
    use two_node_ha_sample::skip_without;

    use super::*;

    #[test]
    fn the_administrator_of_microk8s_begins_a_handshake_unless_the_key_is_wrong() {
        skip_without!(OPENSSL);
        let [own, other] = [(); 2].map(|()| Identity::make_version_1());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = format!("https://{}", listener.local_addr().unwrap());
        let with_key = |key: &str| {
            KubeClient::with(Credentials {
                server: server.clone(),
                authority: Vec::new(),
                certificate: own.certificate.clone().into(),
                key: key.into(),
            })
        };
        for (key, words) in [
            (other.key.as_str(), "does not belong"),
            ("", "key is missing"),
        ] {
            let why = with_key(key).err().unwrap().to_string();
            assert!(why.contains(words), "{why}");
        }
        let served = std::thread::spawn(move || {
            let mut kind = [0];
            listener.accept().unwrap().0.read_exact(&mut kind).unwrap();
            kind
        });
        let client = with_key(&own.key).unwrap();
        client.get("/readyz", &[]).unwrap_err();
        assert_eq!(served.join().unwrap(), [22], "no record of a handshake");
    }

    #[test]
    fn a_certificate_outside_its_dates_is_described_without_the_time() {
        let at = |second| {
            tokio_rustls::rustls::pki_types::UnixTime::since_unix_epoch(Duration::from_secs(second))
        };
        let (time, not_after, not_before) = (at(500), at(100), at(900));
        for (cause, words) in [
            (ExpiredContext { time, not_after }, "has expired"),
            (NotValidYetContext { time, not_before }, "is not valid yet"),
        ] {
            // As rustls returns it from a handshake.
            let error =
                std::io::Error::new(std::io::ErrorKind::InvalidData, InvalidCertificate(cause));
            let why = body(&Method::GET, "/readyz", Err(error.into()))
                .unwrap_err()
                .why;
            assert!(why.contains(words) && !why.contains("500"), "{why}");
        }
    }

    #[test]
    fn a_deletion_carries_its_preconditions_and_a_refusal_stays_text() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        let served = std::thread::spawn(move || {
            let mut stream = listener.accept().unwrap().0;
            let mut request = Vec::new();
            BufReader::new(&stream)
                .read_until(b'}', &mut request)
                .unwrap();
            stream
                .write_all(b"HTTP/1.0 409 Conflict\r\n\r\n{\"message\": \"other\\nuid\"}")
                .unwrap();
            String::from_utf8(request).unwrap()
        });
        let client = KubeClient::with(Credentials {
            server,
            authority: Vec::new(),
            certificate: Vec::new(),
            key: Vec::new(),
        })
        .unwrap();
        let error = client
            .change(Method::DELETE, "/pod", &serde_json::json!({"uid": "7"}))
            .unwrap_err();
        assert_eq!(error.to_string(), "DELETE /pod: other\\nuid");
        assert!(error.is_outdated());
        assert!(served.join().unwrap().ends_with(r#"{"uid":"7"}"#));
    }
}
