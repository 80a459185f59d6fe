use std::fs;
use std::time::SystemTime;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_node::Paths;
use two_node_ha_planner::world;

use super::*;
use crate::act::tests::Nobody;
use crate::keepers::tests::{Place, describe_drbd, play};

const CIB: &str = r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="s">
    <nvpair id="m" name="maintenance-mode" value="false"/></cluster_property_set></crm_config>
    <nodes/><resources/><constraints/></configuration><status/></cib>"#;

/// A voter whose only link has begun to lose half of the echoes.
struct Case {
    drbd: &'static str,
    retransmissions: u32,
    is_unconfirmed: bool,
    connection_age: u64,
    is_in_maintenance: bool,
    echo: Echo,
    rules: &'static str,
}

impl Case {
    fn stalled() -> Self {
        Self {
            drbd: "Primary UpToDate Connected UpToDate",
            retransmissions: 1,
            is_unconfirmed: false,
            connection_age: 3600,
            is_in_maintenance: false,
            echo: |to, all| {
                let is_witness = to == world::witness_config().witness.unwrap().address;
                Ok(if is_witness { all } else { all / 2 })
            },
            rules: "",
        }
    }

    /// The changes of rules in three turns of a new agent, after one with a whole link.
    fn list_changes(&self) -> Vec<String> {
        let root = tempfile::tempdir().unwrap();
        let place = Place::new(&world::witness_config(), &Paths::rooted(root.path().into()));
        fs::create_dir_all(place.paths.run()).unwrap();
        let record = fs::File::create(place.paths.run().join("witness-connection")).unwrap();
        let connected = SystemTime::now() - Duration::from_secs(self.connection_age);
        record.set_modified(connected).unwrap();
        if self.is_unconfirmed {
            let marks = Unconfirmed::new(&place.paths.run());
            marks.enable().and_then(|()| marks.mark("test")).unwrap();
        }
        let votes = "Quorate: Yes\nExpected votes: 3\nMembership information\n1 1 A,V,NMW one (local)\n2 1 A,V,NMW two";
        let sockets = format!(
            "0: 0:1E6C 0:9C40 01 0:0 0:0 {} 0 0 71",
            self.retransmissions
        );
        let runner = Scripted::new()
            .file("/sys/module/drbd/version", "9.2.0")
            .file("/proc/net/tcp", sockets)
            .answer("drbdsetup", 0, describe_drbd(self.drbd))
            .answer("corosync-quorumtool", 0, votes)
            .answer(
                "cibadmin",
                0,
                CIB.replace("false", &self.is_in_maintenance.to_string()),
            )
            .answer("ip -4 rule show", 0, self.rules)
            .answer("ip -4 rule", 0, "");
        let outside = place.outside(&runner, &Nobody);
        let mut keeper = Links::new(|_, all| Ok(all));
        for _ in 0..4 {
            play(&mut keeper, &place.context(&outside));
            keeper.echo = self.echo;
        }
        let is_change = |call: &String| call.starts_with("ip") && !call.contains("show");
        runner.calls().into_iter().filter(is_change).collect()
    }
}

#[test]
fn a_stalled_voter_keeps_corosync_and_drbd_off_a_lossy_link() {
    let changes = Case::stalled().list_changes();
    let wanted = ["17 dport 5405-5406", "6 dport 7788", "6 sport 7788"];
    assert_eq!(changes.len(), wanted.len(), "{changes:?}");
    assert!(
        changes
            .iter()
            .zip(wanted)
            .all(|(change, packets)| change.contains(packets))
    );
}

#[test]
fn the_only_link_stays_open_without_a_stall_or_if_the_voter_might_not_go_on() {
    let obstacles: [fn(&mut Case); 8] = [
        |case| case.retransmissions = 0,
        |case| {
            case.echo = |to, all| {
                Ok(if to == IpAddr::from([10, 0, 0, 9]) {
                    all
                } else {
                    all - 3
                })
            }
        },
        |case| case.drbd = "Secondary UpToDate Connected UpToDate",
        |case| case.drbd = "Primary Diskless Connected UpToDate",
        |case| case.is_unconfirmed = true,
        |case| case.connection_age = 0,
        |case| case.is_in_maintenance = true,
        |case| case.echo = |_, all| Ok(all / 2),
    ];
    for (at, obstacle) in obstacles.into_iter().enumerate() {
        let mut case = Case::stalled();
        obstacle(&mut case);
        assert_eq!(case.list_changes(), [""; 0], "{at}");
    }
}

#[test]
fn a_new_agent_finds_the_rules_of_the_last_and_removes_them_on_a_node_that_needs_its_peer() {
    let mut case = Case {
        rules: "3:\tfrom all to 10.0.0.2 iif lo ipproto udp dport 5405-5406 unreachable proto kernel\n\
                3:\tfrom all to 10.0.0.2 iif lo ipproto tcp dport 7788 unreachable proto kernel\n",
        ..Case::stalled()
    };
    assert_eq!(case.list_changes(), [""; 0]);
    case.drbd = "Secondary UpToDate Connecting DUnknown";
    assert!(case.list_changes()[0].starts_with("ip -4 rule del priority 3"));
}
