//! The cluster's resources, constraints and properties.

use std::time::{Duration, SystemTime};

use two_node_ha_command::{Call, Error as Unanswered, Exit, Runner, describe_error, succeed};
use two_node_ha_config::{Config, format_time};
use two_node_ha_host::wait;
use two_node_ha_pacemaker::{Change, Drift, change, query};
use two_node_ha_render::pacemaker;

/// How long a command of Pacemaker's may take.
pub(super) const COMMAND: Duration = Duration::from_secs(60);

/// How Pacemaker's live configuration compares with `two-node-ha.toml`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterState {
    /// The cluster is unreachable, for this reason.
    Away(String),
    /// Nodes are joining, which takes some seconds.
    Forming(String),
    /// The cluster has none of this project's resources.
    New,
    /// The differences, of which there may be none.
    Drift(Change),
}

/// Waits until the cluster has formed or `within` has passed, and returns its state. If it has to wait, it calls
/// `waits` once with the reason.
pub fn settled(
    runner: &dyn Runner,
    config: &Config,
    wanted: &str,
    within: Duration,
    waits: impl FnOnce(&str),
) -> ClusterState {
    let mut waits = Some(waits);
    let mut last = String::new();
    let settled = wait::until(
        wait::deadline(within),
        Duration::from_secs(1),
        || match state(runner, config, wanted) {
            ClusterState::Forming(why) => {
                if let Some(waits) = waits.take() {
                    waits(&why);
                }
                last = why;
                Ok(None)
            }
            state => Ok::<_, ()>(Some(state)),
        },
    );
    let settled = settled.ok().flatten();
    settled.unwrap_or(ClusterState::Forming(last))
}

/// What the configuration wants, as XML for [`load`].
pub fn wanted(config: &Config) -> String {
    pacemaker::cib::render(&pacemaker::model(config))
}

/// Compares the cluster with `wanted`.
pub fn state(runner: &dyn Runner, config: &Config, wanted: &str) -> ClusterState {
    let status = match query::status(runner) {
        Ok(status) => status,
        // Pacemaker's tools block during a DC election, which on a slow machine can outlast the timeout.
        Err(error @ query::Error::Call(Unanswered::Deadline { .. })) => {
            return ClusterState::Forming(describe_error(&error));
        }
        Err(error) => return ClusterState::Away(describe_error(&error)),
    };
    let there = |name: &str| {
        status
            .nodes
            .iter()
            .any(|node| node.name == name && node.online)
    };
    if let Some(away) = config.nodes.iter().find(|node| !there(&node.name)) {
        let why = format!(
            "{} is not in the cluster that Pacemaker sees here",
            away.name
        );
        // No node is online before a DC is elected.
        let forming = status.dc.is_none() || status.nodes.iter().any(|node| node.pending);
        return match forming {
            true => ClusterState::Forming(why),
            false => ClusterState::Away(why),
        };
    }
    let file_system = Some(config.pacemaker.fs_resource.as_str());
    let is_missing =
        |drift: &Drift| drift.owner.as_deref() == file_system && drift.is_whole() && !drift.surplus;
    match compared(runner, wanted) {
        Err(why) => ClusterState::Away(why),
        // A missing file system resource means a new cluster, unless it is being renamed: then `stops` has the old
        // name.
        Ok(change) if change.stops.is_empty() && change.drifts.iter().any(is_missing) => {
            ClusterState::New
        }
        Ok(change) => ClusterState::Drift(change),
    }
}

/// The differences to the running configuration.
pub(super) fn compared(runner: &dyn Runner, wanted: &str) -> Result<Change, String> {
    let call = Call::new("cibadmin", COMMAND).args(["--query", "--scope", "configuration"]);
    let output = succeed(runner, &call)?;
    let cib = String::from_utf8_lossy(&output.stdout);
    change(&cib, wanted).map_err(|error| format!("the cluster's configuration: {error}"))
}

/// Makes Pacemaker add and change the elements in `xml`, all at once. After an error nothing has changed.
pub fn load(runner: &dyn Runner, xml: &str) -> Result<(), String> {
    // The XML goes through standard input, because it may contain the passwords of fence devices.
    let call = Call::new("cibadmin", COMMAND)
        .args(["--modify", "--allow-create", "--scope", "configuration"])
        .args(["--xml-pipe"])
        .input(xml);
    succeed(runner, &call).map(drop)
}

/// Makes Pacemaker apply all of the patch, or nothing.
pub(super) fn patch(runner: &dyn Runner, patch: &str) -> Result<(), String> {
    // The patch goes through standard input, because it may contain the passwords of fence devices.
    let call = Call::new("cibadmin", COMMAND)
        .args(["--patch", "--xml-pipe"])
        .input(patch);
    let output = runner.run(&call).map_err(|error| describe_error(&error))?;
    if output.exit == Exit::Code(0) {
        return Ok(());
    }
    // Report only the line with the reason: cibadmin also prints the whole configuration, including passwords.
    let said = String::from_utf8_lossy(&output.stderr);
    let why = said.lines().find(|line| line.starts_with("Call failed"));
    Err(format!(
        "Pacemaker has changed nothing: `{call}` ended with {}: {}",
        output.exit,
        why.unwrap_or("it gave no reason")
    ))
}

/// Adds a temporary ban to the initial CIB XML that keeps the volume off the peer, because the data is on `node`.
///
/// The ban must be loaded together with the resources, since Pacemaker promotes DRBD as soon as it is configured. A
/// mere preference for `node` is not enough: the peer would be promoted if it reported its promotion score first. The
/// ban has the same form as one from `crm_resource --ban`, so `--clear` removes it.
pub fn first_on(xml: &str, config: &Config, node: &str, until: SystemTime) -> String {
    let resource = &config.pacemaker.fs_resource;
    let others = config.nodes.iter().filter(|other| other.name != node);
    let bans: String = others
        .map(|other| away(resource, &other.name, until).1)
        .collect();
    xml.replacen("</constraints>", &(bans + "</constraints>"), 1)
}

/// Builds the constraint that bans a resource from a node up to the time `until`. Also returns its id.
pub(super) fn away(resource: &str, node: &str, until: SystemTime) -> (String, String) {
    let end = format_time(until).replace(" UTC", "Z");
    let id = format!("cli-ban-{resource}-on-{node}");
    let element = format!(
        "<rsc_location id=\"{id}\" rsc=\"{resource}\" role=\"Started\">\
         <rule id=\"{id}-rule\" score=\"-INFINITY\" boolean-op=\"and\">\
         <expression id=\"{id}-expr\" attribute=\"#uname\" operation=\"eq\" value=\"{node}\" \
         type=\"string\"/>\
         <date_expression id=\"{id}-lifetime\" operation=\"lt\" end=\"{end}\"/>\
         </rule></rsc_location>"
    );
    (id, element)
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};
    use two_node_ha_planner::world;

    fn says(text: &str) -> Output {
        Output {
            exit: Exit::Code(0),
            stdout: text.into(),
            stderr: Vec::new(),
        }
    }

    /// A cluster with these nodes online, and this configuration.
    fn cluster(online: &[&str], cib: &str) -> Scripted {
        with(
            "<current_dc present=\"true\" name=\"haone\" with_quorum=\"true\"/>",
            online,
            cib,
        )
    }

    fn with(dc: &str, online: &[&str], cib: &str) -> Scripted {
        let node = |name: &&str| {
            format!(
                "<node name=\"{name}\" id=\"1\" online=\"true\" standby=\"false\" standby_onfail=\"false\" \
                 maintenance=\"false\" pending=\"false\" unclean=\"false\" shutdown=\"false\" \
                 expected_up=\"true\" is_dc=\"false\" resources_running=\"0\" type=\"member\"/>"
            )
        };
        let nodes: String = online.iter().map(node).collect();
        let status = format!(
            "<pacemaker-result api-version=\"2.30\" request=\"crm_mon\"><summary>{dc}</summary><nodes>{nodes}</nodes>\
             <resources/><status code=\"0\" message=\"OK\"/></pacemaker-result>"
        );
        let cib = cib.to_owned();
        Scripted::new()
            .answer_with("crm_mon", move |_| Ok(says(&status)))
            .answer_with("cibadmin", move |_| Ok(says(&cib)))
    }

    #[test]
    fn a_cluster_is_new_right_or_drifted_and_away_while_a_node_is_missing() {
        let config = world::config();
        let wanted = wanted(&config);
        let [one, two] = &config.nodes;
        let both = [one.name.as_str(), two.name.as_str()];
        let state = |online: &[&str], cib: &str| state(&cluster(online, cib), &config, &wanted);
        let empty = "<configuration><resources/></configuration>";
        assert_eq!(state(&both, empty), ClusterState::New);
        let drifts = |cib: &str| match state(&both, cib) {
            ClusterState::Drift(change) => change.drifts,
            other => panic!("it has the resources: {other:?}"),
        };
        assert_eq!(drifts(&wanted), []);
        let older = wanted.replace("value=\"stop\"", "value=\"ignore\"");
        let [one] = <[Drift; 1]>::try_from(drifts(&older)).unwrap();
        assert_eq!(one.what, "no-quorum-policy");
        // A renamed file system is no first start, which would mount the volume twice.
        let renamed = wanted.replace(&config.pacemaker.fs_resource, "data");
        assert!(drifts(&renamed).iter().any(|drift| drift.surplus));
        let ClusterState::Away(why) = state(&both[..1], &wanted) else {
            panic!("one node alone");
        };
        assert!(why.contains(both[1]), "{why}");
    }

    #[test]
    fn a_cluster_without_a_controller_is_forming_and_waited_for_no_longer_than_it_may_take() {
        let config = world::config();
        let forming = with("<current_dc present=\"false\"/>", &[], "<configuration/>");
        let mut said = Vec::new();
        let state = settled(&forming, &config, "", Duration::from_millis(1), |why| {
            said.push(why.to_owned());
        });
        assert!(matches!(state, ClusterState::Forming(_)), "{state:?}");
        assert_eq!(said.len(), 1, "{said:?}");
    }

    #[test]
    fn a_cluster_whose_tools_wait_for_a_controller_is_waited_for_like_one_without() {
        let config = world::config();
        let [one, two] = &config.nodes;
        let cluster = cluster(&[&one.name, &two.name], "<configuration/>");
        let asked = std::cell::Cell::new(0);
        let slow = Scripted::new()
            .answer_with("crm_mon", move |call| {
                match asked.replace(asked.get() + 1) {
                    0 => Err(Unanswered::Deadline {
                        call: call.to_string(),
                        deadline: call.deadline,
                    }),
                    _ => cluster.run(call),
                }
            })
            .answer("cibadmin", 0, "<configuration/>");
        let mut said = Vec::new();
        let state = settled(&slow, &config, "", Duration::from_secs(60), |why| {
            said.push(why.to_owned());
        });
        assert!(!matches!(state, ClusterState::Forming(_)), "{state:?}");
        let [why] = <[String; 1]>::try_from(said).unwrap();
        assert!(why.contains("had not ended after 10.0 s"), "{why}");
    }

    #[test]
    fn the_first_load_keeps_the_volume_from_the_other_node_in_the_same_change() {
        let config = world::config();
        let xml = wanted(&config);
        let until = SystemTime::UNIX_EPOCH + Duration::from_secs(900);
        let first = first_on(&xml, &config, "haone", until);
        let drift = |cib: &str, wanted: &str| change(cib, wanted).unwrap().drifts;
        assert_eq!(drift(&first, &xml), []);
        let [ban] = <[Drift; 1]>::try_from(drift(&xml, &first)).unwrap();
        let id = format!("cli-ban-{}-on-hatwo", config.pacemaker.fs_resource);
        assert_eq!(ban.owner, Some(id));
        assert!(first.contains("score=\"-INFINITY\" boolean-op"), "{first}");
        assert!(first.contains("end=\"1970-01-01 00:15:00Z\""), "{first}");
    }
}
