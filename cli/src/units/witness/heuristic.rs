//! The quorum device's heuristic: whether this node should win when the nodes lose each other.
//!
//! The device runs it on each new connection to the witness, and at each new membership.
//!
//! A voter must not win by a connection that it has only just made. Its device has withdrawn the vote when the last one
//! ended. If the ring was broken by then, Corosync applies that only in the next membership, after the witness's new vote.
//! The voter loses its quorum for a moment and is reset, and so is the spare, from which it has taken the vote.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_copies::witness_connection;
use two_node_ha_drbd::{DiskState, Resource};
use two_node_ha_node::Paths;

use crate::failure::Failure;
use crate::health::copy::{self, Freshness};
use crate::site::Site;

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Win,
    Lose,
    /// The same after this time, in which the spare gets the vote. On a tie before that, the lower id would win.
    LoseAfter(Duration),
}

pub fn is_preferred(site: &Site) -> Result<bool, Failure> {
    let answer = decide(&site.runner, &site.paths, &site.config)?;
    if let Answer::LoseAfter(pause) = answer {
        std::thread::sleep(pause);
    }
    Ok(answer == Answer::Win)
}

fn decide(runner: &dyn Runner, paths: &Paths, config: &Config) -> Result<Answer, Failure> {
    let name = &config.volume.resource;
    let answer = |wins| if wins { Answer::Win } else { Answer::Lose };
    let Some(resource) = copy::attached(runner, name)? else {
        // Pacemaker starts DRBD only with a quorum.
        let copy = copy::look(runner, name)?;
        return Ok(answer(
            copy.is_some_and(|copy| copy.worth == Freshness::Newest),
        ));
    };
    let peer_without_copy = paths.peer_without_copy().exists();
    let wins = should_win(&resource, peer_without_copy);
    let mut theirs = resource.peers.iter().flat_map(|peer| &peer.volumes);
    let is_ahead = theirs.any(|volume| volume.peer_disk == DiskState::Outdated);
    let can_yield = wins && !peer_without_copy && !is_ahead;
    let Some(witness) = config.witness.as_ref().filter(|_| can_yield) else {
        return Ok(answer(wins));
    };
    // If that fails, the agent's last look counts.
    let _ = witness_connection::note(runner, witness.endpoint(), name, &paths.run());
    // An older connection was made before the ring broke.
    let recent = config.corosync.token + config.corosync.consensus + witness.heuristic_wait();
    Ok(match witness_connection::find_age(&paths.run()) {
        Some(age) if age < recent => Answer::LoseAfter(witness.heuristic_wait() * 3 / 4),
        Some(_) | None => Answer::Win,
    })
}

/// The voter wins, unless only the spare has a good copy.
fn should_win(resource: &Resource, peer_without_copy: bool) -> bool {
    resource.is_uptodate() && (resource.is_primary() || peer_without_copy)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::SystemTime;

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

    /// The answer of a node that has seen socket 71 so many seconds ago, and now has this one.
    fn ask(role: &str, age: u64, socket: u32, peer_disk: &str) -> Answer {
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
        let late = Answer::LoseAfter(Duration::from_millis(4500));
        assert_eq!(ask("Primary", 60, 71, "DUnknown"), Answer::Win);
        assert_eq!(ask("Primary", 60, 72, "DUnknown"), late);
        assert_eq!(ask("Primary", 7, 71, "DUnknown"), late);
    }

    #[test]
    fn the_only_good_copy_wins_by_any_connection_and_a_spare_loses_at_once() {
        for role in ["Primary", "Secondary"] {
            assert_eq!(ask(role, 0, 72, "Diskless"), Answer::Win, "{role}");
        }
        assert_eq!(ask("Primary", 0, 72, "Outdated"), Answer::Win);
        assert_eq!(ask("Secondary", 0, 72, "DUnknown"), Answer::Lose);
    }
}
