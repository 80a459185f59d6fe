//! Checks that the acknowledgements are consistent with each other.
//!
//! The datastore numbers its writes, and each acknowledgement carries that revision. One log assigns each revision
//! once, in ascending order. If two voters accept writes, their logs diverge and both assign the same revisions.

use crate::demo::writer::Ack;
use std::collections::HashMap;
use std::ops::Range;
use std::time::SystemTime;

/// Pairs of writes with one revision.
#[must_use]
pub fn forked(acks: &[Ack]) -> Vec<String> {
    let mut first: HashMap<u64, &Ack> = HashMap::new();
    let mut found = Vec::new();
    for ack in acks {
        match first.get(&ack.revision) {
            Some(other) => found.push(format!(
                "revision {} is {} by {} and {} by {}",
                ack.revision, other.key, other.by, ack.key, ack.by
            )),
            None => drop(first.insert(ack.revision, ack)),
        }
    }
    found
}

/// Writes with a lower revision than a write that was acknowledged before they were sent.
#[must_use]
pub fn disordered(acks: &[Ack]) -> Vec<String> {
    let mut sent: Vec<&Ack> = acks.iter().collect();
    sent.sort_by_key(|ack| ack.sent);
    let mut acked: Vec<&Ack> = acks.iter().collect();
    acked.sort_by_key(|ack| ack.acked);
    let mut done = acked.into_iter().peekable();
    let mut highest: Option<&Ack> = None;
    let mut found = Vec::new();
    for ack in sent {
        while let Some(earlier) = done.next_if(|earlier| earlier.acked < ack.sent) {
            if highest.is_none_or(|highest| highest.revision < earlier.revision) {
                highest = Some(earlier);
            }
        }
        if let Some(before) = highest.filter(|before| before.revision > ack.revision) {
            found.push(format!(
                "{} has revision {}, and {} had {} before it was sent",
                ack.key, ack.revision, before.key, before.revision
            ));
        }
    }
    found
}

/// Writes that were sent and acknowledged while a node could neither reach nor fence its peer. Whether they are lost
/// afterwards depends only on who wins the race to fence.
#[must_use]
pub fn unfenced(acks: &[Ack], standstills: &[Range<SystemTime>]) -> Vec<String> {
    let is_within = |ack: &&Ack| {
        standstills
            .iter()
            .any(|time| time.contains(&ack.sent) && time.contains(&ack.acked))
    };
    let name = |ack: &Ack| format!("{} by {}", ack.key, ack.by);
    acks.iter().filter(is_within).map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Node;
    use std::time::Duration;

    fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    fn ack(revision: u64, sent: u64, acked: u64) -> Ack {
        Ack {
            key: format!("key-{revision}-{sent}"),
            value: String::new(),
            revision,
            sent: at(sent),
            acked: at(acked),
            by: Node::One,
        }
    }

    #[test]
    fn one_log_gives_each_revision_once_and_in_order() {
        // The second and third were under way at once: either may be the first.
        let acks = [ack(1, 0, 1), ack(3, 2, 5), ack(2, 3, 4), ack(9, 6, 7)];
        assert!(forked(&acks).is_empty());
        assert!(disordered(&acks).is_empty());
    }

    #[test]
    fn only_a_write_that_begins_and_ends_in_a_standstill_is_unfenced() {
        // The first was replicated before the cut, and the last waited for the fencing.
        let acks = [ack(1, 9, 11), ack(2, 12, 13), ack(3, 14, 21)];
        let standstills = [at(10)..at(20), at(30)..at(40)];
        assert_eq!(unfenced(&acks, &standstills), ["key-2-12 by haone"]);
    }

    #[test]
    fn two_voters_give_a_revision_twice() {
        let acks = [ack(1, 0, 1), ack(2, 2, 3), ack(2, 2, 4)];
        assert_eq!(forked(&acks).len(), 1);
    }

    #[test]
    fn a_write_that_lands_before_an_acknowledged_one_is_out_of_order() {
        // As after a takeover with a log that had lost its end: its numbers are given again.
        let acks = [ack(7, 0, 1), ack(8, 1, 2), ack(5, 3, 4), ack(6, 5, 6)];
        let found = disordered(&acks);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].contains("had 8"), "{found:?}");
    }
}
