use std::path::Path;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_peer::client::{Error, Peer};
use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::observation::Suspended;
use two_node_ha_planner::split_brain::side::Disk;
use two_node_ha_planner::world::witness_config;

use super::*;
use crate::act::tests::drbd;
use crate::keepers::tests::{Place, play};
use crate::observe::split_brain::{Logs, NodeContext, side};
use crate::observe::volume_access::VolumeAccess;

const CIB: &str = include_str!("../../../../crates/pacemaker/tests/fixtures/cib.2.1.5.xml");

/// The source of a resync.
#[derive(Debug)]
struct Source {
    replication: &'static str,
    disk: Disk,
    is_recorded: bool,
    /// Where another resync begins while the answer is on its way.
    resyncs_again: Option<Unconfirmed>,
}

const DONE: Source = Source {
    replication: "Established",
    disk: Disk::UpToDate,
    is_recorded: true,
    resyncs_again: None,
};

impl Peer for Source {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, Error> {
        let ((_root, paths, _), config) = (marked(), witness_config());
        let backing = paths.at(config.volume.backing.path());
        // The flags and the magic number of DRBD 8.4.
        let (mut block, flags) = ([0; 4096], if self.is_recorded { 0x11 } else { 0x31 });
        block[59..64].copy_from_slice(&[flags, 0x83, 0x74, 0x02, 0x6c]);
        std::fs::create_dir_all(backing.parent().unwrap()).unwrap();
        std::fs::write(backing, block).unwrap();
        let here = NodeContext {
            config: &config,
            paths: &paths,
            node: "hatwo",
        };
        let runner = connected(self.replication).absent("");
        let mut side = side(here, &runner, false, Logs::Unread, &VolumeAccess::default());
        side.disk = self.disk;
        self.resyncs_again
            .iter()
            .for_each(|target| target.mark("next").unwrap());
        Ok(Response::Side(side.into()))
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, Error> {
        panic!("nobody asked for it")
    }
}

fn connected(replication: &str) -> Scripted {
    drbd("Secondary", "no", "Connected", replication, "UpToDate")
}

fn marked() -> (tempfile::TempDir, Paths, Unconfirmed) {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    let unconfirmed = Unconfirmed::new(&paths.run());
    unconfirmed.enable().unwrap();
    unconfirmed.mark("resync").unwrap();
    (root, paths, unconfirmed)
}

#[test]
fn a_mark_stays_until_both_nodes_are_members_and_both_have_seen_the_resync_end() {
    let (_root, paths, unconfirmed) = marked();
    let stays = |here, cib: &str, source: Source| {
        let cib = cib.replace("alpha", "haone").replace("beta", "hatwo");
        let runner = connected(here).answer("cibadmin", 0, cib);
        let place = Place::new(&witness_config(), &paths);
        play(
            &mut Confirmation::default(),
            &place.context(&place.outside(&runner, &source)),
        );
        unconfirmed.is_marked()
    };
    let done = DONE.replication;
    assert!(stays("WFSyncUUID", CIB, DONE));
    assert!(stays(
        done,
        &CIB.replace("have-quorum=\"1", "have-quorum=\"0"),
        DONE
    ));
    assert!(stays(
        done,
        &CIB.replace("crmd=\"online", "crmd=\"offline"),
        DONE
    ));
    for replication in ["WFBitMapS", "SyncSource", "PausedSyncS"] {
        assert!(stays(
            done,
            CIB,
            Source {
                replication,
                ..DONE
            }
        ));
    }
    assert!(stays(
        done,
        CIB,
        Source {
            disk: Disk::None,
            ..DONE
        }
    ));
    assert!(stays(
        done,
        CIB,
        Source {
            resyncs_again: Some(unconfirmed.clone()),
            ..DONE
        }
    ));
    assert!(stays(
        done,
        CIB,
        Source {
            is_recorded: false,
            ..DONE
        }
    ));
    assert!(!stays(done, CIB, DONE));
}

#[test]
fn a_marked_copy_is_a_condition_that_names_alone_only_without_the_peer() {
    let (_root, paths, unconfirmed) = marked();
    let config = witness_config();
    let mut drbd = two_node_ha_host::live::drbd(&connected("Established"), &config);
    for is_connected in [true, false] {
        drbd.connected = is_connected;
        let found = expect_raised("copy-unconfirmed", check(&paths, &config, &drbd).as_slice());
        assert_eq!(found.advice().contains("two-node-ha alone"), !is_connected);
    }
    drbd.role = Role::Primary;
    assert_eq!(
        check(&paths, &config, &drbd),
        None,
        "it goes on alone already"
    );
    drbd.suspended = Some(Suspended::Fencing);
    assert!(check(&paths, &config, &drbd).is_some());
    unconfirmed.list().unwrap().remove().unwrap();
    assert_eq!(check(&paths, &config, &drbd), None);
}
