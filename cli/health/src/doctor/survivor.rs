//! Checks that the applications would start on the survivor of a takeover, with nothing from outside the pair.

use std::path::Path;

use two_node_ha_command::Runner;
use two_node_ha_kube::Api;
use two_node_ha_kube::hindrance::{self, Hindrance};
use two_node_ha_planner::printable::printable;

use super::{Finding, Node};

const CHECK: &str = "pod starts";
/// How many findings are shown.
const SHOWN: usize = 10;

pub(super) fn examine(node: &Node<'_>, api: &dyn Api) -> Vec<Finding> {
    let is_taken = |protocol: &str, port| is_listened_on(node.runner, protocol, port);
    let all = match hindrance::find(api, node.config, &is_taken) {
        Ok(all) if all.is_empty() => {
            return vec![Finding::good(
                CHECK,
                "no pull policy, webhook or host port hinders a pod on the other node",
            )];
        }
        Ok(all) => all,
        Err(error) => return vec![Finding::unanswered(CHECK, &error.to_string())],
    };
    let mut found = Vec::from_iter(all.iter().take(SHOWN).map(|one| {
        let (what, remedy) = explain(one);
        Finding::warning(CHECK, printable(&what), printable(&remedy))
    }));
    found.extend((all.len() > SHOWN).then(|| {
        Finding::warning(
            CHECK,
            format!("{} more findings like these", all.len() - SHOWN),
            "two-node-ha doctor, once those above are mended",
        )
    }));
    found
}

/// What is wrong, and the change to make.
fn explain(hindrance: &Hindrance) -> (String, String) {
    let stop_pulling = |container| {
        format!(
            "set `imagePullPolicy: IfNotPresent` for the container {container} in the pod's Deployment or StatefulSet, and give \
             each version of the image a tag of its own. `Always` is the default for the tag `latest`"
        )
    };
    match hindrance {
        Hindrance::PullsAlways { pod, container, image } => (
            format!("the pod {pod} would not start after a takeover while its registry cannot be reached: {image} has `imagePullPolicy: Always`"),
            stop_pulling(container),
        ),
        Hindrance::OwnRegistry { pod, container, image, pulls_always } => (
            format!("the pod {pod} would have to pull {image} after a takeover, from a registry that runs on this pair and may have failed with the node"),
            match pulls_always {
                true => stop_pulling(container),
                false => "remove `workloads.keep_images = false`, then `two-node-ha apply`; or move the registry off the pair".into(),
            },
        ),
        Hindrance::Webhook { kind, configuration, name, node, covers } => (
            format!("no pod may start after {node} has failed: the admission webhook {name} has `failurePolicy: Fail`, runs only there, and has to allow the {covers}"),
            format!("run one of the webhook's pods on each node, by two replicas with a podAntiAffinity; or set `failurePolicy: Ignore` with `kubectl edit {kind} {configuration}`"),
        ),
        Hindrance::HostPort { pod, port, node, holder: Some(holder) } => (
            format!("the pod {pod} would not start on {node}: the pod {holder} has its host port {port} there"),
            "give one of the two pods another `hostPort`, or a Service in its place".into(),
        ),
        Hindrance::HostPort { pod, port, node, holder: None } => (
            format!("the pod {pod} would not start on {node}: a program listens on its host port {port} there"),
            format!("`ss -tulpn sport = :{port}` names the program. Stop that, or give the pod another port"),
        ),
    }
}

/// A socket on a loopback address counts, too: it keeps a server from binding all addresses.
fn is_listened_on(runner: &dyn Runner, protocol: &str, port: u16) -> bool {
    let (name, state) = match protocol {
        "TCP" => ("tcp", "0A"),
        "UDP" => ("udp", "07"),
        _ => return false,
    };
    ["", "6"].iter().any(|family| {
        let table = runner.read(Path::new(&format!("/proc/net/{name}{family}"))).unwrap_or_default();
        String::from_utf8_lossy(&table).lines().any(|line| {
            matches!(Vec::from_iter(line.split_whitespace())[..], [_, own, _, is, ..] if is == state && own.ends_with(&format!(":{port:04X}")))
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_kube::scripted::{ScriptedApi, node, pod};

    use super::super::Grade;
    use super::super::tests::{of, with_node};
    use super::*;

    #[test]
    fn a_finding_names_the_pod_and_the_change_and_keeps_foreign_text_as_text() {
        let sockets = "sl local rem st\n0: 0100007F:1538 00000000:0000 0A 0\n1: 0100007F:1539 0100007F:0016 01 0\n";
        let runner = Scripted::new().file("/proc/net/tcp", sockets);
        let examined = |container| {
            let mut db = pod("db\u{1b}", "hatwo", "StatefulSet");
            (db["spec"]["hostNetwork"], db["spec"]["containers"]) =
                (true.into(), json!([container]));
            let api = ScriptedApi {
                nodes: vec![node("haone"), node("hatwo")],
                pods: vec![db],
                ..ScriptedApi::default()
            };
            with_node(&runner, |_, node| examine(node, &api))
        };
        let port = |number: u16| json!({"ports": [{"hostPort": number, "protocol": "TCP"}]});
        assert_eq!(of(&examined(port(5433)), CHECK).0, Grade::Good);
        assert!(
            of(&examined(port(5432)), CHECK)
                .1
                .starts_with("`ss -tulpn sport = :5432`")
        );
        let always =
            examined(json!({"name": "main", "image": "postgres", "imagePullPolicy": "Always"}));
        assert!(
            of(&always, CHECK)
                .1
                .contains("`imagePullPolicy: IfNotPresent` for the container main")
        );
        assert!(always[0].found.contains("shop/db") && !always[0].found.contains('\u{1b}'));
    }
}
