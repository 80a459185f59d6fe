//! The tables about unattended operation: `[backup]` and `[notify]`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use toml::de::DeTable;

use crate::reader::{Fault, Reader};
use crate::{location, names};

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
    /// Whether that is only the default.
    pub is_implied: bool,
    /// No key: a command sets it to the name of a time, and no backup from before that is deleted.
    pub spared_before: Option<String>,
    /// The time of day for that, such as `02:30`.
    pub time: Option<String>,
    /// Where a node keeps its backups.
    pub directory: PathBuf,
    /// How many of them it keeps.
    pub keep: u32,
    /// For how many days it also keeps one.
    pub keep_daily: u32,
    /// For how many weeks.
    pub keep_weekly: u32,
    /// For how many months.
    pub keep_monthly: u32,
    /// Whether it keeps any. By default only without a repository, since the files are not encrypted.
    pub keep_files: bool,
    /// A line for the shell that gets each new backup on its standard input.
    pub command: Option<String>,
    /// Where the voter sends the datastore and the claims.
    pub repository: Option<Repository>,
    /// How often a part of that is read back.
    pub verify: Schedule,
    /// Whether deletions in it are left to its server.
    pub append_only: bool,
    /// How long a pod may be frozen while its claims are cloned.
    pub freeze_timeout: Duration,
}

impl Backup {
    /// The value of the timer's `OnCalendar=`.
    #[must_use]
    pub fn spell_calendar(&self) -> Option<String> {
        match (self.schedule, &self.time) {
            (Schedule::Daily, Some(time)) => Some(time.clone()),
            (Schedule::Weekly, Some(time)) => Some(format!("Mon {time}")),
            _ => self.schedule.calendar().map(Into::into),
        }
    }

    /// Whether each node makes a backup of its own, to keep it or for the command.
    #[must_use]
    pub fn makes_files(&self) -> bool {
        self.keep_files || self.command.is_some()
    }
}

/// A repository of restic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repository {
    /// As for restic's `--repo`. It may have a password.
    pub location: String,
    /// The file with the password that encrypts it.
    pub password_file: PathBuf,
    /// A file with variables for restic, such as the keys for S3.
    pub environment_file: Option<PathBuf>,
}

impl Repository {
    /// Its path, if it is a directory of this machine.
    #[must_use]
    pub fn directory(&self) -> Option<&Path> {
        Some(Path::new(
            self.location
                .strip_prefix("local:")
                .unwrap_or(&self.location),
        ))
        .filter(|path| path.is_absolute())
    }

    /// What is wrong with its location, and what to write. The text has no part of the location.
    #[must_use]
    pub fn find_mistake(&self) -> Option<String> {
        let Fault { message, help, .. } = location::find_mistake(&self.location)?;
        Some(format!("{message}: {}", help.unwrap_or_default()))
    }

    /// Whether restic would print a part of the password in its location.
    #[must_use]
    pub fn exposes_password(&self) -> bool {
        location::find_password(&self.location).is_some() && self.find_mistake().is_some()
    }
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
    let location = r.text(&s, "repository", location::check_kind);
    if let Some(mistake) = location.as_deref().and_then(location::find_mistake) {
        r.object_at("backup.repository", mistake);
    }
    let [password_file, environment_file] =
        ["password_file", "environment_file"].map(|name| r.path(&s, name, names::anything));
    if password_file.is_some() && password_file == environment_file {
        let fault = Fault::from("restic would take this whole file for the password").help(
            "put the password alone into a file of its own. A repository that was made with this file opens only with \
             an unchanged copy of it as `password_file`; `two-node-ha backup --restic key add` gives it another password",
        );
        r.object_at("backup.password_file", fault);
    }
    for (given, needed) in [
        ("backup.repository", "backup.password_file"),
        ("backup.password_file", "backup.repository"),
        ("backup.environment_file", "backup.repository"),
    ] {
        if r.given(given, 0) && !r.given(needed, 0) && r.absence_is_error(needed) {
            r.error_at(
                given,
                0,
                Fault::from(format!("`{given}` needs `{needed}`"))
                    .public("a repository and its password file need each other")
                    .help("see two-node-ha-backup(7)"),
            );
        }
    }
    let keep_files = r.boolean(&s, "keep_files").unwrap_or(location.is_none());
    if !keep_files && !r.given("backup.repository", 0) && !r.given("backup.command", 0) {
        let fault = Fault::from("no backup would be kept anywhere")
            .help("set backup.repository or backup.command, or remove this key");
        r.error_at("backup.keep_files", 0, fault);
    }
    let schedule = Schedule::named(r.choice(&s, "schedule"));
    let time = r.text(&s, "time", check_time_of_day);
    if schedule == Schedule::Hourly && time.is_some() {
        let fault = Fault::from("an hourly backup has no time of day")
            .help("remove this key, or set schedule = \"daily\"");
        r.error_at("backup.time", 0, fault);
    }
    Backup {
        schedule,
        is_implied: !r.given("backup.schedule", 0),
        spared_before: None,
        time,
        keep_files,
        repository: location
            .zip(password_file)
            .map(|(location, password_file)| Repository {
                location,
                password_file,
                environment_file,
            }),
        verify: Schedule::named(r.choice(&s, "verify")),
        append_only: r.boolean(&s, "append_only").unwrap_or_default(),
        freeze_timeout: r
            .duration(&s, "freeze_timeout", Duration::from_secs(1), 5 * MINUTE)
            .unwrap_or_default(),
        directory: r.path(&s, "directory", names::anything).unwrap_or_default(),
        keep: r.integer(&s, "keep").unwrap_or_default(),
        keep_daily: r.integer(&s, "keep_daily").unwrap_or_default(),
        keep_weekly: r.integer(&s, "keep_weekly").unwrap_or_default(),
        keep_monthly: r.integer(&s, "keep_monthly").unwrap_or_default(),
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

fn check_time_of_day(text: &str) -> Result<(), Fault> {
    match text.as_bytes() {
        [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']
        | [b'0' | b'1', b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']
        | [b'2', b'0'..=b'3', b':', b'0'..=b'5', b'0'..=b'9'] => Ok(()),
        _ => Err(Fault::from("this is no time of day")
            .help("write hours and minutes, from \"00:00\" to \"23:59\"")),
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
