//! The examples at the end of each command's help.

use std::fmt::Write as _;

use clap::Command;

/// A command line without the program's name, and what it does. The help of a command has those that begin with its words.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &str)] = &[
    ("check", "Check /etc/two-node-ha.toml"),
    ("check --node haone ./site.toml", "Check a file on a machine that is neither node"),
    ("init --ssh admin@hatwo --dry-run", "See what would be done on both nodes"),
    ("init --ssh admin@hatwo", "Set both nodes up, logging in to hatwo as admin"),
    ("apply --dry-run", "See what a changed configuration would do"),
    ("apply", "Make those changes on this node; type it on both"),
    ("apply --ssh admin@hatwo", "Add the storage or a witness, or grow a volume, on both nodes at once"),
    ("render drbd --without-secrets", "Show DRBD's resource file, to pass it on"),
    ("render corosync", "Show corosync.conf"),
    ("render pacemaker --format crm", "Show Pacemaker's resources as commands for crm"),
    ("render multipath", "Show the blacklist for multipathd"),
    ("peer check", "Test the ssh channel to the other node's agent"),
    ("peer setup --export", "Print this node's public keys, for the other node"),
    ("peer setup --import hatwo.json", "Admit the other node by what it has exported"),
    ("peer open-ports", "Remove the routing rules that a killed agent has left"),
    ("status", "See who is the voter, and what is wrong"),
    ("status --watch", "Follow a takeover"),
    ("status --json", "For a script or a monitoring system"),
    ("doctor", "Check this node; type it on both"),
    ("plan", "See what the agent on this node is waiting for"),
    ("timeline", "On the node that took over: see how long each part took"),
    ("timeline --since yesterday --ssh admin@hatwo", "List the recent takeovers of both nodes"),
    ("metrics", "See the metrics that Prometheus would get"),
    ("notify --test", "Test notify.command and notify.webhook"),
    ("move hatwo", "Do a switchover to hatwo"),
    ("maintenance on hatwo", "Drain hatwo and put it on standby, to work on that machine"),
    ("maintenance off hatwo", "Put hatwo back into service"),
    ("maintenance on", "Suspend all failovers, as before a restart of the switch"),
    ("maintenance off", "Allow failovers again"),
    ("refresh --ssh admin@hatwo", "Install the newest revision of the present channel"),
    ("refresh --ssh admin@hatwo --channel 1.35-classic/stable", "Upgrade Kubernetes to 1.35"),
    ("backup", "Make a backup as the table [backup] of the configuration says"),
    ("backup /root/before-upgrade.tar.gz", "Save the datastore to one file"),
    ("backup --restic init", "Create the restic repository, once"),
    ("claims list", "See how full each PersistentVolumeClaim is"),
    ("claims import shop/data-db-0", "Move the claim data-db-0 of the namespace shop onto the storage"),
    ("claims export shop/data-db-0 --class longhorn", "Move that claim to a new volume of the class longhorn"),
    ("snapshots take shop/data-db-0 --name before-upgrade", "Take a snapshot of one claim"),
    ("snapshots list", "See the snapshots, and their room"),
    ("snapshots rollback before-upgrade", "Give its claims those files again"),
    ("snapshots rollback before-upgrade --claim shop/data-db-0 --as copy", "Make a new claim of them"),
    ("snapshots delete before-upgrade", "Free its room"),
    ("verify", "Compare the replicas"),
    ("verify --mend", "On the voter: overwrite the spare's blocks that differ"),
    ("drill fencing", "On the voter: fence the spare, as a test"),
    ("drill failover", "On the spare: fence the voter, and time the takeover"),
    ("drill failover --unplug", "The same, but you pull the voter's plug"),
    ("rotate --ssh admin@hatwo", "Renew the keys, as after the loss of a disk"),
    ("readdress 192.0.2.1=198.51.100.1 192.0.2.2=198.51.100.2", "Move both nodes to another network"),
    ("clean", "List the replaced databases with their sizes, and ask whether to delete them"),
    ("alone", "The other node is off, and this node waits for it: go on"),
    ("alone --storage", "The same for the storage, if `status` then says that the storage waits"),
    ("alone --give-up hatwo", "Go on although hatwo has newer data, which is then lost"),
    ("clear", "Have Pacemaker try again, once the cause of a failure is gone"),
    ("replace hatwo --ssh admin@hatwo", "On the voter: make the newly installed hatwo the spare"),
    ("restore", "List the backups"),
    ("restore --dry-run /root/before-upgrade.tar.gz", "See which objects a restore of that file would change"),
    ("restore 20270101T001200Z --claim shop/data-db-0", "Bring one claim's data back from the repository"),
    ("compact", "On the voter: end etcd's alarm NOSPACE"),
    ("split-brain show", "See which node has which data"),
    ("split-brain resolve --keep haone", "Keep haone's data, and overwrite hatwo's"),
    ("copies list", "See which copies this node has kept"),
    ("copies make", "Keep a copy of the volume before risky work"),
    ("copies mount COPY /media/old", "Look into a copy, by its name in the list"),
    ("copies restore COPY --both --yes", "Take both nodes back to that copy"),
    ("copies drop COPY --yes", "Delete that copy"),
    ("raft inspect /mnt/drbd0/k8s-dqlite", "See the members and the log of a database"),
    ("raft verify /mnt/drbd0/k8s-dqlite", "Look for damage in that database"),
    ("raft compare /mnt/drbd0/k8s-dqlite /var/lib/two-node-ha/spare/k8s-dqlite", "See which of two logs is longer"),
    ("raft repair --dry-run /mnt/drbd0/k8s-dqlite", "See what a repair would do, and what it would lose"),
    ("raft rollback --to SNAPSHOT --dry-run /mnt/drbd0/k8s-dqlite", "See what going back to a snapshot would lose"),
    ("raft undo --yes /mnt/drbd0/k8s-dqlite.repair-DATE", "Undo a repair, by the folder that the repair has named"),
    ("raft give-up hatwo", "See which writes exist only on hatwo's own disk; --yes gives them up"),
    ("remove", "First on the spare, then on the voter"),
    ("purge", "After `remove`: delete the volume and the configuration on this node"),
];

/// The command line with the examples of each command.
pub fn add(line: Command) -> Command {
    add_below(line, "")
}

/// `words` names the command, and ends with a space unless it is empty.
fn add_below(command: Command, words: &str) -> Command {
    let names = Vec::from_iter(
        command
            .get_subcommands()
            .map(|one| one.get_name().to_owned()),
    );
    names.iter().fold(command, |command, name| {
        let words = format!("{words}{name} ");
        command.mut_subcommand(name, |one| add_below(add_own(one, &words), &words))
    })
}

fn add_own(command: Command, words: &str) -> Command {
    let mut text = String::new();
    for (line, what) in EXAMPLES {
        if format!("{line} ").starts_with(words) {
            let _ = write!(text, "\n  # {what}\n  two-node-ha {line}");
        }
    }
    let heading = *command.get_styles().get_header();
    match text.is_empty() {
        true => command,
        false => command.after_help(format!("{heading}Examples:{heading:#}{text}")),
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;
    use crate::Cli;

    #[test]
    fn each_example_is_a_valid_command_line() {
        for (line, _) in EXAMPLES {
            let words = ["two-node-ha"].into_iter().chain(line.split(' '));
            if let Err(error) = Cli::try_parse_from(words) {
                panic!("{line}: {error}");
            }
        }
    }

    #[test]
    fn the_help_of_each_command_for_people_has_an_example() {
        let mut left = vec![add(Cli::command())];
        while let Some(parent) = left.pop() {
            for one in parent.get_subcommands().filter(|one| !one.is_hide_set()) {
                let help = one.clone().render_long_help().to_string();
                assert!(help.contains("Examples:\n  # "), "{help}");
                left.push(one.clone());
            }
        }
    }
}
