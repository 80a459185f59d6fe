//! A voter's request to be relieved, as the spare sees it.

use std::time::Duration;

use crate::fitness::{Fitness, Loss};
use crate::keepers::fitness::AskForRelief;
use crate::keepers::relief::{Stakes, View};

/// The spare's view of a voter whose API server is down. Nothing stands in the way but what the arguments say.
pub fn create_view(fitness: Fitness, is_current: bool) -> View {
    View {
        request: AskForRelief {
            reason: "it is sick".into(),
            is_drain: false,
            is_cut_off: false,
            loss: Loss::Api,
        },
        fitness,
        is_current,
        reaches_others: false,
        is_held: false,
        is_enabled: true,
        pinned_by: None,
        certificates_left: None,
        asked_for: Duration::ZERO,
        stakes: Some(Stakes::default()),
        moves: None,
    }
}
