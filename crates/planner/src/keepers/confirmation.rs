//! When the marks of an unconfirmed copy are removed.

use std::time::Duration;

use super::{Next, take};
use crate::split_brain::side::{Disk, Link};

/// The pause between two questions. Nobody can take over meanwhile.
pub const AGAIN: Duration = Duration::from_secs(1);

/// The fields are read in this order. The peer is asked last, if [`find_obstacle`] finds none: by then the resync has
/// ended here, and this node would be reset if the peer went on without it.
#[derive(Debug, Clone)]
pub struct View {
    pub is_marked: bool,
    /// Whether DRBD here calls both copies the same.
    pub is_equal: bool,
    /// Whether Pacemaker has a quorum, and the peer online; or why it does not say.
    pub is_joined: Result<bool, String>,
    pub answer: Option<Answer>,
}

/// What the peer has read anew for this question.
#[derive(Debug, Clone)]
pub enum Answer {
    /// Its side of the datastore's volume, and that in words.
    Side(Link, Disk, String),
    /// It has judged its side of the storage itself.
    Confirmed,
    Failed(String),
}

/// Removes the marks that were there before the question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoveMarks;

impl super::Step for RemoveMarks {
    fn describe(&self) -> String {
        "let this node go on alone again".into()
    }
}

/// What keeps the peer from being asked.
#[must_use]
pub fn find_obstacle(view: &View) -> Option<&str> {
    match &view.is_joined {
        _ if !view.is_equal => Some("DRBD does not call both copies the same"),
        Ok(is) => (!is).then_some("Pacemaker has no quorum together with the peer"),
        Err(why) => Some(why),
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<RemoveMarks> {
    let why = match (find_obstacle(view), &view.answer) {
        _ if !view.is_marked => return Next::Rest("this node's copy needs no confirmation"),
        (Some(why), _) => why.into(),
        (None, Some(Answer::Confirmed | Answer::Side(Link::Connected, Disk::UpToDate, _))) => {
            return take(RemoveMarks, "the peer has confirmed this node's copy");
        }
        (None, Some(Answer::Side(_, _, summary))) => format!("DRBD on the peer is {summary}"),
        (None, Some(Answer::Failed(why))) => why.clone(),
        (None, None) => "the peer has not been asked".into(),
    };
    Next::Wait(
        format!("this node's copy is not confirmed yet: {why}"),
        AGAIN,
    )
}
