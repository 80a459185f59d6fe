//! The one way in which a command works on both nodes.
//!
//! Only this module has a login. A [`Pair`] exists once the host has proved to be the peer and both nodes are locked, and
//! all work is done by a [worker] on each node, which ends with the command.

mod caller;
mod identity;
mod locking;
mod login;
mod refusal;
mod sudo;
mod transport;
pub mod worker;
mod worker_client;

use std::io::{self, Read};
use std::process::{Command, Stdio};
use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_config::PATH;
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::excerpt;
use two_node_ha_site::Site;
use two_node_ha_site::waiting::waiting_for;

pub use locking::{lock, lock_and_ask_peer};
use login::Ssh;
pub use transport::{Channel, Remote, Transport};

use two_node_ha_host::systemd::JOB;

use crate::tasks::{Answer, Ask, NodeInterface, Nodes, Pending, Task};

/// The node where the command was typed.
pub struct ThisNode {
    pub site: Site,
    /// The text of the configuration. It is empty for a command that only runs programs.
    pub toml: String,
    pub transport: Box<dyn Transport>,
}

/// Both nodes, locked.
pub struct Pair<'a> {
    site: &'a Site,
    here: End<'a>,
    /// `None`: the other node is left out.
    there: Option<End<'a>>,
    /// Why the other host is not known to be the peer.
    unproven: Option<String>,
}

struct End<'a> {
    site: &'a Site,
    toml: String,
    worker: Box<dyn Channel>,
    /// Ends after the worker.
    login: Option<Box<dyn Remote>>,
}

impl ThisNode {
    pub fn new(site: Site, toml: String) -> Self {
        Self {
            site,
            toml,
            transport: Box::new(Ssh),
        }
    }

    /// Logs in to the peer, by default at its address.
    pub fn log_in(&self, destination: Option<&str>) -> Result<Pair<'_>, String> {
        self.open(destination, false)
    }

    /// The same for a machine that need not be of this pair yet. Prints whom it has reached.
    pub fn meet(&self, destination: Option<&str>) -> Result<Pair<'_>, String> {
        self.open(destination, true)
    }

    /// This node in both places. Every task may be done twice.
    pub fn alone(&self) -> Result<Pair<'_>, String> {
        let worker = self.transport.start_worker()?;
        Ok(Pair {
            site: &self.site,
            here: self.end(worker, None),
            there: None,
            unproven: None,
        })
    }

    fn end(&self, worker: Box<dyn Channel>, login: Option<Box<dyn Remote>>) -> End<'_> {
        End {
            site: &self.site,
            toml: self.toml.clone(),
            worker,
            login,
        }
    }

    fn open(&self, destination: Option<&str>, may_be_new: bool) -> Result<Pair<'_>, String> {
        let Site { paths, peer, .. } = &self.site;
        let (name, address) = (&peer.name, peer.address.to_string());
        let destination = destination.unwrap_or(&address);
        let mut pair = self.alone()?;
        let login = self.transport.log_in(destination, paths)?;
        if login.host() != peer.hostname {
            return Err(format!(
                "`ssh {destination}` leads to {}, and the other node is {}: nothing was sent there. --ssh USER@{address} \
                 selects the right host; if the host has another name now, correct its [[node]] in {PATH}",
                login.host(),
                peer.hostname,
            ));
        }
        pair.unproven = identity::prove(&self.site, &*login).err().map(|why| {
            format!(
                "nothing was done: `ssh {destination}` leads to a host that is not this pair's {name}: {why}. It is {}. \
                 If it is the right one, its keys are lost: see two-node-ha-runbook(7), \"The other node does not answer\"",
                identity::describe(&self.site, &*login)
            )
        });
        if !may_be_new {
            pair.require_proof()?;
        } else if !pair.is_proven() {
            let reached = identity::describe(&self.site, &*login);
            outln!("`ssh {destination}` has reached {reached}.");
        }
        let worker = login.start_worker();
        let worker = worker.map_err(|why| format!("{name}: {why}"))?;
        pair.there = Some(self.end(worker, Some(login)));
        Ok(pair)
    }
}

impl Pair<'_> {
    /// Whether the other host has proved to be the peer.
    pub fn is_proven(&self) -> bool {
        self.unproven.is_none()
    }

    pub fn require_proof(&self) -> Result<(), String> {
        self.unproven.clone().map_or(Ok(()), Err)
    }

    /// The configuration that the tasks are about.
    pub fn toml(&self) -> &str {
        &self.here.toml
    }

    /// Makes the tasks from now on about another configuration of the same two nodes.
    pub fn set_toml(&mut self, toml: &str) {
        for end in self.there.iter_mut().chain([&mut self.here]) {
            toml.clone_into(&mut end.toml);
        }
    }

    /// A program on the peer whose input and output are the caller's own, as rsync needs it. It ends with the login.
    pub fn call_peer(&self, words: &[&str]) -> Result<Call, String> {
        self.require_proof()?;
        let login = self.there.as_ref().and_then(|there| there.login.as_ref());
        Ok(login
            .ok_or("there is no login on the other node")?
            .call(words, JOB))
    }

    /// Writes a file on the other host, which may be a new machine. Not for secrets: the file gets the usual mode.
    pub fn send_file(&self, content: &mut impl Read, path: &str) -> io::Result<()> {
        let _waiting = waiting_for(format!("the copy to {}", self.site.peer.name));
        let login = self.there.as_ref().and_then(|there| there.login.as_ref());
        let login = login.ok_or_else(|| io::Error::other("there is no login on the other node"))?;
        let call = login.call(&["sh", "-c", "cat >\"$0\"", path], Duration::MAX);
        let mut child = Command::new(call.program)
            .args(call.args)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        // sudo may read a password first.
        let first = call.input.map(|input| input.0).unwrap_or_default();
        let sent = (child.stdin.take()).map(|mut to| io::copy(&mut first.chain(content), &mut to));
        let output = child.wait_with_output()?;
        if !output.status.success() {
            let said = excerpt(&output.stderr);
            return Err(io::Error::other(format!("{}: {said}", output.status)));
        }
        sent.transpose().map(drop)
    }

    /// This node first.
    pub fn nodes(&self) -> Nodes<'_> {
        let (site, here) = (self.site, &self.here);
        match &self.there {
            Some(there) => Nodes::new([&site.me.name, &site.peer.name], [here, there]),
            None => Nodes::new([&site.me.name, &site.me.name], [here, here]),
        }
    }
}

impl NodeInterface for End<'_> {
    fn ask(&self, task: &Task) -> Result<Answer, String> {
        self.begin(task)()
    }

    fn begin(&self, task: &Task) -> Pending<'_> {
        let sent = self.worker.send(&Ask {
            version: env!("CARGO_PKG_VERSION").into(),
            toml: self.toml.clone(),
            task: task.clone(),
        });
        let node = if self.login.is_some() {
            &self.site.peer
        } else {
            &self.site.me
        };
        let (what, within) = (
            format!("{}: {}", node.name, task.describe()),
            task.timeout(),
        );
        Box::new(move || {
            let _waiting = waiting_for(what);
            sent.and_then(|()| self.worker.receive(within))
        })
    }
}

/// A login that can only read systemd's journal, and so needs neither a proof nor a lock.
pub struct RemoteJournal(Box<dyn Remote>);

impl RemoteJournal {
    pub fn open(destination: &str, paths: &Paths) -> Result<Self, String> {
        Ssh.log_in(destination, paths).map(Self)
    }

    pub fn journalctl(&self, arguments: &[&str], within: Duration) -> Call {
        self.0.call(&[&["journalctl"], arguments].concat(), within)
    }
}
