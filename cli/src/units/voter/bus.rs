//! Controls the failover unit over a single, blocking D-Bus connection.

use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use two_node_ha_node::FAILOVER_UNIT;
use zbus::MatchRule;
use zbus::blocking::{Connection, MessageIterator, connection};
use zbus::zvariant::{OwnedObjectPath, OwnedValue};

use super::unit::{Ended, State};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
/// How long the bus may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(5);
/// How long systemd may take to answer: it answers nobody during a reload.
const ANSWER: Duration = Duration::from_secs(25);

/// Why a D-Bus call failed.
#[derive(Debug)]
pub enum Error {
    /// systemd has refused.
    Refused(String),
    /// systemd could not be reached.
    Gone(String),
}

/// A connection to the system bus.
#[derive(Debug)]
pub struct Bus {
    connection: Connection,
}

impl Bus {
    /// Connects to the system bus.
    pub fn connect() -> Result<Self, String> {
        let (send, connected) = channel();
        // Connect in a thread to enforce a timeout: a hung D-Bus daemon accepts the connection but never answers.
        let connecting = thread::Builder::new().spawn(move || {
            let built = connection::Builder::system()
                .map(|builder| builder.method_timeout(ANSWER))
                .and_then(connection::Builder::build);
            let _ = send.send(built);
        });
        let connection = connecting
            .map_err(|error| error.to_string())
            .and_then(|_| {
                connected
                    .recv_timeout(CONNECT)
                    .map_err(|_| format!("no answer within {} s", CONNECT.as_secs()))
            })
            .and_then(|built| built.map_err(|error| error.to_string()))
            .map_err(|why| format!("connecting to D-Bus: {why}"))?;
        Ok(Self { connection })
    }

    /// Queries the unit's state.
    pub fn state(&self) -> Result<State, Error> {
        let load = self.property("org.freedesktop.systemd1.Unit", "LoadState")?;
        let active = self.property("org.freedesktop.systemd1.Unit", "ActiveState")?;
        Ok(State::read(&load, &active))
    }

    /// The failover unit's `STATUS=`.
    pub fn status(&self) -> Result<String, Error> {
        self.property("org.freedesktop.systemd1.Service", "StatusText")
    }

    /// Resets the failed state of the unit.
    pub fn reset_failed(&self) -> Result<(), Error> {
        self.manager("ResetFailedUnit", &FAILOVER_UNIT).map(drop)
    }

    /// Calls `method` of the manager for the unit, and waits for the job that this creates.
    pub fn job(&self, method: &'static str) -> Result<Ended, Error> {
        self.manager("Subscribe", &())?;
        // Listen for `JobRemoved` before creating the job, which may finish before the call returns its path.
        let rule = MatchRule::builder()
            .msg_type(zbus::message::Type::Signal)
            .sender(SYSTEMD)
            .and_then(|rule| rule.interface(MANAGER))
            .and_then(|rule| rule.member("JobRemoved"))
            .map_err(|error| read("JobRemoved", &error))?
            .build();
        let removed = MessageIterator::for_match_rule(rule, &self.connection, None)
            .map_err(|error| read("JobRemoved", &error))?;
        let mine: OwnedObjectPath = self
            .manager(method, &(FAILOVER_UNIT, "replace"))?
            .body()
            .deserialize()
            .map_err(|error| read(method, &error))?;
        for signal in removed {
            let signal = signal.map_err(|error| read("JobRemoved", &error))?;
            let body = signal.body();
            let Ok((_, job, _, result)) =
                body.deserialize::<(u32, OwnedObjectPath, String, String)>()
            else {
                continue;
            };
            if job == mine {
                return Ok(match result.as_str() {
                    "done" => Ended::Done,
                    _ => Ended::Otherwise(result),
                });
            }
        }
        Err(Error::Gone("the connection to D-Bus was lost".into()))
    }

    fn property(&self, interface: &str, name: &'static str) -> Result<String, Error> {
        // The call loads the unit if needed: a unit that is off may not be in memory.
        let unit: OwnedObjectPath = self
            .manager("LoadUnit", &FAILOVER_UNIT)?
            .body()
            .deserialize()
            .map_err(|error| read(name, &error))?;
        let answer = self
            .connection
            .call_method(
                Some(SYSTEMD),
                &unit,
                Some(PROPERTIES),
                "Get",
                &(interface, name),
            )
            .map_err(|error| read(name, &error))?;
        let value: OwnedValue = answer
            .body()
            .deserialize()
            .map_err(|error| read(name, &error))?;
        String::try_from(value).map_err(|error| read(name, &error.into()))
    }

    fn manager<B>(&self, method: &'static str, body: &B) -> Result<zbus::Message, Error>
    where
        B: serde::Serialize + zbus::zvariant::DynamicType,
    {
        self.connection
            .call_method(Some(SYSTEMD), PATH, Some(MANAGER), method, body)
            .map_err(|error| read(method, &error))
    }
}

/// Whether an error comes from systemd, or from the connection to it.
fn read(asked: &str, error: &zbus::Error) -> Error {
    match error {
        zbus::Error::MethodError(name, text, _)
            if !name.as_str().starts_with("org.freedesktop.DBus.") =>
        {
            let text = text.as_deref().unwrap_or(name.as_str());
            Error::Refused(format!("systemd refuses {asked}: {text}"))
        }
        _ => Error::Gone(format!("asking systemd over D-Bus for {asked}: {error}")),
    }
}
