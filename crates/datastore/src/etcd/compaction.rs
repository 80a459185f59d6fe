//! The three calls that give etcd room again.

use prost::Message;

use super::client::{EtcdClient, Membership as _};
use crate::grpc;

/// CompactionRequest.
#[derive(Clone, PartialEq, Message)]
struct Compaction {
    #[prost(int64, tag = "1")]
    revision: i64,
    #[prost(bool, tag = "2")]
    physical: bool,
}

/// AlarmRequest.
#[derive(Clone, PartialEq, Message)]
struct Alarm {
    #[prost(int32, tag = "1")]
    action: i32,
    #[prost(uint64, tag = "2")]
    member: u64,
    #[prost(int32, tag = "3")]
    kind: i32,
}

/// A revision of the future has the same code. etcd's own client tells them apart by this message (`rpctypes`).
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const DEACTIVATE: i32 = 2;
const NOSPACE: i32 = 1;

impl EtcdClient {
    /// Discards the versions from before a revision, and waits for that.
    pub fn compact(&self, revision: i64) -> Result<(), String> {
        const METHOD: &str = "KV/Compact";
        match self.try_call(
            METHOD,
            Compaction {
                revision,
                physical: true,
            },
        ) {
            Err(grpc::Error::Status(status)) if status.message() == COMPACTED => Ok(()),
            done => done.map_err(|error| self.describe(METHOD, &error)),
        }
    }

    /// Has etcd write its database anew, without the free pages. It answers nothing meanwhile.
    pub fn defragment(&self) -> Result<(), String> {
        self.call("Maintenance/Defragment", ())
    }

    /// Ends the alarm NOSPACE, and no other.
    pub fn disarm(&self) -> Result<(), String> {
        let member = self.status()?.header.member;
        self.call(
            "Maintenance/Alarm",
            Alarm {
                action: DEACTIVATE,
                member,
                kind: NOSPACE,
            },
        )
    }
}
