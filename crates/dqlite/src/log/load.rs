//! Loads the segments in order, up to the first loss.

use super::{Candidates, Log, contiguous_run, count_traced, entries_by_name, last_possible};
use crate::batch::BatchFault;
use crate::damage::{Damage, DamageKind};
use crate::index_range::IndexRange;
use crate::remedy::RepairStep;
use crate::report::{Problem, ProblemKind};
use crate::scan::ClosedSegment;
use crate::segment::{Segment, SegmentEnd};

impl<'a> Log<'a> {
    /// Loads the remaining segments in order, up to the first loss.
    pub(super) fn load_segments(&mut self, parts: &Candidates<'a>) {
        let covered = self.covered();
        (self.last_index, self.last_term) = self
            .base
            .map_or((0, 0), |base| (base.name.index, base.name.term));
        let closed = contiguous_run(&parts.closed);
        let mut next = closed
            .first()
            .map_or(covered.saturating_add(1), |first| first.first);
        let traced_to = closed.last().map_or(covered, |last| last_possible(last));
        let traced_to = traced_to.saturating_add(parts.open_entries());
        let all_counted = parts.open.iter().all(|(_, content)| content.is_counted());
        for (number, segment) in closed.iter().enumerate() {
            let content = &segment.content;
            let is_last = number + 1 == closed.len();
            match fitness(segment, covered, is_last, parts) {
                Fitness::Sound => {}
                Fitness::Superfluous => {
                    self.problem(
                        ProblemKind::Damaged,
                        Some(&segment.file),
                        format!(
                            "{}, and dqlite refuses to start; the snapshot has all that is in it: \
                             move it and the segments before it away",
                            fault_of(segment)
                        ),
                        true,
                        // Also drop older segments before a gap, or dqlite would number the open segments' entries from
                        // the end of one of those.
                        parts
                            .closed
                            .iter()
                            .filter(|before| {
                                let end = before.first.saturating_add(before.content.entries);
                                before.last <= segment.last
                                    || before.first <= segment.first
                                        && end <= covered.saturating_add(1)
                            })
                            .map(|segment| RepairStep::leave_out(&segment.file))
                            .collect(),
                    );
                    self.drop_loaded(segment.last);
                    next = segment.last.saturating_add(1);
                    continue;
                }
                Fitness::TooLong => self.problem(
                    ProblemKind::Damaged,
                    Some(&segment.file),
                    format!(
                        "all entries of its name are sound, but bytes follow them, and dqlite does not accept it: \
                         cut it off at byte {}",
                        content.used
                    ),
                    true,
                    vec![RepairStep::cut(&segment.file, content.used)],
                ),
                // The snapshot covers every entry in the segments, so dropping them all loses nothing.
                Fitness::Damaged { .. } if traced_to <= covered && all_counted => {
                    self.problem(
                        ProblemKind::Damaged,
                        Some(&segment.file),
                        format!(
                            "{}, and dqlite does not accept it; the snapshot has all that the segments have, up to \
                             index {traced_to}: move them all away",
                            fault_of(segment)
                        ),
                        true,
                        self.order.iter().copied().map(RepairStep::leave_out).collect(),
                    );
                    self.drop_loaded(covered);
                    return;
                }
                Fitness::Damaged { keep } => {
                    let lost = IndexRange {
                        first: segment
                            .first
                            .saturating_add(keep)
                            .max(covered.saturating_add(1)),
                        last: traced_to,
                    };
                    let silently = if is_last && !matches!(content.end, SegmentEnd::Short) {
                        "; dqlite starts without it and what follows, and reports no error"
                    } else {
                        ", and dqlite refuses to start"
                    };
                    let detail = format!("{}{silently}", fault_of(segment));
                    let remedy =
                        self.end_log_at(&segment.file, false, segment.first, (keep, content.used));
                    let missing = IndexRange {
                        first: segment.first.saturating_add(keep),
                        last: last_possible(segment),
                    };
                    let problem =
                        Problem::new(ProblemKind::Damaged, Some(&segment.file), detail, false);
                    self.problems.push(
                        problem
                            .losing(lost)
                            .missing(remedy[..1].to_vec(), missing, false)
                            .settled_by(remedy),
                    );
                    if keep > 0 {
                        self.load(&segment.file, content, segment.first);
                    }
                    return;
                }
            }
            self.load(&segment.file, content, segment.first);
            next = segment.last.saturating_add(1);
        }
        let mut closing = Vec::new();
        for (number, (file, content)) in parts.open.iter().enumerate() {
            let behind = count_traced(&parts.open[number + 1..]);
            let before = closing.clone();
            if content.entries > 0 {
                self.load(file, content, next);
                closing.push(RepairStep::close(file, content.used, next, content.entries));
                next = next.saturating_add(content.entries);
            }
            if !self.open_end(file, content, before, next, behind) {
                return;
            }
        }
    }

    /// Checks the end of an open segment. Returns false if the segments after it are lost.
    ///
    /// `before` are the steps that close the open segments before it.
    fn open_end(
        &mut self,
        file: &str,
        content: &Segment,
        before: Vec<RepairStep>,
        next: u64,
        behind: u64,
    ) -> bool {
        let left = content.size - content.used;
        let here = content.traced() - content.entries;
        let lost = |entries: u64| IndexRange {
            first: next,
            last: next.saturating_add(entries.saturating_add(behind).saturating_sub(1)),
        };
        let lost_here = |entries: u64| IndexRange {
            first: next,
            last: next.saturating_add(entries.saturating_sub(1)),
        };
        let nothing_here = |log: &Self| {
            let mut steps = vec![RepairStep::leave_out(file)];
            if behind > 0 {
                steps.extend(log.leave_out_following(file));
            }
            steps
        };
        match &content.end {
            SegmentEnd::Whole | SegmentEnd::Empty => true,
            // Fewer than 16 bytes are left, which is too short for a batch.
            SegmentEnd::Zeros if content.used > 0 && left < 16 => {
                self.problem(
                    ProblemKind::CutOff,
                    Some(file),
                    format!(
                        "it was cut off within the zeros behind its last entry, and dqlite refuses \
                         to start: cut it off at byte {}",
                        content.used
                    ),
                    true,
                    vec![RepairStep::cut(file, content.used)],
                );
                true
            }
            SegmentEnd::Zeros => true,
            SegmentEnd::Short => {
                self.problem(
                    ProblemKind::CutOff,
                    Some(file),
                    "it is too short to hold anything, and dqlite refuses to start: move it away"
                        .to_owned(),
                    true,
                    vec![RepairStep::leave_out(file)],
                );
                true
            }
            SegmentEnd::Format { format, entries: 0 } => {
                self.problem(
                    ProblemKind::Damaged,
                    Some(file),
                    format!("it has format {format} and holds no entries: move it away"),
                    behind == 0,
                    nothing_here(self),
                );
                behind == 0
            }
            SegmentEnd::Format { format, entries } => {
                self.loss(
                    ProblemKind::Damaged,
                    file,
                    format!(
                        "it has format {format}, not 1, but holds {entries} complete entries; dqlite starts without \
                         them and reports no error"
                    ),
                    lost(*entries),
                    self.end_log_at(file, true, next, (0, 0)),
                );
                false
            }
            SegmentEnd::Bad(damage) if content.ends_before(damage) => {
                self.problem(
                    ProblemKind::CutOff,
                    Some(file),
                    "it ends before its first entry, and dqlite refuses to start: move it away"
                        .to_owned(),
                    behind == 0,
                    nothing_here(self),
                );
                behind == 0
            }
            SegmentEnd::Bad(damage) if damage.kind == DamageKind::Torn && behind == 0 => {
                self.note(
                    file,
                    format!(
                        "the last write, at byte {}, did not reach the disk completely ({}): a crash cut it off \
                         before it was acknowledged, and dqlite drops it when it starts",
                        damage.at, damage.fault
                    ),
                );
                true
            }
            SegmentEnd::Bad(damage) => {
                let consequence = match damage.fault {
                    BatchFault::Short { .. } | BatchFault::UnknownType(_) => {
                        "dqlite refuses to start"
                    }
                    BatchFault::NoEntries
                    | BatchFault::TooMany(_)
                    | BatchFault::Header { .. }
                    | BatchFault::Data { .. } => {
                        "dqlite starts without it and what follows, and reports no error"
                    }
                };
                let detail = format!("{}; {consequence}", fault_at(damage));
                let remedy = self.end_log_at(file, true, next, (content.entries, content.used));
                let problem = Problem::new(ProblemKind::Damaged, Some(file), detail, false);
                // Restored entries go into a closed segment, so all open segments before them must be closed too.
                let mut steps = before;
                steps.push(match content.entries {
                    0 => RepairStep::leave_out(file),
                    entries => {
                        RepairStep::close(file, content.used, next.saturating_sub(entries), entries)
                    }
                });
                let (range, at_least) = match damage.entries {
                    Some(_) => (lost_here(here), false),
                    // The number of lost entries is unknown, so the rest of the log is missing too.
                    None => (lost(here), true),
                };
                if at_least {
                    steps.extend(self.leave_out_following(file));
                }
                self.problems.push(
                    problem
                        .losing(lost(here))
                        .settled_by(remedy)
                        .missing(steps, range, at_least),
                );
                false
            }
        }
    }
}

/// Whether a closed segment can be loaded.
enum Fitness {
    /// The segment is valid.
    Sound,
    /// The segment is damaged, but the snapshot has all its entries.
    Superfluous,
    /// The segment is valid once it is cut off after its entries.
    TooLong,
    /// The segment is damaged; only its first `keep` entries can be kept.
    Damaged { keep: u64 },
}

fn fitness(
    segment: &ClosedSegment,
    covered: u64,
    is_last: bool,
    parts: &Candidates<'_>,
) -> Fitness {
    let content = &segment.content;
    let entries_by_name = entries_by_name(segment);
    if content.entries == entries_by_name {
        return if content.is_whole() {
            Fitness::Sound
        } else {
            Fitness::TooLong
        };
    }
    // A damaged segment that the snapshot covers can be dropped, unless that would renumber the open segments' entries:
    // without a closed segment, they start right after the snapshot.
    if segment.last <= covered && (!is_last || segment.last == covered || parts.open_is_unused()) {
        return Fitness::Superfluous;
    }
    Fitness::Damaged {
        keep: if content.entries < entries_by_name {
            content.entries
        } else {
            0
        },
    }
}

/// The damage of a closed segment, as text.
pub(super) fn fault_of(segment: &ClosedSegment) -> String {
    let content = &segment.content;
    match &content.end {
        SegmentEnd::Whole | SegmentEnd::Zeros => format!(
            "it holds {} entries and not the {} of its name",
            content.entries,
            entries_by_name(segment)
        ),
        SegmentEnd::Empty => "it is empty".to_owned(),
        SegmentEnd::Short => "it is too short to hold anything".to_owned(),
        SegmentEnd::Format { format, .. } => format!("it has format {format}, not 1"),
        SegmentEnd::Bad(damage) => fault_at(damage),
    }
}

fn fault_at(damage: &Damage) -> String {
    let nature = match damage.kind {
        DamageKind::FlippedBit => ", where one bit has flipped",
        DamageKind::Torn | DamageKind::CutOff | DamageKind::Unknown => "",
    };
    let behind = match damage.behind {
        0 => String::new(),
        entries => format!(", and {entries} complete entries behind it are cut off from the log"),
    };
    format!(
        "the batch of entries at byte {} cannot be read: {}{nature}{behind}",
        damage.at, damage.fault
    )
}
