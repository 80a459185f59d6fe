//! Finds the configuration of this host.

use std::path::Path;

use two_node_ha_config::{
    ACCEPTED, ACCEPTED_NODE, ChosenConfig, Config, ConfigError, ConfigFile, Fallback, FileContent,
    Host, Identity, NoUsableConfig, PATH, choose, read,
};

use crate::env::Env;
use crate::generate::Problem;
use crate::kernlog::KernLog;

/// The configuration that was found.
pub enum Source {
    /// No configuration exists, and no agent has ever accepted one: the package is installed and not configured.
    None,
    /// A configuration for this host.
    Valid(Box<Config>),
    /// The file is missing or cannot be used, and an agent has accepted a configuration on this node.
    Accepted {
        /// The accepted configuration.
        config: Box<Config>,
        /// The reason for the fallback.
        fallback: Box<Fallback>,
    },
    /// The file cannot be used, and there is no other configuration.
    Invalid {
        problem: Problem,
        /// The text that could be read.
        text: String,
    },
}

/// Whether a configuration or an accepted one exists. No file is opened.
pub fn is_configured(env: &Env) -> bool {
    [PATH, ACCEPTED]
        .iter()
        .any(|path| env.rooted(path).symlink_metadata().is_ok())
}

/// Reads the configuration and determines which of its nodes this host is. Logs a warning if the host was renamed, or
/// if fencing would power off the wrong node.
pub fn find(env: &Env, log: &KernLog) -> Source {
    let present = read(&env.rooted(PATH), PATH);
    let identity;
    let host = match &env.node {
        Some(node) => Host::Node(node),
        None => match nix::unistd::gethostname() {
            Ok(name) => {
                let node = read(&env.rooted(ACCEPTED_NODE), ACCEPTED_NODE);
                identity = Identity::new(&name.to_string_lossy(), &node);
                identity.host()
            }
            Err(error) => {
                let why = format!("cannot read this host's name: {error}");
                return invalid(Problem::new(ConfigError::Unusable(why)), &present);
            }
        },
    };
    match choose(&present, || accepted(env), host) {
        Ok(ChosenConfig {
            config,
            fallback,
            danger,
            ..
        }) => {
            if let Some(danger) = danger {
                log.error(&danger);
            }
            let config = Box::new(config);
            match fallback {
                None => Source::Valid(config),
                Some(fallback) => Source::Accepted {
                    config,
                    fallback: Box::new(fallback),
                },
            }
        }
        Err(NoUsableConfig {
            broken: ConfigError::Missing { .. },
            ..
        }) => Source::None,
        Err(neither) => invalid(Problem::from(neither), &present),
    }
}

/// The accepted configuration. Early in a boot `/var` may not be mounted; then there is none before the next
/// daemon-reload.
fn accepted(env: &Env) -> ConfigFile {
    read(Path::new(&env.rooted(ACCEPTED)), ACCEPTED)
}

fn invalid(problem: Problem, present: &ConfigFile) -> Source {
    let text = match &present.content {
        FileContent::Read { bytes, .. } => String::from_utf8_lossy(bytes).into_owned(),
        FileContent::Missing | FileContent::Unreadable(_) => String::new(),
    };
    Source::Invalid { problem, text }
}
