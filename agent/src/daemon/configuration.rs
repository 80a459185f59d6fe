//! Saves the configuration that the agent has started with as the *accepted* one, the last known good fallback.

use std::path::Path;

use two_node_ha_config::{ACCEPTED_NODE, ChosenConfig};
use two_node_ha_host::store::accepted;
use two_node_ha_node::Paths;

/// Where the agent's configuration comes from, and which node this host is.
#[derive(Debug)]
pub(super) struct ConfigSource {
    file: ConfigFile,
    node: Option<String>,
    /// A warning that every status has to show, with the command that fixes the cause.
    danger: Option<String>,
}

#[derive(Debug)]
enum ConfigFile {
    /// The file in `/etc`, with the bytes to store as the accepted configuration.
    Etc(Vec<u8>),
    /// The last accepted configuration, which is stored already. Holds the warning about this fallback.
    Accepted(String),
    /// A file named on the command line, which no other program reads.
    CommandLine,
}

impl ConfigSource {
    /// Determines where the configuration came from. After a fallback, logs how the unusable file in `/etc` differs
    /// from the accepted one.
    pub(super) fn of(chosen: &ChosenConfig) -> Self {
        let file = match &chosen.fallback {
            Some(fallback) => {
                let difference = fallback.changed();
                if !difference.is_empty() {
                    tracing::warn!("{}", difference.trim_end());
                }
                ConfigFile::Accepted(fallback.warning())
            }
            // `bytes` is left empty for a file named on the command line. A valid file in `/etc` is never empty.
            None if chosen.bytes.is_empty() => ConfigFile::CommandLine,
            None => ConfigFile::Etc(chosen.bytes.clone()),
        };
        Self {
            file,
            node: chosen.config.this_node().map(|node| node.name.clone()),
            danger: chosen.danger.clone(),
        }
    }

    /// Saves the configuration as the last known good one, along with this host's node name. Returns the warning to
    /// show in the status, if any. A write error becomes such a warning, and does not stop the agent.
    pub(super) fn accept(self, paths: &Paths) -> Option<String> {
        let trouble = match self.file {
            ConfigFile::CommandLine => return None,
            ConfigFile::Accepted(warning) => Some(warning),
            ConfigFile::Etc(bytes) => keep(&paths.accepted(), &bytes),
        };
        let remembered = self.node.and_then(|node| remember(paths, &node));
        let all: Vec<String> = [trouble.or(remembered), self.danger]
            .into_iter()
            .flatten()
            .collect();
        (!all.is_empty()).then(|| all.join(". "))
    }
}

fn keep(path: &Path, bytes: &[u8]) -> Option<String> {
    match accepted::keep(path, bytes) {
        Ok(false) => None,
        Ok(true) => {
            tracing::info!(
                "the configuration is accepted, and kept as {}",
                path.display()
            );
            None
        }
        Err(error) => Some(format!(
            "the configuration cannot be kept as {} ({error}): a typo in /etc/two-node-ha.toml would \
             keep the agent from starting. {ROOM}",
            path.display()
        )),
    }
}

fn remember(paths: &Paths, node: &str) -> Option<String> {
    let path = paths.at(Path::new(ACCEPTED_NODE));
    let error = accepted::keep(&path, format!("{node}\n").as_bytes()).err()?;
    Some(format!(
        "this host's node name, {node}, cannot be saved in {} ({error}): another host name would keep the agent \
         from starting. {ROOM}",
        path.display()
    ))
}

/// Advice for a full or read-only file system.
const ROOM: &str = "Free some space or make the file system writable, then `systemctl restart two-node-ha-k8s`; see \
                    two-node-ha-runbook(7), \"A file system is full\"";

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use two_node_ha_planner::world::{TOML, config};

    fn chosen(bytes: &[u8]) -> ChosenConfig {
        ChosenConfig {
            config: config(),
            bytes: bytes.to_vec(),
            fallback: None,
            danger: None,
        }
    }

    #[test]
    fn a_valid_file_is_accepted_by_the_agent_that_runs_with_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let source = ConfigSource::of(&chosen(TOML.as_bytes()));
        assert!(!paths.accepted().exists(), "before it runs");
        assert_eq!(source.accept(&paths), None);
        assert_eq!(std::fs::read_to_string(paths.accepted()).unwrap(), TOML);
        let mode = std::fs::metadata(paths.accepted()).unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o600);
        let node = paths.at(Path::new(ACCEPTED_NODE));
        assert_eq!(std::fs::read_to_string(node).unwrap(), "haone\n");
    }

    #[test]
    fn an_agent_on_a_host_with_another_name_says_so_beside_what_is_wrong_with_its_configuration() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let mut chosen = chosen(TOML.as_bytes());
        chosen.danger = Some("another name".into());
        assert_eq!(
            ConfigSource::of(&chosen).accept(&paths).as_deref(),
            Some("another name")
        );
        std::fs::remove_file(paths.accepted()).unwrap();
        std::fs::create_dir(paths.accepted()).unwrap();
        let said = ConfigSource::of(&chosen).accept(&paths).unwrap();
        assert!(
            said.contains("cannot be kept") && said.ends_with(". another name"),
            "{said}"
        );
    }

    #[test]
    fn a_file_named_on_the_command_line_is_not_what_the_others_would_go_on_with() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        assert_eq!(ConfigSource::of(&chosen(b"")).accept(&paths), None);
        assert!(!paths.accepted().exists());
        assert!(!paths.at(Path::new(ACCEPTED_NODE)).exists());
    }

    #[test]
    fn an_agent_that_cannot_keep_its_configuration_runs_and_says_so() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.accepted()).unwrap();
        let said = ConfigSource::of(&chosen(b"x")).accept(&paths).unwrap();
        assert!(said.contains("cannot be kept"), "{said}");
    }
}
