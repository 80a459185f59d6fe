//! How far the pods of a fenced node have come. This is only reported: no step depends on it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::view::{Pod, Taint, View};

/// How many of the waiting pods are named.
const NAMED: usize = 5;

/// The state of the peer's pods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Whether the peer has the taint `out-of-service`.
    pub out_of_service: bool,
    /// How many of its pods have a replacement that is ready.
    pub moved: usize,
    /// How many have none.
    pub waiting: usize,
    /// The first of those, each with its reason.
    pub reasons: Vec<String>,
}

/// The pods that have to be replaced.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    /// The pods, by the uid of their controller.
    displaced: BTreeMap<String, Vec<Pod>>,
    /// The uids of the pods that were there from the beginning, and so replace none.
    earlier: BTreeSet<String>,
}

impl Progress {
    /// Begins with the first view in which the peer is known to be off.
    #[must_use]
    pub fn begin(view: &View) -> Self {
        // If an earlier agent has marked the node, the pods that are not ready may be replacements.
        let resumed = view
            .peer
            .as_ref()
            .is_some_and(|peer| matches!(peer.taint, Taint::Closed | Taint::Ours));
        let (starting, earlier): (Vec<_>, Vec<_>) = view
            .pods
            .iter()
            .partition(|pod| resumed && !view.is_on_peer(pod) && !pod.ready && !pod.finished);
        let mut displaced = BTreeMap::<_, Vec<_>>::new();
        // A ReplicaSet has replaced its terminating pod already; a StatefulSet waits for the name.
        let unreplaced = view
            .stranded()
            .filter(|pod| pod.terminating.is_none() || pod.keeps_name);
        for pod in unreplaced.chain(starting) {
            if let Some(controller) = pod.replaced_by() {
                displaced
                    .entry(controller.to_owned())
                    .or_default()
                    .push(pod.clone());
            }
        }
        Self {
            displaced,
            earlier: earlier.into_iter().map(|pod| pod.uid.clone()).collect(),
        }
    }

    /// Whether a replacement is still missing, or is starting and is not stuck.
    #[must_use]
    pub fn expects_pods(&self, view: &View) -> bool {
        let mut settled = BTreeMap::<_, usize>::new();
        for pod in &view.pods {
            if !self.earlier.contains(&pod.uid) && (pod.ready || pod.finished || pod.stuck) {
                *settled.entry(pod.replaced_by()).or_default() += 1;
            }
        }
        self.displaced.iter().any(|(controller, old)| {
            settled.get(&Some(controller.as_str())).unwrap_or(&0) < &old.len()
        })
    }

    /// The state in a later view. Unless `patient`, a pod that is gone without a replacement counts as no longer wanted.
    #[must_use]
    pub fn summary(&self, view: &View, patient: bool) -> Summary {
        let mut replacements = BTreeMap::<_, Vec<_>>::new();
        for pod in view
            .pods
            .iter()
            .filter(|pod| !self.earlier.contains(&pod.uid))
        {
            replacements.entry(pod.replaced_by()).or_default().push(pod);
        }
        let existing: BTreeSet<_> = view.pods.iter().map(|pod| &pod.uid).collect();
        let (mut moved, mut reasons) = (0, Vec::new());
        for (controller, old) in &self.displaced {
            let new = replacements
                .remove(&Some(controller.as_str()))
                .unwrap_or_default();
            let (ready, starting): (Vec<_>, Vec<_>) =
                new.into_iter().partition(|pod| pod.ready || pod.finished);
            let starting = starting
                .iter()
                .map(|pod| format!("{pod}: {}", pod.reason.as_deref().unwrap_or("starting")));
            let missing = old
                .iter()
                .filter(|pod| patient || existing.contains(&pod.uid));
            let missing = missing.map(|pod| format!("{pod}: not replaced yet"));
            moved += ready.len().min(old.len());
            reasons.extend(
                starting
                    .chain(missing)
                    .take(old.len().saturating_sub(ready.len())),
            );
        }
        let waiting = reasons.len();
        reasons.truncate(NAMED);
        Summary {
            out_of_service: view.peer_is_tainted(),
            moved,
            waiting,
            reasons,
        }
    }
}

impl Summary {
    /// One sentence for `status`.
    #[must_use]
    pub fn describe(&self, peer: &str) -> String {
        let Self { moved, waiting, .. } = self;
        let mut text = match (self.out_of_service, waiting) {
            (true, _) => format!(
                "{peer} is marked out of service; of its pods, {moved} moved and {waiting} waiting"
            ),
            (false, 0) => format!(
                "{moved} moved away from {peer} while it was off; Kubernetes moves none back"
            ),
            (false, _) => format!("of {peer}'s pods, {moved} moved and {waiting} waiting"),
        };
        if !self.reasons.is_empty() {
            let more = if *waiting > self.reasons.len() {
                "; …"
            } else {
                ""
            };
            text += &format!(" ({}{more})", self.reasons.join("; "));
        }
        text
    }
}
