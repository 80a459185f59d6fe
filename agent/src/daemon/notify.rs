//! Notifies systemd of the agent's state: ready, alive, and its status in plain words.

use std::time::Duration;

use sd_notify::NotifyState;
use two_node_ha_planner::printable::printable;

/// Added to the timeout of the start each time the agent reports that it is alive.
const EXTEND: Duration = Duration::from_secs(60);

/// The connection to the service manager. Nothing is sent if there is none.
#[derive(Debug)]
pub struct Notify {
    watchdog: Option<Duration>,
    status: String,
    starting: bool,
    /// How often [`Notify::alive`] was called.
    #[cfg(test)]
    alive_count: std::cell::Cell<u64>,
}

impl Notify {
    /// Reads the watchdog's interval, which the service manager sets.
    pub fn new() -> Self {
        let watchdog = sd_notify::watchdog_enabled().map(|limit| limit / 3);
        Self {
            watchdog,
            status: String::new(),
            starting: true,
            #[cfg(test)]
            alive_count: std::cell::Cell::new(0),
        }
    }

    /// How often [`Notify::alive`] must be called.
    pub fn watchdog_interval(&self) -> Option<Duration> {
        self.watchdog
    }

    /// Reports that the sockets answer and that the first observation is made.
    pub fn ready(&mut self) {
        self.starting = false;
        send(&[NotifyState::Ready]);
    }

    /// Resets the watchdog. Called on each iteration of the idle loop, and whenever a long step makes progress.
    pub fn alive(&self) {
        #[cfg(test)]
        self.alive_count.set(self.alive_count.get() + 1);
        if self.watchdog.is_some() {
            send(&[NotifyState::Watchdog]);
        }
        if self.starting {
            let micros = u32::try_from(EXTEND.as_micros()).unwrap_or(u32::MAX);
            send(&[NotifyState::ExtendTimeoutUsec(micros)]);
        }
    }

    #[cfg(test)]
    pub fn alive_count(&self) -> u64 {
        self.alive_count.get()
    }

    /// Sets the status for `systemctl status`. systemd reads each line as a message of its own, so the text is made a
    /// single line, whatever a program, a file or DRBD has put into it.
    pub fn status(&mut self, text: &str) {
        let text = printable(text);
        if self.status != text {
            send(&[NotifyState::Status(&text)]);
            self.status = text.into_owned();
        }
    }

    /// Reports that the agent is about to end.
    pub fn stopping(&self) {
        send(&[NotifyState::Stopping]);
    }
}

/// Sends a notification. A failure does not stop the agent: systemd notices it by the watchdog.
fn send(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::debug!(%error, "systemd could not be notified");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_one_line_whatever_is_in_it() {
        let mut notify = Notify::new();
        for (text, expected) in [
            (
                "blocked: busy\nREADY=1\nMAINPID=1",
                "blocked: busy\\nREADY=1\\nMAINPID=1",
            ),
            ("blocked: \u{1b}[2J", "blocked: \\u{1b}[2J"),
            (
                "secondary-running: hatwo is the voter",
                "secondary-running: hatwo is the voter",
            ),
        ] {
            notify.status(text);
            assert_eq!(notify.status, expected);
        }
        notify.status(&"x".repeat(1 << 20));
        assert!(notify.status.len() <= two_node_ha_planner::printable::MAX_BYTES);
    }
}
