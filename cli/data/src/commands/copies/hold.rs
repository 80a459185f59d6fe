//! Keeps the API off while a restored copy starts, until the pods that have replaced the copy's have ended (I13).
//!
//! Only a running datastore tells which pods the copy has, and an API server would have the kubelets start them at once.

use std::collections::BTreeMap;

use two_node_ha_backup::Summary;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_procedures::tasks::{Nodes, Task};
use two_node_ha_site::Site;

use crate::commands::restore::wait_for_datastore;

/// Reads the uids of the datastore's pods, by `NAMESPACE/NAME`.
pub type ListPods<'a> = &'a dyn Fn() -> Result<BTreeMap<String, String>, String>;

/// The [`ListPods`] of a real datastore.
pub fn list_pods(site: &Site) -> Result<BTreeMap<String, String>, String> {
    wait_for_datastore(site)?;
    Summary::read(&Keys::new(&site.paths, &site.config))
        .map(|summary| summary.pods)
        .map_err(|error| error.to_string())
}

/// Adds to the reason of a failure what to do about the API.
pub fn explain_hold(why: String) -> String {
    format!(
        "{why}\nKubernetes' API stays off. Type the same command again within an hour, or see two-node-ha-runbook(7), \
         \"A restore has not finished\""
    )
}

/// `marks` are those of `two-node-ha restore`. `start` starts the cluster, and waits until it is well.
pub fn start_without_api(
    nodes: &Nodes<'_>,
    marks: [Option<String>; 2],
    start: impl FnOnce() -> Result<(), String>,
    list_pods: ListPods<'_>,
) -> Result<(), String> {
    let has_text = |mark: &Option<String>| mark.as_ref().is_some_and(|text| !text.is_empty());
    // The copy may have half of a backup (I14). The restore that finishes it ends the pods.
    if marks.iter().all(has_text) {
        return start();
    }
    nodes
        .both(|_| Task::HoldControlPlane(String::new()))
        .map_err(explain_hold)?;
    // A pair that is not well gets its API too, if its datastore answers.
    let started = start();
    let pods = list_pods().map_err(|why| {
        explain_hold(
            started
                .clone()
                .err()
                .unwrap_or_else(|| format!("reading the copy's pods: {why}")),
        )
    })?;
    outln!("ending any pods that have replaced those of the copy, and starting Kubernetes' API");
    nodes
        .both(|_| Task::EndReplacements(pods.clone()))
        .and_then(|_| nodes.both(|_| Task::ReleaseControlPlane))
        .map_err(explain_hold)?;
    started
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use two_node_ha_procedures::tasks::{Answer, NodeInterface};

    use super::*;

    /// What has happened, and the step that fails.
    struct Log(Mutex<Vec<&'static str>>, &'static str);

    impl Log {
        fn take(&self, step: &'static str) -> Result<(), String> {
            self.0.lock().unwrap().push(step);
            (step != self.1).then_some(()).ok_or(step.into())
        }
    }

    impl NodeInterface for Log {
        fn ask(&self, task: &Task) -> Result<Answer, String> {
            let step = match task {
                Task::HoldControlPlane(text) if text.is_empty() => "hold",
                Task::EndReplacements(pods) if pods["a/db-0"] == "1-1" => "end",
                Task::ReleaseControlPlane => "release",
                _ => panic!("{task:?}"),
            };
            self.take(step).map(|()| Answer::Done)
        }
    }

    fn run(marks: [Option<&str>; 2], fails: &'static str) -> (String, Result<(), String>) {
        let log = Log(Mutex::default(), fails);
        let pods = [("a/db-0".to_owned(), "1-1".to_owned())];
        let result = start_without_api(
            &Nodes::new(["alpha", "beta"], [&log, &log]),
            marks.map(|mark| mark.map(String::from)),
            || log.take("start"),
            &|| log.take("list").map(|()| pods.clone().into()),
        );
        (log.0.into_inner().unwrap().join(" "), result)
    }

    const ALL: &str = "hold hold start list end end release release";

    #[test]
    fn the_api_returns_only_after_the_replacements_have_ended() {
        assert_eq!(run([None; 2], ""), (ALL.into(), Ok(())));
        for fails in ["hold", "list", "end"] {
            let (steps, result) = run([None; 2], fails);
            assert!(ALL.starts_with(&steps) && steps.ends_with(fails), "{steps}");
            assert!(result.unwrap_err().contains("API stays off"));
        }
    }

    #[test]
    fn a_pair_that_is_not_well_gets_its_api_and_the_command_fails() {
        assert_eq!(run([None; 2], "start"), (ALL.into(), Err("start".into())));
    }

    #[test]
    fn only_the_marks_of_a_restore_that_may_have_written_are_kept() {
        assert_eq!(run([Some("kept"); 2], "").0, "start");
        for marks in [[Some(""); 2], [Some("kept"), None]] {
            assert_eq!(run(marks, "").0, ALL);
        }
    }
}
