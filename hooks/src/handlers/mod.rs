//! The answer of each handler.
//!
//! The handlers of fencing ([`fence`]) and those of a resync ([`resync`]) act by themselves. None of them changes
//! DRBD's state: the agent or Pacemaker does whatever else follows from an answer.

mod lead;
mod loss;
mod resync;
mod split_brain;
mod volume;

use crate::call::Call;
use crate::fence;
use crate::settings::Settings;
use two_node_ha_drbd::Handler;
use two_node_ha_fence::answer::{Answer, Code, FenceCode, Level};

pub use resync::mark_target;

pub fn answer(call: &Call, settings: &Settings) -> Answer {
    let request = &call.request;
    let action = settings.loss_action(&request.handler);
    match &request.handler {
        Handler::BeforeResyncTarget => resync::before_target(call, settings),
        Handler::BeforeResyncSource => resync::before_source(),
        Handler::AfterResyncTarget => {
            lead::record_resync(call, settings);
            resync::after_target(call, settings)
        }
        Handler::FencePeer => {
            let answer = fence::fence(call, settings);
            if answer.code != Code::Fence(FenceCode::Broken) {
                lead::record_claim(call, settings);
            }
            answer
        }
        Handler::UnfencePeer => {
            lead::record_resync(call, settings);
            fence::unfence(call, settings)
        }
        Handler::SplitBrain => split_brain::unresolved(settings.volume()),
        Handler::InitialSplitBrain => split_brain::initial(),
        Handler::LocalIoError => loss::local_io_error(action, lead::record_failure(call, settings)),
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
