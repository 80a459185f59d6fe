//! Why a backup was not sent, or not fetched.

use std::path::PathBuf;

use two_node_ha_config::rounded_size;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] two_node_ha_disk::FileError),
    #[error(transparent)]
    Api(#[from] two_node_ha_kube::ApiError),
    #[error(transparent)]
    Tree(#[from] two_node_ha_trees::Error),
    #[error(transparent)]
    Record(#[from] two_node_ha_host::store::Error),
    #[error("backup.repository cannot be used: {0}")]
    Location(String),
    #[error("restic is not installed: `apt install restic`, on both nodes")]
    NotInstalled,
    #[error("the file of {0} {1}")]
    Secret(&'static str, String),
    #[error("`{command}` has failed: {said}{}", .advice.map(|advice| format!(". {advice}")).unwrap_or_default())]
    Program {
        command: String,
        said: String,
        advice: Option<&'static str>,
    },
    #[error(
        "the repository is locked: {0}. If that process is dead, a backup removes its lock once that is 30 minutes old, and an earlier try has seen it 10 minutes before. `two-node-ha backup --restic unlock` does not need that try"
    )]
    Locked(String),
    #[error(
        "the repository has not answered within {0} s: try `two-node-ha backup --restic snapshots`"
    )]
    Silent(u64),
    #[error("the repository has no sound {0}: {1}. See `two-node-ha backup --restic check`")]
    Unsound(String, String),
    #[error(
        "the check of the repository has not passed, so no backup is deleted: {0}. See two-node-ha-backup(7), \"If the repository is damaged\""
    )]
    Unverified(Box<Error>),
    #[error(
        "restic has not listed all snapshots, so no backup is deleted: {0}. See two-node-ha-backup(7), \"If the repository is damaged\""
    )]
    Unlisted(String),
    #[error("the backup's {0} has {size}, and {place} lacks the room for it. Make room there", size = rounded_size(*.1), place = .2.display())]
    NoScratch(&'static str, u64, PathBuf),
    #[error("the backup would fill this node's own disk at {0}. Make room there")]
    ScratchFull(PathBuf),
    #[error("cp has not cloned it as it is: in the clone, {0}")]
    BadClone(String),
    #[error("the storage has left this node. `two-node-ha status` names the voter")]
    StorageLeft,
    #[error("the storage has too little room for what the pods may overwrite meanwhile. Free {} there, or grow it: two-node-ha-storage(7)", rounded_size(*.0))]
    NoRoom(u64),
    #[error(
        "the agent has taken the clone of the claims away: see `journalctl -u two-node-ha-k8s`"
    )]
    Discarded,
    #[error("the repository would fill this node's own disk at {0}. Put it on another machine")]
    OwnDiskFull(PathBuf),
    #[error(
        "it was not cloned within backup.freeze_timeout. Raise that, or annotate the claim with two-node-ha/backup=live"
    )]
    FrozenTooLong,
    #[error(
        "the pod {0} has no control group of version 2 on this node, and cannot be frozen. To do without, annotate the claim with two-node-ha/backup=live"
    )]
    NotFreezable(String),
    #[error(
        "pods have started or were thawed, or files were replaced, each time while it was cloned"
    )]
    Disturbed,
    #[error("cloning {0}: {1}")]
    NotCloned(String, String),
    #[error("the backup {0} lacks {1}")]
    Partial(String, String),
}
