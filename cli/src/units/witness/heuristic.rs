//! The quorum device's heuristic: whether this node should win when the nodes lose each other.
//!
//! The device runs it on each new connection to the witness, and at each new membership.
//!
//! A voter must not win by a connection that it has only just made. Its device has withdrawn the vote when the last one
//! ended. If the ring was broken by then, Corosync applies that only in the next membership, after the witness's new vote.
//! The voter loses its quorum for a moment and is reset, and so is the spare, from which it has taken the vote.
//!
//! Failing the heuristic is not enough. The spare fails it too, and the lower id wins that tie unless the spare has the vote
//! already. So such a voter stops its quorum device before the witness has an answer, provided that it hears the
//! spare's Corosync: a machine that is merely on takes no vote.
//! If the nodes stay together, their own votes are a quorum, and the agent starts the device again.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_copies::witness_connection;
use two_node_ha_drbd::{DiskState, Resource};
use two_node_ha_health::copy;
use two_node_ha_health::copy::Freshness;
use two_node_ha_network::probe;
use two_node_ha_node::Paths;
use two_node_ha_quorum as quorum;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Win,
    Lose,
    /// Leave the vote to the spare.
    Withdraw,
}

pub fn is_preferred(site: &Site) -> Result<bool, Failure> {
    let answer = decide(&site.runner, &site.paths, &site.config)?;
    if answer == Answer::Withdraw && does_peer_run_corosync(&site.config, probe::hears_udp) {
        // It goes to the journal of the quorum device.
        errln!(
            "this voter has only just reached the witness again, and leaves the vote to {}",
            site.peer.name
        );
        quorum::stop_device(&site.runner).map_err(String::from)?;
        // The device ends this process. An earlier answer would reach the witness.
        let witness = site.config.witness.as_ref();
        std::thread::sleep(witness.map(|it| it.heuristic_wait()).unwrap_or_default());
    }
    Ok(answer == Answer::Win)
}

/// A Corosync that runs sends on each link at least four times in a token's time, also to a node that it has lost. The
/// Corosync here cannot be asked for that while its members form anew.
fn does_peer_run_corosync(
    config: &Config,
    hears: impl Fn(&[SocketAddr], Duration) -> io::Result<bool>,
) -> bool {
    let Some((peer, witness)) = config.peer_node().zip(config.witness.as_ref()) else {
        return false;
    };
    let links = peer.corosync_addresses.iter().zip(config.corosync.port..);
    let links: Vec<_> = links.map(|(ip, port)| SocketAddr::new(*ip, port)).collect();
    hears(&links, witness.heuristic_wait() / 2).unwrap_or_else(|error| {
        errln!("cannot listen for the Corosync of {}: {error}", peer.name);
        false
    })
}

fn decide(runner: &dyn Runner, paths: &Paths, config: &Config) -> Result<Answer, Failure> {
    let name = &config.volume.resource;
    let win_if = |wins| if wins { Answer::Win } else { Answer::Lose };
    let Some(resource) = copy::attached(runner, name)? else {
        // Pacemaker starts DRBD only with a quorum.
        let copy = copy::look(runner, name)?;
        return Ok(win_if(
            copy.is_some_and(|copy| copy.worth == Freshness::Newest),
        ));
    };
    let peer_without_copy = paths.peer_without_copy().exists();
    let theirs = || resource.peers.iter().flat_map(|peer| &peer.volumes);
    let has_only_copy = peer_without_copy
        || theirs().any(|volume| {
            matches!(
                volume.peer_disk,
                DiskState::Outdated | DiskState::Inconsistent
            )
        });
    let wins = should_win(&resource, peer_without_copy);
    if !wins || has_only_copy || !has_just_connected(runner, paths, config) {
        return Ok(win_if(wins));
    }
    // Corosync answers no question while its members form anew, and DRBD may have outlasted the gap.
    let is_apart = !theirs().any(|volume| volume.peer_disk == DiskState::UpToDate);
    Ok(match is_apart || has_new_ring(paths, config) {
        true => Answer::Withdraw,
        false => Answer::Lose,
    })
}

/// Whether the members have only just formed anew, so that the witness is about to vote.
fn has_new_ring(paths: &Paths, config: &Config) -> bool {
    let age = config
        .this_node()
        .and_then(|node| quorum::find_ring_age(paths, node.id));
    let witness = config.witness.as_ref();
    age.zip(witness)
        .is_some_and(|(age, witness)| age < witness.heuristic_wait())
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
        ask_in_ring(60, role, age, socket, peer_disk)
    }

    /// The same in a ring that is so many seconds old.
    fn ask_in_ring(ring_age: u64, role: &str, age: u64, socket: u32, peer_disk: &str) -> Answer {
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
        let ring = root.path().join("var/lib/corosync/ringid_1");
        for (file, age) in [(record, age), (ring, ring_age)] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, "71").unwrap();
            let seen = SystemTime::now() - Duration::from_secs(age);
            fs::File::open(file).unwrap().set_modified(seen).unwrap();
        }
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
        decide(
            &runner,
            &paths,
            &parse(toml, "", Host::Node("haone")).unwrap(),
        )
        .unwrap()
    }

    #[test]
    fn a_voter_wins_only_by_a_connection_from_before_the_loss_of_its_peer() {
        assert_eq!(ask("Primary", 60, 71, "DUnknown"), Answer::Win);
        assert_eq!(ask("Primary", 60, 72, "DUnknown"), Answer::Withdraw);
        assert_eq!(ask("Primary", 7, 71, "DUnknown"), Answer::Withdraw);
        assert_eq!(ask("Secondary", 60, 72, "DUnknown"), Answer::Lose);
    }

    #[test]
    fn a_voter_whose_drbd_is_connected_withdraws_only_when_the_members_form_anew() {
        assert_eq!(ask("Primary", 60, 72, "UpToDate"), Answer::Lose);
        assert_eq!(
            ask_in_ring(0, "Primary", 60, 72, "UpToDate"),
            Answer::Withdraw
        );
        assert_eq!(ask_in_ring(0, "Primary", 60, 71, "UpToDate"), Answer::Win);
    }

    #[test]
    fn the_vote_is_left_only_to_a_spare_whose_corosync_is_heard() {
        let toml = r#"
            node = [{ name = "haone", address = "10.0.0.1" }, { name = "hatwo", address = "10.0.0.2" }]
            volume.backing_file = "/opt/drbd0-backstore"
            witness.address = "10.9.9.10"
        "#;
        let config = parse(toml, "", Host::Node("haone")).unwrap();
        let with_open = |open: &str| {
            does_peer_run_corosync(&config, |links, _| {
                Ok(links.contains(&open.parse().unwrap()))
            })
        };
        assert!(with_open("10.0.0.2:5405") && !with_open("10.0.0.2:22"));
        assert!(!does_peer_run_corosync(&config, |_, _| Err(
            io::ErrorKind::PermissionDenied.into()
        )));
    }

    #[test]
    fn the_only_good_copy_wins_by_any_connection() {
        for (role, peer_disk) in [
            ("Primary", "Diskless"),
            ("Secondary", "Diskless"),
            ("Primary", "Outdated"),
            ("Primary", "Inconsistent"),
        ] {
            assert_eq!(ask(role, 0, 72, peer_disk), Answer::Win, "{peer_disk}");
        }
    }
}
