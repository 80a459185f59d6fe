//! Plans for a node from which Pacemaker requests nothing: it is the spare of the peer's voter, or waits for that
//! voter.

use two_node_ha_config::Config;

use super::{
    Decision, State, Step, Target, ahead, configuration, etcd_members, evidence, member,
    stale_constraint, started_alone, stop_if_needed, suspended_io,
};
use crate::Database;
use crate::condition::Kind;
use crate::observation::{
    Asked, Contents, End, LinkTarget, Mount, MountPoint, Observation, Promotion, Role, Services,
    Standing,
};
use crate::report::Report;

pub(super) fn plan(o: &Observation, config: &Config) -> Decision {
    match &o.mount {
        Mount::None => {}
        Mount::ReadWrite | Mount::ReadOnly => return ahead::mounted(o, config),
        Mount::Foreign(what) => {
            return Decision::blocked(
                format!(
                    "{what} is mounted on {}",
                    config.volume.mount_point.display()
                ),
                "unmount it: Pacemaker could not mount the volume there; see two-node-ha-runbook(7), \
                 \"Something else is at the mount point\"",
            );
        }
    }
    if let Some(decision) = suspended_io::finish_reconnect(o, waiting_state(o)) {
        return decision;
    }
    if matches!(o.mount_point, MountPoint::Missing | MountPoint::Open) {
        return Decision::act(
            State::Probing,
            vec![Step::ProtectMountPoint],
            "nothing may be written where the volume will be mounted",
        );
    }
    // After a crash of the voter, the links still point into the empty mount point, which invariant I2 forbids.
    let dangling: Vec<Step> = o
        .databases
        .iter()
        .filter(|(_, d)| d.leads == LinkTarget::ToVolume)
        .map(|(database, _)| Step::Flip(*database, Target::Spare))
        .collect();
    if !dangling.is_empty() {
        let steps = stop_if_needed(o).into_iter().chain(dangling).collect();
        return Decision::act(
            State::SecondaryWait,
            steps,
            "this node was the voter; its state directories must not lead to the empty mount point",
        );
    }
    if o.drbd.role == Role::Primary {
        return ahead::promoted(o);
    }
    match &o.peer_report {
        Asked::NotYet => {
            let reason = format!("whether {} runs a voter is not known yet", o.peer);
            let asks = Decision::act(waiting_state(o), vec![Step::AskPeer], reason);
            // A question to a dead peer takes longer than the pause until the next one.
            started_alone::explain(o, config, asks)
        }
        Asked::Silent(why) => {
            let reason = format!("{} does not answer: {why}", o.peer);
            started_alone::explain(o, config, Decision::wait(waiting_state(o), reason))
        }
        Asked::Answer(report) if report.voter => follow_voter(o, config, report),
        Asked::Answer(report) => etcd_members::assist_peer(o, report).unwrap_or_else(|| {
            Decision::wait(
                waiting_state(o),
                format!("{} runs no voter yet (it is {})", o.peer, report.state),
            )
        }),
    }
}

/// The state of a node that waits for its peer. A spare that already runs goes on while the peer is silent: it forwards
/// requests or answers with an error, and does no harm.
fn waiting_state(o: &Observation) -> State {
    if o.services == Services::Running {
        State::SecondaryRunning
    } else {
        State::SecondaryWait
    }
}

/// Plans for a node whose peer runs a confirmed voter.
fn follow_voter(o: &Observation, config: &Config, report: &Report) -> Decision {
    if report.epoch < o.journal.highest_epoch {
        return Decision::blocked(
            format!(
                "{} runs a voter of epoch {}, and this node has already seen {}: writes may be \
                 going into an older copy of the data",
                o.peer, report.epoch, o.journal.highest_epoch
            ),
            "this is a split brain that DRBD has not seen or that was resolved the wrong way round: \
             stop both nodes' services and compare the volumes before anything else; see \
             two-node-ha-runbook(7), \"The volume is an older copy\"",
        );
    }
    if !o.journal.is_plausible(report.epoch) {
        return follow_implausible_epoch(o, config, report);
    }
    if report.epoch > o.journal.highest_epoch {
        return Decision::act(
            State::Syncing,
            vec![Step::RememberEpoch(report.epoch)],
            "an older volume must be recognisable from now on",
        );
    }
    become_spare(o, config, report.epoch)
}

/// Whether the peer reports an implausibly high epoch, but both copies are in sync. This node's copy then has the same
/// epoch record as the peer's, so it cannot be stale.
pub(super) fn is_confirmed_by_volume(o: &Observation, report: &Report) -> bool {
    !o.journal.is_plausible(report.epoch) && o.drbd.equal
}

/// Plans for a node whose peer reports an implausible epoch. This node has lost its journal, or was restored from a
/// backup, or the report is wrong. The epoch is not remembered, since a wrong number could keep this node from taking
/// over for ever. Until both copies are equal nothing here is changed for that epoch. Once they are, a takeover reads
/// the real epoch from the volume.
fn follow_implausible_epoch(o: &Observation, config: &Config, report: &Report) -> Decision {
    let kind = Kind::warning("epoch-not-trusted", "The epoch is not trusted");
    let said = format!(
        "{} says that it runs a voter of epoch {}, and this node knows {}",
        o.peer, report.epoch, o.journal.highest_epoch
    );
    if !is_confirmed_by_volume(o, report) {
        let warning = format!(
            "{said}: that is too far ahead to be trusted without the volume. Until both copies of it are equal ({}) \
             nothing here is changed for it, and an older volume is not taken over. If this node's disk is new, or \
             was restored, this is expected; otherwise look at both nodes' `two-node-ha status`",
            o.drbd.summary
        );
        return Decision::wait(
            waiting_state(o),
            format!("{said}; this node waits until both copies of the volume are equal"),
        )
        .warning(kind.raise(warning));
    }
    let decision = become_spare(o, config, report.epoch);
    // A node that knows no epoch is new, and needs no warning.
    if o.journal.highest_epoch == 0 {
        return decision;
    }
    decision.warning(kind.raise(format!(
        "{said}. It is not remembered: the record on the volume says which it is once that is mounted here. Unless \
         this node was restored from a backup, look at both nodes' `two-node-ha status`"
    )))
}

/// Makes this node the spare of this epoch.
fn become_spare(o: &Observation, config: &Config, epoch: u64) -> Decision {
    if let Some(decision) = member::plan(o, config) {
        return decision;
    }
    let originals: Vec<_> = o
        .databases
        .iter()
        .filter(|(_, d)| d.leads == LinkTarget::Directory)
        .map(|(d, _)| *d)
        .collect();
    if !originals.is_empty() {
        if let Some(blocked) = configuration::check(o) {
            return blocked;
        }
        if let Some((database, why)) =
            o.databases
                .iter()
                .find_map(|(database, d)| match (&d.leads, &d.original) {
                    (LinkTarget::Directory, Contents::Trap(why)) => Some((database, why.as_str())),
                    (LinkTarget::Directory, Contents::NoMember) => {
                        Some((database, "it holds no identity"))
                    }
                    _ => None,
                })
        {
            return Decision::blocked(
                format!("this node's directory of {database} is not usable: {why}"),
                "put it back from a backup of this node, or join the node to the Kubernetes cluster again; see \
                 two-node-ha-runbook(7), \"A state directory is not usable\"",
            );
        }
        if let Some(decision) = etcd_members::remove_own(o) {
            return decision;
        }
        let mut steps: Vec<Step> = stop_if_needed(o).into_iter().collect();
        for database in originals {
            // A crash may have occurred after the directory was copied and before its epoch was recorded.
            let spare = &o.databases[&database].spare;
            if matches!(spare, Contents::Missing | Contents::Former)
                || !o.journal.spare_epoch.contains_key(&database)
            {
                steps.push(Step::KeepOriginal(database));
            }
            steps.push(Step::Flip(database, Target::Spare));
        }
        return Decision::act(
            State::Syncing,
            steps,
            "this node is a new member of the Kubernetes cluster, and becomes the spare: its state directories \
             become links",
        );
    }
    let fit = o.databases.iter().all(|(database, d)| {
        o.journal.spare_epoch.get(database) == Some(&epoch)
            && matches!(d.spare, Contents::Database | Contents::Waiting)
    });
    if !fit {
        let mut steps: Vec<Step> = stop_if_needed(o).into_iter().collect();
        steps.push(Step::Rejoin(epoch));
        return Decision::act(
            State::Syncing,
            steps,
            format!(
                "this node's directories are not of epoch {epoch}: it rejoins with {}'s bundle",
                o.peer
            ),
        );
    }
    let flips: Vec<Step> = o
        .databases
        .iter()
        .filter(|(_, d)| d.leads != LinkTarget::ToSpare)
        .map(|(database, _)| Step::Flip(*database, Target::Spare))
        .collect();
    if !flips.is_empty() {
        let steps = stop_if_needed(o).into_iter().chain(flips).collect();
        return Decision::act(
            State::Syncing,
            steps,
            "the state directories lead elsewhere",
        );
    }
    if let Some((database, end)) = evidence::voter_off_the_volume(o) {
        return wait_until_fetched(o, database, end);
    }
    if o.services != Services::Running || !o.token {
        return Decision::act(
            State::Syncing,
            vec![Step::StartServices],
            format!(
                "{} runs the voter of epoch {epoch}; the spare may start",
                o.peer
            ),
        );
    }
    if let Some(decision) = member::struck_off(o, config) {
        return decision;
    }
    if !o.drbd.up_to_date || !o.drbd.connected {
        return Decision::wait(
            State::Syncing,
            format!(
                "the spare of epoch {epoch} runs here, but nothing can fail over to this node \
                 before its copy of the volume is up to date ({})",
                o.drbd.summary
            ),
        );
    }
    // The spare is not ready until the peer's handler removes its constraint, some seconds after a resync. If the peer
    // died before that, Pacemaker could promote neither node.
    match &o.promotion {
        Asked::NotYet => Decision::act(
            State::Syncing,
            vec![Step::AskPromotion],
            format!(
                "the spare of epoch {epoch} runs here; whether Pacemaker may promote this node is \
                 not known yet"
            ),
        ),
        Asked::Silent(why) => Decision::wait(
            State::Syncing,
            format!(
                "the spare of epoch {epoch} runs here, but whether Pacemaker would promote this \
                 node is not known: {why}"
            ),
        ),
        Asked::Answer(Promotion::Forbidden(id)) => Decision::wait(
            State::Syncing,
            format!(
                "the spare of epoch {epoch} runs here, but Pacemaker does not promote this node while the \
                 constraint {id} exists; DRBD's handler on {} removes it once the resync is over. If it stays, see \
                 two-node-ha-runbook(7), \"A constraint keeps a node from being promoted\"",
                o.peer
            ),
        ),
        Asked::Answer(Promotion::Allowed | Promotion::PeerForbidden(_)) => {
            if let Standing::Unconfirmed(why) = &o.standing {
                return Decision::wait(
                    State::Syncing,
                    format!(
                        "the spare of epoch {epoch} runs here, but {} has not confirmed that this node is a member of \
                         the Kubernetes cluster: {why}",
                        o.peer
                    ),
                );
            }
            stale_constraint::settle(
                o,
                State::SecondaryRunning,
                format!(
                    "the spare of epoch {epoch} runs here, {} is the voter",
                    o.peer
                ),
            )
        }
    }
}

/// Waits until the voter's agent has fetched what was written to this node's own disk. k8s-dqlite on the voter's node
/// was asked to stop, and has handed its role over to this disk. Until the fetch nothing is changed here, and a stopped
/// database stays stopped, since it would accept more writes.
fn wait_until_fetched(o: &Observation, database: Database, end: &End) -> Decision {
    let index = end.last.index;
    let reason = format!(
        "raft has made this node the voter of {database}, outside the volume: its log has reached index {index}, on \
         this disk only"
    );
    let warning = format!(
        "the voter role of {database} was handed over to this node's own disk, which is not replicated (k8s-dqlite \
         on {0} was asked to stop). The agent on {0} copies the entries written here, up to index {index}, onto the \
         volume and becomes the voter again. Until then a loss of this node loses writes",
        o.peer
    );
    let kind = Kind::warning("role-handed-over", "The role was handed over");
    Decision::wait(State::Syncing, reason).warning(kind.raise(warning))
}
