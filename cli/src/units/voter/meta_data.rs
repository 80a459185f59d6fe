//! The meta-data of the resource agent (OCF Resource Agent API 1.1, `ra-api-1.rng`).

/// The message for a person who runs the agent.
pub const USAGE: &str = "\
usage: voter start | stop | monitor | validate-all | meta-data
The resource agent ocf:two-node-ha:voter; Pacemaker runs it. See ocf_two-node-ha_voter(7).
";

/// The OCF meta-data. Its timeouts are the advised minimums; `two-node-ha render pacemaker` sets the real ones from the
/// configuration.
pub fn xml() -> String {
    format!(
        r#"<?xml version="1.0"?>
<resource-agent name="voter" version="{version}">
<version>1.1</version>
<longdesc lang="en">
The role of the dqlite voter of Canonical Kubernetes on two nodes. It runs where the file system of
its databases is mounted, and with it. Start succeeds once this node's datastore takes writes; stop
once nothing is on the volume any more. It starts and stops two-node-ha-k8s-failover.service; the
reason of a failure is shown by crm_mon. All settings are in /etc/two-node-ha.toml.
</longdesc>
<shortdesc lang="en">the dqlite voter of Canonical Kubernetes</shortdesc>
<parameters/>
<actions>
<action name="start" timeout="120s"/>
<action name="stop" timeout="60s"/>
<action name="monitor" timeout="120s" interval="15s" depth="0"/>
<action name="validate-all" timeout="5s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
"#,
        version = env!("CARGO_PKG_VERSION")
    )
}
