//! `<node_state>`: the DC's record of a node.
//!
//! Up to Pacemaker 2.1.6, `in_ccm` is `true` or `false`, and `crmd` is `online` or `offline`. From 2.1.7 on (feature
//! set 3.18), both are the time in seconds since when they are true, and 0 if they are false. A CIB may have both
//! spellings while a cluster is being upgraded.
//!
//! Source: Pacemaker, `lib/pengine/unpack.c`, `determine_online_status_fencing`.

use roxmltree::Node as Element;
use serde::{Deserialize, Serialize};

use crate::verdict::PeerMembership;
use crate::xml::boolean;

/// The state of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// Corosync's node id. `None` where it is absent, which no schema allows.
    pub id: Option<String>,
    /// The node's name.
    pub name: String,
    /// `in_ccm`: whether the node is in Corosync's membership. `None` if it is absent or invalid: the cluster has not
    /// seen the node.
    pub member: Option<bool>,
    /// `crmd`: whether its controller takes part in the process group.
    pub online: bool,
    /// `join`: the node's progress in joining Pacemaker's cluster.
    pub join: Join,
    /// `expected`: whether the node should be in the cluster. `None` if it is absent.
    pub expected_up: Option<bool>,
    /// Whether somebody has requested the node's fencing (the attribute `terminate`).
    pub terminate: bool,
    /// The record of DRBD on the node.
    #[serde(default)]
    pub drbd: Record,
}

/// What the node's resource history in the CIB (`<lrm>`) says about DRBD. The DC writes that history when the node
/// finishes joining, and after each action.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// DRBD may run.
    #[default]
    MayRun,
    /// DRBD was stopped, or did not run when Pacemaker checked.
    Stopped,
    /// The node has no record at all.
    Erased,
}

/// Why DRBD cannot be running on a node that was down and has not joined since.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Returning {
    /// The node had left cleanly, after DRBD was stopped.
    Stopped,
    /// The node was fenced, if the fencer's record confirms it ([`crate::fence::last_fencing`]).
    Fenced,
}

/// A node's progress in joining.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Join {
    /// A member.
    Member,
    /// The join has begun.
    Pending,
    /// Not in the cluster.
    Down,
    /// The DC has refused the node's join.
    Banned,
    /// Absent, or a value that this crate does not know.
    Unrecognised,
}

impl NodeState {
    /// Reads a `<node_state>`; `None` for one of a remote node or without a name.
    pub(crate) fn of(element: Element<'_, '_>) -> Option<Self> {
        if element.attribute("remote_node").and_then(boolean) == Some(true) {
            return None;
        }
        Some(Self {
            id: element.attribute("id").map(str::to_owned),
            name: element.attribute("uname")?.to_owned(),
            member: element.attribute("in_ccm").and_then(since),
            online: element.attribute("crmd").and_then(since).unwrap_or(false),
            join: match element.attribute("join") {
                Some("member") => Join::Member,
                Some("pending") => Join::Pending,
                Some("down") => Join::Down,
                Some("banned") => Join::Banned,
                _ => Join::Unrecognised,
            },
            expected_up: match element.attribute("expected") {
                Some("member") => Some(true),
                Some("down") => Some(false),
                _ => None,
            },
            terminate: terminates(element),
            drbd: record(element),
        })
    }

    /// Why DRBD cannot be running on a node that was down and is back, or was lost again before it had joined. `None`
    /// for every other node.
    ///
    /// The result follows from the order of CIB updates, without timestamps. Once a node has left or was fenced, the DC
    /// writes `join="down"`, and deletes a fenced node's record of what ran there. Both stay so until the node's next
    /// join has ended, and Pacemaker starts nothing on the node before that. So a node that has joined since its last
    /// fencing, whenever that was, yields `None`. So does a node whose Pacemaker was restarted with its resources left
    /// running, as for an upgrade: its record shows the resources.
    ///
    /// Source: Pacemaker, `daemons/controld`, `send_stonith_update`, `do_dc_join_ack`, `do_state_transition`.
    #[must_use]
    pub fn returns(&self) -> Option<Returning> {
        let away = match self.judge() {
            PeerMembership::Pending | PeerMembership::UncleanOffline => true,
            PeerMembership::Online | PeerMembership::CleanOffline | PeerMembership::Unknown => {
                false
            }
        };
        if !away || self.member.is_none() || self.terminate || self.join != Join::Down {
            return None;
        }
        match self.drbd {
            Record::MayRun => None,
            Record::Stopped => Some(Returning::Stopped),
            Record::Erased => Some(Returning::Fenced),
        }
    }

    /// The state of the node. With fencing disabled, Pacemaker itself calls a lost node clean, since it would not fence
    /// the node anyway; this function does not.
    #[must_use]
    pub fn judge(&self) -> PeerMembership {
        let here = self.member == Some(true);
        if self.member.is_none() || self.join == Join::Banned {
            return PeerMembership::UncleanOffline;
        }
        if self.terminate {
            // `terminate` stays until the node comes back. The node's absence shows that the fencing was done.
            return match (here, self.online, self.join) {
                (false, false, Join::Down) => PeerMembership::CleanOffline,
                _ => PeerMembership::UncleanOffline,
            };
        }
        match (self.expected_up, self.online, self.join) {
            // The node's Pacemaker has left cleanly, or the node was fenced. Corosync may still, or already, run there.
            // If Pacemaker is started there again, it gets this CIB first.
            (Some(false), false, Join::Down) => PeerMembership::CleanOffline,
            (Some(false), false, _) if !here => PeerMembership::CleanOffline,
            (Some(false), _, _) => PeerMembership::Pending,
            _ if !here || !self.online => PeerMembership::UncleanOffline,
            (_, _, Join::Member) => PeerMembership::Online,
            (_, _, Join::Pending | Join::Down) => PeerMembership::Pending,
            (_, _, Join::Banned | Join::Unrecognised) => PeerMembership::UncleanOffline,
        }
    }
}

/// The record of DRBD in a `<node_state>`.
fn record(state: Element<'_, '_>) -> Record {
    if !state.children().any(|child| child.has_tag_name("lrm")) {
        return Record::Erased;
    }
    let mut resources = state
        .descendants()
        .filter(|element| element.has_tag_name("lrm_resource"))
        .filter(|resource| resource.attribute("type") == Some("drbd"))
        .peekable();
    if resources.peek().is_some() && resources.all(is_stopped) {
        Record::Stopped
    } else {
        Record::MayRun
    }
}

/// Whether the last action on a resource has stopped it, or has found it stopped.
fn is_stopped(resource: Element<'_, '_>) -> bool {
    // A pending action has `call-id` -1, which fails to parse, so the resource does not count as stopped.
    let number = |action: &Element<'_, '_>| action.attribute("call-id")?.parse::<u64>().ok();
    let actions: Option<Vec<_>> = resource
        .children()
        .filter(|element| element.has_tag_name("lrm_rsc_op"))
        .map(|action| Some((number(&action)?, action)))
        .collect();
    let last = actions.and_then(|all| all.into_iter().max_by_key(|(number, _)| *number));
    last.is_some_and(|(_, action)| {
        let result = (action.attribute("operation"), action.attribute("rc-code"));
        matches!(
            result,
            (Some("stop"), Some("0")) | (Some("monitor"), Some("7"))
        )
    })
}

/// `true`, `online` or a time in seconds mean yes; `false`, `offline` or 0 mean no.
fn since(text: &str) -> Option<bool> {
    match text {
        "online" => Some(true),
        "offline" => Some(false),
        _ => boolean(text).or_else(|| text.parse::<u64>().ok().map(|since| since > 0)),
    }
}

/// The transient attribute `terminate`: a boolean, or the time of the request.
fn terminates(state: Element<'_, '_>) -> bool {
    state
        .children()
        .filter(|element| element.has_tag_name("transient_attributes"))
        .flat_map(|attributes| attributes.descendants())
        .filter(|element| element.has_tag_name("nvpair"))
        .filter(|pair| pair.attribute("name") == Some("terminate"))
        .filter_map(|pair| pair.attribute("value").and_then(since))
        .any(|asked| asked)
}
