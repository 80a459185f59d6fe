//! A copy of one collection, which the API server keeps current.

use std::collections::BTreeMap;
use std::error::Error;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use kube::core::WatchEvent;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::api::{self, ApiError};
use super::claim_user::{self, ClaimUser};
use super::client::{KubeClient, TIMEOUT};
use super::metadata::text;
use super::{claim, lease, node};

/// Readers hear of a loss no sooner than this after the list, since they answer with a new one.
const SHORTEST: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Collection {
    Nodes,
    /// Those of `kube-system`, and so not the kubelets'.
    Leases,
    Pods,
    Claims,
    Volumes,
}

impl Collection {
    pub fn find(path: &str) -> Option<Self> {
        Some(match path {
            node::NODES => Self::Nodes,
            lease::LEASES => Self::Leases,
            claim_user::PODS => Self::Pods,
            claim::CLAIMS => Self::Claims,
            claim::VOLUMES => Self::Volumes,
            _ => return None,
        })
    }
}

/// An object has changed in a field that is read, or the watch is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    pub collection: Collection,
    /// False if the object is a pod without a claim.
    pub concerns_claims: bool,
}

/// The fields that are read of each object, as JSON, by namespace and name. `None` once the watch is lost.
type Objects = Option<BTreeMap<String, String>>;

/// The watch ends when this is dropped. One that is lost stays so.
pub struct Watch {
    objects: Arc<Mutex<Objects>>,
    task: JoinHandle<()>,
}

/// What a watch needs beside the type of its objects.
pub struct Follower {
    pub collection: Collection,
    /// The watch is lost after so long without an event or a bookmark.
    pub silence: Duration,
    /// Called on the clients' thread, so it must not wait, or send a request.
    pub tell: Box<dyn Fn(Change) + Send + Sync>,
}

impl Watch {
    /// Lists the collection, and follows it from there. Also returns that list.
    pub fn start(client: &KubeClient, follower: Follower) -> Result<(Self, Vec<u8>), ApiError> {
        match follower.collection {
            Collection::Nodes => start::<node::NodeObject>(client, node::NODES, follower, |_| true),
            Collection::Leases => {
                start::<lease::LeaseObject>(client, lease::LEASES, follower, |_| true)
            }
            Collection::Pods => start(client, claim_user::PODS, follower, ClaimUser::has_claim),
            Collection::Claims => start::<claim::Object>(client, claim::CLAIMS, follower, |_| true),
            Collection::Volumes => {
                start::<claim::Object>(client, claim::VOLUMES, follower, |_| true)
            }
        }
    }

    /// The objects in the form of the server's answer, unless the watch is lost.
    pub fn list(&self) -> Option<Vec<u8>> {
        lock(&self.objects).as_ref().map(write_list)
    }

    pub fn is_lost(&self) -> bool {
        lock(&self.objects).is_none()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // A loss may have yet to be told.
        if !self.is_lost() {
            self.task.abort();
        }
    }
}

fn lock(objects: &Mutex<Objects>) -> MutexGuard<'_, Objects> {
    objects.lock().unwrap_or_else(PoisonError::into_inner)
}

fn write_list(objects: &BTreeMap<String, String>) -> Vec<u8> {
    let items = Vec::from_iter(objects.values().map(String::as_str)).join(",");
    format!(r#"{{"metadata":{{}},"items":[{items}]}}"#).into()
}

fn name_object(object: &Value) -> String {
    let [namespace, name] = ["namespace", "name"].map(|key| text(&object["metadata"][key]));
    format!("{namespace}/{name}")
}

/// Stores an object. Returns whether more than its version has changed.
fn store(objects: &mut BTreeMap<String, String>, mut object: Value) -> bool {
    let before = objects.insert(name_object(&object), object.to_string());
    let before: Value = serde_json::from_str(&before.unwrap_or_default()).unwrap_or_default();
    object["metadata"]["resourceVersion"] = before["metadata"]["resourceVersion"].clone();
    object != before
}

fn start<T: Clone + Serialize + DeserializeOwned + Send + 'static>(
    client: &KubeClient,
    path: &'static str,
    follower: Follower,
    concerns_claims: fn(&T) -> bool,
) -> Result<(Watch, Vec<u8>), ApiError> {
    let mut all = BTreeMap::new();
    let version = api::visit(client, path, "", |one: T| _ = store(&mut all, json!(one)))?;
    let (list, objects) = (write_list(&all), Arc::new(Mutex::new(Some(all))));
    let query = [
        ("watch", "1"),
        ("allowWatchBookmarks", "true"),
        ("resourceVersion", &version),
    ];
    let request = client.prepare(path, &query).body(Vec::new());
    let (kube, own) = (client.client.clone(), Arc::clone(&objects));
    let task = client.runtime.spawn(async move {
        let began = Instant::now();
        let tell = |concerns_claims| {
            (follower.tell)(Change {
                collection: follower.collection,
                concerns_claims,
            });
        };
        let follow = async {
            let mut events = pin!(timeout(TIMEOUT, kube.request_events::<T>(request?)).await??);
            while let Some(event) = timeout(follower.silence, events.try_next()).await?? {
                let (object, is_gone) = match event {
                    WatchEvent::Added(object) | WatchEvent::Modified(object) => (object, false),
                    WatchEvent::Deleted(object) => (object, true),
                    WatchEvent::Bookmark(_) => continue,
                    WatchEvent::Error(status) => return Err(status.message.into()),
                };
                let has_changed = lock(&own).as_mut().is_some_and(|all| match is_gone {
                    true => all.remove(&name_object(&json!(object))).is_some(),
                    false => store(all, json!(object)),
                });
                if has_changed {
                    tell(concerns_claims(&object));
                }
            }
            Ok::<_, Box<dyn Error + Send + Sync>>(())
        };
        let why = follow.await.err().map(|why| why.to_string());
        *lock(&own) = None;
        tracing::debug!(why, "the watch of {path} has ended");
        sleep_until(began + SHORTEST).await;
        tell(true);
    });
    Ok((Watch { objects, task }, list))
}
