//! The clients that only look on during a round: watches, a key that has to expire, and the application's visitors.

use super::address::Search;
use crate::application::{self, Visitor};
use crate::campaign::leases::Change;
use crate::campaign::record::Verdict;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::http;
use crate::demo::watch::Watch;
use crate::net;
use crate::scenario::SETTLE;
use crate::snap::{ApiServer, Datastore};
use crate::wait::{self, Seen};
use anyhow::{Result, anyhow};
use std::time::{Duration, SystemTime};

/// How long a watch may lag behind a cluster that is whole: the agents check k8s-dqlite's watches once a minute, and a
/// client's back-off grows to two.
const CATCH_UP: Duration = Duration::from_secs(180);
/// The life of the expiring key. etcd begins it anew at each start.
const LIFE: Duration = Duration::from_secs(20);
/// The k8s snap's duration of a leader's lease, and a margin for a slow node.
const LEADERLESS: Duration = Duration::from_secs(45);
const REQUEST: Duration = Duration::from_secs(4);

pub struct Onlookers {
    supervisor: u32,
    watches: [Watch; 2],
    /// Their prefix.
    watched: String,
    /// The key that expires. The stand-in for k8s-dqlite lets none expire.
    expiring: Option<String>,
    visitor: Option<Visitor>,
    address: Option<Search>,
}

impl Onlookers {
    /// `after` is a revision from before the first change of a contested key.
    pub fn start(lab: &Lab, prefix: &str, after: u64) -> Result<Self> {
        let (supervisor, snap) = (lab.status()?.supervisor, lab.snap());
        let expires = snap.datastore == Datastore::Etcd && snap.api_server == ApiServer::StandIn;
        let expiring = expires.then(|| format!("{prefix}-expiring"));
        if let Some(key) = &expiring {
            let path = format!("/expiring/{key}?seconds={}", LIFE.as_secs());
            net::inside(supervisor, || {
                until("the expiring key to be written", LIFE * 3, || {
                    http::request(Node::One, "PUT", &path, "", REQUEST)
                })
            })?;
        }
        let address = snap.workloads.then(|| Search::start(supervisor, CATCH_UP));
        let watched = format!("{prefix}-lease-");
        Ok(Self {
            supervisor,
            address: address.transpose()?,
            watches: NODES.map(|node| Watch::start(supervisor, node, watched.clone(), after)),
            watched,
            expiring,
            visitor: snap
                .workloads
                .then(|| {
                    Visitor::of_service(
                        supervisor,
                        lab.snap()
                            .network
                            .then_some(crate::application::network::DB),
                        SETTLE,
                    )
                })
                .transpose()?,
        })
    }

    /// Adds what they have seen. Of a cluster that needs a person, no catching up is expected.
    pub fn report(
        mut self,
        lab: &Lab,
        changes: &[Change],
        compacted: Option<SystemTime>,
        verdict: &mut Verdict,
    ) {
        if let Some(visitor) = self.visitor {
            if verdict.manual.is_none() {
                let silent = visitor.wait_for_answer(CATCH_UP).err();
                verdict.manual = silent.map(|error| format!("{error:#}"));
            }
            verdict.application = Some(visitor.longest_silence().as_secs_f64());
        }
        if self.address.is_some_and(|search| search.found_two()) {
            verdict.twice.push("both nodes had the address".to_owned());
        }
        if verdict.manual.is_some() {
            return;
        }
        let due = changes
            .iter()
            .filter(|change| Some(change.ack.sent) > compacted);
        let revisions: Vec<_> = due.map(|change| change.ack.revision).collect();
        if let Some(first) = compacted.and(revisions.iter().min()) {
            self.watches = NODES
                .map(|node| Watch::start(self.supervisor, node, self.watched.clone(), first - 1));
        }
        let mut results = Vec::new();
        for (node, watch) in NODES.iter().zip(&self.watches) {
            let seen = || Ok(watch.flaw(&revisions).map_or(Seen::Ready(()), Seen::NotYet));
            results.push(wait::quietly(
                &format!("the watch on {node}"),
                CATCH_UP,
                seen,
            ));
        }
        if let Some(key) = &self.expiring {
            let is_gone = || match http::request(
                Node::One,
                "GET",
                &format!("/kv/{key}?revision"),
                "",
                REQUEST,
            )? {
                said if said.starts_with("0\t") => Ok(()),
                said => Err(anyhow!("it is there: {said:?}")),
            };
            results.push(net::inside(self.supervisor, || {
                until("the key to expire", LIFE * 2, is_gone)
            }));
        }
        if lab.snap().workloads {
            results.push(application::leaders_renew(lab, Node::One, LEADERLESS));
        }
        verdict.stale = results
            .into_iter()
            .filter_map(Result::err)
            .map(|error| format!("{error:#}"))
            .collect();
    }
}

fn until<T>(what: &str, limit: Duration, attempt: impl Fn() -> Result<T>) -> Result<T> {
    wait::quietly(what, limit, || {
        Ok(attempt().map_or_else(|error| Seen::NotYet(format!("{error:#}")), Seen::Ready))
    })
}
