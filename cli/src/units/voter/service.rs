//! Controls the failover unit over D-Bus, falling back to systemctl(1). A stop must work without the bus, and systemctl
//! reaches systemd through a private socket.

use std::time::Duration;

use super::bus::{self, Bus};
use super::systemctl;
use super::unit::{Ended, State, Unit};

/// Interval for polling a unit that is starting or stopping.
const PAUSE: Duration = Duration::from_millis(200);

/// The real failover unit, controlled through systemd.
#[derive(Debug)]
pub struct Service {
    bus: Option<Bus>,
}

impl Service {
    /// Connects to the bus, where there is one that answers.
    pub fn connect() -> Self {
        let bus = Bus::connect()
            .map_err(|why| errln!("{why}; systemctl is asked instead"))
            .ok();
        Self { bus }
    }

    /// Tries D-Bus, and falls back to systemctl if the bus fails before or during the call. Repeating a start or stop
    /// is safe: systemd merges it into the running job.
    fn ask<T>(
        &self,
        over_bus: impl Fn(&Bus) -> Result<T, bus::Error>,
        else_by: impl Fn() -> Result<T, String>,
    ) -> Result<T, String> {
        match self.bus.as_ref().map(over_bus) {
            Some(Ok(answer)) => Ok(answer),
            Some(Err(bus::Error::Refused(why))) => Err(why),
            Some(Err(bus::Error::Gone(why))) => {
                errln!("{why}; systemctl is asked instead");
                else_by()
            }
            None => else_by(),
        }
    }
}

impl Unit for Service {
    fn state(&self) -> Result<State, String> {
        self.ask(Bus::state, systemctl::state)
    }

    fn start(&self) -> Result<Ended, String> {
        self.ask(|bus| bus.job("StartUnit"), || systemctl::job("start"))
    }

    fn stop(&self) -> Result<Ended, String> {
        self.ask(|bus| bus.job("StopUnit"), || systemctl::job("stop"))
    }

    fn reset_failed(&self) {
        let forgotten = self.ask(Bus::reset_failed, || {
            systemctl::job("reset-failed").map(drop)
        });
        if let Err(why) = forgotten {
            errln!("{why}");
        }
    }

    fn status(&self) -> String {
        self.ask(Bus::status, systemctl::status).unwrap_or_default()
    }

    fn pause(&self) {
        std::thread::sleep(PAUSE);
    }
}
