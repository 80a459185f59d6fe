//! Nodes, leases, pods, claims and volumes, by the API server's watches.
//!
//! The first read of a collection lists it, and starts its watch. So does the first one after a watch is lost: the reader
//! gets the server's answer or its error, and never an old value.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use two_node_ha_config::Config;
use two_node_ha_kube::watch::{Change, Collection, Follower, Watch};
use two_node_ha_kube::{Api, ApiError, Credentials, KubeClient, Method};
use two_node_ha_node::Paths;

use crate::thread::locked;

/// The server sends a bookmark each minute.
const SILENCE: Duration = Duration::from_secs(90);

type Readers = Mutex<Vec<Box<dyn Fn(Change) + Send>>>;

#[derive(Default)]
pub struct Kubernetes {
    login: Mutex<Option<(Credentials, KubeClient)>>,
    watches: Mutex<BTreeMap<Collection, Watch>>,
    readers: Arc<Readers>,
}

/// Without the client, which has a key.
impl fmt::Debug for Kubernetes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Kubernetes").finish_non_exhaustive()
    }
}

fn tell(readers: &Readers, change: Change) {
    locked(readers).iter().for_each(|wake| wake(change));
}

impl Kubernetes {
    /// A client that asks the server each time, with the credentials that are on the disk now.
    pub fn get_client(&self, config: &Config, paths: &Paths) -> Result<KubeClient, String> {
        let credentials = Credentials::read(config, paths)?;
        let mut login = locked(&self.login);
        if let Some((_, client)) = login.as_ref().filter(|(known, _)| *known == credentials) {
            return Ok(client.clone());
        }
        self.forget();
        let client = KubeClient::log_in(&credentials, config)?;
        *login = Some((credentials, client.clone()));
        Ok(client)
    }

    /// The same, but it answers from the watches where it can.
    pub fn watch(&self, config: &Config, paths: &Paths) -> Result<Watched<'_>, String> {
        Ok(Watched {
            source: self,
            client: self.get_client(config, paths)?,
        })
    }

    /// `wake` hears of the changes in the collections that anybody has read. It must not wait.
    pub fn subscribe(&self, wake: impl Fn(Change) + Send + 'static) {
        locked(&self.readers).push(Box::new(wake));
    }

    /// Ends all watches. An API server that has lost its datastore may keep them open, and have nothing to tell.
    pub fn forget(&self) {
        let ended = std::mem::take(&mut *locked(&self.watches));
        for collection in ended.into_keys() {
            let change = Change {
                collection,
                concerns_claims: true,
            };
            tell(&self.readers, change);
        }
    }
}

pub struct Watched<'a> {
    source: &'a Kubernetes,
    client: KubeClient,
}

impl Watched<'_> {
    /// The same with another limit for a read.
    pub fn within(self, timeout: Duration) -> Self {
        Self {
            client: self.client.within(timeout),
            ..self
        }
    }

    fn list(&self, collection: Collection) -> Result<Vec<u8>, ApiError> {
        let watches = &self.source.watches;
        if let Some(list) = locked(watches).get(&collection).and_then(Watch::list) {
            return Ok(list);
        }
        let readers = Arc::clone(&self.source.readers);
        let follower = Follower {
            collection,
            silence: SILENCE,
            tell: Box::new(move |change| tell(&readers, change)),
        };
        let (watch, list) = Watch::start(&self.client, follower)?;
        // Another reader may have been faster.
        let mut watches = locked(watches);
        if watches.get(&collection).is_none_or(Watch::is_lost) {
            watches.insert(collection, watch);
        }
        Ok(list)
    }
}

impl Api for Watched<'_> {
    /// A server that fails a read is no longer believed for its watches.
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        let answer = match Collection::find(path) {
            Some(all) if query.contains(&("fieldSelector", "")) => self.list(all),
            _ => self.client.get(path, query),
        };
        answer.inspect_err(|error| {
            if error.is_silence() || error.status == Some(401) {
                self.source.forget();
            }
        })
    }

    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.client.change(method, path, body)
    }

    fn for_thread(&self) -> Option<Box<dyn Api + Send>> {
        self.client.for_thread()
    }

    fn find_unwatched(&self) -> Option<&dyn Api> {
        Some(&self.client)
    }
}

#[cfg(test)]
pub mod scale;
#[cfg(test)]
pub mod tests;
