//! The search for a moment at which both nodes have the address that follows the voter.

use crate::application;
use crate::cluster::{NODES, Node};
use crate::demo::http;
use crate::net;
use crate::wait::{self, Seen};
use anyhow::Result;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Goes on until it is dropped.
pub struct Search(Arc<OnceLock<()>>);

impl Search {
    /// Fails unless a node has the address within `limit`: nodes that never say yes would pass any search.
    pub fn start(supervisor: u32, limit: Duration) -> Result<Self> {
        Self::asking(
            move |node| net::inside(supervisor, || has_address(node)).unwrap_or(false),
            limit,
        )
    }

    fn asking(has: impl Fn(Node) -> bool + Send + 'static, limit: Duration) -> Result<Self> {
        wait::quietly("a node to say that it has the address", limit, || {
            Ok(match NODES.into_iter().any(&has) {
                true => Seen::Ready(()),
                false => Seen::NotYet("neither does".to_owned()),
            })
        })?;
        let found = Arc::new(OnceLock::new());
        let shared = Arc::downgrade(&found);
        std::thread::spawn(move || {
            while let Some(found) = shared.upgrade() {
                if both(&has) {
                    let _ = found.set(());
                }
                std::thread::sleep(Duration::from_millis(250));
            }
        });
        Ok(Self(found))
    }

    pub fn found_two(&self) -> bool {
        self.0.get().is_some()
    }
}

fn has_address(node: Node) -> Result<bool> {
    let at = format!("{}:{}", node.address(), application::PORT).parse()?;
    Ok(http::exchange(at, "GET", "/has-address", "", Duration::from_millis(500))? == "true")
}

/// Asks one node, the other, and the first again: an address that has moved between two questions is not doubled.
fn both(has: impl FnMut(Node) -> bool) -> bool {
    [Node::One, Node::Two, Node::One].into_iter().all(has)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_never_have_the_address_do_not_pass() {
        assert!(Search::asking(|_| false, Duration::ZERO).is_err());
    }

    #[test]
    fn an_address_on_both_nodes_is_found() {
        let search = Search::asking(|_| true, Duration::ZERO).unwrap();
        let seen = || {
            Ok(match search.found_two() {
                true => Seen::Ready(()),
                false => Seen::NotYet("one at most".to_owned()),
            })
        };
        wait::quietly("two nodes with the address", Duration::from_secs(30), seen).unwrap();
    }

    #[test]
    fn an_address_that_stays_or_moves_between_two_questions_is_not_doubled() {
        for at_first in NODES {
            for moves_after in 0..=3 {
                let mut asked = 0;
                let has = |node| {
                    asked += 1;
                    (node == at_first) == (asked <= moves_after)
                };
                assert!(!both(has), "from {at_first} after {moves_after} questions");
            }
        }
    }
}
