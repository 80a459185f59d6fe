//! The few tasks that `apply` gives the other node over the agents' channel, without a login.
//!
//! That node works with its own configuration only. So the agents' key can make it do nothing that its root has not written down.

use std::fs;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use two_node_ha_command::Runner;
use two_node_ha_node::Paths;
use two_node_ha_site::Site;
use two_node_ha_site::waiting::waiting_for;

use super::local::Node;
use super::{Answer, Ask, Growth, NodeInterface, Nodes, Reload, Task, answer};
use crate::pair;

/// The time for a task that changes nothing.
const LOOK: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize, Deserialize)]
struct Order {
    version: String,
    /// The digest of the sender's configuration file.
    configuration: String,
    task: Task,
}

fn digest_text(toml: &str) -> String {
    format!("{:x}", Sha256::digest(toml))
}

fn is_look(task: &Task) -> bool {
    matches!(
        task,
        Task::Reload(Reload::Look)
            | Task::Grow {
                growth: Growth::Measure,
                ..
            }
    )
}

struct Here<'a>(Node<'a>);

struct There<'a> {
    site: &'a Site,
    toml: &'a str,
}

impl NodeInterface for Here<'_> {
    fn ask(&self, task: &Task) -> Result<Answer, String> {
        let _waiting = waiting_for(task.describe());
        self.0.take(task)
    }
}

impl NodeInterface for There<'_> {
    fn ask(&self, task: &Task) -> Result<Answer, String> {
        let order = Order {
            version: env!("CARGO_PKG_VERSION").into(),
            configuration: digest_text(self.toml),
            task: task.clone(),
        };
        let within = match is_look(task) {
            true => self.site.config.peer.connect_timeout + LOOK,
            false => task.timeout(),
        };
        let order = serde_json::json!(order).to_string();
        let text =
            (self.site.peer_agent().give_task(order, within)).map_err(|why| why.to_string())?;
        serde_json::from_str(&text).map_err(|error| format!("reading its answer: {error}"))?
    }
}

impl Nodes<'_> {
    /// The caller holds this node's lock.
    pub fn with_agents<T>(site: &Site, toml: &str, work: impl FnOnce(&Nodes<'_>) -> T) -> T {
        let here = Here(Node {
            config: &site.config,
            toml,
            paths: &site.paths,
            runner: &site.runner,
        });
        let names = [&*site.me.name, &*site.peer.name];
        work(&Nodes::new(names, [&here, &There { site, toml }]))
    }
}

/// The other end: carries out an order that this node's agent has received.
pub fn answer_peer(
    order: &str,
    hostname: &str,
    paths: &Paths,
    runner: &dyn Runner,
) -> Result<Answer, String> {
    let Order {
        version,
        configuration,
        task,
    } = serde_json::from_str(order)
        .map_err(|_| "it does not know the task: install the same two-node-ha on both")?;
    let own = fs::read_to_string(paths.config()).ok();
    let same = own.filter(|toml| digest_text(toml) == configuration);
    let is_same = same.is_some();
    match task {
        Task::Reload(_) | Task::Grow { .. } => {}
        Task::RestartAgent if is_same => {}
        _ => return Err(format!("{} needs a login", task.describe())),
    }
    // Any other file may be half edited.
    let accepted = paths.accepted();
    let toml = (same.map_or_else(|| fs::read_to_string(&accepted), Ok))
        .map_err(|error| format!("reading {}: {error}", accepted.display()))?;
    let _lock = (!is_look(&task)).then(|| pair::lock(paths)).transpose()?;
    let ask = Ask {
        version,
        toml,
        task,
    };
    let mut answer = answer(&ask, hostname, paths, runner)?;
    if let Answer::Measured(measured) = &mut answer {
        measured.has_configuration = is_same;
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world::TOML;

    use super::*;

    #[test]
    fn the_agents_key_runs_no_program_and_has_no_other_file_accepted() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        for file in [paths.config(), paths.accepted()] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, TOML).unwrap();
        }
        let is_taken = |toml: &str, task| {
            let runner = Scripted::new().answer("systemctl", 0, "");
            let order = serde_json::json!(Order {
                version: env!("CARGO_PKG_VERSION").into(),
                configuration: digest_text(toml),
                task,
            });
            let answer = answer_peer(&order.to_string(), "haone", &paths, &runner);
            assert_eq!(answer.is_err(), runner.calls().is_empty(), "{answer:?}");
            answer.is_ok()
        };
        let run = Task::Run {
            words: vec!["systemctl".into()],
            within: Duration::MAX,
        };
        for task in [run, Task::Secret(None), Task::Files] {
            assert!(!is_taken(TOML, task));
        }
        assert!(!is_taken("another file", Task::RestartAgent));
        assert!(is_taken(TOML, Task::RestartAgent));
    }
}
