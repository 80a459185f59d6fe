//! Has Corosync and DRBD read their new files, once `apply` has written the same on both nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use two_node_ha_config::PATH;
use two_node_ha_host::wait;
use two_node_ha_site::setup::reader::Reader;
use two_node_ha_site::waiting::waiting_for;

use crate::tasks::{Answer, HERE, Nodes, Readiness, Reload, THERE, Task};

/// How long DRBD may take to connect again.
const CONNECT: Duration = Duration::from_secs(90);

/// What follows from both nodes' files.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Plan {
    /// The other node has other files, or does not tell. Its `apply` does the rest.
    AwaitsPeer(String),
    Blocked(String),
    Due {
        readers: BTreeSet<Reader>,
        secondary: usize,
        was_connected: bool,
    },
}

/// What it means that these programs read their files.
pub(super) fn describe(readers: &BTreeSet<Reader>) -> String {
    let describe = |reader| match reader {
        Reader::Corosync => "Corosync: reads its new file, once both nodes have it\n",
        Reader::Drbd => {
            "DRBD: reads its new file, once both nodes have it; if it has to connect anew, the replica lags meanwhile\n"
        }
    };
    readers.iter().copied().map(describe).collect()
}

impl Plan {
    pub fn find(nodes: &Nodes<'_>) -> Result<Self, String> {
        let (own, peer) = (ask(nodes, HERE, Reload::Look)?, nodes.names[THERE]);
        let theirs = match ask(nodes, THERE, Reload::Look) {
            Ok(theirs) if theirs.files.is_some() && theirs.files == own.files => theirs,
            other => {
                let why = other.err().map(|why| format!(" ({why})"));
                return Ok(Self::AwaitsPeer(format!(
                    "the new files take effect once {peer} has this {PATH}, and `two-node-ha apply` was typed there{}",
                    why.unwrap_or_default()
                )));
            }
        };
        let readers = &own.unread | &theirs.unread;
        for (name, node) in nodes.names.iter().zip([&own, &theirs]) {
            let mut obstacles = node.obstacles.iter();
            if let Some((reader, why)) = obstacles.find(|one| readers.contains(one.0)) {
                return Ok(Self::Blocked(format!(
                    "{reader} has not read its new file. {name}: {why}. Then run this again"
                )));
            }
        }
        Ok(Self::Due {
            readers,
            secondary: if own.is_primary { THERE } else { HERE },
            was_connected: own.is_connected,
        })
    }

    /// Returns whether nothing is left to do on this node.
    pub fn carry_out(&self, nodes: &Nodes<'_>) -> Result<bool, String> {
        let (readers, secondary, was_connected) = match self {
            Self::AwaitsPeer(what) => {
                outln!("{what}");
                return Ok(true);
            }
            Self::Blocked(why) => {
                outln!("left: {why}");
                return Ok(false);
            }
            Self::Due {
                readers,
                secondary,
                was_connected,
            } => (readers, *secondary, *was_connected),
        };
        // Corosync comes first: it has a new link by the time that DRBD depends on it.
        for &reader in readers {
            let order: &[usize] = match reader {
                Reader::Corosync => &[HERE],
                // The node that changes first may reject its peer, and stop connecting. The second pass mends that.
                Reader::Drbd => &[secondary, 1 - secondary, secondary, 1 - secondary],
            };
            let read = || {
                for which in order {
                    ask(nodes, *which, Reload::Read(reader))?;
                }
                if reader == Reader::Drbd && was_connected {
                    wait_until_connected(nodes)?;
                }
                [THERE, HERE]
                    .into_iter()
                    .try_for_each(|which| ask(nodes, which, Reload::Finish(reader)).map(drop))
            };
            read().map_err(|why| {
                format!("{reader}'s new file is not in effect on both nodes: {why}\nRun the same command again to resume")
            })?;
            outln!("{reader}: has read its new file, on both nodes");
        }
        Ok(true)
    }
}

fn wait_until_connected(nodes: &Nodes<'_>) -> Result<(), String> {
    let _waiting = waiting_for("DRBD to connect".to_owned());
    let connected = wait::until(wait::deadline(CONNECT), nodes.pause, || {
        Ok::<_, String>(ask(nodes, HERE, Reload::Look)?.is_connected.then_some(()))
    })?;
    connected.ok_or_else(|| {
        format!(
            "DRBD does not connect, so there is NO REPLICA. Check the cable, the addresses and the firewall; or put the \
             former values back into {PATH}, and type `two-node-ha apply` on both nodes"
        )
    })
}

fn ask(nodes: &Nodes<'_>, which: usize, reload: Reload) -> Result<Readiness, String> {
    match nodes.ask(which, &Task::Reload(reload))? {
        Answer::Readiness(readiness) => Ok(readiness),
        _ => Err(nodes.nonsense(which)),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::tasks::NodeInterface;

    struct Fake<'a>(&'a str, Readiness, &'a RefCell<Vec<String>>);

    impl NodeInterface for Fake<'_> {
        fn ask(&self, task: &Task) -> Result<Answer, String> {
            if let Task::Reload(reload @ (Reload::Read(_) | Reload::Finish(_))) = task {
                self.2.borrow_mut().push(format!("{} {reload:?}", self.0));
            }
            Ok(Answer::Readiness(self.1.clone()))
        }
    }

    /// Applies on the voter, whose DRBD has a new file. Returns whether all is done, and the changes.
    fn apply(change_spare: fn(&mut Readiness)) -> (bool, String) {
        let voter = Readiness {
            files: Some("new".into()),
            unread: [Reader::Drbd].into(),
            obstacles: [].into(),
            is_primary: true,
            is_connected: true,
        };
        let (mut spare, taken) = (voter.clone(), RefCell::default());
        spare.is_primary = false;
        change_spare(&mut spare);
        let (voter, spare) = (Fake("voter", voter, &taken), Fake("spare", spare, &taken));
        let nodes = Nodes::new(["haone", "hatwo"], [&voter, &spare]);
        let is_all = Plan::find(&nodes).unwrap().carry_out(&nodes).unwrap();
        (is_all, taken.take().join(", "))
    }

    #[test]
    fn corosync_comes_first_and_then_drbd_on_the_spare() {
        let (is_all, taken) = apply(|spare| spare.unread = [Reader::Corosync].into());
        assert!(is_all);
        assert_eq!(
            taken,
            "voter Read(Corosync), spare Finish(Corosync), voter Finish(Corosync), spare Read(Drbd), voter Read(Drbd), \
             spare Read(Drbd), voter Read(Drbd), spare Finish(Drbd), voter Finish(Drbd)"
        );
    }

    #[test]
    fn nothing_is_read_while_the_files_differ_or_a_node_has_an_obstacle() {
        assert_eq!(apply(|spare| spare.files = None), (true, String::new()));
        assert_eq!(
            apply(|spare| spare.files = Some("old".into())),
            (true, String::new())
        );
        let of_drbd =
            |spare: &mut Readiness| spare.obstacles = [(Reader::Drbd, "no".into())].into();
        assert_eq!(apply(of_drbd), (false, String::new()));
        assert!(apply(|spare| spare.obstacles = [(Reader::Corosync, "no".into())].into()).0);
    }
}
