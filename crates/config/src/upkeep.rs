//! The tables about unattended operation: `[backup]` and `[notify]`.

use std::path::PathBuf;
use std::time::Duration;

use toml::de::DeTable;

use crate::names;
use crate::reader::{Fault, Reader};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(86_400);

/// How often a regular task runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    /// Never.
    Off,
    /// Once an hour.
    Hourly,
    /// Once a day.
    Daily,
    /// Once a week.
    Weekly,
    /// Once a month.
    Monthly,
}

impl Schedule {
    /// Each schedule with its name, in the configuration and in systemd.time(7), and its longest period in hours.
    const ALL: [(Self, &'static str, u32); 4] = [
        (Self::Hourly, "hourly", 1),
        (Self::Daily, "daily", 24),
        (Self::Weekly, "weekly", 7 * 24),
        (Self::Monthly, "monthly", 31 * 24),
    ];

    pub(crate) fn named(name: Option<&str>) -> Self {
        let found = Self::ALL.into_iter().find(|one| Some(one.1) == name);
        found.map_or(Self::Off, |one| one.0)
    }

    /// The value of a timer's `OnCalendar=`.
    #[must_use]
    pub fn calendar(self) -> Option<&'static str> {
        let found = Self::ALL.into_iter().find(|one| one.0 == self);
        found.map(|one| one.1)
    }

    /// The time from one run to the next.
    #[must_use]
    pub fn period(self) -> Option<Duration> {
        let found = Self::ALL.into_iter().find(|one| one.0 == self);
        found.map(|one| one.2 * HOUR)
    }
}

/// `[backup]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// When each node makes a backup by itself.
    pub schedule: Schedule,
    /// Where a node keeps its backups.
    pub directory: PathBuf,
    /// How many of them it keeps.
    pub keep: u32,
    /// A line for the shell that gets each new backup on its standard input.
    pub command: Option<String>,
}

/// `[notify]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notify {
    /// A line for the shell that gets each message on its standard input.
    pub command: Option<String>,
    /// A URL to which each message is posted.
    pub webhook: Option<String>,
    /// How long a problem has to last before it is reported.
    pub after: Duration,
    /// The least time between two messages.
    pub interval: Duration,
    /// When a problem that lasts is reported again. Zero: never.
    pub repeat: Duration,
}

impl Notify {
    /// Whether messages go anywhere.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.command.is_some() || self.webhook.is_some()
    }
}

pub(crate) fn backup<'t>(r: &mut Reader<'_>, root: &'t DeTable<'t>) -> Backup {
    let s = r.section(Some(root), "backup");
    Backup {
        schedule: Schedule::named(r.choice(&s, "schedule")),
        directory: r.path(&s, "directory", names::anything).unwrap_or_default(),
        keep: r.integer(&s, "keep").unwrap_or_default(),
        command: r.text(&s, "command", shell_line),
    }
}

pub(crate) fn notify<'t>(r: &mut Reader<'_>, root: &'t DeTable<'t>) -> Notify {
    let s = r.section(Some(root), "notify");
    let (command, webhook) = (
        r.text(&s, "command", shell_line),
        r.text(&s, "webhook", url),
    );
    let mut time = |name, least, most| r.duration(&s, name, least, most).unwrap_or_default();
    Notify {
        command,
        webhook,
        after: time("after", Duration::ZERO, DAY),
        interval: time("interval", MINUTE, DAY),
        repeat: time("repeat", Duration::ZERO, 31 * DAY),
    }
}

/// The shell would run an empty line with success, and send nothing.
fn shell_line(text: &str) -> Result<(), Fault> {
    match text.trim().is_empty() {
        true => Err(Fault::from("the command is empty").help("leave the key out")),
        false => Ok(()),
    }
}

fn url(text: &str) -> Result<(), Fault> {
    let text = text.to_ascii_lowercase();
    let rest = ["https://", "http://"]
        .into_iter()
        .find_map(|scheme| text.strip_prefix(scheme));
    match rest {
        None => Err("a webhook begins with https:// or http://".into()),
        Some(rest) if rest.is_empty() || rest.starts_with('/') => {
            Err("the webhook names no host".into())
        }
        Some(rest) if !rest.chars().all(|c| c.is_ascii_graphic()) => {
            Err("a webhook may not hold a space, or a character that is not ASCII".into())
        }
        Some(_) => Ok(()),
    }
}
