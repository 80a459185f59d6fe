//! Chooses the configuration: the file in `/etc` or, while that file is unusable, the last accepted configuration.
//!
//! *Accepted* means that the configuration is valid for this host, and that a running agent uses it. The agent then
//! keeps the file's bytes at [`ACCEPTED`](crate::ACCEPTED). A typo must not stop running services: if a voter's
//! configuration vanished, Pacemaker would stop the voter in the middle of its writes. So every program gets its
//! configuration from this module, and reports any fallback.

use std::fmt;
use std::time::SystemTime;

use crate::diag::Diagnostics;
use crate::difference::{self, Audience};
use crate::distribution::Distribution;
use crate::encoding::decode;
use crate::file::{ConfigFile, FileContent};
use crate::identity;
use crate::parse::parse;
use crate::rules::devices;
use crate::schema::{Config, Host};
use crate::units::format_time;

/// Why a file gives no configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigError {
    /// The file is missing.
    Missing {
        /// The file's name.
        file: String,
    },
    /// The file is unusable for a reason that has no line number, usually a read error. Contains the message.
    Unusable(String),
    /// The file has errors, or is not for this host.
    Invalid(Diagnostics),
    /// The file is valid, and gives a volume another disk than DRBD has. Contains the message.
    OtherDisk(String),
}

impl ConfigError {
    /// The whole error for a unit or the journal, each line ended by a newline: like [`fmt::Display`], but without the
    /// file's text.
    #[must_use]
    pub fn public(&self) -> String {
        match self {
            Self::Missing { .. } | Self::Unusable(_) | Self::OtherDisk(_) => self.to_string(),
            Self::Invalid(diagnostics) => format!(
                "{}note: `two-node-ha check` shows the lines\n",
                diagnostics.public()
            ),
        }
    }

    /// The first error in one line. The line appears in the status and the journal, so it never quotes the file.
    #[must_use]
    pub fn brief(&self) -> String {
        match self {
            Self::Missing { file } => format!("{file} is not there"),
            Self::Unusable(why) | Self::OtherDisk(why) => why.clone(),
            Self::Invalid(diagnostics) => {
                let errors = diagnostics.errors();
                let more = match errors {
                    0 | 1 => String::new(),
                    n => format!(" (the first of {n} errors)"),
                };
                let first = diagnostics
                    .items()
                    .iter()
                    .find(|d| d.severity == crate::Severity::Error);
                let first = first.map_or_else(String::new, |d| {
                    format!("line {}, column {}: {}", d.line, d.column, d.public())
                });
                format!("{} is invalid: {first}{more}", diagnostics.file())
            }
        }
    }
}

impl fmt::Display for ConfigError {
    /// The whole error, each line ended by a newline.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing { file } => writeln!(
                f,
                "error: there is no configuration {file}; an example is \
                 /usr/share/doc/two-node-ha/two-node-ha.toml.example"
            ),
            Self::Unusable(why) | Self::OtherDisk(why) => writeln!(f, "error: {why}"),
            Self::Invalid(diagnostics) => write!(f, "{diagnostics}"),
        }
    }
}

/// The configuration that is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChosenConfig {
    /// The configuration.
    pub config: Config,
    /// The bytes from which the configuration was parsed.
    pub bytes: Vec<u8>,
    /// The reason for falling back to the accepted configuration; `None` if the file in `/etc` is used.
    pub fallback: Option<Fallback>,
    /// A warning and its remedy, shown in every status: the host name differs from the configured one, or the fence
    /// devices power off the wrong node.
    pub danger: Option<String>,
}

/// The file in `/etc` cannot be used, and the accepted configuration is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fallback {
    /// The reason why the file in `/etc` cannot be used.
    pub broken: ConfigError,
    /// The name of the accepted file.
    pub accepted: String,
    /// When the configuration was accepted, if the file system reports a modification time.
    pub since: Option<SystemTime>,
    /// The lines in which the file in `/etc` differs from the accepted one, without secrets; empty if the file in
    /// `/etc` is missing or unreadable.
    pub difference: Vec<String>,
    /// The differences in a form that is safe for unit files and the journal: only line numbers and known keys.
    pub changed: Vec<String>,
}

impl Fallback {
    /// The warning shown in every status: the error, the configuration in use, and the remedy.
    #[must_use]
    pub fn warning(&self) -> String {
        let remedy = match &self.broken {
            ConfigError::OtherDisk(why) => {
                return format!(
                    "the configuration is not applied: {why}. Until `two-node-ha apply`, this node continues with {}; see \
                     two-node-ha-runbook(7), \"A volume is to move to another disk\"",
                    self.accepted_in_words()
                );
            }
            ConfigError::Missing { .. } => format!(
                "Put it back from {}, then `systemctl daemon-reload` and `systemctl restart \
                 two-node-ha-k8s`",
                self.accepted
            ),
            ConfigError::Unusable(_) | ConfigError::Invalid(_) => {
                "`two-node-ha check` shows what is wrong; once it is corrected, `systemctl \
                 daemon-reload` and `systemctl restart two-node-ha-k8s`"
                    .to_owned()
            }
        };
        format!(
            "THE CONFIGURATION CANNOT BE USED: {}. This node continues with {}. {remedy}; see \
             two-node-ha-runbook(7), \"The configuration cannot be used\"",
            self.broken.brief(),
            self.accepted_in_words()
        )
    }

    /// Returns the phrase "the configuration that was accepted on …".
    #[must_use]
    pub fn accepted_in_words(&self) -> String {
        match self.since {
            Some(since) => format!(
                "the configuration that was accepted on {}",
                format_time(since)
            ),
            None => "the configuration that was accepted last".to_owned(),
        }
    }

    /// The difference with its heading, each line ended by a newline; empty if there is none.
    #[must_use]
    pub fn difference(&self) -> String {
        self.headed(&self.difference)
    }

    /// The difference for a unit or the journal, with its heading and without any value of the file.
    #[must_use]
    pub fn changed(&self) -> String {
        self.headed(&self.changed)
    }

    fn headed(&self, lines: &[String]) -> String {
        if lines.is_empty() {
            return String::new();
        }
        format!(
            "The lines that differ, - as accepted ({}) and + as they are now:\n{}\n",
            self.accepted,
            lines.join("\n")
        )
    }
}

/// Neither file can be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoUsableConfig {
    /// The reason why the file in `/etc` cannot be used.
    pub broken: ConfigError,
    /// The reason why the accepted file cannot be used, if there is such a file.
    pub accepted: Option<String>,
}

impl NoUsableConfig {
    /// The whole error for a unit or the journal, each line ended by a newline, without quoting either file.
    #[must_use]
    pub fn public(&self) -> String {
        self.with_note(self.broken.public())
    }

    fn with_note(&self, broken: String) -> String {
        match &self.accepted {
            None => broken,
            Some(why) => format!(
                "{broken}note: nor can the configuration that was accepted last be used: {why}\n"
            ),
        }
    }
}

impl fmt::Display for NoUsableConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.with_note(self.broken.to_string()))
    }
}

/// Returns the configuration in `present` (the file in `/etc`), or falls back to the last accepted one.
///
/// # Errors
///
/// Neither file is usable. An accepted file that is damaged or belongs to another host is treated as missing.
pub fn choose(
    present: &ConfigFile,
    accepted: impl FnOnce() -> ConfigFile,
    host: Host<'_>,
) -> Result<ChosenConfig, NoUsableConfig> {
    let broken = match usable(present, host) {
        Ok((config, bytes)) => {
            let accepted = accepted();
            if let Some(unfit) = find_unfit_change(present, &config, &accepted) {
                return fall_back(present, unfit, &accepted, host);
            }
            return Ok(ChosenConfig {
                danger: danger(&config, host),
                config,
                bytes: bytes.to_vec(),
                fallback: None,
            });
        }
        Err(broken) => broken,
    };
    fall_back(present, broken, &accepted(), host)
}

/// Returns an error if the running node cannot follow a valid file. With another disk, a boot would leave DRBD without its data,
/// and the handlers would judge the wrong copy.
fn find_unfit_change(
    present: &ConfigFile,
    config: &Config,
    accepted: &ConfigFile,
) -> Option<ConfigError> {
    // Fast path, since the generator runs at every daemon-reload: identical files change nothing.
    if let (FileContent::Read { bytes, .. }, FileContent::Read { bytes: before, .. }) =
        (&present.content, &accepted.content)
    {
        if bytes == before {
            return None;
        }
    }
    let running = usable(accepted, Host::Any).ok()?.0;
    lost_setting(present, config, running.k8s.distribution).or_else(|| {
        let (old, new) = config.find_other_disk(&running)?;
        Some(ConfigError::OtherDisk(format!(
            "{} moves {} from {} to {}",
            present.name,
            new.kind(),
            old.backing.path().display(),
            new.backing.path().display()
        )))
    })
}

/// Returns an error if the file omits the key by which the accepted configuration chooses etcd or MicroK8s.
/// This happens when a configuration management tool overwrites the key that `init` added. Using the default would
/// remove the gate of the running datastore.
fn lost_setting(
    present: &ConfigFile,
    config: &Config,
    running: &Distribution,
) -> Option<ConfigError> {
    let (key, given) = match running.is_microk8s() {
        true => ("distribution", config.k8s.distribution_given),
        false => ("datastore", config.k8s.datastore_given),
    };
    let (what, line) = running.setting();
    (!given
        && config.k8s.distribution == Distribution::K8S_DQLITE
        && running != config.k8s.distribution)
        .then(|| {
            ConfigError::Unusable(format!(
                "{} names no {key}, and this node runs {what}: add `{line}` to its table [k8s]",
                present.name
            ))
        })
}

/// A one-line warning, shown in every status, if the configuration is valid but dangerous on this host.
fn danger(config: &Config, host: Host<'_>) -> Option<String> {
    let all = [identity::renamed(config, host), devices::wrong_node(config)];
    let all: Vec<String> = all.into_iter().flatten().collect();
    (!all.is_empty()).then(|| all.join(". "))
}

/// Uses the accepted configuration in place of a file that cannot be used.
fn fall_back(
    present: &ConfigFile,
    broken: ConfigError,
    accepted: &ConfigFile,
    host: Host<'_>,
) -> Result<ChosenConfig, NoUsableConfig> {
    match usable(accepted, host) {
        Ok((config, bytes)) => Ok(ChosenConfig {
            danger: danger(&config, host),
            config,
            bytes: bytes.to_vec(),
            fallback: Some(Fallback {
                broken,
                accepted: accepted.name.clone(),
                since: accepted.modified(),
                difference: difference(present, bytes, Audience::Terminal),
                changed: difference(present, bytes, Audience::Everybody),
            }),
        }),
        Err(ConfigError::Missing { .. }) => Err(NoUsableConfig {
            broken,
            accepted: None,
        }),
        Err(
            why @ (ConfigError::Unusable(_) | ConfigError::Invalid(_) | ConfigError::OtherDisk(_)),
        ) => Err(NoUsableConfig {
            broken,
            accepted: Some(why.brief()),
        }),
    }
}

fn difference(present: &ConfigFile, accepted: &[u8], readers: Audience) -> Vec<String> {
    match &present.content {
        FileContent::Read { bytes: now, .. } => difference::lines(accepted, now, readers),
        FileContent::Missing | FileContent::Unreadable(_) => Vec::new(),
    }
}

/// The configuration in a file, for this host, and the file's bytes.
fn usable<'f>(found: &'f ConfigFile, host: Host<'_>) -> Result<(Config, &'f [u8]), ConfigError> {
    match &found.content {
        FileContent::Missing => Err(ConfigError::Missing {
            file: found.name.clone(),
        }),
        FileContent::Unreadable(why) => Err(ConfigError::Unusable(format!(
            "cannot read the configuration {}: {why}",
            found.name
        ))),
        FileContent::Read { bytes, .. } => decode(bytes, &found.name)
            .and_then(|text| parse(text, &found.name, host))
            .map(|config| (config, bytes.as_slice()))
            .map_err(ConfigError::Invalid),
    }
}

impl ConfigFile {
    /// When the file was last written.
    fn modified(&self) -> Option<SystemTime> {
        match self.content {
            FileContent::Read { modified, .. } => modified,
            FileContent::Missing | FileContent::Unreadable(_) => None,
        }
    }
}
