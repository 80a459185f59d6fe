//! DRBD's state, built from the lines of `drbdsetup events2`.

use std::sync::Mutex;

use two_node_ha_command::Runner;
use two_node_ha_drbd::{Event, State, query};

use crate::thread::locked;

#[derive(Debug, Default)]
pub struct Drbd(Mutex<State>);

impl Drbd {
    pub fn apply(&self, event: &Event) {
        locked(&self.0).apply(event);
    }

    /// The stream has ended. The next one begins with the whole state.
    pub fn note_loss(&self) {
        *locked(&self.0) = State::default();
    }

    /// The present state, without statistics. It takes a program only if the kernel does not [confirm](query::confirm) the events.
    pub fn read(&self, runner: &dyn Runner) -> Result<State, query::Error> {
        let by_events = locked(&self.0).clone();
        query::confirm(runner, by_events).map_or_else(|| query::now(runner), Ok)
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;
    use crate::keepers::tests::describe_drbd;

    #[test]
    fn events_that_have_stopped_or_ended_never_give_an_old_state() {
        let view = Drbd::default();
        let events = describe_drbd("Secondary UpToDate Connected UpToDate");
        for line in events.lines() {
            view.apply(&Event::parse(line).unwrap());
        }
        let read_role = |role: &str| {
            let proc = format!(
                "version: 8.4.11\n 0: cs:Connected ro:{role}/Unknown ds:UpToDate/UpToDate C r-----\n"
            );
            let kernel = Scripted::new().file("/proc/drbd", proc).hang("drbdsetup");
            let state = view.read(&kernel).ok()?;
            Some(state.resources[0].role.to_string())
        };
        assert_eq!(read_role("Secondary").as_deref(), Some("Secondary"));
        assert_eq!(read_role("Primary"), None);
        view.note_loss();
        assert_eq!(read_role("Secondary"), None);
    }
}
