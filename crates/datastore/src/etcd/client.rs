//! A client of one node's etcd, with the API server's certificate. The messages have only the fields of `rpc.proto` that
//! are used.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use two_node_ha_config::{Config, Node};
use two_node_ha_host::socket;
use two_node_ha_node::Paths;
use two_node_ha_tls as tls;

use crate::grpc::{self, Connection};

/// A member of the cluster. One that has never started has no name.
#[derive(Clone, PartialEq, Message)]
pub struct Member {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

/// A member's own view, which it gives without a quorum.
#[derive(Clone, PartialEq, Message)]
pub struct MemberStatus {
    #[prost(message, required, tag = "1")]
    pub header: Header,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(int64, tag = "3")]
    pub database_size: i64,
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    #[prost(uint64, tag = "7")]
    pub applied_index: u64,
    #[prost(string, repeated, tag = "8")]
    pub alarms: Vec<String>,
    #[prost(int64, tag = "9")]
    pub size_in_use: i64,
    /// 0 before etcd 3.6.
    #[prost(int64, tag = "12")]
    pub quota: i64,
}

/// The beginning of every response.
#[derive(Clone, PartialEq, Message)]
pub struct Header {
    #[prost(uint64, tag = "2")]
    pub member: u64,
}

/// MemberListRequest.
#[derive(Clone, PartialEq, Message)]
struct ListRequest {
    #[prost(bool, tag = "1")]
    linearizable: bool,
}

/// MemberListResponse.
#[derive(Clone, PartialEq, Message)]
struct List {
    #[prost(message, repeated, tag = "2")]
    members: Vec<Member>,
}

/// MemberAddRequest.
#[derive(Clone, PartialEq, Message)]
struct AddRequest {
    #[prost(string, repeated, tag = "1")]
    peer_urls: Vec<String>,
    #[prost(bool, tag = "2")]
    is_learner: bool,
}

/// The requests that name a member. Only an update has URLs.
#[derive(Clone, PartialEq, Message)]
struct MemberRequest {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, repeated, tag = "2")]
    peer_urls: Vec<String>,
}

/// A change of the cluster. Members are named by their IDs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    AddLearner(Vec<String>),
    Promote(u64),
    Remove(u64),
    SetPeerUrls(u64, Vec<String>),
    /// Only the leader accepts this.
    MoveLeader(u64),
}

/// The calls about members, which tests replace.
pub trait Membership {
    fn status(&self) -> Result<MemberStatus, String>;

    /// The members, as a quorum confirms them.
    fn members(&self) -> Result<Vec<Member>, String>;

    fn change(&self, change: MemberChange) -> Result<(), String>;
}

/// Connects for each call. On 127.0.0.1 the forwarder may answer for the peer, so a member is asked at its node's address.
#[derive(Debug)]
pub struct EtcdClient {
    address: SocketAddr,
    pki: PathBuf,
    /// The time limit of each call.
    within: Duration,
}

impl EtcdClient {
    pub fn new(paths: &Paths, config: &Config, node: &Node, within: Duration) -> Self {
        Self::at(paths, config, node.address, within)
    }

    /// A client of whichever etcd answers at this address.
    pub fn at(paths: &Paths, config: &Config, address: IpAddr, within: Duration) -> Self {
        Self {
            address: SocketAddr::new(address, config.k8s.etcd_port),
            pki: paths.at(&config.k8s.pki_dir),
            within,
        }
    }

    /// Reads one key as the API server would.
    pub fn read(&self) -> Result<(), String> {
        socket::ask(self.within, async {
            self.connect().await?.read_key(self.within).await
        })
    }

    pub(super) fn call<R: Message + Default + 'static>(
        &self,
        method: &str,
        request: impl Message + 'static,
    ) -> Result<R, String> {
        self.try_call(method, request)
            .map_err(|error| self.describe(method, &error))
    }

    pub(super) fn try_call<R: Message + Default + 'static>(
        &self,
        method: &str,
        request: impl Message + 'static,
    ) -> Result<R, grpc::Error> {
        let path = &format!("/etcdserverpb.{method}");
        socket::ask(self.within, async {
            Ok(self.connect().await?.ask(path, request, self.within).await)
        })?
    }

    pub(super) fn describe(&self, method: &str, error: &grpc::Error) -> String {
        format!("{method} of etcd on {}: {error}", self.address.ip())
    }

    pub(crate) async fn connect(&self) -> Result<Connection, String> {
        let failed = |error| format!("connecting to {}: {error}", self.address);
        let stream = TcpStream::connect(self.address).await.map_err(failed)?;
        stream.set_nodelay(true).map_err(failed)?;
        let tls = TlsConnector::from(Arc::new(self.tls()?));
        let stream = tls.connect(self.address.ip().into(), stream).await;
        Connection::over(stream.map_err(failed)?).await
    }

    /// Reads the certificates for each connection, because the snap may have renewed them.
    fn tls(&self) -> Result<ClientConfig, String> {
        let unusable = |error| format!("the certificates in {}: {error}", self.pki.display());
        let mut roots = RootCertStore::empty();
        for authority in self.pem::<CertificateDer<'_>>("etcd/ca.crt")? {
            roots.add(authority).map_err(unusable)?;
        }
        let chain = self.pem("apiserver-etcd-client.crt")?;
        let key: PrivateKeyDer<'_> = self.pem("apiserver-etcd-client.key")?.swap_remove(0);
        let cryptography = tls::cryptography_for(&chain[0], &key)
            .map_err(|why| format!("the certificates in {}: {why}", self.pki.display()))?;
        let builder = ClientConfig::builder_with_provider(cryptography)
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .with_root_certificates(roots);
        let mut config = builder
            .with_client_auth_cert(chain, key)
            .map_err(unusable)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }

    /// At least one object from a PEM file. The parser's error may quote a key, and is not passed on.
    fn pem<T: PemObject>(&self, name: &str) -> Result<Vec<T>, String> {
        let file = self.pki.join(name);
        let text =
            std::fs::read(&file).map_err(|error| format!("reading {}: {error}", file.display()))?;
        let all: Result<Vec<T>, _> = T::pem_slice_iter(&text).collect();
        all.ok()
            .filter(|all| !all.is_empty())
            .ok_or_else(|| format!("{} is not a complete PEM file", file.display()))
    }
}

impl Membership for EtcdClient {
    fn status(&self) -> Result<MemberStatus, String> {
        self.call("Maintenance/Status", ())
    }

    fn members(&self) -> Result<Vec<Member>, String> {
        let list: List = self.call("Cluster/MemberList", ListRequest { linearizable: true })?;
        Ok(list.members)
    }

    fn change(&self, change: MemberChange) -> Result<(), String> {
        let (method, id, peer_urls) = match change {
            MemberChange::AddLearner(peer_urls) => {
                return self.call(
                    "Cluster/MemberAdd",
                    AddRequest {
                        peer_urls,
                        is_learner: true,
                    },
                );
            }
            MemberChange::Promote(id) => ("Cluster/MemberPromote", id, Vec::new()),
            MemberChange::Remove(id) => ("Cluster/MemberRemove", id, Vec::new()),
            MemberChange::SetPeerUrls(id, urls) => ("Cluster/MemberUpdate", id, urls),
            MemberChange::MoveLeader(id) => ("Maintenance/MoveLeader", id, Vec::new()),
        };
        self.call(method, MemberRequest { id, peer_urls })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_sample::certificates::Identity;
    use two_node_ha_sample::skip_without;

    use super::*;

    #[test]
    fn a_certificate_of_version_1_is_used_with_its_own_key_only() {
        skip_without!(OPENSSL);
        let [own, other] = [(); 2].map(|()| Identity::make_version_1());
        let pki = tempfile::tempdir().unwrap();
        let write = |name, text| fs::write(pki.path().join(name), text).unwrap();
        fs::create_dir(pki.path().join("etcd")).unwrap();
        write("etcd/ca.crt", &own.certificate);
        write("apiserver-etcd-client.crt", &own.certificate);
        let client = EtcdClient {
            address: ([127, 0, 0, 1], 0).into(),
            pki: pki.path().into(),
            within: Duration::ZERO,
        };
        write("apiserver-etcd-client.key", &own.key);
        client.tls().unwrap();
        write("apiserver-etcd-client.key", &other.key);
        assert!(client.tls().unwrap_err().contains("does not belong"));
    }
}
