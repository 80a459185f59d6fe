//! The answer of each handler.
//!
//! The handlers of fencing ([`fence`]) and those of a resync ([`resync`]) act by themselves. None of them changes
//! DRBD's state: the agent or Pacemaker does whatever else follows from an answer.

mod loss;
mod resync;
mod split_brain;

use crate::call::Call;
use crate::fence;
use crate::settings::Settings;
use two_node_ha_drbd::Handler;
use two_node_ha_fence::answer::{Answer, Level};

pub use resync::mark_target;

pub fn answer(call: &Call, settings: &Settings) -> Answer {
    let request = &call.request;
    let action = settings.loss_action(&request.handler);
    match &request.handler {
        Handler::BeforeResyncTarget => resync::before_target(call, settings),
        Handler::BeforeResyncSource => resync::before_source(),
        Handler::AfterResyncTarget => resync::after_target(call, settings),
        Handler::FencePeer => fence::fence(call, settings),
        Handler::UnfencePeer => fence::unfence(call, settings),
        Handler::SplitBrain => split_brain::unresolved(settings.volume()),
        Handler::InitialSplitBrain => split_brain::initial(),
        Handler::LocalIoError => loss::local_io_error(action),
        Handler::PriLost => loss::primary_lost(action),
        Handler::PriLostAfterSb => loss::primary_lost_after_split_brain(action),
        Handler::PriOnInconDegr => loss::primary_without_data(action),
        Handler::OutOfSync => loss::out_of_sync(action, settings.volume()),
        Handler::QuorumLost => loss::quorum(action),
        Handler::Disconnected => Answer::ignored(Level::Notice, "a connection to the peer ended"),
        Handler::Unrecognised(_) => Answer::ignored(
            Level::Warning,
            "this version does not know the handler; answered 0, as if it were not configured",
        ),
    }
}
