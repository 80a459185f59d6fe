//! Closed segments that are correctly positioned in the log, but contain more or fewer sound entries than their names
//! say.
//!
//! dqlite compares the number of entries in a closed segment with its name, and loads none of them if the numbers
//! differ. But entries with valid checksums in one file are consecutive, whatever has happened to its name.

use std::borrow::Cow;

use crate::remedy::{RepairStep, closed_name};
use crate::report::{Problem, ProblemKind};
use crate::scan::{ClosedSegment, Scan};
use crate::segment::SegmentEnd;

/// Corrects the ranges of closed segments whose entry count contradicts their names, and returns their problems with
/// the remedies. Segments stay as they are if another segment claims their additional entries, because it is unknown
/// which of the two is right.
pub(crate) fn correct_names(scan: &Scan) -> (Cow<'_, Scan>, Vec<Problem>) {
    let mut named = Cow::Borrowed(scan);
    let mut problems = Vec::new();
    for (place, segment) in scan.closed.iter().enumerate() {
        let others = || {
            let all = scan.closed.iter().enumerate();
            all.filter(|(other, _)| *other != place)
                .map(|(_, other)| other)
        };
        let last = match last_by_content(segment) {
            Some(last) if last > segment.last => {
                let claimed = others().any(|other| {
                    other.first <= last
                        && last_claimed(other) >= Some(segment.first)
                        && !is_lesser_twin(other, segment)
                });
                // Extending the last closed segment would renumber the entries in open segments. So require a later
                // closed segment, or empty open ones.
                let followed = others().any(|other| other.first > last);
                let unused = scan.open.iter().all(|open| open.content.is_unused());
                (!claimed && (followed || unused)).then_some(last)
            }
            // The name claims too many entries. Shorten the range only if another segment starts right after this one's
            // actual last entry.
            Some(last) if last < segment.last => others()
                .any(|next| {
                    Some(next.first) == last.checked_add(1)
                        && next.first <= segment.last
                        && next.content.is_whole()
                        && next.content.terms.first >= segment.content.terms.highest
                })
                .then_some(last),
            Some(_) | None => None,
        };
        let Some(last) = last else { continue };
        let to = closed_name(segment.first, segment.content.entries);
        let mut remedy = Vec::new();
        if let Some(other) = others().find(|other| other.file == to) {
            // The correct name is taken. Replace that file only if it has fewer intact entries.
            if other.content.entries >= segment.content.entries {
                continue;
            }
            remedy.push(RepairStep::leave_out(&other.file));
        }
        let detail = format!(
            "it holds {} sound entries and not the {} of its name, and dqlite does not accept it: rename it to {to}",
            segment.content.entries,
            (segment.last - segment.first).saturating_add(1),
        );
        let file = segment.file.clone();
        remedy.push(RepairStep::Rename { file, to });
        problems.push(
            Problem::new(ProblemKind::Misnamed, Some(&segment.file), detail, true)
                .settled_by(remedy),
        );
        named.to_mut().closed[place].last = last;
    }
    (named, problems)
}

/// The last index that the segment may contain: by its content, or by its name if damage hides the number of entries.
fn last_claimed(segment: &ClosedSegment) -> Option<u64> {
    match &segment.content.end {
        SegmentEnd::Whole | SegmentEnd::Zeros | SegmentEnd::Empty | SegmentEnd::Short => {
            let further = segment.content.entries.checked_sub(1)?;
            Some(segment.first.saturating_add(further))
        }
        SegmentEnd::Format { .. } | SegmentEnd::Bad(_) => Some(segment.last),
    }
}

/// Whether `other` is a duplicate of `segment` whose name has fewer entries, or less zero padding, such as `1-5`.
fn is_lesser_twin(other: &ClosedSegment, segment: &ClosedSegment) -> bool {
    other.first == segment.first
        && other.content == segment.content
        && (other.last, other.file.len()) < (segment.last, segment.file.len())
}

/// The last index according to the content, if all of it is sound.
fn last_by_content(segment: &ClosedSegment) -> Option<u64> {
    let whole = matches!(segment.content.end, SegmentEnd::Whole | SegmentEnd::Zeros);
    let named = segment.first > 0 && segment.first <= segment.last;
    let further = segment.content.entries.checked_sub(1)?;
    let last = segment.first.checked_add(further)?;
    (whole && named).then_some(last)
}
