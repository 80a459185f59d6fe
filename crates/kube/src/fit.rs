//! Whether the scheduler would put pods on a node, by its state, taints, labels, host ports and room. The affinity
//! between pods is not considered.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::claim_user::{ClaimUser, Resources};
use super::metadata::{each, text};
use super::node::{NodeObject, STORAGE};
use super::quantity;

/// Thousandths of each resource.
type Amounts<'a> = BTreeMap<&'a str, u128>;

/// "It" is the node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("Kubernetes has no such node")]
    Unknown,
    #[error("it is not ready")]
    NotReady,
    #[error("it is cordoned")]
    Cordoned,
    #[error("{pod} does not tolerate its taint {key}")]
    Taint { pod: String, key: String },
    #[error("{0} selects other nodes")]
    Selector(String),
    #[error("{0} also has a local volume elsewhere")]
    LocalVolume(String),
    #[error("it has too little {0} for their requests")]
    TooSmall(String),
    #[error("{pod} needs its port {port}, which {holder} has")]
    Port {
        pod: String,
        port: u16,
        holder: String,
    },
}

impl Obstacle {
    /// Whether a node has that for a while after its kubelet has started.
    pub fn may_pass(&self) -> bool {
        *self == Self::NotReady
            || matches!(self, Self::Taint { key, .. } if key.starts_with("node."))
    }

    /// What the node lacks, if its kubelet evicts pods for that.
    pub fn find_pressure(&self) -> Option<&str> {
        match self {
            Self::Taint { key, .. } => key
                .strip_prefix("node.kubernetes.io/")?
                .strip_suffix("-pressure"),
            _ => None,
        }
    }

    /// What to type.
    pub fn advise(&self, node: &str) -> String {
        match self {
            Self::Cordoned => format!("`kubectl uncordon {node}`"),
            Self::Unknown | Self::NotReady | Self::Taint { .. } => {
                format!("`kubectl describe node {node}`")
            }
            Self::Selector(_) => {
                "change its nodeSelector or affinity, or scale its controller to 0 for now".into()
            }
            Self::LocalVolume(_) => {
                "`two-node-ha claims import` for that claim, or scale its controller to 0 for now"
                    .into()
            }
            Self::Port { .. } => {
                "give one of the two pods another `hostPort`, or a Service in its place".into()
            }
            Self::TooSmall(_) => format!(
                "`kubectl describe node {node}` shows what is taken. Lower the requests, or give these pods a higher priority"
            ),
        }
    }
}

/// A node, with what its pods take. Checking a pod against it costs no more if it has many.
pub struct Target<'a> {
    /// `None` if Kubernetes has no such node.
    node: Option<&'a NodeObject>,
    /// The uids of the pods with a local volume elsewhere.
    tied: BTreeSet<&'a str>,
    /// The requests of its pods, by their priority.
    taken: BTreeMap<i64, Amounts<'a>>,
    /// Its pods, by their host ports.
    holders: BTreeMap<u16, Vec<&'a ClaimUser>>,
}

/// The room that some pods need on a [`Target`].
#[derive(Clone, Default)]
pub(super) struct Demand<'a> {
    needed: Amounts<'a>,
    /// Without the pods that are there already.
    added: Amounts<'a>,
    /// All of them would preempt a pod below this priority.
    lowest: Option<i64>,
}

fn stays_on(pod: &ClaimUser, node: &NodeObject) -> bool {
    pod.node() == node.name() && !pod.is_terminating()
}

/// The lowest priority of the pods that this one does not preempt.
fn find_lowest_spared(pod: &ClaimUser) -> i64 {
    match &*pod.spec.preemption_policy {
        "Never" => i64::MIN,
        _ => pod.spec.priority,
    }
}

impl<'a> Target<'a> {
    pub(super) fn new(
        node: Option<&'a NodeObject>,
        all: &'a [ClaimUser],
        tied: BTreeSet<&'a str>,
    ) -> Self {
        let (mut taken, mut holders) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for pod in all {
            if node.is_some_and(|node| stays_on(pod, node)) {
                let sum = taken.entry(pod.spec.priority).or_default();
                *sum = add(std::mem::take(sum), sum_requests(pod));
                pod.list_host_ports()
                    .for_each(|port| holders.entry(port.number).or_default().push(pod));
            }
        }
        Self {
            node,
            tied,
            taken,
            holders,
        }
    }

    /// Why the successors of these pods would not be scheduled here.
    pub fn find_obstacle(&self, pods: &[&'a ClaimUser]) -> Option<Obstacle> {
        let mut pods = pods.to_vec();
        pods.retain(|pod| pod.replaced_by().is_some() && !pod.is_terminating());
        pods.first()?;
        self.admit(&pods, Demand::default()).err()
    }

    /// The same for any pods, beside those that were admitted before. Returns the demand of all.
    pub(super) fn admit(
        &self,
        pods: &[&'a ClaimUser],
        mut demand: Demand<'a>,
    ) -> Result<Demand<'a>, Obstacle> {
        let node = self.node.ok_or(Obstacle::Unknown)?;
        for pod in pods {
            let (requests, lowest) = (sum_requests(pod), find_lowest_spared(pod));
            if !stays_on(pod, node) {
                demand.added = add(demand.added, requests.clone());
            }
            demand.needed = add(demand.needed, requests);
            demand.lowest = Some(demand.lowest.map_or(lowest, |other| other.min(lowest)));
        }
        let tied = pods.iter().find(|pod| self.tied.contains(pod.uid()));
        tied.map(|pod| Obstacle::LocalVolume(pod.name()))
            .or_else(|| (!node.view().ready).then_some(Obstacle::NotReady))
            .or_else(|| pods.iter().find_map(|pod| check_rules(pod, node)))
            .or_else(|| pods.iter().find_map(|pod| self.check_ports(pod)))
            .or_else(|| self.check_room(&demand, node))
            .map_or(Ok(demand), Err)
    }

    /// A pod that this one would preempt holds no port.
    pub(super) fn check_ports(&self, pod: &ClaimUser) -> Option<Obstacle> {
        pod.list_host_ports().find_map(|port| {
            let holder = self.holders.get(&port.number)?.iter().find(|other| {
                other.uid() != pod.uid()
                    && other.spec.priority >= find_lowest_spared(pod)
                    && other.list_host_ports().any(|own| own.collides_with(port))
            })?;
            Some(Obstacle::Port {
                holder: holder.name(),
                pod: pod.name(),
                port: port.number,
            })
        })
    }

    fn check_room(&self, demand: &Demand<'a>, node: &NodeObject) -> Option<Obstacle> {
        let staying = self.taken.range(demand.lowest?..);
        let total = staying.fold(demand.added.clone(), |sum, (_, more)| {
            add(sum, more.clone())
        });
        let room = read(&node.status.allocatable);
        let (short, _) = (demand.needed.iter())
            .find(|(name, amount)| **amount > 0 && total.get(*name) > room.get(*name))?;
        let short = if *short == "pods" {
            "room for pods"
        } else {
            short
        };
        Some(Obstacle::TooSmall(short.into()))
    }
}

fn check_rules(pod: &ClaimUser, node: &NodeObject) -> Option<Obstacle> {
    let cordon = json!({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"});
    let repels = |taint: &Value| {
        taint["effect"] != "PreferNoSchedule"
            && !pod.spec.tolerations.iter().any(|one| tolerates(one, taint))
    };
    if node.spec.unschedulable && repels(&cordon) {
        return Some(Obstacle::Cordoned);
    }
    // The taint of a cordon outlasts it for a moment.
    if let Some(taint) = node
        .spec
        .taints
        .iter()
        .find(|taint| repels(taint) && taint["key"] != cordon["key"])
    {
        return Some(Obstacle::Taint {
            pod: pod.name(),
            key: text(&taint["key"]),
        });
    }
    (!selects(pod, node)).then(|| Obstacle::Selector(pod.name()))
}

/// Whether the pod's selector and affinity allow the node, once that has the storage.
pub(super) fn selects(pod: &ClaimUser, node: &NodeObject) -> bool {
    let label = |key: &str| match key == STORAGE[0] {
        true => Some(STORAGE[1]),
        false => node.metadata.labels.get(key).map(String::as_str),
    };
    let terms = &pod.spec.affinity["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        ["nodeSelectorTerms"];
    let is_met = |term: &Value| {
        each(&term["matchExpressions"]).all(|rule| meets(label(&text(&rule["key"])), rule))
            && each(&term["matchFields"]).all(|rule| meets(Some(node.name()), rule))
    };
    pod.spec
        .node_selector
        .iter()
        .all(|(key, value)| label(key) == Some(value))
        && (terms.is_null() || each(terms).any(is_met))
}

pub(super) fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let covers =
        |field: &str| text(&toleration[field]).is_empty() || toleration[field] == taint[field];
    covers("key")
        && covers("effect")
        && (toleration["operator"] == "Exists"
            || text(&toleration["value"]) == text(&taint["value"]))
}

pub(super) fn meets(value: Option<&str>, rule: &Value) -> bool {
    let is_listed = each(&rule["values"]).any(|one| one.as_str() == value);
    let number = |text: Option<&str>| text?.parse::<i64>().ok();
    let numbers = number(value).zip(number(rule["values"][0].as_str()));
    match rule["operator"].as_str() {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        Some("Exists") => value.is_some(),
        Some("DoesNotExist") => value.is_none(),
        Some("Gt") => numbers.is_some_and(|(own, limit)| own > limit),
        Some("Lt") => numbers.is_some_and(|(own, limit)| own < limit),
        _ => true,
    }
}

fn sum_requests(pod: &ClaimUser) -> Amounts<'_> {
    let (mut running, mut peak) = (Amounts::new(), Amounts::from([("pods", 1000)]));
    for init in &pod.spec.init_containers {
        let with = add(running.clone(), read(&init.resources.requests));
        if init.restart_policy == "Always" {
            running = with;
        } else {
            peak = merge(peak, with, u128::max);
        }
    }
    let running = pod
        .spec
        .containers
        .iter()
        .map(|one| read(&one.resources.requests))
        .fold(running, add);
    let whole = merge(
        merge(running, peak, u128::max),
        read(&pod.spec.resources.requests),
        u128::max,
    );
    add(whole, read(&pod.spec.overhead))
}

fn read(resources: &Resources) -> Amounts<'_> {
    resources
        .iter()
        .filter_map(|(name, amount)| Some((name.as_str(), quantity::parse_scaled(amount, 1000)?)))
        .collect()
}

fn add<'a>(sum: Amounts<'a>, more: Amounts<'a>) -> Amounts<'a> {
    merge(sum, more, u128::saturating_add)
}

fn merge<'a>(
    mut all: Amounts<'a>,
    more: Amounts<'a>,
    combine: fn(u128, u128) -> u128,
) -> Amounts<'a> {
    for (name, amount) in more {
        let own = all.entry(name).or_default();
        *own = combine(*own, amount);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The node has 1 CPU, of which another pod has 400m.
    fn judge(pod: Value, node: Value) -> Option<Obstacle> {
        let mut target = crate::scripted::node("hatwo");
        target["spec"] = node;
        target["metadata"]["labels"] = json!({"disks": "4"});
        let pods = json!([
            {"metadata": {"uid": "1", "namespace": "a", "name": "db"}, "spec": pod},
            {"metadata": {"namespace": "a", "name": "web"}, "spec": {"nodeName": "hatwo", "containers": [
                asking("400m"), {"ports": [{"hostPort": 80, "protocol": "TCP", "hostIP": "192.0.2.2"}, {}]},
            ]}},
        ]);
        let pods: Vec<ClaimUser> = serde_json::from_value(pods).unwrap();
        let node = serde_json::from_value(target).unwrap();
        let target = Target::new(Some(&node), &pods, BTreeSet::new());
        target.admit(&[&pods[0]], Demand::default()).err()
    }

    fn asking(cpu: &str) -> Value {
        json!({"resources": {"requests": {"cpu": cpu}}})
    }

    #[test]
    fn requests_add_up_as_they_do_for_the_scheduler() {
        let mut sidecar = asking("1m");
        sidecar["restartPolicy"] = "Always".into();
        for (spec, fits) in [
            (
                json!({"containers": [asking("600m")], "initContainers": [asking("600m")]}),
                true,
            ),
            (json!({"containers": [asking("600m"), asking("1m")]}), false),
            (
                json!({"containers": [asking("600m")], "initContainers": [sidecar]}),
                false,
            ),
            (json!({"initContainers": [asking("1")]}), false),
            (json!({"containers": [asking("1")], "priority": 5}), true),
            (
                json!({"containers": [asking("1")], "priority": 5, "preemptionPolicy": "Never"}),
                false,
            ),
            (
                json!({"containers": [{"resources": {"requests": {"example.org/stick": "1"}}}]}),
                false,
            ),
        ] {
            assert_eq!(judge(spec.clone(), json!({})).is_none(), fits, "{spec}");
        }
    }

    #[test]
    fn a_host_port_is_taken_by_a_pod_with_the_same_number_protocol_and_address() {
        for (port, priority, is_taken) in [
            (json!({"hostPort": 80, "protocol": "TCP"}), 0, true),
            (json!({"hostPort": 80, "protocol": "TCP"}), 5, false),
            (json!({"hostPort": 80, "protocol": "UDP"}), 0, false),
            (json!({"hostPort": 81, "protocol": "TCP"}), 0, false),
            (
                json!({"hostPort": 80, "protocol": "TCP", "hostIP": "::1"}),
                0,
                false,
            ),
            (json!({}), 0, false),
        ] {
            let found = judge(
                json!({"containers": [{"ports": [port]}], "priority": priority}),
                json!({}),
            );
            let expected = is_taken.then_some("a/db needs its port 80, which a/web has");
            assert_eq!(
                found.map(|why| why.to_string()).as_deref(),
                expected,
                "{port}"
            );
        }
    }

    #[test]
    fn cordons_taints_and_selectors_keep_a_pod_off() {
        let tainted = json!({"taints": [{"key": "theirs", "value": "x", "effect": "NoSchedule"}]});
        assert_eq!(
            judge(json!({}), json!({"unschedulable": true})),
            Some(Obstacle::Cordoned)
        );
        for (value, fits) in [("x", true), ("y", false)] {
            assert_eq!(
                judge(
                    json!({"tolerations": [{"key": "theirs", "value": value}]}),
                    tainted.clone()
                )
                .is_none(),
                fits
            );
        }
        assert_eq!(
            judge(
                json!({"nodeSelector": {"two-node-ha/storage": "mounted"}}),
                json!({})
            ),
            None
        );
        assert_eq!(
            judge(json!({"nodeSelector": {"usb": "yes"}}), json!({})),
            Some(Obstacle::Selector("a/db".into()))
        );
        for (operator, fits) in [
            ("In", false),
            ("NotIn", true),
            ("Exists", true),
            ("DoesNotExist", false),
            ("Gt", true),
            ("Lt", false),
        ] {
            let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "disks", "operator": operator, "values": ["3"]}]}]});
            let spec = json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}});
            assert_eq!(judge(spec, json!({})).is_none(), fits, "{operator}");
        }
    }
}
