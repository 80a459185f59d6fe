//! Formats a node's state for Prometheus.
//!
//! The output is valid both as OpenMetrics and in the older Prometheus text format, the only one that the node
//! exporter's textfile collector reads. All metrics are gauges, because the older format rejects OpenMetrics'
//! `stateset` and `info` types. It treats `# EOF` as a comment.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use two_node_ha_config::Config;
use two_node_ha_drbd::Resource;
use two_node_ha_host::backing_disk::{
    DISK_FAILED, NEWEST_COPY_LOST, STORAGE_DISK_FAILED, STORAGE_NEWEST_COPY_LOST,
};
use two_node_ha_pacemaker::{FenceStatus, Status as Cluster};
use two_node_ha_planner::State;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::observation::{Mount, Services};
use two_node_ha_protocol::control::Status;
use two_node_ha_protocol::storage::StorageStatus;

use super::gauges::{Text, make_plain};
use crate::picture::PairStatus;

/// The state of a node. A source that has not answered is `None`.
pub struct Seen<'a> {
    /// The version of this program.
    pub version: &'a str,
    /// The time of collection, in Unix seconds.
    pub at: u64,
    /// What the agents and Pacemaker say.
    pub pair: PairStatus,
    /// The state of the volume's DRBD resource.
    pub drbd: Option<Resource>,
    /// What is mounted where the volume belongs.
    pub mount: Option<Mount>,
    /// When the first certificate expires, in Unix seconds.
    pub certificate: Option<u64>,
    /// When the last backup was made, in Unix seconds.
    pub backup: Option<u64>,
    /// What tells this pair from another of its name.
    pub uid: Option<String>,
    /// The claims, where the storage is mounted.
    pub claims: Vec<Entry>,
}

/// All metrics. But for those of the pair and the claims, a label has one of a few fixed values, never the name of a node or a message.
pub fn text(seen: &Seen<'_>) -> String {
    let mut out = Text(String::new());
    let config = &seen.pair.config;
    let status = seen.pair.me().status.as_ref().ok();
    let cluster = seen.pair.cluster.as_ref().ok();
    out.family(
        "build_info",
        "The version of two-node-ha that collected these metrics.",
        "version",
        [(seen.version, 1)],
    );
    out.head(
        "pair_info",
        "The pair of this node: cluster.name, and a digest of its cluster's certificate authority.",
    );
    let (name, uid) = (
        make_plain(&config.cluster.name),
        seen.uid.as_deref().unwrap_or_default(),
    );
    let _ = writeln!(
        out.0,
        "two_node_ha_pair_info{{pair=\"{name}\",uid=\"{uid}\"}} 1"
    );
    out.family(
        "datastore_info",
        "The datastore of Kubernetes.",
        "datastore",
        [(config.k8s.datastore().name(), 1)],
    );
    out.value(
        "observed_timestamp_seconds",
        "When they were collected.",
        Some(seen.at),
    );
    out.states(
        "up",
        "Whether the agent, DRBD's resource and Pacemaker have answered here.",
        "source",
        [
            ("agent", status.is_some()),
            ("drbd", seen.drbd.is_some()),
            ("pacemaker", cluster.is_some()),
        ],
    );
    out.value(
        "certificate_expiry_timestamp_seconds",
        "When the first certificate of this node expires.",
        seen.certificate,
    );
    out.value(
        "backup_timestamp_seconds",
        "When this node last made a backup in its directory, and backup.command took it.",
        seen.backup,
    );
    out.value(
        "repository_backup_timestamp_seconds",
        "On the voter: when the last good backup to backup.repository has ended.",
        status.and_then(|own| own.backup?.repository),
    );
    conditions(&mut out, &seen.pair);
    if let Some(status) = status {
        agent(&mut out, status);
        status.storage.iter().for_each(|own| storage(&mut out, own));
    }
    super::claims::write(&mut out, &seen.claims);
    if let Some(mount) = &seen.mount {
        out.states(
            "volume",
            "What is mounted here where the volume belongs.",
            "mount",
            [
                ("none", *mount == Mount::None),
                ("read-write", *mount == Mount::ReadWrite),
                ("read-only", *mount == Mount::ReadOnly),
                ("foreign", matches!(mount, Mount::Foreign(_))),
            ],
        );
    }
    if let Some(resource) = &seen.drbd {
        drbd(&mut out, resource);
    }
    if let Some(cluster) = cluster {
        pacemaker(&mut out, cluster, config);
    }
    out.0 + "# EOF\n"
}

fn conditions(out: &mut Text, pair: &PairStatus) {
    let all = pair.conditions();
    out.flag(
        "can_take_over",
        "Whether one node is the voter, and the other can take over.",
        Some(pair.is_well()),
    );
    out.head(
        "condition",
        "1 for each condition that `two-node-ha status` has.",
    );
    // The node exporter drops a whole file in which a series stands twice.
    let series: BTreeSet<_> = all.iter().map(|one| labels(one, &pair.me().name)).collect();
    for labels in series {
        let _ = writeln!(out.0, "two_node_ha_condition{{{labels}}} 1");
    }
    out.head(
        "disk_failed",
        "Whether a node's disk for a volume has failed, or hangs.",
    );
    for volume in pair.config.volumes() {
        let (name, kinds) = match volume.is_storage() {
            false => ("datastore", [DISK_FAILED, NEWEST_COPY_LOST]),
            true => ("storage", [STORAGE_DISK_FAILED, STORAGE_NEWEST_COPY_LOST]),
        };
        let device = make_plain(&volume.backing.path().to_string_lossy());
        for (node, status) in pair
            .nodes
            .iter()
            .filter_map(|node| Some((node, node.status.as_ref().ok()?)))
        {
            let has_failed = status
                .conditions
                .iter()
                .any(|one| kinds.iter().any(|kind| one.is(*kind)));
            let _ = writeln!(
                out.0,
                "two_node_ha_disk_failed{{device=\"{device}\",node=\"{}\",volume=\"{name}\"}} {}",
                make_plain(&node.name),
                u8::from(has_failed)
            );
        }
    }
}

/// The id and the entry may come from the other node.
fn labels(condition: &Condition, me: &str) -> String {
    let node = match condition.node.as_deref() {
        None => "both",
        Some(node) if node == me => "here",
        Some(_) => "peer",
    };
    format!(
        "id=\"{}\",node=\"{node}\",runbook=\"{}\",severity=\"{}\"",
        make_plain(&condition.id),
        make_plain(&condition.runbook),
        condition.severity.name()
    )
}

fn storage(out: &mut Text, own: &StorageStatus) {
    out.flag(
        "storage_mounted",
        "Whether the storage is mounted here.",
        Some(own.mount == Mount::ReadWrite),
    );
    out.flag(
        "storage_replicated",
        "Whether both copies of the storage are the same.",
        Some(own.drbd.equal),
    );
    out.value(
        "storage_claimed_bytes",
        "The sizes of all claims together.",
        own.usage.map(|usage| usage.claimed),
    );
    out.value(
        "storage_snapshot_bytes",
        "The room of all snapshots together.",
        own.usage.map(|usage| usage.snapshots),
    );
    out.value(
        "storage_capacity_bytes",
        "What can be claimed in all.",
        own.usage.map(|usage| usage.capacity),
    );
}

fn agent(out: &mut Text, status: &Status) {
    out.states(
        "state",
        "The agent's state, as `two-node-ha status` reports it.",
        "state",
        State::ALL.map(|state| (state.name(), state == status.state)),
    );
    out.flag(
        "settled",
        "Whether the agent has settled in its state.",
        Some(status.settled),
    );
    out.states(
        "role",
        "Whether the databases run here as the voter, as the spare, or not as either.",
        "role",
        [
            ("voter", status.state == State::PrimaryRunning),
            ("spare", status.state == State::SecondaryRunning),
        ],
    );
    out.value(
        "warnings",
        "How many warnings the agent here has.",
        Some(status.warnings.len()),
    );
    out.value(
        "epoch",
        "How often the databases have been taken over.",
        Some(status.epoch),
    );
    out.states(
        "services",
        "Which services of the snap run: none, those without a database, not the datastore, or with it.",
        "state",
        [
            ("stopped", status.services == Services::Stopped),
            ("others", status.services == Services::Others),
            ("partly", status.services == Services::Partly),
            ("running", status.services == Services::Running),
        ],
    );
    let pods = status.workloads.clone().unwrap_or_default();
    out.flag(
        "peer_out_of_service",
        "Whether the voter here sees the taint out-of-service on the other node.",
        Some(pods.out_of_service),
    );
    out.value(
        "pods_moved",
        "How many pods were replaced after the other node was last fenced.",
        Some(pods.moved),
    );
    out.value(
        "pods_waiting",
        "How many pods of the absent node have no replacement that is ready.",
        Some(pods.waiting),
    );
    let trust = &status.trust;
    out.flag(
        "copies_in_doubt",
        "Whether the two copies of the volume may differ where DRBD says that they do not.",
        Some(trust.doubt.is_some()),
    );
    let verified = trust.verified.as_ref();
    out.value(
        "copies_compared_timestamp_seconds",
        "When the two copies of the volume were last compared.",
        verified.map(|last| last.ended),
    );
    let found = verified.and_then(|last| last.out_of_sync_kib);
    out.value(
        "copies_compared_different_bytes",
        "How much that comparison has found to differ. It may have been copied since.",
        found.map(bytes),
    );
}

fn drbd(out: &mut Text, resource: &Resource) {
    out.flag(
        "drbd_connected",
        "Whether the volume is replicated to the other node.",
        Some(resource.peer_connected()),
    );
    out.states(
        "drbd_up_to_date",
        "Whether DRBD considers the copy of the volume here, and the other node's, current.",
        "copy",
        [
            ("here", resource.is_uptodate()),
            ("peer", resource.peer_uptodate()),
        ],
    );
    out.flag(
        "drbd_suspended",
        "Whether DRBD has suspended all reads and writes of the volume.",
        Some(resource.suspended),
    );
    out.value(
        "drbd_out_of_sync_bytes",
        "How much the two copies of the volume are known to differ.",
        resource.out_of_sync_kib().map(bytes),
    );
    out.value(
        "drbd_resync_done_ratio",
        "How far a resync is, while there is one.",
        resource.resync_done().map(|percent| percent / 100.0),
    );
}

fn pacemaker(out: &mut Text, cluster: &Cluster, config: &Config) {
    let nodes = || {
        config
            .nodes
            .iter()
            .filter_map(|node| cluster.node(&node.name))
    };
    out.value(
        "pacemaker_nodes_online",
        "How many of the two nodes are in the cluster.",
        Some(nodes().filter(|node| node.online).count()),
    );
    out.value(
        "pacemaker_nodes_standby",
        "How many of the two nodes may not run anything, on request.",
        Some(nodes().filter(|node| node.standby).count()),
    );
    let role = &config.pacemaker.failover_resource;
    out.flag(
        "pacemaker_voter_placed",
        "Whether either node has the voter's role from Pacemaker.",
        Some(cluster.active_on(role).is_some()),
    );
    let is_up = |id: &String| cluster.instances(id).any(|one| one.active && !one.failed);
    let addresses = config.addresses.iter().map(|address| address.resource());
    out.value(
        "addresses_down",
        "How many of the addresses that follow the voter are on neither node.",
        Some(addresses.filter(|id| !is_up(id)).count()),
    );
    out.flag(
        "pacemaker_quorum",
        "Whether this node is in a part of the cluster that has quorum.",
        cluster.with_quorum,
    );
    out.flag(
        "pacemaker_maintenance",
        "Whether Pacemaker leaves the resources alone, on all nodes or on one, on request.",
        Some(cluster.maintenance_mode || nodes().any(|node| node.maintenance)),
    );
    out.value(
        "pacemaker_failures",
        "How many failed operations Pacemaker has recorded.",
        Some(cluster.failures.len()),
    );
    out.flag(
        "pacemaker_fencing_enabled",
        "Whether Pacemaker fences.",
        cluster.stonith_enabled,
    );
    let last = cluster.fence_history.first().map(|event| &event.status);
    out.states(
        "pacemaker_last_fencing",
        "How the last fencing went, if there was one.",
        "result",
        [
            ("success", last == Some(&FenceStatus::Success)),
            ("failed", last == Some(&FenceStatus::Failed)),
            ("pending", last == Some(&FenceStatus::Pending)),
        ],
    );
}

fn bytes(kib: u64) -> u64 {
    kib.saturating_mul(1024)
}

#[cfg(test)]
mod tests {
    use two_node_ha_drbd::parse_events2;
    use two_node_ha_pacemaker::{FenceEvent, Node, ResourceInstance};
    use two_node_ha_planner::world;

    use super::*;
    use crate::situations::{healthy, on, silent, with_storage};

    /// `two-node-ha status --json` of an agent, without what no metric says.
    const STATUS: &str = r#"{"format": 2, "node": "haone", "peer": "hatwo", "state": "primary-running",
        "settled": true, "reasons": [], "warnings": ["one \"thing\"", "another"], "remedy": null,
        "doing": null, "epoch": 7, "owner": "haone", "drbd": {"role": "primary", "up_to_date": true,
        "connected": true, "peer_role": "secondary", "summary": ""}, "mount": "read-write",
        "request": "hold", "services": "running", "peer_state": "",
        "workloads": {"out_of_service": true, "moved": 14, "waiting": 2, "reasons": []},
        "trust": {"format": 1, "verified": {"ended": 1795000000, "out_of_sync_kib": 12}}}"#;

    /// `drbdsetup events2 --now --statistics` in the middle of a resync.
    const RESYNC: &str = "\
exists resource name:r0 role:Primary suspended:no write-ordering:flush
exists connection name:r0 peer-node-id:1 conn-name:hatwo connection:Connected role:Secondary congested:no
exists device name:r0 volume:0 minor:0 disk:UpToDate size:2047900
exists peer-device name:r0 peer-node-id:1 conn-name:hatwo volume:0 replication:SyncSource \
peer-disk:Inconsistent resync-suspended:no done:87.50 received:0 sent:2048 out-of-sync:4096 pending:0 unacked:0
exists -
";

    fn cluster(config: &Config) -> Cluster {
        let node = |name: &str, standby| Node {
            name: name.to_owned(),
            online: true,
            standby,
            ..Node::default()
        };
        let fenced = |status| FenceEvent {
            target: "hatwo".into(),
            action: "reboot".into(),
            status,
            delegate: None,
            completed: None,
            reason: None,
        };
        Cluster {
            with_quorum: Some(true),
            stonith_enabled: Some(true),
            nodes: vec![
                node(&config.nodes[0].name, false),
                node(&config.nodes[1].name, true),
            ],
            resources: vec![ResourceInstance {
                managed: true,
                changing: false,
                promoted: false,
                id: config.pacemaker.failover_resource.clone(),
                agent: String::new(),
                active: true,
                failed: false,
                blocked: false,
                node: Some("haone".into()),
                clone: None,
            }],
            fence_history: vec![fenced(FenceStatus::Success), fenced(FenceStatus::Failed)],
            ..Cluster::default()
        }
    }

    #[test]
    fn a_node_of_which_everything_is_known_has_all_metrics() {
        let golden = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/src/commands/metrics/golden.prom"
        );
        let config = world::config();
        let drbd = parse_events2(RESYNC).unwrap();
        let mut pair = on("haone", healthy());
        pair.nodes[0].status = Ok(Status {
            storage: with_storage(|_| ()).nodes[0].storage().cloned(),
            backup: Some(two_node_ha_protocol::control::LastBackups {
                repository: Some(1_795_990_100),
                ..Default::default()
            }),
            ..serde_json::from_str(STATUS).unwrap()
        });
        pair.cluster = Ok(cluster(&config));
        let seen = Seen {
            version: "1.2.3",
            at: 1_796_000_000,
            pair,
            drbd: drbd.resource("r0").cloned(),
            mount: Some(Mount::ReadWrite),
            certificate: Some(1_827_000_000),
            backup: Some(1_795_990_000),
            uid: Some("5f3a09c1".into()),
            claims: vec![Entry {
                claim: "shop/\"db\n".into(),
                volume: "pvc-1".into(),
                size: 4096,
                content: Some(Default::default()),
                ..Entry::default()
            }],
        };
        let text = text(&seen);
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(golden, &text).unwrap();
        }
        assert_eq!(text, std::fs::read_to_string(golden).unwrap());
    }

    #[test]
    fn an_unknown_metric_is_omitted_and_never_zero() {
        let mut pair = healthy();
        silent(&mut pair, "hatwo");
        // An election: nobody can say who has quorum.
        pair.cluster = Ok(Cluster::default());
        let seen = Seen {
            version: "1.2.3",
            at: 0,
            pair,
            drbd: None,
            mount: None,
            certificate: None,
            backup: None,
            uid: None,
            claims: Vec::new(),
        };
        let text = text(&seen);
        for name in [
            "state",
            "epoch",
            "volume",
            "drbd_connected",
            "pacemaker_quorum",
        ] {
            let name = format!("two_node_ha_{name}");
            assert!(!text.contains(&name), "{name}: {text}");
        }
        assert!(
            text.contains("two_node_ha_pacemaker_nodes_online 0\n"),
            "{text}"
        );
    }
}
