//! `two-node-ha peer await-takeover`: keeps a node that boots out of the cluster while its peer is taking over.
//!
//! The peer decides, in `planner::returning`. Whatever goes wrong here ends the wait.

use std::net::UdpSocket;
use std::time::Duration;

use two_node_ha_config::times;
use two_node_ha_health::gather::never_set_up;
use two_node_ha_host::wait;
use two_node_ha_peer::client::{Error, Peer};
use two_node_ha_protocol::peer::{Order, Request, Response, VERSION};
use two_node_ha_site::Site;

/// How long the network may take to give this node its address, from which ssh connects.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a login on a peer that is busy with a takeover may take.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(20);
const ATTEMPTS: usize = 3;

pub fn run(site: &Site) {
    if never_set_up(&site.paths) {
        return;
    }
    let _ = wait::until(
        wait::deadline(ADDRESS_TIMEOUT),
        Duration::from_millis(250),
        || Ok::<_, ()>(UdpSocket::bind((site.me.address, 0)).ok()),
    );
    let (peer, name) = (
        site.runner.peer(&site.paths, &site.config, &site.peer),
        &site.peer.name,
    );
    outln!(
        "if {name} is taking over, this node waits for the end of that, for at most {} s",
        times::RETURN.as_secs()
    );
    outln!(
        "this node joins the cluster now: {}",
        wait_for_takeover(&*peer, name)
    );
}

/// Returns why the wait has ended.
fn wait_for_takeover(peer: &dyn Peer, name: &str) -> String {
    let request = Request::Order {
        version: VERSION,
        order: Order::AwaitTakeover,
    };
    let deadline = wait::deadline(times::RETURN + LOGIN_TIMEOUT);
    let ask = || peer.ask(&request, wait::left(deadline));
    let mut answer = ask();
    for _ in 1..ATTEMPTS {
        if answer.as_ref().is_err_and(is_busy) {
            answer = ask();
        }
    }
    let unknown = |why| format!("{name} has not said whether it is taking over: {why}");
    match answer {
        Ok(Response::Takeover { stage: Some(stage) }) => {
            format!("the time limit has passed, although {name} {stage}")
        }
        Ok(Response::Refused { reason }) => unknown(reason),
        Ok(_) => format!("no takeover is under way on {name}"),
        Err(error) => unknown(error.to_string()),
    }
}

/// Whether the peer's kernel has accepted the connection, and its sshd was too slow.
fn is_busy(error: &Error) -> bool {
    let is_slow = |complaint: &str| {
        ["timed out", "not responding"]
            .iter()
            .any(|words| complaint.contains(words))
    };
    matches!(error, Error::Ssh { complaint, .. } if is_slow(complaint) && !complaint.contains("connect to host"))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::path::Path;

    use two_node_ha_planner::returning::Stage;

    use super::*;

    #[derive(Debug)]
    struct Answers(RefCell<Vec<Result<Response, Error>>>);

    impl Peer for Answers {
        fn ask(&self, _: &Request, _: Duration) -> Result<Response, Error> {
            self.0.borrow_mut().remove(0)
        }

        fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, Error> {
            panic!("nothing is fetched")
        }
    }

    #[test]
    fn only_a_peer_that_is_too_busy_for_a_login_is_asked_again() {
        let fail = |complaint: &str| {
            Err(Error::Ssh {
                host: "hatwo".into(),
                complaint: complaint.into(),
            })
        };
        let busy = || fail("Connection to 192.0.2.2 port 22 timed out");
        let off = fail("ssh: connect to host 192.0.2.2 port 22: Connection timed out");
        let older = Ok(Response::Refused {
            reason: "this is no request".into(),
        });
        let takeover = |stage| Ok(Response::Takeover { stage });
        for (answers, why) in [
            (vec![takeover(None)], "no takeover"),
            (vec![busy(), busy(), takeover(None)], "no takeover"),
            (vec![busy(), busy(), busy()], "hatwo has not said"),
            (vec![off], "hatwo has not said"),
            (vec![older], "hatwo has not said"),
            (vec![takeover(Some(Stage::Pods))], "the time limit"),
        ] {
            let peer = Answers(answers.into());
            let said = wait_for_takeover(&peer, "hatwo");
            assert!(
                said.starts_with(why) && peer.0.borrow().is_empty(),
                "{said}"
            );
        }
    }
}
