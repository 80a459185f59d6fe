use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::channel;

use two_node_ha_datastore::Local;
use two_node_ha_datastore::dqlite::own_id;
use two_node_ha_peer::client::Error;
use two_node_ha_planner::Database;
use two_node_ha_protocol::peer::{Request, Response};

use super::inquiry::K8SD_START;
use super::*;
use crate::act::tests::{NOTHING, Node};

/// A voter whose databases have a member with this ID.
#[derive(Debug)]
struct Voter(u64);

impl Peer for Voter {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, Error> {
        panic!("nobody asked for it")
    }

    fn fetch(&self, _: &Request, into: &Path, _: Duration) -> Result<Response, Error> {
        std::fs::create_dir_all(into).unwrap();
        for database in Database::DQLITE {
            let members = format!("- Address: 192.0.2.1:9000\n  ID: {}\n  Role: 2\n", self.0);
            std::fs::write(into.join(format!("{database}.cluster.yaml")), members).unwrap();
        }
        Ok(Response::Bundle {
            epoch: 2,
            files: Vec::new(),
            astray: Default::default(),
        })
    }
}

#[test]
fn each_start_of_the_spare_holds_its_id_against_the_voters_members() {
    for (offset, expected) in [(0, Standing::Good), (1, Standing::Removed)] {
        let node = Node::new(NOTHING);
        let (paths, config) = (node.actor.paths.clone(), node.actor.config.clone());
        let voter = Voter(own_id(&paths, &config, Database::K8sd).unwrap() + offset);
        let monitor = Arc::new(StandingMonitor::default());
        monitor.enable();
        let (asking, (changed, changes)) = (Arc::clone(&monitor), channel());
        std::thread::spawn(move || {
            let local = Local::new(&config, &paths);
            asking.run((&paths, &config), &voter, &local, || {
                changed.send(()).unwrap()
            });
        });
        for _ in 0..2 {
            assert!(matches!(monitor.observe(Some(2)), Standing::Unconfirmed(_)));
            changes.recv().unwrap();
            assert_eq!(monitor.observe(Some(2)), expected);
            assert_eq!(monitor.observe(None), Standing::Good);
        }
        assert!(!monitor.record(1, Standing::Removed), "a late answer");
    }
}

#[test]
fn the_voter_is_asked_until_k8sd_is_ready_and_its_silence_changes_no_answer() {
    let (mut inquiry, now) = (Inquiry::default(), Instant::now());
    let late = now + K8SD_START;
    for (ready, voter, at, expected) in [
        (false, None, now, Standing::Unconfirmed("silent".into())),
        (true, None, now, Standing::Good),
        (false, Some(true), now, Standing::Good),
        (false, None, late, Standing::WithoutK8sd("closed".into())),
        (false, Some(false), late, Standing::Removed),
        (true, None, late, Standing::Removed),
        (true, Some(true), late, Standing::Good),
    ] {
        assert!(!inquiry.is_closed());
        let k8sd = ready.then_some(()).ok_or("closed".to_owned());
        let found = inquiry.advance(Some(k8sd), || voter.ok_or("silent".to_owned()), at);
        assert_eq!(found, expected);
    }
    inquiry.advance(Some(Ok(())), || panic!("all is well"), late);
}
