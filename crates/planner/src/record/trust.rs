//! `trust.json` on each node: records any doubt that the two copies are identical when DRBD reports them in sync.

use serde::{Deserialize, Serialize};
use two_node_ha_versioned::Versioned;

/// The record in `trust.json`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Trust {
    pub(crate) format: u32,
    /// Why the copies may differ, if there is a reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// The id (`mark`) of the last resolved doubt, so that it is ignored if the peer still reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<u64>,
    /// The last online verification that has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<Verified>,
}

/// A reason to assume that the two copies differ.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Doubt {
    /// Identifies the doubt: when the first node noticed it, in microseconds since 1970.
    pub mark: u64,
    /// The node whose copy may be wrong; `None` if that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<String>,
    /// How much an online verification found to differ, in KiB. `None` if the doubt comes from a resync that DRBD did
    /// not resume, and no verification has run since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found_kib: Option<u64>,
    /// Whether a verification has raised the doubt. Both nodes then know of it without a report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_verification: bool,
}

/// The result of an online verification.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verified {
    /// When the verification ended, in seconds since 1970.
    pub ended: u64,
    /// How much is out of sync since then, in KiB; `None` if DRBD did not say.
    pub out_of_sync_kib: Option<u64>,
}

impl Default for Trust {
    fn default() -> Self {
        Self {
            format: Self::VERSION,
            doubt: None,
            settled: None,
            verified: None,
        }
    }
}

impl Versioned for Trust {
    const VERSION: u32 = 1;
}

impl Trust {
    /// Records that DRBD has not resumed an interrupted resync towards `copy`. Returns the id (`mark`) of the new
    /// doubt, or `None` if there is such a doubt already.
    pub fn note_skipped_resync(&mut self, copy: &str, mark: u64) -> Option<u64> {
        let fresh = self.doubt.as_ref().is_none_or(|doubt| {
            // Replace a doubt whose differences a verification has located: the next resync would clear that doubt
            // without repairing what the skipped resync left.
            doubt.found_kib.is_some()
        });
        fresh.then(|| {
            self.doubt = Some(Doubt {
                mark,
                copy: Some(copy.to_owned()),
                found_kib: None,
                by_verification: false,
            });
            mark
        })
    }

    /// Clears the doubt whose id is `mark`, because DRBD has resumed the interrupted resync after all.
    pub fn note_resumed_resync(&mut self, mark: u64) {
        if self.doubt.as_ref().is_some_and(|doubt| doubt.mark == mark) {
            self.settle();
        }
    }

    /// Records that an online verification has finished, and how much is out of sync after it. `secondary` is the node
    /// that replicates the primary, if any; its copy is assumed to be the wrong one.
    pub fn note_verification(
        &mut self,
        out_of_sync_kib: Option<u64>,
        secondary: Option<&str>,
        mark: u64,
    ) {
        self.verified = Some(Verified {
            ended: mark / 1_000_000,
            out_of_sync_kib,
        });
        match (out_of_sync_kib, &mut self.doubt) {
            (None, _) => {}
            (Some(0), _) => self.settle(),
            (Some(found), Some(doubt)) => doubt.found_kib = Some(found),
            (Some(found), none) => {
                *none = Some(Doubt {
                    mark,
                    copy: secondary.map(ToOwned::to_owned),
                    found_kib: Some(found),
                    by_verification: true,
                });
            }
        }
    }

    /// Records that a resync has finished, and how much is out of sync after it. A resync only copies the blocks that
    /// DRBD knew to differ.
    pub fn note_finished_resync(&mut self, out_of_sync_kib: Option<u64>) {
        let found = self.doubt.as_ref().is_some_and(|d| d.found_kib.is_some());
        if found && out_of_sync_kib == Some(0) {
            self.settle();
        }
    }

    /// Adopts a doubt that the peer reports, if it is new and names one of the `nodes`.
    pub fn adopt_doubt(&mut self, theirs: &Doubt, nodes: [&str; 2]) {
        if self.is_new_doubt(theirs, nodes) {
            self.doubt = Some(theirs.clone());
        }
    }

    /// Whether the peer's doubt is new to this node. A report may contain anything, so the doubt must name one of the
    /// `nodes`.
    #[must_use]
    pub fn is_new_doubt(&self, theirs: &Doubt, nodes: [&str; 2]) -> bool {
        let named = theirs
            .copy
            .as_ref()
            .is_some_and(|copy| nodes.contains(&copy.as_str()));
        named
            && !theirs.by_verification
            && self.doubt.is_none()
            && self.settled != Some(theirs.mark)
    }

    /// Settles the doubt, after a verification that found no difference, or because the operator says so.
    pub fn settle(&mut self) {
        if let Some(doubt) = self.doubt.take() {
            self.settled = Some(doubt.mark);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NODES: [&str; 2] = ["haone", "hatwo"];

    fn skipped() -> Trust {
        let mut trust = Trust::default();
        assert_eq!(trust.note_skipped_resync("hatwo", 7), Some(7));
        trust
    }

    #[test]
    fn a_skipped_resync_is_doubted_until_a_whole_verification_finds_nothing() {
        let mut trust = skipped();
        // A second skipped resync raises no second doubt, and a resync does not copy the blocks that were skipped.
        assert_eq!(trust.note_skipped_resync("hatwo", 8), None);
        trust.note_finished_resync(Some(0));
        assert_eq!(trust.doubt.as_ref().map(|d| d.mark), Some(7));
        trust.note_verification(None, None, 9_000_000);
        assert!(trust.doubt.is_some(), "what was found was not said");
        trust.note_verification(Some(0), None, 10_000_000);
        assert_eq!((&trust.doubt, trust.settled), (&None, Some(7)));
        let last = trust.verified.unwrap();
        assert_eq!((last.ended, last.out_of_sync_kib), (10, Some(0)));
    }

    #[test]
    fn found_differences_put_the_secondary_in_doubt_until_fully_resynced() {
        let mut trust = Trust::default();
        trust.note_verification(Some(12), Some("hatwo"), 5);
        let doubt = trust.doubt.clone().unwrap();
        assert_eq!(
            (doubt.copy.as_deref(), doubt.found_kib),
            (Some("hatwo"), Some(12))
        );
        for left in [Some(4), None] {
            trust.note_finished_resync(left);
            assert!(trust.doubt.is_some(), "{left:?}");
        }
        trust.note_finished_resync(Some(0));
        assert_eq!(trust.doubt, None);
    }

    #[test]
    fn a_resync_settles_differences_that_were_skipped_and_then_found() {
        let mut trust = skipped();
        trust.note_verification(Some(12), Some("haone"), 9);
        let doubt = trust.doubt.clone().unwrap();
        // The doubt keeps the copy and the mark that it was raised with.
        assert_eq!((doubt.mark, doubt.copy.as_deref()), (7, Some("hatwo")));
        // A resync that is skipped later is a new doubt, about which nothing was found yet.
        let mut again = trust.clone();
        assert_eq!(again.note_skipped_resync("hatwo", 10), Some(10));
        again.note_finished_resync(Some(0));
        assert!(again.doubt.is_some());
        trust.note_finished_resync(Some(0));
        assert_eq!((trust.doubt, trust.settled), (None, Some(7)));
    }

    #[test]
    fn a_resync_that_goes_on_after_all_settles_its_own_doubt_and_no_older_one() {
        let mut trust = skipped();
        trust.note_resumed_resync(8);
        assert!(trust.doubt.is_some());
        trust.note_resumed_resync(7);
        assert_eq!(trust.doubt, None);
    }

    #[test]
    fn a_peers_doubt_is_believed_once_and_not_after_it_was_settled_here() {
        let theirs = skipped().doubt.unwrap();
        let mut trust = Trust::default();
        trust.adopt_doubt(&theirs, NODES);
        assert_eq!(trust.doubt.as_ref(), Some(&theirs));
        trust.note_verification(Some(0), None, 9);
        // The peer made this report before it knew of the verification.
        trust.adopt_doubt(&theirs, NODES);
        assert_eq!(trust.doubt, None);
        // A different doubt is adopted.
        trust.adopt_doubt(
            &Doubt {
                mark: 8,
                ..theirs.clone()
            },
            NODES,
        );
        assert!(trust.doubt.is_some());
        // A doubt about an unknown copy, about no copy, or from a verification, which this node has seen itself.
        for odd in [
            Doubt {
                copy: Some("other".into()),
                ..theirs.clone()
            },
            Doubt {
                copy: None,
                ..theirs.clone()
            },
            Doubt {
                by_verification: true,
                ..theirs.clone()
            },
        ] {
            let mut trust = Trust::default();
            trust.adopt_doubt(&odd, NODES);
            assert_eq!(trust.doubt, None, "{odd:?}");
        }
    }

    #[test]
    fn the_record_is_read_as_it_was_written_and_a_newer_one_is_refused() {
        let mut trust = skipped();
        trust.note_verification(Some(12), Some("haone"), 9);
        let text = serde_json::to_vec(&trust).unwrap();
        assert_eq!(Trust::from_json(&text).unwrap(), trust);
        assert_eq!(
            Trust::from_json(br#"{"format":1}"#).unwrap(),
            Trust::default()
        );
        assert!(Trust::from_json(br#"{"format":2}"#).is_err());
    }

    #[derive(Debug, Clone)]
    enum Deed {
        /// The link of a resync's source returns, and DRBD does not resume the resync.
        Skip,
        Verify(u64),
        Resync,
        /// One node receives the other's report, of this moment or of the previous event.
        Tell {
            to: usize,
            old: bool,
        },
    }

    fn deeds() -> impl Strategy<Value = Vec<Deed>> {
        let deed = prop_oneof![
            Just(Deed::Skip),
            (0u64..2).prop_map(Deed::Verify),
            Just(Deed::Resync),
            (0usize..2, any::<bool>()).prop_map(|(to, old)| Deed::Tell { to, old }),
        ];
        proptest::collection::vec(deed, 0..40)
    }

    proptest! {
        /// Both nodes notice each verification and each resync, and one of them notices skipped resyncs. After a
        /// verification that found nothing neither node has a doubt, whatever reports are still on their way.
        #[test]
        fn no_doubt_outlives_a_verification_that_finds_nothing(deeds in deeds()) {
            let mut nodes = [Trust::default(), Trust::default()];
            let mut before = nodes.clone();
            let mut doubted = false;
            for (deed, at) in deeds.into_iter().zip(1u64..) {
                let now = nodes.clone();
                match deed {
                    Deed::Skip => {
                        doubted = true;
                        let _ = nodes[0].note_skipped_resync("hatwo", at * 10);
                    }
                    Deed::Verify(found) => {
                        doubted &= found > 0;
                        for (n, mark) in [(0, at * 10), (1, at * 10 + 1)] {
                            nodes[n].note_verification(Some(found), Some("hatwo"), mark);
                        }
                        // Both nodes notice the result at the same time, and only one may know of a doubt.
                        if found == 0 {
                            before = nodes.clone();
                        }
                    }
                    Deed::Resync => {
                        nodes.iter_mut().for_each(|trust| trust.note_finished_resync(Some(0)));
                    }
                    Deed::Tell { to, old } => {
                        let from = if old { &before[1 - to] } else { &now[1 - to] };
                        if let Some(doubt) = &from.doubt {
                            nodes[to].adopt_doubt(doubt, NODES);
                        }
                    }
                }
                if !matches!(deed, Deed::Verify(0)) {
                    before = now;
                }
                if matches!(deed, Deed::Verify(0)) {
                    prop_assert!(nodes.iter().all(|trust| trust.doubt.is_none()));
                }
                if doubted {
                    prop_assert!(nodes[0].doubt.is_some() || nodes[0].settled.is_some());
                }
            }
        }
    }
}
