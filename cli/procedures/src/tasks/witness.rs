//! The tasks by which a running pair gets a witness, another one, or none.

use std::net::TcpStream;
use std::time::Duration;

use two_node_ha_command::describe_error;
use two_node_ha_host::systemctl;
use two_node_ha_host::systemd::JOB;
use two_node_ha_pacemaker::query;
use two_node_ha_site::witness;

use crate::tasks::local::Node;

const CONNECT: Duration = Duration::from_secs(10);

impl Node<'_> {
    pub fn reach_witness(&self) -> Result<(), String> {
        let Some(endpoint) = self.config.witness.as_ref().map(|one| one.endpoint()) else {
            return Ok(());
        };
        TcpStream::connect_timeout(&endpoint, CONNECT).map(drop).map_err(|error| {
            format!(
                "it does not reach the witness at {endpoint}: {error}. Does corosync-qnetd run there, and is that TCP \
                 port open?"
            )
        })
    }

    /// Whether Pacemaker runs here. One that does not answer counts as running.
    fn runs_pacemaker(&self) -> Result<bool, String> {
        let state = ["show", "--value", "--property=ActiveState", "pacemaker"];
        let state = systemctl::run(self.runner, state, JOB)?;
        Ok(!matches!(state.trim(), "inactive" | "failed"))
    }

    /// Without the last two changes, a node would be reset for its quorum, and Pacemaker would not start without sbd.
    pub fn unmanage(&self) -> Result<(), String> {
        if !self.runs_pacemaker()? {
            return Ok(());
        }
        let change = |name, how: &[&str]| {
            let property = ["--type", "crm_config", "--name", name];
            self.run("crm_attribute", &[&property[..], how].concat())
        };
        change("maintenance-mode", &["--update", "true"])?;
        change("no-quorum-policy", &["--update", "stop"])?;
        change("stonith-watchdog-timeout", &["--delete"])?;
        self.run("crm_resource", &["--wait", "--timeout", "10min"])
    }

    pub fn stop_pacemaker(&self) -> Result<(), String> {
        if !self.runs_pacemaker()? {
            return Ok(());
        }
        let status = query::status(self.runner).map_err(|error| describe_error(&error))?;
        if !status.maintenance_mode {
            return Err(
                "the cluster is not in maintenance, so Pacemaker would stop the voter".into(),
            );
        }
        self.run("systemctl", &["stop", "pacemaker"])
    }

    pub fn switch_witness(&self) -> Result<(), String> {
        if self.runs_pacemaker()? {
            return Err("Pacemaker runs again, so Corosync is not stopped".into());
        }
        self.run("systemctl", &["stop", "corosync"])?;
        match self.config.witness {
            Some(_) => witness::enable(self.runner)?,
            // Debian has enabled it, also on a node that an interrupted change has not reached.
            None => witness::disable(self.paths, self.runner)?,
        }
        self.write_files()
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;

    use two_node_ha_site::testing;

    use super::*;

    fn pacemaker(state: &str, maintenance: bool) -> Scripted {
        let status = format!(
            "<pacemaker-result api-version=\"2.30\" request=\"crm_mon\"><summary><current_dc present=\"false\"/>\
             <cluster_options maintenance-mode=\"{maintenance}\"/></summary><nodes/><resources/>\
             <status code=\"0\" message=\"OK\"/></pacemaker-result>"
        );
        Scripted::new()
            .answer("systemctl show", 0, format!("{state}\n"))
            .answer("systemctl", 0, "")
            .answer("crm_mon", 0, status)
    }

    /// The result of a task, and whether it has stopped a unit.
    fn take(runner: &Scripted, task: fn(&Node<'_>) -> Result<(), String>) -> (bool, bool) {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("etc")).unwrap();
        let done = task(&Node {
            config: &testing::witness::config(""),
            toml: &testing::witness::toml(""),
            paths: &Paths::rooted(root.path().into()),
            runner,
        });
        let stops = |call: &String| call.starts_with("systemctl stop");
        (done.is_ok(), runner.calls().iter().any(stops))
    }

    #[test]
    fn pacemaker_is_stopped_only_in_maintenance_and_corosync_only_after_it() {
        let stop = |node: &Node<'_>| node.stop_pacemaker();
        assert_eq!(take(&pacemaker("active", false), stop), (false, false));
        assert_eq!(take(&pacemaker("active", true), stop), (true, true));
        assert_eq!(take(&pacemaker("inactive", false), stop), (true, false));
        let switch = |node: &Node<'_>| node.switch_witness();
        assert_eq!(take(&pacemaker("activating", true), switch), (false, false));
        assert!(take(&pacemaker("inactive", true), switch).1);
    }

    #[test]
    fn a_change_that_is_taken_back_before_any_file_was_written_starts_no_sbd() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("etc")).unwrap();
        let (paths, runner) = (
            Paths::rooted(root.path().into()),
            pacemaker("inactive", true),
        );
        testing::witness::install_sbd(&paths);
        let node = Node {
            config: &two_node_ha_planner::world::config(),
            toml: two_node_ha_planner::world::TOML,
            paths: &paths,
            runner: &runner,
        };
        node.switch_witness().unwrap();
        assert!(
            runner
                .calls()
                .iter()
                .any(|call| call.starts_with("systemctl disable sbd"))
        );
    }
}
