//! The first start of a formed cluster. Apart from the forming, so that a change here does not make
//! the cached disks anew.

use super::{log_in, log_out};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::snap::Setup;
use crate::{progress, readme, server, wait};
use anyhow::{Result, bail, ensure};
use std::time::Duration;

const STEP: Duration = Duration::from_secs(120);

/// From the loading of the resources to a voter: DRBD, the mount and the move of the databases. A
/// time-out, not a goal: other labs may start beside this one.
const VOTER: Duration = Duration::from_secs(420);

/// The README's `init` also fills and copies a volume of the default size, which takes minutes of both processors.
const INIT: Duration = Duration::from_secs(1200);

/// The last step of the administrator, on the running cluster: resources and constraints. Pacemaker
/// then promotes DRBD, mounts the volume and starts the voter, for the first time.
///
/// That has to happen where the data is, on the node that bootstrapped the k8s cluster, and where the
/// command is typed.
///
/// # Errors
/// When Pacemaker does not take them.
pub fn first_start(lab: &Lab) -> Result<()> {
    if lab.snap().setup == Setup::Ansible {
        return crate::ansible::set_up(lab);
    }
    if lab.snap().witness || lab.snap().setup != Setup::Cached {
        return first_init(lab);
    }
    progress::step("waiting for the cluster manager", || {
        wait::quietly("a designated controller", STEP, || {
            let output = lab.try_run(Node::One, &["crmadmin", "-D", "-q", "-t", "5s"], STEP)?;
            let both_there = lab.try_run(Node::One, &["crm_node", "-p"], STEP)?;
            let members = both_there.out.split_whitespace().count();
            Ok(if output.code == 0 && members == 2 {
                wait::Seen::Ready(())
            } else {
                wait::Seen::NotYet(format!("{members} members; {}{}", output.out, output.err))
            })
        })
    })?;
    progress::step("giving Pacemaker its resources", || {
        let apply = ["two-node-ha", "apply", "--yes"];
        let output = lab.try_run(Node::One, &apply, VOTER)?;
        if output.code != 0 {
            bail!(
                "`two-node-ha apply` ended with {}\n{}{}",
                output.code,
                output.out,
                output.err
            );
        }
        Ok(())
    })?;
    agent::wait_for(lab, Node::One, "the voter", STEP, agent::Status::is_voter).map(drop)
}

/// The same by the README's commands, as they stand there: `init` goes on from where it was told to stop.
///
/// # Errors
/// When it does not end with two nodes that are set up.
pub fn first_init(lab: &Lab) -> Result<()> {
    let is_server = lab.snap().is_server();
    match is_server {
        true => server::make_key(lab, Node::One)?,
        false => log_in(lab, Node::One)?,
    }
    for command in readme::commands("First configuration") {
        progress::step(&format!("as the README says: {command}"), || {
            // Nobody is there to be asked.
            let line = match command.contains(" init ") {
                true => format!("{command} --yes"),
                false => command.to_owned(),
            };
            let of_admin = server::add_agent(&line.replace("ubuntu@", "admin@"));
            let of_root = line.replace("ubuntu@", "root@");
            let words: Vec<&str> = match is_server {
                true => vec![server::AS_ADMIN, &of_admin],
                false => of_root.split(' ').collect(),
            };
            let is_doctor = command.ends_with(" doctor");
            let output = wait::quietly("an answer of the other node", STEP, || {
                let output = lab.try_run(Node::One, &words, INIT)?;
                // On a busy host, a login takes longer than the agents wait while the snap's services start.
                Ok(
                    match is_doctor && output.out.contains("did not answer within") {
                        true => wait::Seen::NotYet(output.out),
                        false => wait::Seen::Ready(output),
                    },
                )
            })?;
            // A warning of doctor's is one: the nodes have no time server.
            let well = output.code == 0 || (is_doctor && output.code == 3);
            ensure!(well, "`{line}` ended with {output:?}");
            eprint!("{}", output.out);
            let asked = output.out.matches("password for admin on ").count();
            ensure!(
                asked == usize::from(is_server && command.contains(" init ")),
                "`{line}` has asked {asked} times"
            );
            Ok(())
        })?;
    }
    progress::step("once more `two-node-ha init`", || {
        if is_server {
            log_in(lab, Node::One)?;
        }
        // There is nothing left of it, and nothing left to do.
        let again = lab.run(Node::One, &["two-node-ha", "init", "--yes"], STEP)?;
        ensure!(again.contains("both nodes are set up"), "init said {again}");
        ensure!(!again.contains("[1/"), "init did something again: {again}");
        let left =
            "! ls /run/two-node-ha | grep ^ssh- || exit 1; ! pgrep -a ssh | grep two-node-ha/ssh-";
        lab.sh(Node::One, left, STEP)?;
        log_out(lab)
    })?;
    agent::wait_for(lab, Node::One, "the voter", STEP, agent::Status::is_voter).map(drop)
}
