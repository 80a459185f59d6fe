use std::cell::Cell;
use std::fs;
use std::path::Path;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_node::Paths;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::condition::{Condition, expect_raised};
use two_node_ha_planner::keepers::lead::Lead::{self as Is, Ahead, Behind, Chosen, Even};
use two_node_ha_planner::world;
use two_node_ha_protocol::peer::Request;

use super::*;
use crate::keepers::tests::{Place, describe_drbd, play};

const BAN: &str = "two-node-ha-r0-is-newer-on-haone";
const DOWN: &str = "down";
const DISKLESS: &str = "Secondary Diskless Connecting Outdated";

/// A peer with this answer, or none.
#[derive(Debug)]
struct Answering(Option<Holding>);

impl Peer for Answering {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, client::Error> {
        let silent = client::Error::Interrupted {
            host: "hatwo".into(),
        };
        self.0.map(Response::Holding).ok_or(silent)
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

struct Node {
    place: Place,
    keeper: Lead,
    peer: Answering,
    /// What `crm_mon` has besides the nodes.
    cluster: &'static str,
    has_ban: std::rc::Rc<Cell<bool>>,
    _root: tempfile::TempDir,
}

const FAILED_START: &str = r#"<node_history><node name="haone">
    <resource_history id="drbd_res" migration-threshold="3" fail-count="3"/></node></node_history>
    <failures><failure op_key="drbd_res_start_0" node="haone" exitreason="failed to attach"/></failures>"#;

impl Node {
    /// haone, whose disk has consistent data.
    fn new(lead: Is) -> Self {
        let (root, config) = (tempfile::tempdir().unwrap(), world::config());
        let paths = Paths::rooted(root.path().into());
        for directory in [paths.run(), paths.state(), root.path().join("opt")] {
            fs::create_dir_all(directory).unwrap();
        }
        record::write(&paths.lead(), lead).unwrap();
        let node = Self {
            place: Place::new(&config, &paths),
            keeper: Lead::default(),
            peer: Answering(None),
            cluster: "",
            has_ban: std::rc::Rc::default(),
            _root: root,
        };
        node.write_metadata(8, 0b1_0001);
        node
    }

    fn disk(&self) -> std::path::PathBuf {
        self.place.paths.at(self.place.config.volume.backing.path())
    }

    fn write_metadata(&self, current: u8, flags: u8) {
        let mut block = [0; 4096];
        (block[15], block[59]) = (current, flags);
        block[60..64].copy_from_slice(&0x8374_026b_u32.to_be_bytes());
        fs::write(self.disk(), block).unwrap();
    }

    fn with_peer(mut self, lead: Is, copy: OwnCopy) -> Self {
        let lead = Some(lead);
        self.peer = Answering(Some(Holding { copy, lead }));
        self
    }

    fn script(&self, drbd: &str) -> Scripted {
        let status = format!(
            r#"<pacemaker-result><summary><current_dc present="true" name="haone" with_quorum="true"/></summary>
            <nodes><node name="haone" id="1" online="true" unclean="false" expected_up="true"/><node name="hatwo" id="2" online="true" unclean="false" expected_up="true"/></nodes>
            {}<status code="0" message="OK"/></pacemaker-result>"#,
            self.cluster
        );
        let has_ban = self.has_ban.clone();
        Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11\n")
            .answer("drbdsetup", 0, describe_drbd(drbd))
            .answer("crm_mon", 0, status)
            .answer_with("cibadmin", move |call| {
                if !call.to_string().contains("--query") {
                    has_ban.set(call.to_string().contains("--create"));
                }
                let all = has_ban.get().then(|| ban(BAN, "ms", "hatwo"));
                let xml = format!("<constraints>{}</constraints>", all.unwrap_or_default());
                Scripted::new().answer("", 0, xml).run(call)
            })
            .answer("", 0, "")
    }

    /// The first words of what some turns change.
    fn settle(&mut self, drbd: &str) -> Vec<String> {
        let runner = self.script(drbd);
        let outside = self.place.outside(&runner, &self.peer);
        for _ in 0..6 {
            play(&mut self.keeper, &self.place.context(&outside));
        }
        let mut all = list_changes(&runner);
        // A step without an effect is repeated.
        let mut seen = std::collections::BTreeSet::new();
        all.retain(|call| seen.insert(call.clone()));
        all
    }

    fn lead(&self) -> Option<Is> {
        record::read(&self.place.paths.lead())
    }

    fn conditions(&self) -> Vec<Condition> {
        conditions::find(&self.place.paths, &self.place.config, &self.place.board)
    }
}

fn list_changes(runner: &Scripted) -> Vec<String> {
    let is_change = |call: &String| {
        !["drbdsetup", "crm_mon", "cibadmin --query"]
            .iter()
            .any(|query| call.starts_with(query))
    };
    let shorten = |call: String| {
        let call = call.replace("ip -4 ", "");
        call.split(' ').take(2).collect::<Vec<_>>().join(" ")
    };
    runner
        .calls()
        .into_iter()
        .filter(is_change)
        .map(shorten)
        .collect()
}

#[test]
fn a_disk_that_is_locked_is_not_called_failed() {
    for (lead, id) in [(Ahead, "newest-copy-lost"), (Behind, "disk-failed")] {
        let mut node = Node::new(lead).with_peer(Behind, OwnCopy::Attached);
        let crypttab = node.place.paths.at("/etc/crypttab".as_ref());
        std::fs::create_dir_all(crypttab.parent().unwrap()).unwrap();
        std::fs::write(crypttab, "data /dev/sdb").unwrap();
        let _ = std::fs::remove_file(node.disk());
        node.settle(DISKLESS);
        let raised = expect_raised(id, &node.conditions());
        assert!(
            raised.headline().ends_with("is locked") && raised.runbook == "A disk stays locked",
            "{raised}"
        );
    }
}

#[test]
fn a_node_that_has_lost_the_newest_copy_keeps_the_older_one_from_being_served_until_it_is_back() {
    let mut node = Node::new(Ahead).with_peer(Behind, OwnCopy::Attached);
    assert_eq!(node.settle(DISKLESS), ["rule add", "cibadmin --create"]);
    let lost = expect_raised("newest-copy-lost", &node.conditions());
    assert!(
        lost.what
            .starts_with("haone's disk for the volume has failed"),
        "{lost}"
    );
    for words in [
        "/opt/drbd0-backstore since about 20",
        "`drbdadm attach r0` on haone",
        "on hatwo: `two-node-ha alone --give-up haone`",
    ] {
        assert!(lost.to_string().contains(words), "{lost}");
    }
    assert_eq!(
        node.settle("Secondary UpToDate Connecting Outdated"),
        ["rule del"]
    );
    assert!(node.conditions().is_empty());
    assert_eq!(
        node.settle("Secondary UpToDate Connected UpToDate"),
        ["cibadmin --delete"]
    );
    assert_eq!(node.lead(), Some(Even));
}

#[test]
fn without_a_copy_on_the_peer_the_way_out_is_a_backup() {
    for copy in [OwnCopy::Failed, OwnCopy::Partial] {
        let mut node = Node::new(Ahead).with_peer(Behind, copy);
        node.settle(DISKLESS);
        let advice = expect_raised("newest-copy-lost", &node.conditions()).advice();
        assert!(
            advice.contains("restore a backup") && !advice.contains("--give-up"),
            "{advice}"
        );
    }
}

#[test]
fn writes_that_a_promoted_peer_lacks_are_given_up_by_a_person_too() {
    for (theirs, is_asked) in [(Ahead, true), (Chosen, false)] {
        let mut node = Node::new(Ahead).with_peer(theirs, OwnCopy::Attached);
        node.cluster = r#"<resources><resource id="drbd_res" resource_agent="ocf:linbit:drbd" role="Promoted" active="true"><node name="hatwo" id="2"/></resource></resources>"#;
        node.settle(DISKLESS);
        let advice = expect_raised("disk-failed", &node.conditions()).advice();
        assert_eq!(advice.contains("--give-up haone"), is_asked, "{advice}");
    }
}

#[test]
fn a_disk_whose_writes_were_given_up_is_to_be_overwritten_and_not_attached() {
    let mut node = Node::new(Behind);
    fs::write(node.place.paths.given_up(), "").unwrap();
    node.settle(DISKLESS);
    let advice = expect_raised("disk-failed", &node.conditions()).advice();
    assert!(
        advice.contains("--overwrite haone:/opt/") && !advice.contains("attach"),
        "{advice}"
    );
    node.settle("Secondary UpToDate Connected UpToDate");
    assert!(!node.place.paths.given_up().exists());
}

#[test]
fn the_storage_has_conditions_of_its_own() {
    let mut config = world::config();
    config.storage = world::storage();
    let raise = |lead| {
        let mut node = Node::new(lead);
        node.settle(DISKLESS);
        let board = &node.place.board;
        let view = board.lead_view(two_node_ha_config::VolumeKind::Datastore);
        board.publish_lead_view(two_node_ha_config::VolumeKind::Storage, view);
        conditions::find(&node.place.paths, &config, board)
    };
    let lost = expect_raised("storage-newest-copy-lost", &raise(Ahead));
    assert!(
        lost.advice().contains("alone --storage --give-up haone"),
        "{lost}"
    );
    let failed = expect_raised("storage-disk-failed", &raise(Behind));
    assert!(failed.advice().contains("drbdadm attach r1"), "{failed}");
}

#[test]
fn before_pacemaker_starts_a_node_is_isolated_if_it_is_ahead_or_cannot_read_its_disk() {
    for (lead, has_disk, is_isolated) in [
        (Ahead, true, true),
        (Even, false, true),
        (Even, true, false),
        (Behind, false, true),
        (Behind, true, false),
    ] {
        let mut node = Node::new(lead);
        if !has_disk {
            fs::remove_file(node.disk()).unwrap();
        }
        let runner = node.script(DOWN);
        let outside = node.place.outside(&runner, &node.peer);
        node.keeper.prepare(&node.place.context(&outside)).unwrap();
        assert_eq!(!list_changes(&runner).is_empty(), is_isolated, "{lead:?}");
    }
}

#[test]
fn before_pacemaker_starts_a_lead_that_only_the_metadata_has_is_recorded() {
    let mut node = Node::new(Even);
    node.write_metadata(8, 0b11_0001);
    let runner = node.script(DOWN);
    let outside = node.place.outside(&runner, &node.peer);
    node.keeper.prepare(&node.place.context(&outside)).unwrap();
    assert_eq!(record::read(&node.place.paths.lead()), Some(Ahead));
}

#[test]
fn a_disk_that_has_died_during_an_outage_is_done_without_only_if_the_peer_has_missed_nothing() {
    let mut node = Node::new(Even).with_peer(Even, OwnCopy::Attached);
    node.cluster = FAILED_START;
    let start = [
        "drbdadm new-resource",
        "drbdadm new-minor",
        "drbdadm connect",
        "crm_resource --cleanup",
    ];
    assert!(node.settle(DOWN).ends_with(&start.map(String::from)));
    let failed = expect_raised("disk-failed", &node.conditions());
    assert!(failed.advice().contains("reboot haone"), "{failed}");

    for peer in [None, Some(Behind)] {
        let mut node = Node::new(Even);
        node.peer = Answering(peer.map(|lead| Holding {
            copy: OwnCopy::Attached,
            lead: Some(lead),
        }));
        node.cluster = FAILED_START;
        let changes = node.settle(DOWN);
        assert!(
            !changes.iter().any(|call| call.starts_with("drbdadm")),
            "{changes:?}"
        );
        assert_eq!(node.has_ban.get(), peer.is_some());
    }
}

#[test]
fn a_readable_disk_is_attached_once_and_only_if_drbd_was_started_without_it() {
    let mut node = Node::new(Behind);
    let attaches = |node: &mut Node| {
        let changes = node.settle("Secondary Diskless Connected UpToDate");
        changes.contains(&"drbdadm attach".into())
    };
    // DRBD attaches the loop device, not the backing file.
    let paths = node.place.paths.clone();
    let device = paths.at(node.place.config.volume.backing.device());
    fs::create_dir_all(device.parent().unwrap()).unwrap();
    fs::copy(node.disk(), &device).unwrap();
    assert!(!attaches(&mut node), "DRBD has dropped it after errors");
    fs::write(paths.started_without_disk(), "").unwrap();
    fs::remove_file(&device).unwrap();
    assert!(!attaches(&mut node), "it cannot be read");
    fs::copy(node.disk(), &device).unwrap();
    assert!(attaches(&mut node));
    assert!(!attaches(&mut node), "the pause has not passed");
}

#[test]
fn a_disk_that_is_late_at_the_boot_is_not_called_failed() {
    let mut node = Node::new(Even).with_peer(Even, OwnCopy::Attached);
    fs::remove_file(node.disk()).unwrap();
    node.cluster = "<no Pacemaker";
    assert_eq!(node.settle(DOWN), ["rule add"]);
    assert_eq!((node.lead(), node.conditions()), (Some(Even), Vec::new()));
    node.write_metadata(8, 0b1_0001);
    assert_eq!(node.settle(DOWN), ["rule del"]);
}

#[test]
fn an_empty_disk_ends_the_isolation_only_once_a_person_has_chosen_the_peers_copy() {
    for (theirs, mine) in [(Behind, Ahead), (Chosen, Behind)] {
        let mut node = Node::new(Ahead).with_peer(theirs, OwnCopy::Attached);
        node.write_metadata(4, 0);
        let changes = node.settle("Secondary Inconsistent Connecting DUnknown");
        assert_eq!(
            (node.lead(), node.has_ban.get()),
            (Some(mine), mine == Ahead)
        );
        assert_eq!(changes.contains(&"rule del".into()), mine == Behind);
    }
}

#[test]
fn a_lead_that_was_not_recorded_in_time_is_taken_from_the_metadata_or_from_the_failure() {
    let mut node = Node::new(Even);
    node.write_metadata(8, 0b11_0001);
    node.settle(DOWN);
    assert_eq!(node.lead(), Some(Ahead));

    let mut node = Node::new(Even);
    node.settle("Primary Failed Connected Diskless");
    assert_eq!(node.lead(), Some(Ahead));
}

#[test]
fn the_rules_that_a_handler_has_added_are_removed_too() {
    let mut node = Node::new(Even);
    let apart = "Secondary UpToDate Connecting DUnknown";
    node.settle(apart);
    assert!(node.settle(apart).is_empty());
    node.place.board.io_errors.fetch_add(1, Ordering::SeqCst);
    assert_eq!(node.settle(apart), ["rule del"]);
}

#[test]
fn a_lead_that_a_handler_has_recorded_after_the_look_is_not_taken_back() {
    let mut node = Node::new(Ahead);
    let apart = node.script("Primary UpToDate Connecting Outdated");
    let outside = node.place.outside(&apart, &node.peer);
    let cx = node.place.context(&outside);
    node.keeper.take(&Step::Record(Even), &cx).unwrap_err();
    assert_eq!(node.lead(), Some(Ahead));
}

impl Node {
    /// What the resource agent changes, beside the record.
    fn guard(&self, drbd: &str, moment: guard::Moment) -> Vec<String> {
        let runner = self.script(drbd);
        guard::keep(&self.place.paths, &self.place.config, &runner, moment).unwrap();
        let mut all = list_changes(&runner);
        all.dedup();
        all
    }
}

#[test]
fn the_resource_agent_records_before_a_stop_and_isolates_only_a_node_that_lacks_its_copy() {
    use guard::Moment::{AfterFailedStart, BeforeStart, BeforeStop};
    let node = Node::new(Even);
    assert!(
        node.guard("Secondary UpToDate Connecting Outdated", BeforeStop)
            .is_empty()
    );
    assert_eq!(node.lead(), Some(Ahead));
    assert!(node.guard(DOWN, BeforeStart).is_empty());
    let unattached = "Secondary Diskless StandAlone DUnknown";
    assert_eq!(node.guard(unattached, AfterFailedStart), ["rule add"]);
    fs::remove_file(node.disk()).unwrap();
    assert_eq!(node.guard(DOWN, BeforeStart), ["rule add"]);
    let behind = Node::new(Behind);
    assert_eq!(behind.guard(unattached, AfterFailedStart), ["rule add"]);
    let connected = "Secondary Diskless Connected UpToDate";
    assert!(behind.guard(connected, BeforeStart).is_empty());
}

#[test]
fn a_lost_disk_that_both_nodes_records_leave_in_doubt_is_given_up_by_a_person() {
    let unattached = "Secondary Diskless Connecting DUnknown";
    for (theirs, is_in_doubt) in [(Behind, true), (Ahead, false)] {
        let mut node = Node::new(Behind).with_peer(theirs, OwnCopy::Attached);
        let has_ended = node.settle(unattached).contains(&"rule del".into());
        let advice = expect_raised("disk-failed", &node.conditions()).advice();
        assert_eq!(
            (!has_ended, advice.contains("--give-up haone")),
            (is_in_doubt, is_in_doubt)
        );
    }
}

#[test]
fn the_peer_is_not_told_of_a_lead_that_an_outdated_disk_disproves() {
    for (disk, told) in [("Outdated", Behind), ("Consistent", Ahead)] {
        let node = Node::new(Ahead);
        let runner = node.script(&format!("Secondary {disk} Connecting DUnknown"));
        let Place {
            paths,
            config,
            board,
            ..
        } = &node.place;
        let own = holding::read(paths, config, board, &runner).unwrap();
        assert_eq!(own.lead, Some(told));
    }
}

#[test]
fn the_keeper_ends_an_isolation_that_the_resource_agent_has_begun_unseen() {
    let (mut node, well) = (Node::new(Even), "Secondary UpToDate Connected UpToDate");
    node.settle(well);
    assert!(node.settle(well).is_empty());
    node.guard(DISKLESS, guard::Moment::AfterFailedStart);
    assert_eq!(node.settle(well), ["rule del"]);
    assert!(node.settle(well).is_empty());
}

#[test]
fn a_copy_that_is_behind_is_promoted_only_beside_a_peer_whose_disk_is_known() {
    for (lead, drbd, is_refused) in [
        (Behind, "Secondary Consistent Connecting DUnknown", true),
        (Behind, "Secondary Diskless Connected UpToDate", false),
        (Even, "Secondary UpToDate Connecting DUnknown", false),
    ] {
        let node = Node::new(lead);
        let found = guard::is_replaced(&node.place.paths, &node.place.config, &node.script(drbd));
        assert_eq!(found, Ok(is_refused), "{drbd}");
    }
}
