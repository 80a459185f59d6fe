//! Runs a task locally, or on the peer over the operator's ssh login.

use std::io;
use std::process::{Command, Stdio};
use std::time::Duration;

use two_node_ha_command::{System, succeed};
use two_node_ha_node::Paths;

use super::nodes::NodeInterface;
use super::{Answer, Ask, Task, answer};
use crate::login::Login;
use crate::output::run_shown;
use crate::systemd::JOB;

/// Timeout for a task on the peer. It exceeds [`JOB`], the longest timeout that the peer applies to a single command.
const TASK: Duration = JOB.saturating_add(Duration::from_secs(3600));
/// The command that gives Pacemaker its resources, on the node with the databases.
const APPLY: [&str; 3] = ["two-node-ha", "apply", "--yes"];

fn ask(toml: &str, task: &Task) -> Ask {
    Ask {
        version: env!("CARGO_PKG_VERSION").into(),
        toml: toml.to_owned(),
        task: task.clone(),
    }
}

/// Runs a command and prints its lines, escaped for the terminal.
fn shown(mut command: Command) -> Result<(), String> {
    let failed = |error: io::Error| format!("running `{}`: {error}", APPLY.join(" "));
    let status = run_shown(command.stdin(Stdio::null())).map_err(failed)?;
    match status.success() {
        true => Ok(()),
        false => Err(format!("`{}` ended with {status}", APPLY.join(" "))),
    }
}

/// This node.
#[derive(Debug, Clone)]
pub struct Here {
    /// `uname -n`
    pub hostname: String,
    pub paths: Paths,
    /// The configuration file.
    pub toml: String,
}

impl NodeInterface for Here {
    fn ask(&self, task: &Task) -> Result<Answer, String> {
        let ask = ask(&self.toml, task);
        answer(&ask, &self.hostname, &self.paths, &System::new())
    }

    fn resources(&self) -> Result<(), String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        let mut command = Command::new(program);
        command.args(&APPLY[1..]);
        shown(command)
    }
}

/// The other node.
#[derive(Debug)]
pub struct There {
    login: Login,
    /// The configuration file.
    pub toml: String,
}

impl There {
    /// Logs in to `peer`. The configuration, which may have passwords, is sent to no other host.
    pub fn open(
        destination: &str,
        peer: &two_node_ha_config::Node,
        paths: &Paths,
        toml: &str,
    ) -> Result<Self, String> {
        let login = Login::open(destination, paths)?;
        if login.host() != peer.hostname {
            return Err(format!(
                "`ssh {destination}` leads to {}, and the other node is {}: nothing was sent there. --ssh root@{} \
                 selects the right host; if the host has another name now, correct its [[node]] in {}",
                login.host(),
                peer.hostname,
                peer.address,
                two_node_ha_config::PATH
            ));
        }
        Ok(Self {
            login,
            toml: toml.to_owned(),
        })
    }
}

impl NodeInterface for There {
    fn ask(&self, task: &Task) -> Result<Answer, String> {
        let text = serde_json::to_vec(&ask(&self.toml, task)).map_err(|error| error.to_string())?;
        let call = self
            .login
            .call(&["two-node-ha", "init-node"], TASK)
            .input(text);
        let output =
            succeed(&System::new(), &call).map_err(|why| match why.contains("not found") {
                true => format!("{why}. Install the same two-node-ha package there"),
                false => why,
            })?;
        let said: Result<Answer, String> =
            serde_json::from_slice(&output.stdout).map_err(|error| {
                format!("its answer is invalid ({error}): install the same two-node-ha on both")
            })?;
        said
    }

    fn resources(&self) -> Result<(), String> {
        let call = self.login.call(&APPLY, TASK);
        let mut command = Command::new(call.program);
        command.args(call.args);
        shown(command)
    }
}
