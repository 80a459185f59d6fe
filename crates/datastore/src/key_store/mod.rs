//! All keys of the datastore, from either node, for backups and restores. The requests have the forms that the API server
//! uses, because k8s-dqlite accepts no others (its pkg/limited).

mod listing;
mod paging;
mod writing;

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use tokio::runtime::Runtime;
use two_node_ha_backup::{Change, END, Entry, FIRST, HEALTH, KeyStore, Page};
use two_node_ha_config::Config;
use two_node_ha_host::socket;
use two_node_ha_node::Paths;

use super::etcd::client::EtcdClient;
use super::grpc::Connection;
use listing::{Listed, Range};
use paging::NextPage;

/// The time for one page, or one batch of writes.
const CALL: Duration = Duration::from_secs(60);
/// So many writes of k8s-dqlite have that time.
const SLOW_WRITES: usize = 64;

enum Place {
    Etcd(EtcdClient),
    Socket(PathBuf),
}

/// The datastore, at the place where this node's API server reaches it. On the spare that leads to the voter.
pub struct Keys {
    place: Place,
    within: Duration,
    /// Kept until a call fails, or the keys are read from their beginning.
    connection: Cell<Option<(Runtime, Connection)>>,
    next: RefCell<NextPage>,
}

impl Keys {
    pub fn new(paths: &Paths, config: &Config) -> Self {
        Self::within(paths, config, CALL)
    }

    /// With another time for each call.
    pub fn within(paths: &Paths, config: &Config, within: Duration) -> Self {
        let store = &config.k8s.distribution.datastore;
        let place = match store.socket {
            Some(name) => Place::Socket(paths.state_directory(config, store.database).join(name)),
            None => Place::Etcd(EtcdClient::at(
                paths,
                config,
                Ipv4Addr::LOCALHOST.into(),
                within,
            )),
        };
        Self {
            place,
            within,
            connection: Cell::default(),
            next: NextPage::first().into(),
        }
    }

    /// One key, and the datastore's revision.
    pub fn get(&self, key: &[u8]) -> Result<(Option<Entry>, i64), String> {
        let mut listed = self.list(&Range {
            key: key.to_vec(),
            ..Range::default()
        })?;
        Ok((listed.entries.pop(), listed.header.revision))
    }

    /// Writes [`HEALTH`], unless others have written since the revision `seen`. Returns the revision to pass next time.
    pub fn try_write(&self, seen: i64) -> Result<i64, String> {
        let (entry, revision) = self.get(HEALTH)?;
        if seen != revision {
            return Ok(revision);
        }
        let entry = entry.unwrap_or_default();
        let value = Some(br#"{"health":"true"}"#.to_vec());
        self.change(vec![Change {
            key: HEALTH.to_vec(),
            revision: entry.revision,
            value,
        }])?;
        Ok(revision + 1)
    }

    /// Deletes the key by which the API server at this address is in the Service `kubernetes`. One that runs writes it
    /// again within 10 s.
    pub fn forget_api_server(&self, address: IpAddr) -> Result<(), String> {
        let key = format!("/registry/masterleases/{address}").into_bytes();
        self.get(&key)?.0.map_or(Ok(()), |entry| {
            self.change(vec![Change {
                key,
                revision: entry.revision,
                value: None,
            }])
        })
    }

    fn is_etcd(&self) -> bool {
        matches!(self.place, Place::Etcd(_))
    }

    fn connected<T, C: Future<Output = Result<T, String>>>(
        &self,
        call: impl FnOnce(Connection) -> C,
    ) -> Result<T, String> {
        let (runtime, sender) = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let answer = socket::ask_on(&runtime, self.within, call(sender.clone()))?;
        self.connection.set(Some((runtime, sender)));
        Ok(answer)
    }

    fn connect(&self) -> Result<(Runtime, Connection), String> {
        let runtime = socket::runtime()?;
        let sender = socket::ask_on(&runtime, self.within, async {
            match &self.place {
                Place::Etcd(etcd) => etcd.connect().await,
                Place::Socket(path) => Connection::open(path).await,
            }
        })?;
        Ok((runtime, sender))
    }

    fn list(&self, range: &Range) -> Result<Listed, String> {
        self.connected(|sender| listing::list(sender, range, self.within))
    }

    /// The datastore may have restarted since the last pass over its keys.
    fn begin_pass(&self) {
        self.connection.set(None);
        self.next.replace(NextPage::first());
    }
}

impl KeyStore for Keys {
    fn revision(&self) -> Result<i64, String> {
        self.begin_pass();
        let range = Range {
            key: FIRST.to_vec(),
            end: END.to_vec(),
            limit: 1,
            revision: 0,
        };
        Ok(self.list(&range)?.header.revision)
    }

    fn page(&self, from: &[u8], revision: i64) -> Result<Page, String> {
        if from == FIRST {
            self.begin_pass();
        }
        loop {
            let mut next = self.next.borrow_mut();
            let range = Range {
                key: from.to_vec(),
                end: next.end.clone(),
                limit: next.limit as i64,
                revision,
            };
            let listed = self.list(&range)?;
            *next = next.after(&listed, self.is_etcd());
            if range.end == END || !listed.entries.is_empty() {
                return Ok(Page {
                    entries: listed.entries,
                    count: listed.count,
                    more: listed.more || range.end != END,
                });
            }
        }
    }

    fn change(&self, mut changes: Vec<Change>) -> Result<(), String> {
        let at_once = if self.is_etcd() {
            changes.len()
        } else {
            SLOW_WRITES
        };
        while !changes.is_empty() {
            let some = changes.drain(..at_once.min(changes.len())).collect();
            self.connected(|sender| writing::send_all(sender, some, self.is_etcd(), self.within))?;
        }
        Ok(())
    }
}
