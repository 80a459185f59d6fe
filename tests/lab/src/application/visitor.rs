//! A client outside the cluster, which asks a StatefulSet's pod at the following address every 50 ms.

use super::ADDRESS;
use crate::cluster::Node;
use crate::demo::http;
use crate::net;
use crate::scenario::SETTLE;
use crate::wait::{self, Seen};
use anyhow::Result;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, SystemTime};

/// The port at which a node answers for its pods.
pub const PORT: u16 = 8080;
const INTERVAL: Duration = Duration::from_millis(50);
/// A request to a dead node is given up after this time, which bounds the error of a measurement.
const PATIENCE: Duration = Duration::from_millis(500);

type Answers = Mutex<Vec<(SystemTime, Node)>>;

/// Asks until it is dropped.
pub struct Visitor(Arc<Answers>);

impl Visitor {
    #[must_use]
    pub fn start(supervisor: u32) -> Self {
        let answers = Arc::default();
        let shared = Arc::downgrade(&answers);
        std::thread::spawn(move || {
            if let Err(error) = net::enter(supervisor).map(|()| visit(&shared)) {
                eprintln!("the visitor cannot ask: {error:#}");
            }
        });
        Self(answers)
    }

    /// Waits for the pod's first answer from this node.
    pub fn first_from(&self, node: Node) -> Result<SystemTime> {
        wait::until(&format!("db-0 to answer from {node}"), SETTLE, || {
            let first = self.times(node).first().copied();
            Ok(first.map_or_else(|| Seen::NotYet("no answer".to_owned()), Seen::Ready))
        })
    }

    #[must_use]
    pub fn last_from(&self, node: Node) -> Option<SystemTime> {
        self.times(node).pop()
    }

    /// The longest time without an answer from either node, up to now.
    #[must_use]
    pub fn longest_silence(&self) -> Duration {
        let answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let times: Vec<_> = answers
            .iter()
            .map(|(at, _)| *at)
            .chain([SystemTime::now()])
            .collect();
        let gaps = times
            .windows(2)
            .filter_map(|pair| pair[1].duration_since(pair[0]).ok());
        gaps.max().unwrap_or_default()
    }

    fn times(&self, node: Node) -> Vec<SystemTime> {
        let answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let from_it = answers.iter().filter(|(_, by)| *by == node);
        from_it.map(|(at, _)| *at).collect()
    }
}

fn visit(answers: &Weak<Answers>) {
    while let Some(answers) = answers.upgrade() {
        let answer = http::exchange(
            SocketAddr::from((ADDRESS, PORT)),
            "GET",
            "/db-0",
            "",
            PATIENCE,
        );
        if let Ok(node) = answer.and_then(|name| Node::parse(&name)) {
            let mut answers = answers.lock().unwrap_or_else(PoisonError::into_inner);
            answers.push((SystemTime::now(), node));
        }
        std::thread::sleep(INTERVAL);
    }
}
