//! What the engine of etcd reads from the disk, and what it writes there.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

use two_node_ha_planner::Database::Etcd;
use two_node_ha_planner::observation::Contents;
use two_node_ha_planner::world::{etcd_config, first_epoch};

use crate::effect::{Error, FailureKind, StepContext};
use crate::engine;
use crate::etcd::directory::Mark;
use crate::etcd::snap;
use crate::testing::{Node, WRITABLE, contents};

const LOG: &str = "member/wal/0.wal";
const DATA: &str = "member/snap/db";

fn node() -> Node {
    let mut node = Node::new(WRITABLE);
    node.config = etcd_config().into();
    node
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn directory(files: &[&str]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for file in files {
        write(&dir.path().join(file), "");
    }
    dir
}

#[test]
fn half_a_database_or_an_unreadable_log_is_not_taken_for_a_missing_database() {
    let found = |files: &[&str]| engine(Etcd).contents(directory(files).path());
    assert_eq!(found(&[]), Contents::Missing);
    assert_eq!(found(&[LOG, DATA]), Contents::Database);
    for files in [&[LOG][..], &[DATA, "member/wal/0.tmp"], &["member/wal"]] {
        assert!(matches!(found(files), Contents::Trap(_)), "{files:?}");
    }
}

#[test]
fn only_a_database_without_a_mark_is_a_nodes_own_member() {
    for (files, own, voter) in [
        (&[][..], false, None),
        (&[LOG, DATA], true, None),
        (&[LOG, DATA, Mark::Only.file()], false, Some(true)),
        (&[LOG, DATA, Mark::Removed.file()], false, Some(false)),
    ] {
        let dir = directory(files);
        assert_eq!(engine(Etcd).is_own_member(dir.path()), own, "{files:?}");
        assert_eq!(engine(Etcd).original(dir.path()).1, voter, "{files:?}");
    }
}

#[test]
fn a_volume_without_the_log_of_etcd_is_not_taken_over() {
    let node = node();
    let mut epoch = first_epoch("haone");
    let mut take_over = || engine(Etcd).take_over(node.context(), &mut epoch, &mut |_| {});
    for file in [DATA, LOG] {
        assert_eq!(take_over().unwrap_err().kind, FailureKind::Guard);
        write(&node.volume(Etcd).join(file), "");
    }
    take_over().unwrap();
}

#[test]
fn the_placeholder_is_written_once_and_only_a_directory_in_its_way_is_quarantined() {
    type Make = fn(StepContext<'_>) -> Result<(), Error>;
    let ways: [Make; 3] = [
        |context| engine(Etcd).keep_identity(context),
        |context| engine(Etcd).keep_original(context, &mut |_| {}),
        |context| engine(Etcd).make_spare(context, &context.paths.staging()),
    ];
    for make in ways {
        let node = node();
        let spare = node.spare(Etcd);
        let waits = || engine(Etcd).spare(&spare, None) == Contents::Waiting;
        symlink("nowhere", &spare).unwrap();
        assert!(!waits());
        make(node.context()).unwrap();
        assert!(waits());
        assert!(!node.paths.quarantine().exists());

        let inode = spare.metadata().unwrap().ino();
        make(node.context()).unwrap();
        assert_eq!(spare.metadata().unwrap().ino(), inode);

        fs::remove_file(&spare).unwrap();
        write(&spare.join(LOG), "entries");
        assert!(!waits());
        make(node.context()).unwrap();
        assert!(waits());
        let kept = contents(&node.paths.quarantine());
        assert_eq!(Vec::from_iter(kept.into_values()), ["entries"]);
    }
}

#[test]
fn the_snaps_arguments_say_whether_etcd_is_set_up_and_at_which_urls() {
    let node = node();
    let StepContext { paths, config, .. } = node.context();
    assert!(!snap::is_set_up(paths, config));
    snap::peer_urls(paths, config).unwrap_err();
    let urls = ["https://10.0.0.1:2380", "https://[fd00::1]:2380"];
    write(
        &paths.at(Path::new("/var/snap/k8s/common/args/etcd")),
        &format!(
            "--data-dir=/data\n--initial-advertise-peer-urls={}\n",
            urls.join(",")
        ),
    );
    assert!(snap::is_set_up(paths, config));
    assert_eq!(snap::peer_urls(paths, config).unwrap(), urls);
}
