//! Requests to the API server, for callers that wait.

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http::{Method, Request};
use http_body_util::{BodyExt as _, Limited};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use serde_json::Value;
use tokio::runtime::{Builder, Handle};
use tokio_rustls::rustls::CertificateError::{ExpiredContext, NotValidYetContext};
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_tls as tls;
use two_node_ha_tls::IdentityError;

use super::api::{Api, ApiError};
use super::credentials::Credentials;

pub(super) const TIMEOUT: Duration = Duration::from_secs(15);
/// Webhooks that are waited for in vain take up to 30 s, and hanging up cancels the write. The server gives up after 60.
const WRITE: Duration = Duration::from_secs(65);

/// The largest answer, in bytes.
const LARGEST: usize = 64 << 20;

/// One thread serves the connections and the watches of all clients. It starts with the first client.
static RUNTIME: LazyLock<std::io::Result<Handle>> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    std::thread::Builder::new()
        .name("kubernetes".into())
        .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
});

/// A client that keeps its connections between requests.
#[derive(Clone)]
pub struct KubeClient {
    pub(super) client: kube::Client,
    pub(super) runtime: Handle,
    server: String,
    /// For a read.
    timeout: Duration,
}

/// Why no client can be made of a kubeconfig. The error of the PEM parser may quote the key, and is not kept.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("{0} is missing, or is not complete PEM")]
    Pem(&'static str),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    #[error("starting the client's thread: {0}")]
    Runtime(&'static std::io::Error),
}

impl KubeClient {
    /// Reads the credentials, and does not connect yet.
    pub fn new(config: &Config, paths: &Paths) -> Result<Self, String> {
        Self::log_in(&Credentials::read(config, paths)?, config)
    }

    /// The same with credentials that were read.
    pub fn log_in(credentials: &Credentials, config: &Config) -> Result<Self, String> {
        Self::with(credentials).map_err(|why| {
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

    /// kube's usual layers are left out: they would repeat requests, follow `HTTPS_PROXY`, and log each failure.
    fn with(credentials: &Credentials) -> Result<Self, Unusable> {
        let runtime = RUNTIME.as_ref().map_err(Unusable::Runtime)?;
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let connector = HttpsConnector::from((tcp, Arc::new(configure_tls(credentials)?)));
        let http = legacy::Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(8)
            .build(connector);
        let _entered = runtime.enter();
        Ok(Self {
            client: kube::Client::new(http, "default"),
            runtime: runtime.clone(),
            server: credentials.server.clone(),
            timeout: TIMEOUT,
        })
    }

    pub(super) fn prepare(&self, path: &str, query: &[(&str, &str)]) -> http::request::Builder {
        let mut encoded = form_urlencoded::Serializer::new(String::new());
        let query = encoded.extend_pairs(query).finish();
        let mark = if query.is_empty() { "" } else { "?" };
        Request::builder()
            .uri(format!("{}{path}{mark}{query}", self.server))
            .header("user-agent", "two-node-ha")
            .header("accept", "application/json")
    }

    /// Creates an object in the form in which the API server stores its own kinds.
    pub fn create_stored(&self, path: &str, value: &[u8]) -> Result<(), ApiError> {
        let request = self
            .prepare(path, &[])
            .header("content-type", "application/vnd.kubernetes.protobuf");
        self.send((&Method::POST, path), request, value.into(), WRITE)
            .map(drop)
    }

    /// Returns the body of a successful answer.
    fn send(
        &self,
        (method, path): (&Method, &str),
        request: http::request::Builder,
        body: Vec<u8>,
        within: Duration,
    ) -> Result<Vec<u8>, ApiError> {
        let exchange = async {
            let request = request.method(method).body(body.into())?;
            let (head, body) = self.client.send(request).await?.into_parts();
            let body = Limited::new(body, LARGEST).collect().await?.to_bytes();
            Ok::<_, Box<dyn Error + Send + Sync>>((head.status, body))
        };
        let failed = |status, why| ApiError::new(method, path, status, why);
        let (status, body) = (self.runtime)
            .block_on(async { tokio::time::timeout(within, exchange).await })
            .map_err(|_| failed(None, format!("no answer within {} s", within.as_secs())))?
            .map_err(|error| failed(None, describe(&*error)))?;
        if status.is_success() {
            return Ok(body.into());
        }
        let refusal: Value = serde_json::from_slice(&body).unwrap_or_default();
        let why = refusal["message"]
            .as_str()
            .map_or_else(|| status.to_string(), str::to_owned);
        Err(failed(Some(status.as_u16()), why))
    }
}

fn configure_tls(credentials: &Credentials) -> Result<ClientConfig, Unusable> {
    let read = |pem, what| {
        CertificateDer::pem_slice_iter(pem)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|_| Unusable::Pem(what))
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(read(&credentials.authority, "the authority's certificate")?);
    let begin = |cryptography| {
        ClientConfig::builder_with_provider(cryptography)
            .with_safe_default_protocol_versions()
            .map(|config| config.with_root_certificates(roots))
    };
    let chain = read(&credentials.certificate, "the client's certificate")?;
    let Some(certificate) = chain.first() else {
        return Ok(begin(tls::cryptography())?.with_no_client_auth());
    };
    let key = PrivateKeyDer::from_pem_slice(&credentials.key)
        .map_err(|_| Unusable::Pem("the client's key"))?;
    Ok(begin(tls::cryptography_for(certificate, &key)?)?.with_client_auth_cert(chain, key)?)
}

impl Api for KubeClient {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        let request = self.prepare(path, query);
        self.send((&Method::GET, path), request, Vec::new(), self.timeout)
    }

    fn change(&self, method: Method, path: &str, content: &Value) -> Result<(), ApiError> {
        let kind = match method {
            Method::PATCH => "application/strategic-merge-patch+json",
            _ => "application/json",
        };
        let request = self.prepare(path, &[]).header("content-type", kind);
        self.send((&method, path), request, content.to_string().into(), WRITE)
            .map(drop)
    }

    fn for_thread(&self) -> Option<Box<dyn Api + Send>> {
        Some(Box::new(self.clone()))
    }
}

/// The innermost cause. rustls names the present time in its words about a certificate's dates, but the same failure has
/// to keep its text, since the journal gets each text once.
fn describe(error: &(dyn Error + 'static)) -> String {
    let cause = match error.downcast_ref::<std::io::Error>() {
        Some(error) => error.get_ref().map(|cause| cause as &dyn Error),
        None => error.source(),
    };
    match (error.downcast_ref(), cause) {
        (Some(InvalidCertificate(ExpiredContext { .. })), _) => {
            "the server's certificate has expired".into()
        }
        (Some(InvalidCertificate(NotValidYetContext { .. })), _) => {
            "the server's certificate is not valid yet, by this node's clock".into()
        }
        (_, Some(cause)) => describe(cause),
        (_, None) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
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
            KubeClient::with(&Credentials {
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
            let why = describe(&kube::Error::Service(std::io::Error::other(error).into()));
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
        let client = KubeClient::with(&Credentials {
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

    #[test]
    fn a_server_that_never_answers_is_given_up() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = KubeClient::with(&Credentials {
            server: format!("http://{}", listener.local_addr().unwrap()),
            authority: Vec::new(),
            certificate: Vec::new(),
            key: Vec::new(),
        })
        .unwrap();
        // The first request gets an answer. The second one stays with the kernel, which keeps its connection open.
        let served = std::thread::spawn(move || {
            let mut stream = listener.accept().unwrap().0;
            let mut lines = BufReader::new(&stream).lines();
            while !lines.next().unwrap().unwrap().is_empty() {}
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nok").unwrap();
            listener
        });
        let patient = client.clone().within(Duration::from_secs(120));
        assert_eq!(patient.get("/readyz", &[]).unwrap(), b"ok");
        let _silent = served.join().unwrap();

        let (limit, began) = (Duration::from_secs(1), std::time::Instant::now());
        let error = client.within(limit).get("/readyz", &[]).unwrap_err();
        assert_eq!(error.why, "no answer within 1 s");
        assert!(began.elapsed() >= limit, "given up too early");
    }
}
