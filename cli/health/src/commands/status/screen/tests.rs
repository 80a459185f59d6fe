//! The screens of the situations that an administrator meets, kept as `cli/health/tests/screens/NAME.txt`;
//! `UPDATE_GOLDEN=1 cargo test -p two-node-ha-health screens` writes them anew.

use std::path::Path;

use two_node_ha_pacemaker::parse_crm_mon;
use two_node_ha_planner::observation::{Role, Suspended};
use two_node_ha_planner::record::Doubt;
use two_node_ha_planner::{State, world};

use super::*;
use crate::picture::{Resync, Seen};
use crate::silence::NoCluster;
use crate::silence::Silence;
use crate::situations::{NOW, agents, resyncing_agents};

macro_rules! cluster {
    ($name:literal) => {
        include_str!(concat!(
            "../../../../../../crates/pacemaker/tests/fixtures/",
            $name,
            ".3.0.0.xml"
        ))
    };
}

/// What Pacemaker 3.0.0 says on a node that has started alone.
const ALONE: &str = include_str!("../../../../tests/fixtures/v1/started-alone.3.0.0.xml");

fn now() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(NOW)
}

/// Drawn on hatwo.
#[track_caller]
fn is_golden(
    name: &str,
    [one, two]: [Result<Status, Silence>; 2],
    cluster: Result<&str, &str>,
    resync: Option<Resync>,
) -> Outlook {
    let node = |name: &str, status: Result<Status, Silence>| Node {
        name: name.into(),
        here: name == "hatwo",
        seen: (status.is_err() && name == "hatwo").then(|| Seen {
            drbd: agents()[1].drbd.clone(),
            mount: None,
            conditions: Vec::new(),
        }),
        status,
    };
    let cluster = cluster
        .map_err(|why| NoCluster::Stopped(why.into()))
        .map(|text| {
            // Where one is away, it is beta.
            let away = text.matches("online=\"false\"").count() == 1;
            let (alpha, beta) = if away {
                ("hatwo", "haone")
            } else {
                ("haone", "hatwo")
            };
            let text = text.replace("alpha", alpha).replace("beta", beta);
            parse_crm_mon(&text).unwrap()
        });
    let nodes = [node("haone", one), node("hatwo", two)];
    let picture = PairStatus {
        nodes,
        cluster,
        resync,
        witness: None,
        config: world::config(),
    };
    let look = Look {
        width: 100,
        colour: false,
    };
    let text = screen(&picture, look, now());
    assert!(
        text.lines().all(|line| line.chars().count() <= 100),
        "{text}"
    );
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/screens");
    let path = path.join(format!("{name}.txt"));
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &text).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(text, golden, "{}", path.display());
    picture.outlook().0
}

#[test]
fn screens_of_a_pair_that_is_well_and_of_one_that_is_on_its_way() {
    let [voter, spare] = agents();
    let healthy = Ok(cluster!("healthy"));
    let both = [Ok(voter.clone()), Ok(spare.clone())];
    assert_eq!(is_golden("well", both, healthy, None), Outlook::Well);

    let resync = Resync {
        left: 3 << 20,
        speed: Some(35 << 10),
    };
    let both = resyncing_agents().map(Ok);
    let outlook = is_golden("resync", both, healthy, Some(resync));
    assert_eq!(outlook, Outlook::Unsettled);

    let [_, mut next] = agents();
    next.state = State::Recovering;
    next.settled = false;
    next.reasons = vec!["haone is fenced, and the volume is here".into()];
    next.doing = Some("make k8s-dqlite this node's".into());
    (next.drbd.connected, next.drbd.equal) = (false, false);
    next.drbd.summary = "Primary UpToDate, peer Connecting".into();
    let both = [
        Err("its agent does not answer: ssh to haone: No route to host".into()),
        Ok(next),
    ];
    let outlook = is_golden("takeover", both, Ok(cluster!("peer-fenced")), None);
    assert_eq!(outlook, Outlook::Unsettled);
}

#[test]
fn screens_of_a_pair_with_a_node_that_is_away_or_silent() {
    let [voter, _] = agents();
    // The command was typed on hatwo, whose agent is down.
    let down = "the agent does not listen on /run/two-node-ha/agent.sock: Connection refused (os error 111); \
                see `systemctl status two-node-ha-k8s`";
    let nodes = [Ok(voter), Err(down.into())];
    let outlook = is_golden("no-agent", nodes, Ok(cluster!("healthy")), None);
    assert_eq!(outlook, Outlook::NoAgent);

    let [_, spare] = agents();
    let silent = "its agent does not answer: ssh to haone: Permission denied (publickey).";
    let nodes = [Err(silent.into()), Ok(spare.clone())];
    let outlook = is_golden("silent-peer", nodes, Ok(cluster!("healthy")), None);
    assert_eq!(outlook, Outlook::Unsettled);

    let nodes = [Err(silent.into()), Err(down.into())];
    let stopped =
        "cannot read the cluster's status: Pacemaker is not running here: connection failed";
    let outlook = is_golden("nothing-runs", nodes, Err(stopped), None);
    assert_eq!(outlook, Outlook::NoAgent);

    let nodes = [Err(silent.into()), Ok(spare)];
    is_golden("peer-lost", nodes, Ok(cluster!("peer-lost")), None);
}

#[test]
fn screens_of_a_pair_with_a_busy_node_and_of_one_with_an_older_version() {
    let late = || Silence::NotYet("its agent has not answered within 2.5 s".into());
    // The voter is busy: by DRBD it has the volume.
    let [_, mut spare] = agents();
    spare.drbd.peer_role = Role::Primary;
    let nodes = [Err(late()), Ok(spare.clone())];
    let outlook = is_golden("busy-voter", nodes, Ok(cluster!("healthy")), None);
    assert_eq!(outlook, Outlook::Unsettled);
    // Neither DRBD nor Pacemaker has it there.
    spare.drbd.connected = false;
    let nodes = [Err(late()), Ok(spare)];
    let outlook = is_golden("late-and-gone", nodes, Ok(cluster!("peer-lost")), None);
    assert_eq!(outlook, Outlook::Unsettled);
}

#[test]
fn screens_of_a_node_that_has_started_alone_and_of_one_before_its_set_up() {
    let [_, mut alone] = agents();
    alone.state = State::SecondaryWait;
    alone.settled = false;
    alone.services = Services::Stopped;
    alone.reasons = vec!["haone does not answer: No route to host".into()];
    (alone.drbd.connected, alone.drbd.equal) = (false, false);
    alone.drbd.summary = "the resource r0 is not up".into();
    let away = "its agent does not answer: ssh to haone: No route to host";
    let nodes = [Err(away.into()), Ok(alone)];
    let outlook = is_golden("started-alone", nodes, Ok(ALONE), None);
    assert_eq!(outlook, Outlook::Blocked);

    let nodes = [Err(Silence::from(away)), Err(Silence::NotSetUp)];
    let stopped = "cannot read the cluster's status: Pacemaker is not running here: no such file";
    let outlook = is_golden("before-init", nodes, Err(stopped), None);
    assert_eq!(outlook, Outlook::NoAgent);
}

#[test]
fn screens_of_a_pair_that_needs_a_person() {
    let [mut voter, spare] = agents();
    voter.drbd.suspended = Some(Suspended::Fencing);
    voter.raise(two_node_ha_planner::plan::SUSPENSION_LASTS.raise(
        "hatwo is lost and has not been fenced. If you have made sure that hatwo is powered off: `two-node-ha \
         alone`"));
    let both = [Ok(voter), Ok(spare)];
    let outlook = is_golden("writes-stand-still", both, Ok(cluster!("healthy")), None);
    assert_eq!(outlook, Outlook::Blocked);

    let [voter, mut spare] = agents();
    spare.state = State::Blocked;
    spare.settled = false;
    spare.reasons = vec!["the state directory of k8sd is not usable: info.yaml is missing".into()];
    spare.remedy =
        Some("put it back from a backup; see two-node-ha(8), section FIRST START".into());
    let both = [Ok(voter), Ok(spare)];
    let outlook = is_golden("blocked", both, Ok(cluster!("healthy")), None);
    assert_eq!(outlook, Outlook::Blocked);

    let [mut voter, spare] = agents();
    voter.trust.doubt = Some(Doubt {
        mark: 1,
        copy: Some("hatwo".into()),
        found_kib: Some(12),
        by_verification: true,
    });
    let mut spare = spare;
    spare.trust = voter.trust.clone();
    let warning = two_node_ha_planner::plan::COPIES_MAY_DIFFER.raise(
        "hatwo's copy of the volume differs in 12 KiB; on the voter: `two-node-ha verify --mend`",
    );
    voter.raise(warning.clone());
    spare.raise(warning);
    let both = [Ok(voter), Ok(spare)];
    let outlook = is_golden("copies-differ", both, Ok(cluster!("healthy")), None);
    assert_eq!(outlook, Outlook::Unsettled);
}

#[test]
fn screens_of_a_cluster_that_is_in_maintenance_or_where_something_failed() {
    let nodes = || agents().map(Ok);
    let outlook = is_golden("maintenance", nodes(), Ok(cluster!("maintenance")), None);
    assert_eq!(outlook, Outlook::Unsettled);
    is_golden("failed", nodes(), Ok(cluster!("failover-failed")), None);
}

#[test]
fn a_suggested_command_stays_on_one_line() {
    let text = "see what DRBD says, `drbdadm status r0 --verbose`, and wait";
    assert_eq!(
        wrapped(text, 40, 4),
        "see what DRBD says,\n    `drbdadm status r0 --verbose`, and\n    wait"
    );
    assert_eq!(wrapped("", 40, 4), "");
    // Longer than the screen, and nothing is lost.
    assert_eq!(wrapped("abcdef gh", 5, 2), "abcdef\n  gh");
}

#[test]
fn resync_speed_comes_from_the_progress_between_two_samples() {
    let look = |left: Option<u64>| {
        let mut state = two_node_ha_drbd::parse_events2(
            "exists resource name:r0 role:Primary suspended:no\n\
             exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected role:Secondary\n\
             exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
             exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:SyncSource \
             peer-disk:Inconsistent\nexists -\n",
        )
        .unwrap();
        let mut resource = state.resources.remove(0);
        resource.peers[0].volumes[0].out_of_sync_kib = left;
        resource
    };
    let resync = Resync::between(&look(Some(3000)), &look(Some(2000)), 500).unwrap();
    assert_eq!((resync.speed, resync.seconds()), (Some(2000), Some(1)));
    // It stands still, or more is written than copied.
    for before in [Some(2000), Some(1000), None] {
        let resync = Resync::between(&look(before), &look(Some(2000)), 500).unwrap();
        assert_eq!((resync.speed, resync.seconds()), (None, None), "{before:?}");
    }
    assert_eq!(Resync::between(&look(Some(1)), &look(None), 500), None);
}

#[test]
fn a_file_does_not_pass_for_a_backup_in_the_repository() {
    let describe = |repository, room| {
        let mut both = agents();
        both[0].room = room;
        both[0].backup = Some(two_node_ha_protocol::control::LastBackups {
            file: Some(7),
            repository,
            verified: None,
        });
        let mut pair = crate::situations::of(both);
        pair.config.backup.repository = Some(two_node_ha_config::Repository {
            location: "/r".into(),
            password_file: "/p".into(),
            environment_file: None,
        });
        describe_backups(&pair, now()).unwrap()
    };
    let room = Some(Default::default());
    assert!(describe(None, room).starts_with("NONE known in the repository; the datastore alone "));
    assert!(describe(None, None).starts_with("to the repository: not known"));
    assert_eq!(
        describe(Some(9), room),
        format!(
            "to the repository {}; read back in part: never",
            format_ago(9, now())
        )
    );
}
