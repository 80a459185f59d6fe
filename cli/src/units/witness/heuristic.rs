//! The quorum device's heuristic: whether this node should win when the nodes lose each other.
//!
//! The device runs it on each new connection to the witness, and at each new membership.
//!
//! A voter must not win by a connection that it has only just made. Its device has withdrawn the vote when the last one
//! ended. If the ring was broken by then, Corosync applies that only in the next membership, after the witness's new vote.
//! The voter loses its quorum for a moment and is reset, and so is the spare, from which it has taken the vote.
//!
//! If both nodes fail the heuristic, the vote stays with a spare that has it for itself. Otherwise the lower id wins.

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_copies::witness_connection;
use two_node_ha_drbd::{DiskState, Resource};
use two_node_ha_node::Paths;

use crate::failure::Failure;
use crate::health::copy::{self, Freshness};
use crate::site::Site;

pub fn is_preferred(site: &Site) -> Result<bool, Failure> {
    decide(&site.runner, &site.paths, &site.config)
}

fn decide(runner: &dyn Runner, paths: &Paths, config: &Config) -> Result<bool, Failure> {
    let name = &config.volume.resource;
    let Some(resource) = copy::attached(runner, name)? else {
        // Pacemaker starts DRBD only with a quorum.
        return Ok(copy::look(runner, name)?.is_some_and(|copy| copy.worth == Freshness::Newest));
    };
    let peer_without_copy = paths.peer_without_copy().exists();
    let mut theirs = resource.peers.iter().flat_map(|peer| &peer.volumes);
    let has_only_copy =
        peer_without_copy || theirs.any(|volume| volume.peer_disk == DiskState::Outdated);
    Ok(should_win(&resource, peer_without_copy)
        && (has_only_copy || !has_just_connected(runner, paths, config)))
}

/// Whether the connection to the witness may be younger than a break of the ring.
fn has_just_connected(runner: &dyn Runner, paths: &Paths, config: &Config) -> bool {
    let Some(witness) = &config.witness else {
        return false;
    };
    let (name, run) = (&config.volume.resource, paths.run());
    // If that fails, the agent's last look counts.
    let _ = witness_connection::note(runner, witness.endpoint(), name, &run);
    let recent = config.corosync.token + config.corosync.consensus + witness.heuristic_wait();
    witness_connection::find_age(&run).is_some_and(|age| age < recent)
}

/// The voter wins, unless only the spare has a good copy.
fn should_win(resource: &Resource, peer_without_copy: bool) -> bool {
    resource.is_uptodate() && (resource.is_primary() || peer_without_copy)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::{Duration, SystemTime};

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};

    use super::*;

    #[test]
    fn a_node_without_a_good_copy_never_wins_and_a_spare_only_against_such_a_one() {
        for (role, disk, peer_without_copy, wins) in [
            ("Primary", "UpToDate", false, true),
            ("Secondary", "UpToDate", false, false),
            ("Secondary", "UpToDate", true, true),
            ("Primary", "Diskless", false, false),
            ("Primary", "Inconsistent", true, false),
            ("Secondary", "Consistent", true, false),
        ] {
            let state = two_node_ha_drbd::parse_events2(&format!(
                "exists resource name:r0 role:{role} suspended:no\nexists device name:r0 volume:0 minor:0 disk:{disk}\nexists -\n"
            ));
            let state = state.unwrap();
            assert_eq!(
                should_win(state.resource("r0").unwrap(), peer_without_copy),
                wins,
                "{role} {disk}"
            );
        }
    }

    /// Whether a node wins that has seen socket 71 so many seconds ago, and now has this one.
    fn wins(role: &str, age: u64, socket: u32, peer_disk: &str) -> bool {
        let toml = r#"
            node = [{ name = "haone", address = "10.0.0.1" }, { name = "hatwo", address = "10.0.0.2" }]
            volume.backing_file = "/opt/drbd0-backstore"
            witness.address = "10.9.9.10"
            witness.timeout = "24s"
            corosync.token = "20s"
        "#;
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let record = paths.run().join("witness-connection");
        fs::create_dir_all(paths.run()).unwrap();
        fs::write(&record, "71").unwrap();
        let seen = SystemTime::now() - Duration::from_secs(age);
        fs::File::open(record).unwrap().set_modified(seen).unwrap();
        if peer_disk == "Diskless" {
            fs::write(paths.peer_without_copy(), "").unwrap();
        }
        let table = format!("0: 0100000A:9C40 0A09090A:151B 01 0:0 0:0 0 0 0 {socket}\n");
        let drbd = format!(
            "exists resource name:r0 role:{role} suspended:no\n\
             exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
             exists connection name:r0 conn-name:peer connection:Connecting role:Unknown\n\
             exists peer-device name:r0 conn-name:peer volume:0 replication:Off peer-disk:{peer_disk} resync-suspended:no\n\
             exists -\n"
        );
        let runner = Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11")
            .file("/proc/net/tcp", table)
            .answer("drbdsetup events2", 0, drbd);
        decide(&runner, &paths, &parse(toml, "", Host::Any).unwrap()).unwrap()
    }

    #[test]
    fn a_voter_wins_only_by_a_connection_from_before_the_loss_of_its_peer() {
        assert!(wins("Primary", 60, 71, "DUnknown"));
        assert!(!wins("Primary", 60, 72, "DUnknown"));
        assert!(!wins("Primary", 7, 71, "DUnknown"));
        assert!(!wins("Secondary", 60, 71, "DUnknown"));
    }

    #[test]
    fn the_only_good_copy_wins_by_any_connection() {
        assert!(wins("Primary", 0, 72, "Diskless"));
        assert!(wins("Secondary", 0, 72, "Diskless"));
        assert!(wins("Primary", 0, 72, "Outdated"));
    }
}
