use serde_json::json;
use two_node_ha_planner::world;

use super::*;
use crate::scripted::{ScriptedApi, node, pod};

/// The pod `shop/db` on hatwo, with this container. This node is haone, where a program listens on port 53.
fn cluster<'a>(container: Value) -> ScriptedApi<'a> {
    let mut db = pod("db", "hatwo", "StatefulSet");
    db["spec"]["containers"] = json!([container]);
    ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        pods: vec![db],
        services: vec![json!({"spec": {"clusterIPs": ["10.152.183.7"]}})],
        ..ScriptedApi::default()
    }
}

fn judge(api: &ScriptedApi<'_>) -> Vec<Hindrance> {
    find(api, &world::config(), &|protocol, port| {
        (protocol, port) == ("UDP", 53)
    })
    .unwrap()
}

fn pulling(image: &str, policy: &str) -> Value {
    json!({"name": "main", "image": image, "imagePullPolicy": policy})
}

#[test]
fn a_pod_that_always_pulls_is_named_if_an_application_would_miss_it() {
    let always = || cluster(pulling("postgres", "Always"));
    assert!(
        matches!(&judge(&always())[..], [Hindrance::PullsAlways { pod, .. }] if pod == "shop/db")
    );
    assert_eq!(
        judge(&cluster(pulling("postgres:latest", "IfNotPresent"))),
        []
    );
    let changes: [fn(&mut ScriptedApi<'_>); 4] = [
        |api| api.pods.push(pod("db-1", "haone", "StatefulSet")),
        |api| api.pods[0]["metadata"]["ownerReferences"][0]["kind"] = "DaemonSet".into(),
        |api| api.pods[0]["metadata"]["ownerReferences"][0]["kind"] = "Job".into(),
        |api| api.pods[0]["spec"]["nodeSelector"] = json!({"usb": "yes"}),
    ];
    for (n, change) in changes.into_iter().enumerate() {
        let mut api = always();
        change(&mut api);
        assert_eq!(judge(&api), [], "{n}");
    }
}

#[test]
fn a_registry_on_the_pair_is_named_if_the_survivor_would_ask_it() {
    for registry in [
        "localhost:32000",
        "haone:5000",
        "[::1]:5000",
        "10.152.183.7",
        "r.ns.svc.cluster.local:5000",
    ] {
        let count = |policy, keep_images| {
            let mut config = world::config();
            config.workloads.keep_images = keep_images;
            let found = find(
                &cluster(pulling(&format!("{registry}/db:1"), policy)),
                &config,
                &|_, _| false,
            )
            .unwrap();
            assert!(
                found
                    .iter()
                    .all(|one| matches!(one, Hindrance::OwnRegistry { .. })),
                "{found:?}"
            );
            found.len()
        };
        let counts = [
            count("Always", true),
            count("IfNotPresent", false),
            count("IfNotPresent", true),
            count("Never", false),
        ];
        assert_eq!(counts, [1, 1, 0, 0], "{registry}");
    }
}

#[test]
fn a_host_port_is_named_with_the_pod_or_the_program_that_has_it() {
    let port = |number| json!({"ports": [{"hostPort": number, "protocol": "UDP"}]});
    let taken = |port, holder: Option<&str>| Hindrance::HostPort {
        pod: "shop/db".into(),
        port,
        node: "haone".into(),
        holder: holder.map(Into::into),
    };
    let mut api = cluster(port(69));
    let mut rival = pod("tftp", "haone", "DaemonSet");
    rival["spec"]["containers"] = json!([port(69)]);
    api.pods.push(rival);
    assert_eq!(judge(&api), [taken(69, Some("shop/tftp"))]);
    let mut api = cluster(port(53));
    assert_eq!(judge(&api), []);
    api.pods[0]["spec"]["hostNetwork"] = true.into();
    assert_eq!(judge(&api), [taken(53, None)]);
}

/// What a webhook with these fields covers, if its pods are on these nodes.
fn find_covered(mut hook: Value, nodes: &[&str]) -> Option<String> {
    let mut api = cluster(json!({}));
    hook["clientConfig"] = json!({"service": {"namespace": "policy", "name": "judge"}});
    api.webhooks = vec![json!({"metadata": {"name": "policies"}, "webhooks": [hook]})];
    api.namespaces = vec![json!({"metadata": {"name": "shop", "labels": {"mesh": "on"}}})];
    api.slices = vec![json!({
        "metadata": {"namespace": "policy", "labels": {"kubernetes.io/service-name": "judge"}},
        "endpoints": Vec::from_iter(nodes.iter().map(|node| json!({"nodeName": node}))),
    })];
    judge(&api).into_iter().find_map(|one| match one {
        Hindrance::Webhook { covers, .. } => Some(covers),
        _ => None,
    })
}

fn hook(group: &str, resource: &str, operation: &str) -> Value {
    json!({"failurePolicy": "Fail", "rules": [{"apiGroups": [group], "resources": [resource], "operations": [operation]}]})
}

#[test]
fn a_webhook_is_named_if_it_fails_with_one_node_and_covers_a_write_of_the_takeover() {
    for (group, resource, operation, covered) in [
        ("", "pods", "CREATE", Some("CREATE of pods shop/db")),
        (
            "",
            "pods/*",
            "UPDATE",
            Some("UPDATE of pods/status shop/db"),
        ),
        ("*", "*", "UPDATE", Some("UPDATE of nodes hatwo")),
        (
            "coordination.k8s.io",
            "leases",
            "*",
            Some("UPDATE of leases kube-system/kube-scheduler"),
        ),
        ("", "pods/exec", "*", None),
        // That of MetalLB, which the k8s snap brings.
        ("metallb.io", "ipaddresspools", "CREATE", None),
    ] {
        assert_eq!(
            find_covered(hook(group, resource, operation), &["hatwo"]).as_deref(),
            covered
        );
    }
    let for_pods = || hook("", "pods", "CREATE");
    for nodes in [&["haone", "hatwo"][..], &["worker"], &["haone"], &[]] {
        assert_eq!(find_covered(for_pods(), nodes), None, "{nodes:?}");
    }
    for (field, value, is_named) in [
        ("failurePolicy", json!("Ignore"), false),
        (
            "namespaceSelector",
            json!({"matchLabels": {"mesh": "on"}}),
            true,
        ),
        (
            "namespaceSelector",
            json!({"matchExpressions": [{"key": "mesh", "operator": "DoesNotExist"}]}),
            false,
        ),
        (
            "objectSelector",
            json!({"matchLabels": {"inject": "yes"}}),
            false,
        ),
    ] {
        let mut hook = for_pods();
        hook[field] = value;
        assert_eq!(
            find_covered(hook, &["hatwo"]).is_some(),
            is_named,
            "{field}"
        );
    }
}
