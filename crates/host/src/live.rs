//! What DRBD and Pacemaker say now, as the planner's values. Nothing here changes anything.

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::Config;
use two_node_ha_drbd as drbd;
use two_node_ha_planner::observation::{Drbd, PeerNode, Promotion, Role, Suspended};

/// The state of the DRBD resource. If it is down or the query fails, the role is `Unknown` and `summary` says why.
pub fn drbd(runner: &dyn Runner, config: &Config) -> Drbd {
    drbd_of(drbd::query::now(runner), config)
}

/// The state of the configured resource, from DRBD's answer.
pub fn drbd_of(answer: Result<drbd::State, drbd::query::Error>, config: &Config) -> Drbd {
    let unknown = |summary: String| Drbd {
        role: Role::Unknown,
        up_to_date: false,
        connected: false,
        equal: false,
        peer_role: Role::Unknown,
        suspended: None,
        alone: false,
        seeking: false,
        summary,
    };
    let state = match answer {
        Ok(state) => state,
        Err(error) => return unknown(format!("{}: {error}", Drbd::SILENT)),
    };
    match state.resource(&config.volume.resource) {
        None => unknown(format!("the resource {} is not up", config.volume.resource)),
        Some(resource) => summarise(resource),
    }
}

fn role(role: &drbd::Role) -> Role {
    match role {
        drbd::Role::Primary => Role::Primary,
        drbd::Role::Secondary => Role::Secondary,
        drbd::Role::Unknown | drbd::Role::Unrecognised(_) => Role::Unknown,
    }
}

/// The same for a resource that is up.
#[must_use]
pub fn summarise(resource: &drbd::Resource) -> Drbd {
    let disk = resource
        .volumes
        .first()
        .map_or("no disk".into(), |v| v.disk.to_string());
    let peer = resource.peers.first();
    let connected = resource.peer_connected();
    let summary = match peer {
        Some(peer) if connected => {
            let volume = peer.volumes.first();
            let replication = volume.map_or(String::new(), |v| format!(", {}", v.replication));
            let done = resource
                .resync_done()
                .map_or(String::new(), |d| format!(" {d:.0} %"));
            format!(
                "{} {disk}, connected to {}{replication}{done}",
                resource.role, peer.role
            )
        }
        Some(peer) => format!("{} {disk}, peer {}", resource.role, peer.connection),
        None => format!("{} {disk}, no peer", resource.role),
    };
    let suspended = suspended(resource);
    let summary = match &suspended {
        None => summary,
        Some(Suspended::Fencing) => format!("{summary}, ALL I/O SUSPENDED by fencing"),
        Some(Suspended::Other(why)) => format!("{summary}, ALL I/O SUSPENDED: {why}"),
    };
    Drbd {
        role: role(&resource.role),
        up_to_date: resource.is_uptodate(),
        connected,
        equal: resource.all_uptodate() && !resource.resyncing(),
        peer_role: peer.map_or(Role::Unknown, |peer| role(&peer.role)),
        suspended,
        // DRBD 8.4 may omit a StandAlone connection from its output.
        alone: peer.is_none_or(|peer| peer.connection == drbd::ConnectionState::StandAlone),
        seeking: peer.is_some_and(|peer| tries_to_connect(&peer.connection)),
        summary,
    }
}

/// Whether DRBD is connected or tries to connect: it is neither StandAlone nor on the way there.
fn tries_to_connect(connection: &drbd::ConnectionState) -> bool {
    use drbd::ConnectionState as Is;
    match connection {
        Is::Connecting | Is::WfReportParams | Is::Connected => true,
        Is::StandAlone
        | Is::Disconnecting
        | Is::Unconnected
        | Is::Timeout
        | Is::BrokenPipe
        | Is::NetworkFailure
        | Is::ProtocolError
        | Is::TearDown
        | Is::Unrecognised(_) => false,
    }
}

fn suspended(resource: &drbd::Resource) -> Option<Suspended> {
    let by = resource.suspended_by;
    let others = [
        (by.user, "suspended by `drbdadm suspend-io`"),
        (by.no_data, "no usable copy of the data is within reach"),
        (by.quorum, "quorum is lost"),
    ];
    let others: Vec<&str> = others
        .into_iter()
        .filter_map(|(is, why)| is.then_some(why))
        .collect();
    match (by.fencing, others.is_empty()) {
        // Fencing is reported first. The other reasons show once it is over.
        (true, _) => Some(Suspended::Fencing),
        (false, false) => Some(Suspended::Other(others.join(", "))),
        (false, true) => resource
            .suspended
            .then(|| Suspended::Other("for a reason that DRBD does not name".into())),
    }
}

/// Pacemaker's state of the peer.
pub fn peer_node(runner: &dyn Runner, peer: &str) -> Result<PeerNode, String> {
    use two_node_ha_pacemaker as pacemaker;
    let status = pacemaker::query::status(runner).map_err(|error| describe_error(&error))?;
    if status.node(peer).is_none() {
        return Err(format!("Pacemaker does not know a node named {peer}"));
    }
    Ok(match status.peer_state(peer) {
        pacemaker::PeerMembership::Online => PeerNode::Online,
        pacemaker::PeerMembership::CleanOffline => PeerNode::Down,
        pacemaker::PeerMembership::UncleanOffline => PeerNode::Lost,
        // Waiting for a pending peer could deadlock: Pacemaker lets it join only after the running actions have ended,
        // and one of those may be the very start that is waiting for this answer.
        pacemaker::PeerMembership::Pending if counts_as_down(runner, peer) => PeerNode::Down,
        pacemaker::PeerMembership::Pending | pacemaker::PeerMembership::Unknown => {
            PeerNode::Unknown
        }
    })
}

/// Whether a rejoining peer can still be treated as down: it was fenced or left cleanly, and has not started DRBD yet.
fn counts_as_down(runner: &dyn Runner, peer: &str) -> bool {
    use two_node_ha_pacemaker::{fence, query};
    fence::counts_as_down(runner, peer, query::DEADLINE).unwrap_or_else(|why| {
        tracing::debug!("whether {peer} counts as down: {why}");
        false
    })
}

/// Asks Pacemaker whether a constraint of a fence-peer handler forbids the promotion of `node` or of `peer`.
pub fn promotion(
    runner: &dyn Runner,
    resource: &str,
    node: &str,
    peer: &str,
) -> Result<Promotion, String> {
    let constraints = two_node_ha_pacemaker::query::fencing_constraints(runner, resource)
        .map_err(|error| describe_error(&error))?;
    let forbidding = |name: &str| {
        let found = constraints
            .iter()
            .find(|constraint| constraint.forbids(name));
        found.map(|constraint| constraint.id.clone())
    };
    Ok(match (forbidding(node), forbidding(peer)) {
        (Some(id), _) => Promotion::Forbidden(id),
        (None, Some(id)) => Promotion::PeerForbidden(id),
        (None, None) => Promotion::Allowed,
    })
}
