//! Changes as transactions. k8s-dqlite takes one key in each, in the API server's forms. etcd takes many.

use std::time::Duration;

use prost::Message;
use tokio::task::JoinSet;
use two_node_ha_backup::Change;
use two_node_ha_planner::printable::printable;

use crate::grpc::Connection;

const TXN: &str = "/etcdserverpb.KV/Txn";
/// `Compare.CompareTarget.MOD`
const BY_REVISION: i32 = 2;
/// So many transactions are under way at once.
const AT_ONCE: usize = 32;
/// The keys and bytes of one transaction of etcd. Its defaults allow 128 and 1.5 MiB.
const LARGEST: (usize, usize) = (128, 512 << 10);

/// TxnRequest.
#[derive(Clone, PartialEq, Message)]
struct Transaction {
    #[prost(message, repeated, tag = "1")]
    only_if: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    then: Vec<Operation>,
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

pub(super) async fn send_all(
    connection: Connection,
    changes: Vec<Change>,
    is_etcd: bool,
    within: Duration,
) -> Result<(), String> {
    let singles = changes.into_iter().map(transaction);
    let mut waiting = if is_etcd {
        merge(singles)
    } else {
        singles.collect()
    }
    .into_iter();
    let mut calls = JoinSet::new();
    loop {
        for next in waiting.by_ref().take(AT_ONCE - calls.len()) {
            calls.spawn(send(connection.clone(), next, within));
        }
        match calls.join_next().await {
            Some(call) => call.map_err(|error| error.to_string())??,
            None => return Ok(()),
        }
    }
}

async fn send(
    connection: Connection,
    transaction: Transaction,
    within: Duration,
) -> Result<(), String> {
    let first = transaction
        .only_if
        .first()
        .map_or(&[][..], |first| &first.key);
    let others = if transaction.then.len() > 1 {
        " or a key after it"
    } else {
        ""
    };
    let name = format!("{}{others}", printable(&String::from_utf8_lossy(first)));
    let outcome: Outcome = connection
        .ask(TXN, transaction, within)
        .await
        .map_err(|why| format!("writing {name}: {why}"))?;
    match outcome.succeeded {
        true => Ok(()),
        false => Err(format!("somebody else has written {name} meanwhile")),
    }
}

fn merge(singles: impl Iterator<Item = Transaction>) -> Vec<Transaction> {
    let (mut all, mut bytes) = (Vec::<Transaction>::new(), 0);
    for single in singles {
        let single = Transaction {
            otherwise: None,
            ..single
        };
        bytes += single.encoded_len();
        match all.last_mut() {
            Some(last) if last.then.len() < LARGEST.0 && bytes <= LARGEST.1 => {
                last.only_if.extend(single.only_if);
                last.then.extend(single.then);
            }
            _ => {
                bytes = single.encoded_len();
                all.push(single);
            }
        }
    }
    all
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
        then: vec![then],
        otherwise: (change.revision != 0).then(|| Operation {
            read: key(Vec::new()),
            ..Operation::default()
        }),
        only_if: vec![Compare {
            target: BY_REVISION,
            key: change.key,
            revision: Some(change.revision),
        }],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_gets_no_more_keys_at_once_than_it_allows_and_a_large_value_alone() {
        let sizes = [vec![10; 130], vec![1_500_000, 10]].concat();
        let change = |size| Change {
            key: b"k".to_vec(),
            revision: 1,
            value: Some(vec![0; size]),
        };
        let merged = merge(sizes.into_iter().map(change).map(transaction));
        let counts: Vec<_> = merged
            .iter()
            .map(|one| (one.only_if.len(), one.then.len()))
            .collect();
        assert_eq!(counts, [(128, 128), (2, 2), (1, 1), (1, 1)]);
    }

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
