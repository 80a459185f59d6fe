//! Assembles the log as dqlite would, and finds what can be kept if dqlite would refuse it.
//!
//! The rules are those of `uvFilterSegments` and `uvSegmentLoadAll` (`uv.c`, `uv_segment.c`) in 1.11 to 1.18. The
//! contiguous closed segments up to the newest one must reach back to the snapshot. The entries in open segments follow
//! them, in the order of the segments' numbers.

mod gap;
mod load;

use load::fault_of;

use crate::entry::Change;
use crate::index_range::IndexRange;
use crate::remedy::{Offer, RepairStep};
use crate::report::{Note, Problem, ProblemKind};
use crate::scan::{ClosedSegment, OpenSegment, Scan, Snapshot};
use crate::segment::Segment;

/// The assembled log.
#[derive(Debug, Default)]
pub(crate) struct Log<'a> {
    /// The snapshot that the log follows.
    pub base: Option<&'a Snapshot>,
    /// Index of the last entry that can be kept; the snapshot's index if there is none.
    pub last_index: u64,
    /// Term of that entry.
    pub last_term: u64,
    /// The highest term in the log, ignoring configurations that were added by a recovery.
    pub highest: Option<u64>,
    /// The last configuration and its index.
    pub change: Option<(u64, &'a Change)>,
    /// The loaded segments: file name and index of the first entry.
    pub loaded: Vec<(&'a str, u64)>,
    /// The problems of the log.
    pub problems: Vec<Problem>,
    /// Informational findings that need no repair.
    pub notes: Vec<Note>,
    /// All segments, in dqlite's order.
    order: Vec<&'a str>,
}

/// The segments that may still be loaded.
struct Candidates<'a> {
    closed: Vec<&'a ClosedSegment>,
    open: Vec<(&'a str, &'a Segment)>,
}

impl Candidates<'_> {
    /// Number of entries in the open segments, as far as they can be counted.
    fn open_entries(&self) -> u64 {
        count_traced(&self.open)
    }

    fn open_is_unused(&self) -> bool {
        self.open.iter().all(|(_, content)| content.is_unused())
    }
}

/// Number of entries detectable in these open segments, including damaged entries.
fn count_traced(open: &[(&str, &Segment)]) -> u64 {
    let each = open.iter().map(|(_, content)| content.traced());
    each.fold(0, u64::saturating_add)
}

/// Whether the gap in the `open-N` numbers after this segment is harmless. While the file system rejects writes, each
/// attempt by dqlite wastes one preallocated segment, which stays empty, and one number, which gets no file
/// (`uv_prepare.c`). The next written segment still continues this one, and dqlite loads it that way.
///
/// If other segments have been closed since, this segment is stale instead. Only the modification times of the files
/// distinguish the two cases.
fn has_skipped_numbers(scan: &Scan, segment: &OpenSegment) -> bool {
    let next = |other: &&OpenSegment| segment.counter.checked_add(1) == Some(other.counter);
    let next = scan.open.iter().find(next);
    next.is_some_and(|next| next.content.is_blank()) && scan.newest.contains(&segment.counter)
}

/// The longest suffix of `closed` without a gap in its indexes.
fn contiguous_run<'a, 'b>(closed: &'b [&'a ClosedSegment]) -> &'b [&'a ClosedSegment] {
    let mut start = closed.len().saturating_sub(1);
    while start > 0 && closed[start - 1].last.checked_add(1) == Some(closed[start].first) {
        start -= 1;
    }
    &closed[start..]
}

/// Number of entries according to the segment's name.
fn entries_by_name(segment: &ClosedSegment) -> u64 {
    (segment.last - segment.first).saturating_add(1)
}

/// An upper bound for the segment's last index: the one in its name, capped by the number of entries that fit into a
/// file. Each entry takes at least 16 bytes, and a segment has 8 MiB (`UV__MAX_SEGMENT_SIZE` in `uv.h`) unless a single
/// batch is larger.
fn last_possible(segment: &ClosedSegment) -> u64 {
    const SEGMENT: u64 = 8 << 20;
    const ENTRY: u64 = 16;
    // Assume one more entry than was detected, if the range in the name allows it.
    let traced = segment.content.traced().saturating_add(1);
    let most = (segment.content.size.max(SEGMENT) / ENTRY).max(traced);
    segment.last.min(segment.first.saturating_add(most - 1))
}

/// Assembles the log that follows a snapshot.
pub(crate) fn assemble_log<'a>(scan: &'a Scan, base: Option<&'a Snapshot>) -> Log<'a> {
    let closed = scan.closed.iter().map(|segment| segment.file.as_str());
    let open = scan.open.iter().map(|segment| segment.file.as_str());
    let mut log = Log {
        base,
        order: closed.chain(open).collect(),
        ..Log::default()
    };
    let mut parts = Candidates {
        closed: Vec::new(),
        open: scan
            .open
            .iter()
            .map(|open| (open.file.as_str(), &open.content))
            .collect(),
    };
    for segment in &scan.closed {
        if segment.first == 0 || segment.first > segment.last {
            log.problem(
                ProblemKind::Misnamed,
                Some(&segment.file),
                "its name is not a range of indexes, and dqlite aborts on it: move the file away"
                    .to_owned(),
                segment.content.entries == 0,
                vec![RepairStep::leave_out(&segment.file)],
            );
        } else {
            parts.closed.push(segment);
        }
    }
    let held = Log::remove_duplicates(&mut parts);
    let gap = Log::split_at_number_gap(scan, &mut parts);
    log.close_gap(scan, &mut parts);
    log.drop_covered(&mut parts);
    log.load_segments(&parts);
    if let Some(gap) = gap {
        log.report_number_gap(gap);
    }
    log.report_duplicates(&held);
    log.report_overlaps(scan, &held);
    log.note_unloaded(scan);
    log
}

impl<'a> Log<'a> {
    /// The last index that the snapshot covers.
    fn covered(&self) -> u64 {
        self.base.map_or(0, |base| base.name.index)
    }

    fn problem(
        &mut self,
        kind: ProblemKind,
        file: Option<&str>,
        detail: String,
        lossless: bool,
        remedy: Vec<RepairStep>,
    ) {
        let problem = Problem::new(kind, file, detail, lossless);
        self.problems.push(problem.settled_by(remedy));
    }

    fn loss(
        &mut self,
        kind: ProblemKind,
        file: &str,
        detail: String,
        lost: IndexRange,
        remedy: Vec<RepairStep>,
    ) {
        let problem = Problem::new(kind, Some(file), detail, false);
        self.problems.push(problem.losing(lost).settled_by(remedy));
    }

    /// Steps that leave out every segment after this one.
    fn leave_out_following(&self, file: &str) -> Vec<RepairStep> {
        let at = self.order.iter().position(|other| *other == file);
        let behind = at.map_or(&[][..], |at| &self.order[at + 1..]);
        behind.iter().copied().map(RepairStep::leave_out).collect()
    }

    /// Repair steps that truncate `file` to `entries` entries (`size` bytes) and drop all later segments. `first` is
    /// the index of its first entry. An open segment stays open.
    fn end_log_at(
        &self,
        file: &str,
        is_open: bool,
        first: u64,
        (entries, size): (u64, u64),
    ) -> Vec<RepairStep> {
        let last = match (entries, is_open) {
            (0, _) => RepairStep::leave_out(file),
            (_, true) => RepairStep::cut(file, size),
            (entries, false) => RepairStep::close(file, size, first, entries),
        };
        let mut steps = vec![last];
        steps.extend(self.leave_out_following(file));
        steps
    }

    fn note(&mut self, file: &str, detail: String) {
        self.notes.push(Note {
            file: Some(file.to_owned()),
            detail,
        });
    }

    /// Finds a gap in the numbers of the open segments, and removes the segments after it from the candidates. dqlite
    /// numbers open segments without gaps and closes them in that order, unless a write was refused (see
    /// [`Self::offer_stale_segments`] and [`has_skipped_numbers`]). Returns the file before the gap, the file after it,
    /// and the number of entries after it.
    fn split_at_number_gap(
        scan: &'a Scan,
        parts: &mut Candidates<'a>,
    ) -> Option<(&'a str, &'a str, u64)> {
        let mut used = scan.open.iter().filter(|open| !open.content.is_blank());
        let mut before = used.next()?;
        for open in used {
            if before.counter.checked_add(1) < Some(open.counter)
                && !has_skipped_numbers(scan, before)
            {
                let at = parts.open.iter().position(|(file, _)| *file == open.file)?;
                let behind = parts.open.split_off(at);
                return Some((&before.file, &open.file, count_traced(&behind)));
            }
            before = open;
        }
        None
    }

    /// Reports the gap that [`Self::split_at_number_gap`] has found, once the end of the log is known.
    fn report_number_gap(&mut self, (before, file, entries): (&str, &str, u64)) {
        let first = self.last_index.saturating_add(1);
        let detail = format!(
            "the open segments between {before} and this one are missing, and dqlite would \
             number the entries in it as if there had been none"
        );
        let lost = IndexRange {
            first,
            // The loss is the `entries` after the gap, plus at least one entry in the gap.
            last: first.saturating_add(entries),
        };
        let problem = Problem::new(ProblemKind::Order, Some(file), detail, false);
        self.problems.push(
            problem
                .losing(lost)
                .settled_by(self.leave_out_following(before))
                .offering(Some(self.offer_stale_segments(before, file))),
        );
    }

    /// Proposes an opt-in repair that drops the open segments up to `before` as stale. After a failed write, as on a
    /// volume that is read-only for a while, dqlite continues in another segment (`uvAliveSegmentWriteCb` in
    /// `uv_append.c`). If dqlite cannot rename the previous segment, that segment stays open permanently. The stale
    /// entries precede everything that was closed since, but the next start of dqlite takes them for the newest.
    fn offer_stale_segments(&self, before: &str, file: &str) -> Offer {
        let open = self.order.iter().filter(|other| other.starts_with("open-"));
        let up_to = open.clone().position(|other| *other == before);
        let steps = open.take(up_to.map_or(0, |at| at + 1));
        Offer {
            steps: steps.copied().map(RepairStep::leave_out).collect(),
            evidence: format!(
                "dqlite leaves a segment behind when a write is refused, as on a file system that is read-only for \
                 a while, and continues in others. If {before} was last written before the newest closed segment \
                 was, by the dates of `ls -l --full-time`, it is one of those: its entries precede the segments \
                 closed since, and {file} continues where the closed ones end"
            ),
        }
    }

    /// Adds a segment to the log.
    fn load(&mut self, file: &'a str, content: &'a Segment, first: u64) {
        if self.base.is_none() && self.loaded.is_empty() && !content.starts_with_change {
            self.loss(
                ProblemKind::Configuration,
                file,
                "there is no snapshot, and the log does not begin with a configuration: dqlite \
                 aborts on it"
                    .to_owned(),
                IndexRange {
                    first,
                    last: first.saturating_add(content.entries.saturating_sub(1)),
                },
                Vec::new(),
            );
        }
        let fall = match (content.terms.first, self.highest) {
            (Some(term), Some(highest)) if term < highest => Some((0, 0, 0)),
            _ => content
                .terms
                .decrease
                .map(|fall| (fall.before, fall.batch_before, fall.batch_at)),
        };
        let last = first.saturating_add(content.entries.saturating_sub(1));
        if let Some((before, kept, size)) = fall {
            let is_open = file.starts_with("open-");
            let remedy = self.end_log_at(file, is_open, first, (kept, size));
            self.loss(
                ProblemKind::Order,
                file,
                "its terms decrease: it is from another log than what precedes it, or from an older copy"
                    .to_owned(),
                IndexRange {
                    first: first.saturating_add(before),
                    last,
                },
                remedy,
            );
        }
        self.highest = self.highest.max(content.terms.highest);
        if let Some(change) = &content.change {
            self.change = Some((first.saturating_add(change.before), change));
        }
        if last >= self.last_index {
            self.last_index = last;
            self.last_term = content.terms.last.unwrap_or(self.last_term);
        }
        self.loaded.push((file, first));
    }

    /// Forgets the segments loaded so far: the snapshot covers them, and the repair will drop them.
    fn drop_loaded(&mut self, up_to: u64) {
        debug_assert!(up_to <= self.covered());
        self.loaded.clear();
        self.change = None;
    }

    /// Notes the segments that dqlite would not load.
    fn note_unloaded(&mut self, scan: &'a Scan) {
        if self
            .problems
            .iter()
            .any(|problem| problem.kind == ProblemKind::Gap && !problem.lossless)
        {
            return;
        }
        let run = self.loaded.first().map_or(u64::MAX, |(_, first)| *first);
        for segment in &scan.closed {
            let loaded = self.loaded.iter().any(|(file, _)| *file == segment.file);
            let named = |problem: &Problem| problem.file.as_deref() == Some(&segment.file);
            if loaded || self.problems.iter().any(named) || segment.first > run {
                continue;
            }
            let damage = if segment.content.is_whole()
                && segment.content.entries == entries_by_name(segment)
            {
                String::new()
            } else {
                format!(" ({})", fault_of(segment))
            };
            self.note(
                &segment.file,
                format!("not loaded: the snapshot or a newer segment takes its place{damage}"),
            );
        }
    }
}
