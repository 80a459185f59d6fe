//! etcd on the bench. Its log has one line for each entry. Two members accept a write only together, a removed member
//! ends, and the founder's arguments found a cluster wherever a directory can be created.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

use two_node_ha_agent::gate;
use two_node_ha_datastore::etcd::directory::Mark;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_planner::Database::Etcd;

use super::bench::{Bench, Node, Running};
use super::snap;

const WRITE: &str = "write";
/// The other member was removed; this one was.
const ALONE: &str = "alone";
const REMOVED: &str = "removed";

pub fn log(node: &Node) -> PathBuf {
    node.state(Etcd).join("member/wal/0.wal")
}

fn count(node: &Node, entry: &str) -> u64 {
    let text = fs::read_to_string(log(node)).unwrap();
    text.lines().filter(|line| *line == entry).count() as u64
}

fn append(node: &Node, entry: &str) {
    writeln!(
        OpenOptions::new().append(true).open(log(node)).unwrap(),
        "{entry}"
    )
    .unwrap();
}

pub fn runs(bench: &Bench, index: usize) -> bool {
    bench.alive(index)
        && bench.nodes[index]
            .running
            .borrow()
            .contains_key(Etcd.name())
}

pub fn is_mark(path: &Path) -> bool {
    let name = path.file_name().unwrap().to_string_lossy();
    [Mark::Only, Mark::Removed]
        .iter()
        .any(|mark| name.contains(mark.file()))
}

/// Makes the node one of two members.
pub fn found(node: &Node) {
    for file in [log(node), node.state(Etcd).join("member/snap/db")] {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
}

/// systemd starts the service. haone has the founder's arguments.
pub fn start(bench: &Bench, index: usize) -> Result<(), String> {
    let node = &bench.nodes[index];
    let arguments = Arguments(format!(
        "--initial-cluster-state={}",
        ["new", "existing"][index]
    ));
    let mut view = gate::observe(&node.paths, Some(&node.config.k8s.etcd_dir), Some(0)).unwrap();
    view.held = snap::is_held(node);
    let opens =
        bench.gates_open.get() || gate::judge_etcd(&view, &node.state(Etcd), &arguments).is_ok();
    if !opens || runs(bench, index) {
        return Ok(());
    }
    if !log(node).exists() {
        fs::create_dir_all(node.state(Etcd).join("member"))
            .map_err(|_| "cannot access data directory")?;
        assert!(index != 0, "I6: etcd founds an empty cluster");
        return Err("cannot fetch cluster info".into());
    }
    if count(node, REMOVED) > 0 {
        return Ok(());
    }
    assert_eq!(
        count(node, WRITE),
        bench.acknowledged(Etcd),
        "I9: etcd starts on {} without some acknowledged writes",
        node.name
    );
    let alone = count(node, ALONE) > 0;
    assert!(
        !(alone && runs(bench, Bench::other(index))),
        "I8: two voters of etcd"
    );
    assert!(
        view.held || !node.state(Etcd).is_symlink(),
        "I8: etcd starts on the volume, and nobody holds the role"
    );
    node.running.borrow_mut().insert(
        Etcd.name().into(),
        Running {
            opened: node.inode(Etcd),
            voter: alone,
        },
    );
    Ok(())
}

/// Removes the other node's member.
pub fn reduce(bench: &Bench, voter: usize) -> Result<(), String> {
    let spare = Bench::other(voter);
    if !runs(bench, voter) {
        return Err("connection refused".into());
    }
    if count(&bench.nodes[voter], ALONE) > 0 {
        return Ok(());
    }
    if !runs(bench, spare) {
        return Err("no leader".into());
    }
    append(&bench.nodes[voter], ALONE);
    append(&bench.nodes[spare], REMOVED);
    bench.nodes[spare].running.borrow_mut().remove(Etcd.name());
    Ok(())
}

/// etcd accepts one more write, if it has a quorum.
pub fn write(bench: &Bench) {
    let members: Vec<&Node> = (0..2)
        .filter(|index| runs(bench, *index))
        .map(|index| &bench.nodes[index])
        .collect();
    for node in &members {
        assert_eq!(
            node.inode(Etcd),
            node.running.borrow()[Etcd.name()].opened,
            "I1: the directory of a running etcd was exchanged"
        );
    }
    if members.len() == 2 || members.iter().any(|node| count(node, ALONE) > 0) {
        members.iter().for_each(|node| append(node, WRITE));
        *bench.acknowledged.borrow_mut().entry(Etcd).or_default() += 1;
    }
}

/// Once both nodes have settled, the only member runs on the volume, with every write.
pub fn at_rest(bench: &Bench, holder: usize) {
    let (node, spare) = (&bench.nodes[holder], Bench::other(holder));
    if node.config.k8s.datastore() != Etcd {
        return;
    }
    assert!(runs(bench, holder) && !runs(bench, spare) && count(node, ALONE) == 1);
    assert_eq!(
        fs::read_link(node.state(Etcd)).unwrap(),
        node.paths.on_volume(&node.config, Etcd)
    );
    assert!(bench.acknowledged(Etcd) > 0);
    assert_eq!(
        count(node, WRITE),
        bench.acknowledged(Etcd),
        "I9: acknowledged writes of etcd are missing"
    );
    assert!(
        !bench.alive(spare) || bench.nodes[spare].state(Etcd).is_file(),
        "I6: the spare has no placeholder"
    );
}
