//! Gaps between the snapshot and the segments, and segments that claim the same entries.

use super::{Candidates, Log, contiguous_run, entries_by_name, last_possible};
use crate::assess::leave_out_snapshot;
use crate::index_range::IndexRange;
use crate::remedy::{Offer, RepairStep};
use crate::report::{Problem, ProblemKind};
use crate::scan::{ClosedSegment, Scan};
use crate::segment::SegmentEnd;

impl<'a> Log<'a> {
    /// Drops each closed segment whose entries are all in another one, since the overlap would break the contiguous
    /// sequence. Of two intact segments with the same range, keeps the one with dqlite's zero-padded name. Returns each
    /// dropped segment with the file that has its entries.
    pub(super) fn remove_duplicates(
        parts: &mut Candidates<'a>,
    ) -> Vec<(&'a ClosedSegment, &'a str)> {
        let mut kept: Vec<&'a ClosedSegment> = Vec::new();
        let mut held = Vec::new();
        for &segment in &parts.closed {
            if let Some(holder) = kept.iter().find(|other| contains_all_of(other, segment)) {
                held.push((segment, holder.file.as_str()));
                continue;
            }
            kept.retain(|other| {
                let superfluous = contains_all_of(segment, other);
                if superfluous {
                    held.push((*other, segment.file.as_str()));
                }
                !superfluous
            });
            kept.push(segment);
        }
        parts.closed = kept;
        held
    }

    /// Reports what [`Self::remove_duplicates`] has removed, once the end of the log is known.
    pub(super) fn report_duplicates(&mut self, held: &[(&'a ClosedSegment, &'a str)]) {
        for (segment, holder) in held {
            let detail = format!(
                "{holder} contains everything in this one, and it is a matter of luck which one dqlite loads and \
                 whether it starts: move this one away"
            );
            let remedy = vec![RepairStep::leave_out(&segment.file)];
            let last = last_possible(segment);
            if last <= self.last_index {
                self.problem(
                    ProblemKind::Order,
                    Some(&segment.file),
                    detail,
                    true,
                    remedy,
                );
            } else {
                // The range in the duplicate's name extends past the end of the log, so those entries are lost.
                let lost = IndexRange {
                    first: self.last_index.saturating_add(1),
                    last,
                };
                self.loss(ProblemKind::Order, &segment.file, detail, lost, remedy);
            }
        }
    }

    /// Connects the newest contiguous closed segments to the snapshot, or reports the gap between them.
    pub(super) fn close_gap(&mut self, scan: &'a Scan, parts: &mut Candidates<'a>) {
        let covered = self.covered();
        let newest = contiguous_run(&parts.closed);
        let (Some(first), Some(last)) = (newest.first(), newest.last()) else {
            return;
        };
        let next = covered.saturating_add(1);
        if first.first <= next {
            return;
        }
        let snapshot = match self.base {
            Some(base) => format!("snapshot {}", base.name),
            None => "the beginning".to_owned(),
        };
        let older = &parts.closed[..parts.closed.len() - newest.len()];
        let prefix = contiguous_run(older);
        let connected = prefix.first().is_none_or(|first| first.first <= next);
        let kept = prefix
            .last()
            .filter(|_| connected)
            .map_or(covered, |last| last.last.max(covered))
            // Clamp, because the range in an older segment's name may overlap `newest`.
            .min(first.first - 1);

        if newest.len() == 1 && connected && self.is_misnamed(last, kept, prefix, parts) {
            let mut remedy = vec![RepairStep::Rename {
                file: last.file.clone(),
                to: next_open_name(scan),
            }];
            // dqlite numbers an open segment's entries from the end of the last closed segment. If that ends before the
            // snapshot's index, the reopened segment would get indexes that are too low, so drop the older ones.
            let ends_before = older.last().is_some_and(|before| before.last < covered);
            if ends_before {
                let covered = older
                    .iter()
                    .map(|segment| RepairStep::leave_out(&segment.file));
                remedy.extend(covered);
            }
            self.problem(
                ProblemKind::Misnamed,
                Some(&last.file),
                format!(
                    "it holds {} sound entries and not the {} of its name; they follow index {kept}, where dqlite \
                     has closed a segment of this directory under another one's name: make it an open segment \
                     again. The entries that its name lists were never written here: look beneath the mount point. \
                     dqlite says that it is past last {snapshot}",
                    last.content.entries,
                    entries_by_name(last),
                ),
                true,
                remedy,
            );
            if let Some(segment) = parts.closed.pop() {
                if ends_before {
                    parts.closed.clear();
                }
                parts.open.insert(0, (&segment.file, &segment.content));
            }
            return;
        }
        let reaching = scan.snapshots.iter().rev().find(|other| {
            let index = other.name.index;
            other.sound().is_some()
                && index >= first.first - 1
                && (covered..=last.last).contains(&index)
        });
        if let (Some(other), Some(base)) = (reaching, self.base) {
            let above = scan
                .snapshots
                .iter()
                .filter(|above| above.name > other.name);
            self.problem(
                ProblemKind::Gap,
                Some(&first.file),
                format!(
                    "dqlite says that it is past last {snapshot}, but snapshot {} reaches up to \
                     it: move the snapshots away that sort above that one",
                    other.name
                ),
                true,
                above.flat_map(leave_out_snapshot).collect(),
            );
            debug_assert!(base.name > other.name);
            self.base = Some(other);
            return;
        }
        let behind = |index: u64| IndexRange {
            first: index.saturating_add(1),
            last: first.first - 1,
        };
        let missing = (kept < first.first - 1).then(|| behind(kept));
        let highest = prefix.iter().filter_map(|s| s.content.terms.highest).max();
        let offer = missing.filter(|_| connected).and_then(|missing| {
            let before = highest.max(self.base.map(|base| base.name.term));
            find_offer(missing, before, newest, parts).or_else(|| {
                // The missing segment may have begun before the end of the snapshot.
                let before_it = prefix.last().filter(|last| last.last < covered)?;
                find_offer(behind(before_it.last), highest, newest, parts)
            })
        });
        // Count the open segments' entries as lost too, unless one of them seems to fill the gap: that one is older
        // than the newest closed segment.
        let open = match &offer {
            Some(_) => 0,
            None => parts.open_entries(),
        };
        let lost = IndexRange {
            first: kept.saturating_add(1),
            last: last_possible(last).saturating_add(open),
        };
        let detail = match missing {
            Some(missing) => format!(
                "dqlite says that it is past last {snapshot}: {} missing. Look for what is beneath the \
                 mount point, on the other node and in backups; without it this segment and all that \
                 follows is of no use",
                match missing.entries() {
                    1 => format!("index {} is", missing.first),
                    _ => format!("index {} to {} are", missing.first, missing.last),
                }
            ),
            None => format!(
                "dqlite says that it is past last {snapshot}: the names of the segments before it overlap its own, \
                 and their content does not show which is right"
            ),
        };
        // If the open segments stayed, dqlite would give their entries the indexes of the missing ones.
        let mut remedy: Vec<_> = scan
            .open
            .iter()
            .map(|open| RepairStep::leave_out(&open.file))
            .collect();
        let gone = if connected { newest } else { &parts.closed[..] };
        remedy.extend(
            gone.iter()
                .map(|segment| RepairStep::leave_out(&segment.file)),
        );
        let problem = Problem::new(ProblemKind::Gap, Some(&first.file), detail, false);
        let problem = problem.losing(lost).settled_by(remedy).offering(offer);
        self.problems.push(match missing {
            Some(missing) => problem.missing(Vec::new(), missing, false),
            None => problem,
        });
        parts.closed.truncate(older.len());
        if !connected {
            parts.closed.clear();
        }
        parts.open.clear();
    }

    /// Whether dqlite has closed this segment under a wrong name, and its entries would directly follow its
    /// predecessors.
    fn is_misnamed(
        &self,
        segment: &ClosedSegment,
        kept: u64,
        prefix: &[&ClosedSegment],
        parts: &Candidates<'_>,
    ) -> bool {
        let content = &segment.content;
        let before = prefix
            .iter()
            .filter_map(|before| before.content.terms.highest)
            .max();
        content.entries > 0
            && matches!(content.end, SegmentEnd::Whole | SegmentEnd::Zeros)
            && content.entries != entries_by_name(segment)
            && kept.saturating_add(content.entries) < segment.first
            && content.terms.first >= before
            // Require empty open segments: their entries could belong either before or after this segment.
            && parts.open_is_unused()
    }

    /// Removes closed segments that the snapshot covers, in the cases in which dqlite does so.
    pub(super) fn drop_covered(&mut self, parts: &mut Candidates<'a>) {
        let covered = self.covered();
        let Some(last) = parts.closed.last().map(|segment| segment.last) else {
            return;
        };
        if last >= covered {
            return;
        }
        if parts.open.is_empty() {
            parts.closed.clear();
        } else if last.saturating_add(parts.open_entries()) < covered {
            self.problem(
                ProblemKind::Behind,
                None,
                format!(
                    "dqlite says that the last entry on disk is behind the snapshot's index \
                     {covered}: the snapshot has all that the segments have, move them all away"
                ),
                true,
                self.order
                    .iter()
                    .copied()
                    .map(RepairStep::leave_out)
                    .collect(),
            );
            parts.closed.clear();
            parts.open.clear();
        }
    }

    /// Reports closed segments that claim the same indexes. Their order in dqlite is undefined (`uvSegmentInfoCompare`
    /// calls each of them the newer one), so it may load them or not.
    pub(super) fn report_overlaps(&mut self, scan: &Scan, held: &[(&'a ClosedSegment, &'a str)]) {
        let is_range =
            |segment: &&ClosedSegment| segment.first > 0 && segment.first <= segment.last;
        let is_held =
            |segment: &&ClosedSegment| held.iter().any(|(other, _)| other.file == segment.file);
        let closed: Vec<_> = scan
            .closed
            .iter()
            .filter(is_range)
            .filter(|segment| !is_held(segment))
            .collect();
        for pair in closed.windows(2) {
            if pair[0].last < pair[1].first {
                continue;
            }
            let is_loaded =
                |segment: &ClosedSegment| self.loaded.iter().any(|(file, _)| *file == segment.file);
            let superfluous = pair.iter().find(|segment| !is_loaded(segment));
            let file = superfluous.unwrap_or(&pair[0]).file.clone();
            self.problem(
                ProblemKind::Order,
                Some(&file),
                format!(
                    "{} and {} claim the same indexes, and it is a matter of luck which one dqlite \
                     loads and whether it starts: move this one away",
                    pair[0].file, pair[1].file
                ),
                superfluous.is_some(),
                vec![RepairStep::leave_out(&file)],
            );
        }
    }
}

/// Whether `holder` is intact and contains every entry detectable in `other`. If both are intact and have the same
/// range, the one with the longer, zero-padded name wins.
fn contains_all_of(holder: &ClosedSegment, other: &ClosedSegment) -> bool {
    let sound = |segment: &ClosedSegment| {
        segment.content.is_whole() && segment.content.entries == entries_by_name(segment)
    };
    let traced = other.content.traced();
    let end = other.first.saturating_add(traced);
    let within = holder.first <= other.first && end <= holder.last.saturating_add(1);
    // A higher term at the same index means a newer log.
    let newer = other.content.terms.highest > holder.content.terms.highest;
    if !sound(holder) || !within || other.first > holder.last || newer {
        return false;
    }
    let same = (holder.first, holder.last) == (other.first, other.last);
    !same || !sound(other) || holder.file.len() >= other.file.len()
}

/// Looks for an open segment that may contain the missing entries, and proposes closing it into the gap. Only the first
/// non-empty one qualifies, because dqlite closes segments in order. Its entry count must equal the gap's size, and no
/// other open segment's may. This is no proof, as entries store no index; only terms that do not fit can rule the
/// segment out.
fn find_offer(
    missing: IndexRange,
    before: Option<u64>,
    newest: &[&ClosedSegment],
    parts: &Candidates<'_>,
) -> Option<Offer> {
    let fits = |entries: u64| entries == missing.entries();
    let (file, content) = parts.open.iter().find(|(_, open)| !open.is_unused())?;
    let alike = parts.open.iter().filter(|(_, open)| fits(open.entries));
    let behind = newest.iter().find_map(|next| next.content.terms.first);
    let terms = &content.terms;
    let rises = terms.decrease.is_none()
        && (terms.first.is_none() || terms.first >= before)
        && behind.is_none_or(|behind| terms.highest <= Some(behind));
    if !fits(content.entries) || alike.count() > 1 || !content.is_counted() || !rises {
        return None;
    }
    Some(Offer {
        steps: vec![RepairStep::close(
            file,
            content.used,
            missing.first,
            content.entries,
        )],
        evidence: format!(
            "{file} holds exactly as many sound entries as are missing here, {}, it is the only open segment that \
             does, and their terms fit between both sides. Nothing in it proves that they are the missing ones: \
             entries carry no index. If another copy has them, it is the better source",
            content.entries
        ),
    })
}

/// The next free `open-N` name. The caller has checked that all existing open segments are empty.
fn next_open_name(scan: &Scan) -> String {
    let highest = scan.open.iter().map(|open| open.counter).max();
    format!("open-{}", highest.unwrap_or(0).saturating_add(1))
}
