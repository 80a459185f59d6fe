//! Plans the steps from Pacemaker's request for the voter role until the voter is confirmed to work.

use two_node_ha_config::Config;

use super::claim::Claim;
use super::evidence::{self, Evidence};
use super::peer_is_no_voter::{Verdict, verdict};
use super::{
    Decision, State, Step, Target, configuration, doubt, etcd_members, health, leftover_volume,
    stale_constraint, stop_if_needed, suspended_io,
};
use crate::Database;
use crate::observation::{
    Asked, Contents, Directories, Known, LinkTarget, Mount, Observation, Role, Services,
};
use crate::record::{Epoch, Phase};

pub(super) fn plan(o: &Observation, config: &Config) -> Decision {
    if let Some(failure) = &o.failure {
        return Decision::blocked(
            format!("this node could not become the voter: {failure}"),
            "Pacemaker decides what happens next (`crm_mon -1rf`); once the cause is gone, \
             `crm_resource --cleanup` lets it try again; see two-node-ha-runbook(7), \
             \"This node could not become the voter\"",
        );
    }
    match &o.mount {
        Mount::ReadWrite => {}
        Mount::None => {
            return Decision::wait(
                State::PrimaryPrep,
                format!(
                    "the failover unit runs, but {} is not mounted yet",
                    config.volume.mount_point.display()
                ),
            );
        }
        Mount::ReadOnly => {
            return Decision::blocked(
                format!(
                    "the volume is mounted read-only on {}",
                    config.volume.mount_point.display()
                ),
                format!(
                    "look for I/O errors in `journalctl -k`; then `crm_resource --restart --resource {} --node {}`, \
                     which restarts the voter too, or move the role to the other node; see two-node-ha-runbook(7), \
                     \"The volume is mounted read-only\"",
                    config.pacemaker.fs_resource, o.node
                ),
            )
            // Fail at once instead of waiting: if the volume became writable again, a datastore whose write had failed
            // would continue with a gap in its log.
            .only_here();
        }
        Mount::Foreign(what) => {
            return Decision::blocked(
                format!(
                    "{what} is mounted on {}, and not the volume {}",
                    config.volume.mount_point.display(),
                    config.volume.device.display()
                ),
                "unmount it; compare `findmnt` with /etc/two-node-ha.toml and Pacemaker's file \
                 system resource; see two-node-ha-runbook(7), \"Something else is at the mount point\"",
            );
        }
    }
    if o.drbd.role != Role::Primary {
        return Decision::wait(
            State::PrimaryPrep,
            format!(
                "DRBD does not report this node as primary: {}",
                o.drbd.summary
            ),
        );
    }
    if let Some(decision) = suspended_io::plan(o, &config.volume.resource) {
        return decision;
    }
    match &o.epoch {
        Known::Unreadable(why) => Decision::blocked(
            format!("the volume's record cannot be read: {why}"),
            "nothing is started without it; see two-node-ha-runbook(7), \
             \"The record on the volume cannot be read\"",
        ),
        Known::Absent => first_start(o, config),
        Known::Present(epoch) if epoch.epoch < o.journal.highest_epoch => Decision::blocked(
            format!(
                "the volume has epoch {}, and this node has already seen {}: it is an older copy \
                 of the data",
                epoch.epoch, o.journal.highest_epoch
            ),
            format!(
                "do not start anything here. Compare `drbdadm status` on both nodes; the newer data \
                 is most likely on {}; see two-node-ha-runbook(7), \"The volume is an older copy\"",
                o.peer
            ),
        )
        .only_here(),
        Known::Present(epoch) => with_epoch(o, config, epoch),
    }
}

/// Blocks if the peer reported an implausibly high epoch, above the volume's, and the copies have not been in sync
/// since. This node's copy may be stale.
fn check_unproven_epoch(o: &Observation, epoch: u64) -> Option<Decision> {
    let said = o.unproven_epoch.filter(|said| *said > epoch)?;
    let blocked = Decision::blocked(
        format!(
            "{} reported that it ran a voter of epoch {said}, and the volume here has epoch {epoch}. DRBD has not \
             had both copies equal since: this may be an older copy of the data",
            o.peer
        ),
        format!(
            "start {0}, and look at DRBD on both nodes (`drbdadm status`). If the copy here is known to be the \
             current one, `systemctl restart two-node-ha-k8s` forgets what {0} reported; see \
             two-node-ha-runbook(7), \"The volume is an older copy\"",
            o.peer
        ),
    );
    Some(blocked.only_here())
}

/// Plans the initial set-up, in which this node moves its databases onto the empty volume.
fn first_start(o: &Observation, config: &Config) -> Decision {
    if o.journal.highest_epoch > 0 {
        return Decision::blocked(
            format!(
                "the volume has no record, although this node has seen epoch {}: it is not the \
                 volume that held the databases",
                o.journal.highest_epoch
            ),
            "find the right volume (`drbdadm status` on both nodes); see two-node-ha-runbook(7), \
             \"The volume is an older copy\"",
        );
    }
    if let Some(blocked) = check_unproven_epoch(o, 0) {
        return blocked;
    }
    for (database, directories) in &o.databases {
        if let Some(decision) = check_movable(o, config, *database, directories) {
            return decision;
        }
    }
    match &o.peer_report {
        Asked::NotYet => Decision::act(
            State::PrimaryPrep,
            vec![Step::AskPeer],
            format!(
                "the databases move onto the volume only when {} agrees",
                o.peer
            ),
        ),
        Asked::Silent(why) => Decision::blocked(
            format!(
                "the first start needs both nodes, and {} does not answer: {why}",
                o.peer
            ),
            format!(
                "on {}: `systemctl start two-node-ha-k8s`; if ssh refuses, `two-node-ha peer setup` \
                 on both nodes; see two-node-ha-runbook(7), \"The other node does not answer\"",
                o.peer
            ),
        ),
        Asked::Answer(report) if report.epoch > 0 => Decision::blocked(
            format!(
                "{} already knows epoch {}, and the volume here is empty",
                o.peer, report.epoch
            ),
            "the databases are on another volume or DRBD has lost its data: compare `drbdadm \
             status` on both nodes before anything else; see two-node-ha-runbook(7), \
             \"The volume is an older copy\"",
        ),
        Asked::Answer(report) if report.original_voter != Some(false) => Decision::blocked(
            match report.original_voter {
                Some(_) => format!(
                    "both nodes claim to be the voter, according to raft's configuration ({} too)",
                    o.peer
                ),
                None => format!(
                    "{} cannot say whether its databases are voter or spare",
                    o.peer
                ),
            },
            format!(
                "the newest data must be on the node that starts first: look at `{} status` on both \
                 nodes; see two-node-ha-runbook(7), \"The first start does not begin\"",
                config.k8s.distribution.snap
            ),
        ),
        Asked::Answer(report) => {
            if let Some(blocked) = configuration::check(o) {
                return blocked;
            }
            if let Some(decision) = etcd_members::become_only(o, report) {
                return decision;
            }
            let mut steps = Vec::new();
            if report.datastore_running && !o.peer_stopped {
                steps.push(Step::StopPeer);
            }
            steps.extend(stop_if_needed(o));
            steps.push(Step::MoveOntoVolume);
            Decision::act(
                State::Recovering,
                steps,
                "first start: this node is the voter, and its databases move onto the volume",
            )
        }
    }
}

/// Blocks if the state directory cannot be moved onto the volume during the initial set-up.
fn check_movable(
    o: &Observation,
    config: &Config,
    database: Database,
    d: &Directories,
) -> Option<Decision> {
    let blocked = |reason: String, remedy: String| Some(Decision::blocked(reason, remedy));
    match (&d.leads, &d.original, d.original_voter) {
        (LinkTarget::Directory, Contents::Database, Some(true)) => None,
        (LinkTarget::Directory, Contents::Database, None) if d.own_member => None,
        (LinkTarget::Directory, Contents::Database | Contents::Waiting, Some(false)) => blocked(
            format!(
                "the voter of {database} is {}, and DRBD is primary here",
                o.peer
            ),
            format!(
                "Pacemaker is notified and moves the volume after a few attempts; `two-node-ha move {}` does it at \
                 once",
                o.peer
            ),
        )
        .map(Decision::only_here),
        (LinkTarget::Directory, Contents::Database, None) => blocked(
            format!("the log of {database} does not say whether this node is the voter"),
            "`two-node-ha raft inspect` on its directory shows what is there; see \
             two-node-ha-runbook(7), \"The first start does not begin\""
                .into(),
        ),
        (LinkTarget::Directory, Contents::Trap(why), _) => blocked(
            format!("the state directory of {database} must not be started: {why}"),
            "repair it first; see two-node-ha-runbook(7), \"A state directory is not usable\""
                .into(),
        ),
        (
            LinkTarget::Directory,
            Contents::Missing
            | Contents::IdentityOnly
            | Contents::Waiting
            | Contents::NoMember
            | Contents::Joining
            | Contents::Former,
            _,
        ) => blocked(
            format!("the state directory of {database} holds no database"),
            format!("this node must be a member of the Kubernetes cluster first (`{}`)", config.k8s.distribution.members),
        ),
        (LinkTarget::Nowhere, ..) => blocked(
            format!("the state directory of {database} does not exist"),
            format!(
                "install the {} snap and form the cluster first, or correct [k8s] in /etc/two-node-ha.toml",
                config.k8s.distribution.snap
            ),
        ),
        (LinkTarget::ToVolume | LinkTarget::ToSpare | LinkTarget::Elsewhere(_), ..) => blocked(
            format!("the state directory of {database} is a link already, but the volume has no record"),
            "an older set-up (two-node-ha.sh) must be undone first: stop k8s, put a real directory \
             in place of the link, start again; see two-node-ha-runbook(7), \
             \"The first start does not begin\""
                .into(),
        ),
    }
}

/// Plans for a volume with the databases of a known epoch.
pub(super) fn with_epoch(o: &Observation, config: &Config, epoch: &Epoch) -> Decision {
    if let Some(blocked) = check_databases(o, epoch).or_else(|| leftover_volume::check(o)) {
        return blocked;
    }
    let number = epoch.epoch;
    match Claim::of(o, epoch) {
        Claim::Running => health::plan(o, config).unwrap_or_else(|| {
            let reason = format!("the voter of epoch {number} runs here");
            stale_constraint::settle(o, State::PrimaryRunning, reason)
        }),
        // The peer was checked before these services started, perhaps by an agent that has been restarted since. The
        // peer may be silent or dead by now, and the voter is confirmed without it.
        Claim::OursStarted => check_epoch(o, number).unwrap_or_else(|| {
            let reason = format!("the services of the voter of epoch {number} run here already");
            Decision::act(State::Recovering, vec![Step::ConfirmVoter], reason)
        }),
        Claim::OursHandedOver => {
            check_epoch(o, number).unwrap_or_else(|| restart(o, config, epoch))
        }
        Claim::OursStopped => check_epoch(o, number)
            .or_else(|| doubt::check(o))
            .unwrap_or_else(|| restart(o, config, epoch)),
        // A takeover in progress continues even if the copies are in doubt or the configurations differ, because an
        // unfinished takeover is worse.
        Claim::OursUnfinished => check_epoch(o, number).unwrap_or_else(|| {
            let reason =
                format!("epoch {number} is this node's, and not every database is recovered yet");
            take_over(o, config, epoch, reason)
        }),
        // All checks come before the peer's databases are stopped for the takeover.
        Claim::Theirs => check_epoch(o, number)
            .or_else(|| doubt::check(o))
            .or_else(|| configuration::check(o).map(Decision::only_here))
            .unwrap_or_else(|| {
                let reason = format!(
                    "the databases carry the identity of {} and become this node's",
                    epoch.owner
                );
                take_over(o, config, epoch, reason)
            }),
    }
}

/// Blocks if the volume's record names other databases than the configuration.
fn check_databases(o: &Observation, epoch: &Epoch) -> Option<Decision> {
    if o.databases.keys().eq(epoch.databases.keys()) {
        return None;
    }
    let recorded: Vec<_> = epoch.databases.keys().map(|d| d.name()).collect();
    let configured: Vec<_> = o.databases.keys().map(|d| d.name()).collect();
    Some(Decision::blocked(
        format!(
            "the volume's record names the databases [{}], and the configuration [{}]",
            recorded.join(", "),
            configured.join(", ")
        ),
        "compare [k8s] in /etc/two-node-ha.toml with epoch.json on the volume; see two-node-ha-runbook(7), \
         \"The record on the volume cannot be read\"",
    ))
}

/// Remembers an epoch that is new to this node, and blocks if the peer may have a newer one.
fn check_epoch(o: &Observation, epoch: u64) -> Option<Decision> {
    if epoch > o.journal.highest_epoch {
        return Some(Decision::act(
            State::PrimaryPrep,
            vec![Step::RememberEpoch(epoch)],
            "an older volume must be recognisable from now on",
        ));
    }
    check_unproven_epoch(o, epoch)
}

/// Starts the voter of an epoch that this node owns and has recovered.
fn restart(o: &Observation, config: &Config, epoch: &Epoch) -> Decision {
    let (peer, newer_log) = match may_start(o, config, epoch) {
        Ok(reasons) => reasons,
        Err(decision) => return *decision,
    };
    if let Some(blocked) = evidence::check_datastore(o, config, epoch) {
        return blocked;
    }
    let Some(newer_log) = newer_log else {
        let reason = format!(
            "the databases are this node's own since epoch {}",
            epoch.epoch
        );
        return start(o, epoch, Vec::new(), reason).because(peer);
    };
    // The role was handed over to a disk that is not the volume. A new epoch adopts what was written there, and the
    // peer becomes the spare of that epoch.
    let mut steps: Vec<Step> = stop_if_needed(o).into_iter().collect();
    steps.push(Step::RenewEpoch(epoch.epoch.saturating_add(1)));
    steps.extend(flips(o, epoch));
    steps.extend(config.k8s.databases().map(Step::Recover));
    steps.extend([Step::StartServices, Step::ConfirmVoter]);
    Decision::act(State::Recovering, steps, newer_log).because(peer)
}

/// Takes ownership of the databases, or finishes an interrupted takeover, and starts the voter.
fn take_over(o: &Observation, config: &Config, epoch: &Epoch, reason: String) -> Decision {
    let (peer, newer_log) = match may_start(o, config, epoch) {
        Ok(reasons) => reasons,
        Err(decision) => return *decision,
    };
    let steps = match recoveries(o, config, epoch) {
        Ok(steps) => steps,
        Err(decision) => return *decision,
    };
    let decision = start(o, epoch, steps, reason).because(peer);
    match newer_log {
        Some(why) => decision.because(why),
        None => decision,
    }
}

/// Checks whether a voter may start here. `Ok` contains the reason why the peer cannot be a voter and, if a newer log
/// must be adopted, the reason for that. `Err` contains the decision to carry out instead.
fn may_start(
    o: &Observation,
    config: &Config,
    epoch: &Epoch,
) -> Result<(String, Option<String>), Box<Decision>> {
    if let Some(blocked) = etcd_members::check_takeover(o) {
        return Err(Box::new(blocked));
    }
    let peer = match verdict(o, config, epoch) {
        Verdict::Safe(why) => why,
        Verdict::Not(decision) => return Err(decision),
    };
    match evidence::weigh(o, config, epoch) {
        Evidence::Complete => Ok((peer, None)),
        Evidence::Continued(why) => Ok((peer, Some(why))),
        Evidence::Not(decision) => Err(decision),
    }
}

/// Points the state directories' links at the volume, takes the steps of a takeover, if there are any, and starts the
/// voter.
fn start(o: &Observation, epoch: &Epoch, mut steps: Vec<Step>, reason: String) -> Decision {
    // Stop a running spare first: no database may run while its link changes (invariant I1).
    let links = flips(o, epoch);
    if steps.is_empty() && links.is_empty() {
        if o.services != Services::Running || !o.token {
            steps.push(Step::StartServices);
        }
        steps.push(Step::ConfirmVoter);
    } else {
        let mut all: Vec<Step> = stop_if_needed(o).into_iter().collect();
        all.extend(ordered(steps, links));
        all.extend([Step::StartServices, Step::ConfirmVoter]);
        steps = all;
    }
    Decision::act(State::Recovering, steps, reason)
}

/// Puts the steps of a takeover in order: the epoch's record, then the links, then the recoveries, which reach the
/// databases through the links.
fn ordered(steps: Vec<Step>, links: Vec<Step>) -> Vec<Step> {
    let (begin, recoveries): (Vec<_>, Vec<_>) = steps
        .into_iter()
        .partition(|step| *step == Step::BeginEpoch);
    begin.into_iter().chain(links).chain(recoveries).collect()
}

/// The steps that point the links at the volume, preceded by any steps that save this node's dqlite identity.
fn flips(o: &Observation, epoch: &Epoch) -> Vec<Step> {
    let mut steps = Vec::new();
    for (database, d) in &o.databases {
        if d.leads == LinkTarget::ToVolume {
            continue;
        }
        if d.leads == LinkTarget::Directory {
            // The initial set-up is unfinished, so save this node's identity files before a link replaces the
            // directory. The epoch's owner has them on the volume; the other node has them in this directory.
            match (&d.spare, epoch.owner == o.node) {
                // A crash has interrupted the copy of the identity, which is made again.
                (Contents::Missing | Contents::Trap(_), true) => {
                    steps.push(Step::KeepIdentity(*database));
                }
                // If this node has rejoined the cluster, the identity in its spare directory belongs to a removed
                // member.
                (Contents::Missing, false) | (Contents::Former, _) => {
                    steps.push(Step::KeepOriginal(*database));
                }
                (Contents::Trap(_), false)
                | (
                    Contents::Database
                    | Contents::Waiting
                    | Contents::IdentityOnly
                    | Contents::NoMember
                    | Contents::Joining,
                    _,
                ) => {}
            }
        }
        steps.push(Step::Flip(*database, Target::Volume));
    }
    steps
}

/// The steps that make the databases this node's own, or the reason why that is impossible.
fn recoveries(o: &Observation, config: &Config, epoch: &Epoch) -> Result<Vec<Step>, Box<Decision>> {
    for (database, d) in &o.databases {
        let blocked =
            |reason: String, remedy: &str| Err(Box::new(Decision::blocked(reason, remedy)));
        match &d.volume {
            Contents::Database => {}
            Contents::Missing
            | Contents::IdentityOnly
            | Contents::Waiting
            | Contents::NoMember
            | Contents::Joining
            | Contents::Former => {
                return blocked(
                    format!("the volume's record names {database}, but there is no database in it"),
                    "there is nothing to recover: look at the volume, and at the backups beside the state \
                     directories; see two-node-ha-runbook(7), \"A database is damaged\"",
                );
            }
            Contents::Trap(why) => {
                return blocked(
                    format!("{database} on the volume must not be recovered: {why}"),
                    "nothing is recovered from it; see two-node-ha-runbook(7), \"A database is damaged\"",
                );
            }
        }
        let identity = if d.leads == LinkTarget::Directory {
            &d.original
        } else {
            &d.spare
        };
        match identity {
            Contents::Database | Contents::IdentityOnly | Contents::Waiting => {}
            Contents::Missing | Contents::NoMember | Contents::Joining | Contents::Former => {
                return blocked(
                    format!("this node's identity of {database} is not known: it is not a member"),
                    "join this node to the Kubernetes cluster while the peer is up; see two-node-ha-runbook(7), \"A \
                     state directory is not usable\"",
                );
            }
            // Only an unusable original directory blocks the takeover. From a spare directory, only the identity files
            // are needed.
            Contents::Trap(why) if d.leads == LinkTarget::Directory => {
                return blocked(
                    format!("this node's own directory of {database} is not usable: {why}"),
                    "put it back from a backup of this node, or join the node to the Kubernetes cluster again; see \
                     two-node-ha-runbook(7), \"A state directory is not usable\"",
                );
            }
            Contents::Trap(_) => {}
        }
    }
    let mut steps = Vec::new();
    let begun = epoch.owner == o.node;
    if !begun {
        steps.push(Step::BeginEpoch);
    }
    steps.extend(
        config
            .k8s
            .databases()
            .filter(|d| !begun || epoch.phase(*d) == Phase::Pending)
            .map(Step::Recover),
    );
    Ok(steps)
}
