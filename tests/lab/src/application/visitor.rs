//! A client outside the cluster, which polls a StatefulSet's pod at the address that follows the voter.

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

/// The port at which a node answers for the Service.
pub const PORT: u16 = 8080;
/// The port of the pod's own server.
const CONTAINER_PORT: u16 = 8081;
/// A request to a dead node is given up after this time, which bounds the error of a measurement.
const PATIENCE: Duration = Duration::from_millis(500);
/// Between two requests. The container's server starts a process for each.
const PAUSE: Duration = Duration::from_millis(200);

type Answers = Mutex<Vec<(SystemTime, Node)>>;

/// Asks until it is dropped.
pub struct Visitor(Arc<Answers>);

impl Visitor {
    /// Asks the container itself, which answers only while the pod is on the node with the address.
    #[must_use]
    pub fn start(supervisor: u32) -> Self {
        Self::asking(supervisor, CONTAINER_PORT, "/")
    }

    /// Asks through the Service, which leads to the pod on either node. Returns after the first answer, because a silence
    /// is measured from an answer. Without a NodePort it asks kube-proxy's stand-in.
    pub fn of_service(supervisor: u32, node_port: Option<u16>, limit: Duration) -> Result<Self> {
        let visitor = match node_port {
            Some(port) => Self::asking(supervisor, port, "/"),
            None => Self::asking(supervisor, PORT, "/service"),
        };
        visitor.wait_for_answer(limit)?;
        Ok(visitor)
    }

    fn asking(supervisor: u32, port: u16, path: &'static str) -> Self {
        let answers = Arc::default();
        let shared = Arc::downgrade(&answers);
        std::thread::spawn(move || {
            if let Err(error) = net::enter(supervisor).map(|()| visit(&shared, port, path)) {
                eprintln!("the visitor cannot ask: {error:#}");
            }
        });
        Self(answers)
    }

    /// Waits for one more answer.
    pub fn wait_for_answer(&self, limit: Duration) -> Result<()> {
        let count = || self.0.lock().unwrap_or_else(PoisonError::into_inner).len();
        let before = count();
        wait::quietly("the application to answer", limit, || {
            Ok(match count() > before {
                true => Seen::Ready(()),
                false => Seen::NotYet(format!("no answer at {ADDRESS}")),
            })
        })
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

fn visit(answers: &Weak<Answers>, port: u16, path: &str) {
    while let Some(answers) = answers.upgrade() {
        let answer = http::exchange(SocketAddr::from((ADDRESS, port)), "GET", path, "", PATIENCE);
        if let Ok(node) = answer.and_then(|name| Node::parse(&name)) {
            let mut answers = answers.lock().unwrap_or_else(PoisonError::into_inner);
            answers.push((SystemTime::now(), node));
        }
        std::thread::sleep(PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(seconds_ago: &[u64]) -> Visitor {
        let now = SystemTime::now();
        let answers = seconds_ago
            .iter()
            .map(|ago| (now - Duration::from_secs(*ago), Node::One));
        Visitor(Arc::new(Mutex::new(answers.collect())))
    }

    #[test]
    fn a_service_that_never_answers_is_not_measured() {
        // No process has this id, so no request is made.
        assert!(Visitor::of_service(u32::MAX, None, Duration::ZERO).is_err());
    }

    #[test]
    fn an_earlier_answer_is_not_the_one_that_is_waited_for() {
        assert!(answered(&[1]).wait_for_answer(Duration::ZERO).is_err());
    }

    #[test]
    fn the_longest_silence_is_between_two_answers_or_since_the_last() {
        let between = answered(&[1000, 990, 90]).longest_silence();
        assert_eq!(between, Duration::from_secs(900));
        assert!(answered(&[1000, 990]).longest_silence() >= Duration::from_secs(990));
    }
}
