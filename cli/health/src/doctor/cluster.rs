//! Checks of the cluster, DRBD and the two agents.

use std::time::SystemTime;

use two_node_ha_command::describe_error;
use two_node_ha_config::format_ago;
use two_node_ha_host::live;
use two_node_ha_pacemaker::{ManualConstraint, query};
use two_node_ha_planner::State;
use two_node_ha_protocol::history::Drill;
use two_node_ha_site::setup::cluster;
use two_node_ha_site::setup::cluster::ClusterState;

use super::{Finding, Node};

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let mut all = vec![resources(node)];
    all.extend(constraints(node));
    all.push(drbd(node));
    all.extend(agent(node));
    all.push(peer(node));
    all.extend(
        node.agent
            .as_ref()
            .ok()
            .and_then(|status| drills(&status.drills)),
    );
    all
}

fn resources(node: &Node<'_>) -> Finding {
    const CHECK: &str = "resources";
    let wanted = cluster::wanted(node.config);
    match cluster::state(node.runner, node.config, &wanted) {
        ClusterState::Drift(change) if change.drifts.is_empty() => {
            Finding::good(CHECK, "they match the configuration")
        }
        ClusterState::Drift(change) => Finding::warning(
            CHECK,
            format!(
                "{} values differ from the configuration",
                change.drifts.len()
            ),
            "two-node-ha apply --dry-run",
        ),
        ClusterState::New => Finding::bad(
            CHECK,
            "Pacemaker has none of two-node-ha's resources",
            "two-node-ha apply, on the node that is the dqlite voter",
        ),
        ClusterState::Away(why) | ClusterState::Forming(why) => {
            Finding::warning(CHECK, format!("cannot be checked: {why}"), "see `cluster`")
        }
    }
}

/// Checks for a constraint left by a manual move. `two-node-ha move` removes its own constraint.
fn constraints(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "constraints";
    let left = match query::manual_constraints(node.runner) {
        Ok(left) => left,
        // That is a condition.
        Err(query::Error::NotRunning(_)) => return None,
        Err(error) => return Some(Finding::unanswered(CHECK, &describe_error(&error))),
    };
    Some(match left.first() {
        Some(ManualConstraint { id, until, .. }) => {
            let until = until.as_ref().map(|end| format!(" until {end}"));
            Finding::warning(
                CHECK,
                format!(
                    "{id} is left over from `crm_resource --move` or `--ban`, and decides the next failover{}",
                    until.unwrap_or_default()
                ),
                "two-node-ha clear",
            )
        }
        None => Finding::good(CHECK, "none is left over from a move"),
    })
}

fn drbd(node: &Node<'_>) -> Finding {
    const CHECK: &str = "drbd";
    let drbd = live::drbd(node.runner, node.config);
    if drbd.equal && drbd.connected {
        Finding::good(CHECK, drbd.summary)
    } else if drbd.is_silent() {
        Finding::bad(
            CHECK,
            drbd.summary,
            "`uptime`, `drbdadm status` and `journalctl -k`; on a busy node, try again",
        )
    } else if drbd.connected {
        let remedy = "wait for the end of the resync: `two-node-ha status --watch`";
        Finding::warning(CHECK, drbd.summary, remedy)
    } else {
        let resource = &node.config.volume.resource;
        Finding::bad(
            CHECK,
            format!("{}: writes now reach only one node", drbd.summary),
            format!(
                "drbdadm status {resource}, on both nodes; after a split brain `two-node-ha split-brain \
                 show`; see two-node-ha-runbook(7), \"The volume has no replica\""
            ),
        )
    }
}

/// The agent's state. Whatever is wrong with it is a condition, which takes the place of this finding.
fn agent(node: &Node<'_>) -> Option<Finding> {
    let status = node.agent.as_ref().ok()?;
    let found = format!("{}: {}", status.state, status.reasons.join("; "));
    Some(Finding::good("agent", found))
}

fn peer(node: &Node<'_>) -> Finding {
    const CHECK: &str = "peer";
    match node.peer {
        Ok(report) if report.state == State::Blocked => Finding::bad(
            CHECK,
            format!("{} answers, and is blocked", report.node),
            "`two-node-ha status` says why, and what to type",
        ),
        Ok(report) => Finding::good(CHECK, format!("{} answers: {}", report.node, report.state)),
        Err(why) => Finding::bad(
            CHECK,
            why.clone(),
            "if the login works and its agent does not run, `systemctl start two-node-ha-k8s` there; \
             see two-node-ha-runbook(7), \"The other node does not answer\"",
        ),
    }
}

/// The last drill that was started from this node. One that has failed is a condition, and having run none is no fault.
fn drills(drills: &[Drill]) -> Option<Finding> {
    let found = match drills.iter().max_by_key(|drill| drill.ended) {
        Some(last) if last.failure.is_some() => return None,
        Some(last) => {
            let when = format_ago(last.ended, SystemTime::now());
            format!("{}, with {} cut off, {when}: passed", last.kind, last.node)
        }
        None => {
            "none was run from here; `two-node-ha drill failover` tests all of the above at once"
                .into()
        }
    };
    Some(Finding::good("drills", found))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;
    use two_node_ha_protocol::history::Kind;

    use super::super::Grade::{Bad, Good, Warning};
    use super::super::tests::of;
    use super::*;

    const PROC: &str = "version: 8.4.11 (api:1/proto:86-101)\n 0: cs:Connected ro:Primary/Secondary \
        ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0\n";

    /// A cluster of two nodes in which this is replaced in what `crm_mon` says, and that has these
    /// constraints beside its own.
    fn examined(from: &str, to: &str, constraint: &str) -> Vec<Finding> {
        let config = world::config();
        let paths = Paths::rooted("/nowhere".into());
        let nodes: String = config
            .nodes
            .iter()
            .map(|node| {
                format!(
                    "<node name=\"{}\" id=\"1\" online=\"true\" standby=\"false\" standby_onfail=\"false\" \
                     maintenance=\"false\" pending=\"false\" unclean=\"false\" shutdown=\"false\" \
                     expected_up=\"true\" is_dc=\"false\" resources_running=\"0\" type=\"member\"/>",
                    node.name
                )
            })
            .collect();
        let status = format!(
            "<pacemaker-result api-version=\"2.30\" request=\"crm_mon\"><summary>\
             <current_dc present=\"true\" name=\"haone\" with_quorum=\"true\"/>\
             <cluster_options stonith-enabled=\"true\" maintenance-mode=\"false\"/></summary>\
             <nodes>{nodes}</nodes><resources/><status code=\"0\" message=\"OK\"/></pacemaker-result>"
        );
        assert!(status.contains(from), "{from}");
        let cib = cluster::wanted(&config)
            .replace("</constraints>", &format!("{constraint}</constraints>"));
        let runner = Scripted::new()
            .answer("crm_mon", 0, status.replacen(from, to, 1))
            .answer("cibadmin", 0, cib)
            .absent("drbdsetup")
            .file("/proc/drbd", PROC);
        examine(&Node {
            config: &config,
            paths: &paths,
            runner: &runner,
            unsafe_choices: &[],
            agent: &Err("it does not listen".into()),
            peer: &Err("it does not answer".into()),
        })
    }

    #[test]
    fn a_drbd_that_does_not_answer_is_not_called_disconnected() {
        let runner = Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11\n")
            .answer("drbdsetup", 20, "");
        let finding = drbd(&Node {
            config: &world::config(),
            paths: &Paths::rooted("/nowhere".into()),
            runner: &runner,
            unsafe_choices: &[],
            agent: &Err("it does not listen".into()),
            peer: &Err("it does not answer".into()),
        });
        assert_eq!(finding.grade, Bad);
        assert!(!finding.found.contains("only one node"), "{finding:?}");
    }

    #[test]
    fn only_a_drill_that_has_passed_is_called_so() {
        let drill = |kind, failure: Option<&str>| Drill {
            kind,
            node: "hatwo".into(),
            ended: 1_700_000_000,
            failure: failure.map(str::to_owned),
        };
        assert_eq!(drills(&[]).unwrap().grade, Good);
        let passed = drills(&[drill(Kind::Fencing, None)]).unwrap();
        assert!(passed.found.ends_with("days ago: passed"), "{passed:?}");
        assert_eq!(
            drills(&[drill(Kind::Failover, Some("nobody took over"))]),
            None
        );
    }

    #[test]
    fn a_cluster_is_healthy_or_the_finding_names_a_command() {
        let well = examined("", "", "");
        for check in ["resources", "constraints"] {
            assert_eq!(of(&well, check), (Good, String::new()));
        }
        assert_eq!(of(&well, "peer").0, Bad);
        assert!(!of(&well, "peer").1.contains("peer setup"));
        let away = examined("online=\"true\"", "online=\"false\"", "");
        assert_eq!(of(&away, "resources").0, Warning);
        let moved = examined("", "", "<rsc_location id=\"cli-ban-fs_res-on-haone\"/>");
        assert_eq!(of(&moved, "constraints").1, "two-node-ha clear");
    }

    #[test]
    fn a_pacemaker_that_does_not_answer_is_not_free_of_constraints() {
        let node = Node {
            config: &world::config(),
            paths: &Paths::rooted("/nowhere".into()),
            runner: &Scripted::new().hang(""),
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        };
        assert_eq!(constraints(&node).unwrap().grade, Warning);
    }

    #[test]
    fn a_blocked_peer_is_a_fault_here_too() {
        for (state, grade) in [(State::SecondaryRunning, Good), (State::Blocked, Bad)] {
            let found = peer(&Node {
                config: &world::config(),
                paths: &Paths::rooted("/nowhere".into()),
                runner: &Scripted::new(),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Ok(Box::new(world::report(state, 1))),
            });
            assert_eq!(found.grade, grade);
        }
    }
}
