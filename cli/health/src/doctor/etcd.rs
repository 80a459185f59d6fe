//! Checks of etcd: whether the snap's set-up fits the configuration, the member, and the forwarder.

use std::net::SocketAddr;
use std::path::Path;

use two_node_ha_config::{Backing, Database, PATH, format_size};
use two_node_ha_datastore::PATIENCE;
use two_node_ha_datastore::etcd::alarms;
use two_node_ha_datastore::etcd::client::{EtcdClient, Member, MemberStatus, Membership};
use two_node_ha_datastore::etcd::members::url_address;
use two_node_ha_datastore::etcd::snap;
use two_node_ha_node::FORWARDER_UNIT;

use super::{Finding, Node};

/// Room for etcd's write-ahead log: five retained files, the current one and a preallocated one, of 64 MB each.
const SMALLEST_VOLUME: u64 = 512 << 20;

/// Compares the arguments that the snap has given etcd with the configuration.
pub(super) fn set_up(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = super::DATASTORE;
    let (paths, config) = (node.paths, node.config);
    if config.k8s.distribution.is_microk8s() {
        return None;
    }
    let bad = |found: String, remedy: String| Some(Finding::bad(CHECK, found, remedy));
    match (
        config.k8s.datastore() == Database::Etcd,
        snap::is_set_up(paths, config),
    ) {
        (true, true) => {}
        (false, false) => return None,
        (false, true) => {
            return bad(
                "is etcd, and the configuration is for k8s-dqlite".into(),
                format!(
                    "`datastore = \"etcd\"` in the table [k8s] of {PATH}; `two-node-ha init` adds it"
                ),
            );
        }
        (true, false) => {
            return bad(
                "is etcd by the configuration, and the snap has set up no etcd on this node".into(),
                format!(
                    "`k8s status` shows the datastore: correct k8s.datastore in {PATH}, or join this node to the cluster"
                ),
            );
        }
    }
    let argument = |name| snap::argument(paths, config, name).unwrap_or_default();
    let directory = argument("data-dir");
    if Path::new(&directory) != config.k8s.etcd_dir {
        return bad(
            format!("is etcd, with its data in {directory:?}"),
            format!("make that k8s.etcd_dir in {PATH}"),
        );
    }
    if !argument("wal-dir").is_empty() {
        return bad(
            "is etcd, with a log outside its data directory, which would not be replicated".into(),
            "stop etcd, move the log to member/wal in the data directory, and remove --wal-dir"
                .into(),
        );
    }
    let own = SocketAddr::new(config.this_node()?.address, config.k8s.etcd_port);
    let urls = argument("listen-client-urls");
    let serves = |at: SocketAddr| at == own || at.ip().is_unspecified() && at.port() == own.port();
    if !urls.split(',').filter_map(url_address).any(serves) {
        return bad(
            format!("is etcd, which listens on {urls:?} and not on {own}"),
            format!("correct this node's address, or k8s.etcd_port, in {PATH}"),
        );
    }
    Some(match config.volume.backing {
        Backing::File { size, .. } if size < SMALLEST_VOLUME => Finding::warning(
            CHECK,
            format!(
                "is etcd, whose log alone can fill a volume of {}",
                format_size(size)
            ),
            "a volume.size of 4GiB has room for the largest database",
        ),
        _ => Finding::good(CHECK, "etcd"),
    })
}

/// Checks the forwarder, and the voter's member as this node reaches it.
pub(super) fn running(node: &Node<'_>) -> Vec<Finding> {
    let config = node.config;
    if config.k8s.datastore() != Database::Etcd {
        return Vec::new();
    }
    let forwarder = match node.ask_systemd("is-active", FORWARDER_UNIT) {
        Err(why) => Finding::unanswered("forwarder", &why),
        Ok(Some(_)) => Finding::good("forwarder", "runs"),
        Ok(None) => Finding::bad(
            "forwarder",
            "does not run, and the API server of a spare needs it",
            format!("systemctl start {FORWARDER_UNIT}"),
        ),
    };
    let peer_is_voter = node.peer.as_ref().is_ok_and(|report| report.voter);
    let voter = if peer_is_voter {
        config.peer_node()
    } else {
        config.this_node()
    };
    let member = voter.map(|voter| {
        let etcd = EtcdClient::new(node.paths, config, voter, PATIENCE);
        match etcd.status().and_then(|status| Ok((status, etcd.members()?))) {
            Ok((status, members)) => judge(voter, &status, &members),
            Err(why) => Finding::bad("etcd", format!("does not answer: {why}"), format!("`two-node-ha status` shows whether a voter runs; TCP port {} has to be open between the nodes", config.k8s.etcd_port)),
        }
    });
    [forwarder].into_iter().chain(member).collect()
}

fn judge(voter: &two_node_ha_config::Node, status: &MemberStatus, members: &[Member]) -> Finding {
    let [member] = members else {
        return Finding::bad(
            "etcd",
            format!("has {} members, and no node can take over", members.len()),
            "see two-node-ha-runbook(7), \"etcd has two members\"",
        );
    };
    if let Some(alarm) = alarms::describe(&status.alarms) {
        return Finding::bad("etcd", &alarm.what, alarm.advice());
    }
    if !member
        .peer_urls
        .iter()
        .filter_map(|url| url_address(url))
        .any(|at| at.ip() == voter.address)
    {
        return Finding::warning(
            "etcd",
            format!(
                "lists its member at {:?}, so that no node can join",
                member.peer_urls
            ),
            format!("on {}: systemctl restart two-node-ha-k8s", voter.name),
        );
    }
    Finding::good(
        "etcd",
        format!(
            "{}, one member on {}, {} MiB",
            status.version.escape_debug(),
            voter.name,
            status.database_size >> 20
        ),
    )
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world::{config, etcd_config};

    use super::super::Grade::{Bad, Good, Warning};
    use super::*;

    #[test]
    fn a_set_up_that_differs_from_the_configuration_is_bad() {
        let usual = "--data-dir=/var/snap/k8s/common/var/lib/etcd/data\n--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379\n";
        for (config, arguments, grade) in [
            (config(), String::new(), None),
            (config(), usual.into(), Some(Bad)),
            (etcd_config(), String::new(), Some(Bad)),
            (etcd_config(), usual.into(), Some(Good)),
            (
                etcd_config(),
                usual.replace("10.0.0.1", "0.0.0.0"),
                Some(Good),
            ),
            (
                etcd_config(),
                usual.replace("10.0.0.1", "10.0.1.1"),
                Some(Bad),
            ),
            (etcd_config(), usual.replace("/data", "/other"), Some(Bad)),
            (etcd_config(), format!("{usual}--wal-dir=/fast"), Some(Bad)),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let paths = Paths::rooted(dir.path().into());
            let file = snap::arguments_file(&paths, &config);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, &arguments).unwrap();
            let found = set_up(&Node {
                config: &config,
                paths: &paths,
                runner: &Scripted::new(),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            });
            assert_eq!(found.map(|found| found.grade), grade, "{arguments}");
        }
    }

    #[test]
    fn only_one_member_at_the_voters_address_without_an_alarm_is_good() {
        let at = |host| Member {
            peer_urls: vec![format!("https://10.0.0.{host}:2380")],
            ..Member::default()
        };
        for (members, alarms, grade) in [
            (vec![at(1)], vec![], Good),
            (vec![at(2)], vec![], Warning),
            (vec![at(1), at(2)], vec![], Bad),
            (vec![at(1)], vec!["alarm:NOSPACE".into()], Bad),
        ] {
            let status = MemberStatus {
                alarms,
                ..MemberStatus::default()
            };
            assert_eq!(judge(&config().nodes[0], &status, &members).grade, grade);
        }
    }
}
