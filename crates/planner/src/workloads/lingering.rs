//! The scheduler may put a pod that tolerates every taint on the dead node again, and may have no other choice. So such
//! pods are ended only a few times, and then left to a person.

use std::collections::BTreeMap;

use super::steps::WorkloadStep;

/// So many times as many pods of one ReplicaSet are ended as were found at first.
const TRIES: usize = 5;

/// For each ReplicaSet, the pods that were ended since the peer has gone, and how many may be.
#[derive(Debug, Default)]
pub struct Lingering(BTreeMap<String, (Vec<String>, usize)>);

impl Lingering {
    /// Drops the steps for pods whose ReplicaSet has had its tries.
    pub fn limit(&mut self, steps: &mut Vec<WorkloadStep>) {
        let known: Vec<_> = self.0.keys().cloned().collect();
        steps.retain(|step| match step {
            WorkloadStep::Terminate(pod) if pod.lingers => {
                let owner = pod.replaced_by().unwrap_or_default().to_owned();
                let more = if known.contains(&owner) { 0 } else { TRIES };
                let (ended, allowed) = self.0.entry(owner).or_default();
                *allowed += more;
                if !ended.contains(&pod.uid) && ended.len() < *allowed {
                    ended.push(pod.uid.clone());
                }
                ended.contains(&pod.uid)
            }
            _ => true,
        });
    }
}
