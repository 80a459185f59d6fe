//! All keys of the datastore, from either node, for backups and restores. The requests have the forms that the API server
//! uses, because k8s-dqlite accepts no others (its pkg/limited).

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use prost::Message;
use tokio::task::JoinSet;
use two_node_ha_backup::{Change, END, Entry, FIRST, KeyStore, Page};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::printable;

use super::etcd::client::EtcdClient;
use super::grpc::{self, ResponseHeader};
use super::socket;

const TXN: &str = "/etcdserverpb.KV/Txn";
/// The time for one page, or one batch of writes.
const CALL: Duration = Duration::from_secs(60);
/// Keys in a page: as many as the API server asks for, and few if those are too large.
const LIMITS: [i64; 2] = [500, 16];
/// The largest page, in bytes.
const LARGEST: usize = 64 << 20;
/// `Compare.CompareTarget.MOD`
const BY_REVISION: i32 = 2;

/// RangeRequest. Like the other messages it has only the fields of `rpc.proto` that are used.
#[derive(Clone, PartialEq, Message)]
struct Range {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    end: Vec<u8>,
    #[prost(int64, tag = "3")]
    limit: i64,
    #[prost(int64, tag = "4")]
    revision: i64,
}

/// RangeResponse.
#[derive(Clone, PartialEq, Message)]
struct Listed {
    #[prost(message, required, tag = "1")]
    header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<Entry>,
    #[prost(bool, tag = "3")]
    more: bool,
    #[prost(int64, tag = "4")]
    count: i64,
}

/// TxnRequest.
#[derive(Clone, PartialEq, Message)]
struct Transaction {
    #[prost(message, required, tag = "1")]
    only_if: Compare,
    #[prost(message, required, tag = "2")]
    then: Operation,
    #[prost(message, optional, tag = "3")]
    otherwise: Option<Operation>,
}

/// Compare, for equality.
#[derive(Clone, PartialEq, Message)]
struct Compare {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(int64, optional, tag = "6")]
    revision: Option<i64>,
}

/// RequestOp, with one of its fields.
#[derive(Clone, PartialEq, Message)]
struct Operation {
    #[prost(message, optional, tag = "1")]
    read: Option<Key>,
    #[prost(message, optional, tag = "2")]
    put: Option<Key>,
    #[prost(message, optional, tag = "3")]
    delete: Option<Key>,
}

/// PutRequest; and without a value, a RangeRequest or a DeleteRangeRequest for one key.
#[derive(Clone, PartialEq, Message)]
struct Key {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// TxnResponse.
#[derive(Clone, PartialEq, Message)]
struct Outcome {
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

/// The datastore, at the place where this node's API server reaches it. On the spare that leads to the voter.
#[derive(Debug)]
pub enum Keys {
    Etcd(EtcdClient),
    Socket(PathBuf),
}

impl Keys {
    pub fn new(paths: &Paths, config: &Config) -> Self {
        let store = &config.k8s.distribution.datastore;
        match store.socket {
            Some(name) => Self::Socket(paths.state_directory(config, store.database).join(name)),
            None => Self::Etcd(EtcdClient::at(
                paths,
                config,
                Ipv4Addr::LOCALHOST.into(),
                CALL,
            )),
        }
    }

    fn connected<T, C: Future<Output = Result<T, String>>>(
        &self,
        call: impl FnOnce(SendRequest<Bytes>) -> C,
    ) -> Result<T, String> {
        socket::ask(CALL, async {
            match self {
                Self::Etcd(etcd) => grpc::over(etcd.connect().await?, call).await,
                Self::Socket(path) => grpc::with_connection(path, call).await,
            }
        })
    }

    fn list(&self, from: &[u8], revision: i64, limit: i64) -> Result<Listed, String> {
        let range = Range {
            key: from.to_vec(),
            end: END.to_vec(),
            limit,
            revision,
        };
        self.connected(|sender| grpc::call_up_to(sender, grpc::READ, &range, CALL, LARGEST))
    }
}

impl KeyStore for Keys {
    fn revision(&self) -> Result<i64, String> {
        Ok(self.list(FIRST, 0, 1)?.header.revision)
    }

    fn page(&self, from: &[u8], revision: i64) -> Result<Page, String> {
        let [many, few] = LIMITS;
        let listed = match self.list(from, revision, many) {
            Err(why) if why.starts_with(grpc::TOO_LONG) => self.list(from, revision, few),
            listed => listed,
        }?;
        Ok(Page {
            entries: listed.entries,
            count: listed.count,
            more: listed.more,
        })
    }

    fn change(&self, changes: Vec<Change>) -> Result<(), String> {
        self.connected(|sender| async move {
            let mut calls = JoinSet::new();
            for change in changes {
                calls.spawn(send(sender.clone(), change));
            }
            while let Some(call) = calls.join_next().await {
                call.map_err(|error| error.to_string())??;
            }
            Ok(())
        })
    }
}

async fn send(sender: SendRequest<Bytes>, change: Change) -> Result<(), String> {
    let name = printable(&String::from_utf8_lossy(&change.key)).into_owned();
    let outcome: Outcome = grpc::call(sender, TXN, &transaction(change), CALL)
        .await
        .map_err(|why| format!("writing {name}: {why}"))?;
    match outcome.succeeded {
        true => Ok(()),
        false => Err(format!("somebody else has written {name} meanwhile")),
    }
}

fn transaction(change: Change) -> Transaction {
    let key = |value| {
        let key = change.key.clone();
        Some(Key { key, value })
    };
    let mut then = Operation::default();
    match change.value {
        Some(value) => then.put = key(value),
        None => then.delete = key(Vec::new()),
    }
    Transaction {
        then,
        otherwise: (change.revision != 0).then(|| Operation {
            read: key(Vec::new()),
            ..Operation::default()
        }),
        only_if: Compare {
            target: BY_REVISION,
            key: change.key,
            revision: Some(change.revision),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lab's stand-in accepts more forms than k8s-dqlite's `isCreate`, `isUpdate` and `isDelete`.
    #[test]
    fn a_write_has_the_form_by_which_k8s_dqlite_recognises_it() {
        let encoded = |revision, value: Option<&[u8]>| {
            let (key, value) = (b"k".to_vec(), value.map(<[u8]>::to_vec));
            let change = Change {
                key,
                revision,
                value,
            };
            transaction(change).encode_to_vec()
        };
        let only_if = |revision| [0x0a, 7, 0x10, 2, 0x1a, 1, b'k', 0x30, revision];
        let put = [0x12, 8, 0x12, 6, 0x0a, 1, b'k', 0x12, 1, b'v'];
        let delete = [0x12, 5, 0x1a, 3, 0x0a, 1, b'k'];
        let or_read = [0x1a, 5, 0x0a, 3, 0x0a, 1, b'k'];
        assert_eq!(encoded(0, Some(b"v")), [&only_if(0)[..], &put].concat());
        let updated = [&only_if(9)[..], &put, &or_read].concat();
        assert_eq!(encoded(9, Some(b"v")), updated);
        let deleted = [&only_if(9)[..], &delete, &or_read].concat();
        assert_eq!(encoded(9, None), deleted);
    }
}
