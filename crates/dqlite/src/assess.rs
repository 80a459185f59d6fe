//! Decides from a [`Scan`], without I/O, whether a state directory is intact, repairable, or has lost entries.

use crate::configuration::Server;
use crate::index_range::IndexRange;
use crate::log::{Log, assemble_log};
use crate::metadata::{Metadata, MetadataFault};
use crate::misnamed::correct_names;
use crate::node::{NodeInfo, Role};
use crate::remedy::RepairStep;
use crate::report::{
    Note, Position, Problem, ProblemKind, Report, SegmentReport, SnapshotReport, Verdict,
};
use crate::scan::{Scan, Snapshot};
use crate::segment::Segment;
use crate::trap::{StartHazard, identity_trap};

/// Reports what a state directory contains and whether dqlite would start on it.
#[must_use]
pub fn assess(scan: &Scan) -> Report {
    let mut problems = Vec::new();
    let mut notes = Vec::new();
    let metadata = check_metadata(scan, &mut problems, &mut notes);
    let (named, mut misnamed) = correct_names(scan);
    let scan = &*named;
    let (base, newest) = find_snapshots(scan);
    let mut log = assemble_log(scan, base);
    check_snapshots(scan, &log, newest, &mut problems, &mut notes);
    problems.append(&mut misnamed);
    problems.append(&mut log.problems);
    notes.append(&mut log.notes);
    check_term(metadata, &log, &mut problems);
    check_missing_log(scan, metadata, &log, &mut problems, &mut notes);
    let (configuration, configuration_index) = find_configuration(&log, &mut problems);
    check_identity(scan, &log, &configuration, &mut problems, &mut notes);
    Report {
        verdict: decide_verdict(scan, &problems, &log),
        last_term: log.last_term,
        last_index: log.last_index,
        metadata,
        configuration,
        configuration_index,
        snapshot: log.base.map(|base| Position {
            term: base.name.term,
            index: base.name.index,
        }),
        snapshots: scan.snapshots.iter().map(report_snapshot).collect(),
        segments: report_segments(scan, &log),
        problems,
        notes,
        info: scan.info.clone().and_then(Result::ok),
        cluster: scan.cluster.clone().and_then(Result::ok),
        other: scan.other.clone(),
    }
}

fn decide_verdict(scan: &Scan, problems: &[Problem], log: &Log<'_>) -> Verdict {
    if !scan.is_dqlite() {
        return Verdict::NotDqlite;
    }
    if problems.iter().all(|problem| problem.lossless) {
        return if problems.is_empty() {
            Verdict::Sound
        } else {
            Verdict::Repairable
        };
    }
    // If no problem specifies a range of lost entries, assume that at least the next entry is lost.
    let next = log.last_index.saturating_add(1);
    let unknown = IndexRange {
        first: next,
        last: next,
    };
    let lost = problems.iter().filter_map(|problem| problem.lost);
    Verdict::Lossy(lost.reduce(IndexRange::span).unwrap_or(unknown))
}

/// Finds the current term and vote (`uvMetadataLoad` in `uv_metadata.c`).
fn check_metadata(
    scan: &Scan,
    problems: &mut Vec<Problem>,
    notes: &mut Vec<Note>,
) -> Option<Metadata> {
    let mut wrong = |file: &str, detail: String, away: &str| {
        // Damaged metadata loses no log entries. The log has the term, and the vote matters only if there are several
        // voters.
        let problem = Problem::new(ProblemKind::Metadata, Some(file), detail, true);
        problems.push(problem.settled_by(vec![RepairStep::leave_out(away)]));
    };
    let mut found: Vec<Metadata> = Vec::new();
    for (half, number) in scan.metadata.iter().zip(1..) {
        let file = format!("metadata{number}");
        match half {
            None => {}
            Some(Ok(metadata)) => found.push(*metadata),
            Some(Err(fault @ MetadataFault::Short(_))) => notes.push(Note {
                file: Some(file),
                detail: format!("{fault}, and dqlite deletes it when it starts"),
            }),
            Some(Err(
                fault @ (MetadataFault::Long(_)
                | MetadataFault::Format(_)
                | MetadataFault::NoVersion),
            )) => wrong(
                &file,
                format!("{fault}, and dqlite refuses to start: move it away"),
                &file,
            ),
        }
    }
    if let [first, second] = found[..] {
        if first.version == second.version {
            let older = if first.term < second.term {
                "metadata1"
            } else {
                "metadata2"
            };
            wrong(
                "metadata2",
                format!(
                    "it has version {}, the same as metadata1, and dqlite refuses to start: move away the one with \
                     the lower term",
                    second.version
                ),
                older,
            );
        }
    }
    found
        .into_iter()
        .max_by_key(|metadata| (metadata.version, metadata.term))
}

/// Returns the newest sound snapshot, and the one that dqlite would load.
fn find_snapshots(scan: &Scan) -> (Option<&Snapshot>, Option<&Snapshot>) {
    let newest = scan
        .snapshots
        .iter()
        .rev()
        .find(|snapshot| snapshot.is_candidate());
    let sound = scan
        .snapshots
        .iter()
        .rev()
        .find(|snapshot| snapshot.sound().is_some());
    (sound, newest)
}

fn check_snapshots(
    scan: &Scan,
    log: &Log<'_>,
    newest: Option<&Snapshot>,
    problems: &mut Vec<Problem>,
    notes: &mut Vec<Note>,
) {
    if let Some(snapshot) = log.base {
        notes.extend(note_wal(snapshot));
    }
    for snapshot in &scan.snapshots {
        let (file, fault) = match (&snapshot.meta, &snapshot.data) {
            (Some(Ok(_)), Some(Ok(_))) => continue,
            (Some(Err(fault)), _) => (format!("{}.meta", snapshot.name), fault.to_string()),
            (_, Some(Err(fault))) => (snapshot.name.to_string(), fault.to_string()),
            (None, _) | (_, None) => (snapshot.name.to_string(), String::new()),
        };
        if !snapshot.is_candidate() {
            notes.push(Note {
                file: Some(file),
                detail: "half a snapshot, left by a crash: dqlite ignores it".to_owned(),
            });
            continue;
        }
        if newest.is_some_and(|newest| snapshot.name < newest.name)
            && log.base.is_some_and(|base| base.name > snapshot.name)
        {
            notes.push(Note {
                file: Some(file),
                detail: format!("{fault}; dqlite does not load it while the newer one is there"),
            });
            continue;
        }
        let index = snapshot.name.index;
        // Dropping this snapshot loses nothing if the log, replayed from an older snapshot or from the start, reaches
        // its index.
        let lossless = log.last_index >= index;
        let remedy = match (lossless, log.base) {
            (true, Some(base)) => format!(
                "move both halves away: {} and the log have it all",
                base.name
            ),
            (true, None) => "move both halves away: the log has it all".to_owned(),
            (false, _) => "no other snapshot and log reach up to it".to_owned(),
        };
        let detail = format!("{fault}, and dqlite refuses to start: {remedy}");
        let problem = Problem::new(ProblemKind::Snapshot, Some(&file), detail, lossless)
            .settled_by(leave_out_snapshot(snapshot));
        problems.push(if lossless {
            problem
        } else {
            problem.losing(IndexRange {
                first: log.last_index.saturating_add(1),
                last: index,
            })
        });
    }
}

/// Notes a WAL in a snapshot. dqlite before 1.17 writes a database's WAL into the snapshot, later versions do not
/// (`fsm.c`). 1.18.3 and 1.18.4 abort if there is one (they assert `header.wal_size == 0`); 1.18.5 accepts it again.
fn note_wal(snapshot: &Snapshot) -> Option<Note> {
    let data = snapshot.data.as_ref()?.as_ref().ok()?;
    let database = data.databases.iter().find(|database| database.wal > 0)?;
    Some(Note {
        file: Some(snapshot.name.to_string()),
        detail: format!(
            "it holds a WAL of {} bytes for the database {}: dqlite 1.18.3 and 1.18.4 abort on it, other \
             versions read it",
            database.wal, database.name
        ),
    })
}

/// Checks whether the log or its snapshot has a higher term than the metadata.
fn check_term(metadata: Option<Metadata>, log: &Log<'_>, problems: &mut Vec<Problem>) {
    let of_snapshot = log.base.map(|base| base.name.term);
    let (Some(metadata), Some(highest)) = (metadata, log.highest.max(of_snapshot)) else {
        return;
    };
    if highest > metadata.term {
        let file = ["metadata2", "metadata1"][usize::from(metadata.version % 2 == 1)];
        let detail = format!(
            "it is of term {}, but the log or its snapshot is of term {highest}: it is an older copy, or \
             damaged",
            metadata.term
        );
        problems.push(
            Problem::new(ProblemKind::Metadata, Some(file), detail, true)
                .settled_by(vec![raise_term(log)]),
        );
    }
}

/// Checks for metadata with a term but no log. On the node that bootstrapped the cluster this means data loss, unless
/// `info.yaml` shows that it was made a spare ([`crate::prepare_spare`]). Either way dqlite would start and wait for a
/// leader.
fn check_missing_log(
    scan: &Scan,
    metadata: Option<Metadata>,
    log: &Log<'_>,
    problems: &mut Vec<Problem>,
    notes: &mut Vec<Note>,
) {
    let has_term = metadata.is_some_and(|metadata| metadata.term > 0);
    if !has_term || log.last_index > 0 || !log.problems.is_empty() || !problems.is_empty() {
        return;
    }
    match &scan.info {
        Some(Ok(info)) if info.is_bootstrap() && info.role != Role::Spare => {
            let detail = format!(
                "there is a term but no log, and {} has founded its cluster: all snapshots and \
                 segments are gone, and dqlite waits for a leader that has them",
                info.id
            );
            problems.push(
                Problem::new(ProblemKind::Configuration, None, detail, false)
                    .losing(IndexRange { first: 1, last: 1 }),
            );
        }
        Some(_) | None => notes.push(Note {
            file: None,
            detail: "there is a term but no log: a member that holds no data, or one whose \
                     snapshots and segments are gone"
                .to_owned(),
        }),
    }
}

/// Finds the current raft configuration (`restoreMostRecentConfigurationEntry` in `start.c`).
fn find_configuration(log: &Log<'_>, problems: &mut Vec<Problem>) -> (Vec<Server>, Option<u64>) {
    let meta = log.base.and_then(Snapshot::sound);
    let of_snapshot = meta.map(|meta| meta.configuration_index);
    match log.change {
        Some((index, change)) if Some(index) > of_snapshot => match &change.servers {
            Ok(servers) => (servers.clone(), Some(index)),
            Err(fault) => {
                let detail =
                    format!("the entry with index {index}: {fault}; dqlite refuses to start");
                problems.push(
                    Problem::new(ProblemKind::Configuration, None, detail, false).losing(
                        IndexRange {
                            first: index,
                            last: log.last_index,
                        },
                    ),
                );
                (Vec::new(), Some(index))
            }
        },
        _ => meta.map_or((Vec::new(), None), |meta| {
            (meta.servers.clone(), Some(meta.configuration_index))
        }),
    }
}

/// A step that raises the term above that of every entry. This node may have voted in the log's last term, but it
/// cannot have voted in the new one.
fn raise_term(log: &Log<'_>) -> RepairStep {
    let of_snapshot = log.base.map_or(0, |base| base.name.term);
    let highest = log.highest.unwrap_or(0).max(log.last_term);
    let highest = highest.max(of_snapshot);
    RepairStep::Term {
        term: highest.saturating_add(1),
    }
}

fn is_member(configuration: &[Server], id: u64) -> bool {
    configuration.iter().any(|server| server.id == id)
}

/// Steps that rebuild `cluster.yaml` from raft's configuration.
fn rebuild_cluster(configuration: &[Server]) -> Vec<RepairStep> {
    if configuration.is_empty() {
        return Vec::new();
    }
    let nodes = configuration.iter().map(node_of).collect();
    vec![RepairStep::Cluster { nodes }]
}

/// Steps that rebuild `info.yaml` from raft's configuration. With several members it is unknown which one this node is.
fn rebuild_info(configuration: &[Server]) -> Vec<RepairStep> {
    match configuration {
        [only] => vec![RepairStep::Info {
            node: node_of(only),
        }],
        _ => Vec::new(),
    }
}

fn node_of(server: &Server) -> NodeInfo {
    NodeInfo {
        id: server.id,
        address: server.address.clone(),
        role: server.role,
    }
}

/// Steps that omit a snapshot's data file and meta file, if they exist.
pub(crate) fn leave_out_snapshot(snapshot: &Snapshot) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    if snapshot.data.is_some() {
        steps.push(RepairStep::leave_out(snapshot.name.to_string()));
    }
    if snapshot.meta.is_some() {
        steps.push(RepairStep::leave_out(format!("{}.meta", snapshot.name)));
    }
    steps
}

/// Checks the YAML files on their own and against raft's configuration.
fn check_identity(
    scan: &Scan,
    log: &Log<'_>,
    configuration: &[Server],
    problems: &mut Vec<Problem>,
    notes: &mut Vec<Note>,
) {
    let mut wrong =
        |file: Option<&str>, detail: String, lossless: bool, remedy: Vec<RepairStep>| {
            let problem = Problem::new(ProblemKind::Identity, file, detail, lossless);
            problems.push(problem.settled_by(remedy));
        };
    if let Some(Err(fault)) = &scan.info {
        let remedy = rebuild_info(configuration);
        wrong(Some(crate::INFO_FILE), fault.clone(), true, remedy);
    }
    if let Some(Err(fault)) = &scan.cluster {
        let remedy = rebuild_cluster(configuration);
        wrong(Some(crate::CLUSTER_FILE), fault.clone(), true, remedy);
    }
    let directory = scan.directory();
    if let Some(trap) = directory.as_ref().and_then(identity_trap) {
        let has_data = directory.as_ref().is_some_and(crate::Directory::has_data);
        match &trap {
            // Only a note: LXD and direct users of libdqlite have no `info.yaml` or `cluster.yaml`.
            StartHazard::NoIdentity => notes.push(Note {
                file: None,
                detail:
                    "there is neither info.yaml nor cluster.yaml: a program that uses go-dqlite's `app` would \
                         consider itself the founder here"
                        .to_owned(),
            }),
            // If the directory has data, only the term is missing, and new metadata repairs that without loss.
            StartHazard::EmptyBootstrap { .. } | StartHazard::NoMetadata => {
                let remedy = has_data.then(|| raise_term(log));
                let remedy = remedy.into_iter().collect();
                wrong(None, trap.to_string(), has_data, remedy);
            }
            StartHazard::NoCluster => wrong(None, trap.to_string(), true, rebuild_cluster(configuration)),
            StartHazard::NoInfo => wrong(None, trap.to_string(), true, rebuild_info(configuration)),
            StartHazard::BootstrapJoins { .. } | StartHazard::JoinsAgain => {
                // Remove the `join` marker only if raft lists this node. Otherwise the node crashed before it had
                // joined.
                let joined = scan.info.as_ref().and_then(|info| info.as_ref().ok());
                let joined = joined.is_some_and(|info| is_member(configuration, info.id));
                let remedy = joined.then(|| RepairStep::leave_out("join"));
                wrong(None, trap.to_string(), true, remedy.into_iter().collect());
            }
        }
    }
    let Some(Ok(info)) = &scan.info else {
        return;
    };
    if configuration.is_empty() {
        return;
    }
    match configuration.iter().find(|server| server.id == info.id) {
        None => notes.push(Note {
            file: Some(crate::INFO_FILE.to_owned()),
            detail: format!(
                "according to raft, {} is not a member of this cluster",
                info.id
            ),
        }),
        Some(server) if server.address != info.address => notes.push(Note {
            file: Some(crate::INFO_FILE.to_owned()),
            detail: format!(
                "according to raft, the address of this node is {}, not {}",
                server.address, info.address
            ),
        }),
        Some(_) => {}
    }
    if let Some(Ok(cluster)) = &scan.cluster {
        let differs = cluster.len() != configuration.len()
            || configuration.iter().any(|server| {
                let same = |node: &crate::NodeInfo| {
                    node.id == server.id
                        && node.address == server.address
                        && node.role == server.role
                };
                !cluster.iter().any(same)
            });
        if differs {
            notes.push(Note {
                file: Some(crate::CLUSTER_FILE.to_owned()),
                detail: "it differs from raft's configuration, which is the one that counts"
                    .to_owned(),
            });
        }
    }
}

fn report_snapshot(snapshot: &Snapshot) -> SnapshotReport {
    let data = match &snapshot.data {
        Some(Ok(data)) => Some(data),
        Some(Err(_)) | None => None,
    };
    SnapshotReport {
        file: snapshot.name.to_string(),
        term: snapshot.name.term,
        index: snapshot.name.index,
        sound: snapshot.sound().is_some(),
        size: snapshot.size,
        content: data.map_or(0, |data| data.size),
        databases: data.map_or_else(Vec::new, |data| data.databases.clone()),
    }
}

fn report_segments(scan: &Scan, log: &Log<'_>) -> Vec<SegmentReport> {
    let report = |file: &str, open: bool, content: &Segment, named: Option<u64>| {
        let position = log.loaded.iter().find(|(loaded, _)| *loaded == file);
        let first = position.map(|(_, first)| *first).or(named);
        let first = first.filter(|_| content.entries > 0);
        SegmentReport {
            file: file.to_owned(),
            open,
            first_index: first,
            last_index: first.map(|first| first.saturating_add(content.entries - 1)),
            entries: content.entries,
            batches: content.batches,
            first_term: content.terms.first,
            last_term: content.terms.last,
            size: content.size,
            used: content.used,
            loaded: position.is_some(),
        }
    };
    let closed = scan
        .closed
        .iter()
        .map(|s| report(&s.file, false, &s.content, Some(s.first)));
    let open = scan
        .open
        .iter()
        .map(|s| report(&s.file, true, &s.content, None));
    closed.chain(open).collect()
}
