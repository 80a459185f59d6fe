//! Configuration loading, shared by all commands.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use two_node_ha_config::VolumeKind;
use two_node_ha_config::{
    ACCEPTED, ACCEPTED_NODE, ChosenConfig, Config, ConfigError, ConfigFile, Diagnostics, Fallback,
    FileContent, Host, Identity, Parsed, decode, parse_with_warnings,
};
use two_node_ha_node::Paths;

use crate::failure::Failure;
use crate::unit_variables;
use crate::{Site, VolumeSite};

/// Which configuration, and which of its nodes this host is.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Selection {
    /// Configuration file
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Treat this host as that node instead of asking `uname -n`
    #[arg(long, value_name = "NAME", env = NODE_VARIABLE)]
    pub node: Option<String>,
}

/// The same for a command that works on either volume.
#[derive(Debug, Clone, clap::Args)]
pub struct VolumeSelection {
    /// Work on the storage of the PersistentVolumes, and not on the datastore's volume
    #[arg(long)]
    pub storage: bool,
    #[command(flatten)]
    pub selection: Selection,
}

impl VolumeSelection {
    pub fn kind(&self) -> VolumeKind {
        if self.storage {
            VolumeKind::Storage
        } else {
            VolumeKind::Datastore
        }
    }

    pub fn site(&self) -> Result<VolumeSite, Failure> {
        Ok(site(&self.selection)?.volume(self.kind())?)
    }
}

/// Environment variable that says which of the two nodes this is.
const NODE_VARIABLE: &str = "TWO_NODE_HA_NODE";

/// Why a file gave no configuration.
#[derive(Debug)]
pub enum Refused {
    /// The file could not be read.
    Unreadable {
        why: String,
        /// Whether permission was denied: only root may read the file.
        denied: bool,
    },
    /// The file has errors.
    Invalid(Diagnostics),
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unreadable { why, .. } => writeln!(f, "error: {why}"),
            Self::Invalid(d) => write!(f, "{d}"),
        }
    }
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Self {
        let denied = matches!(refused, Refused::Unreadable { denied: true, .. });
        Self::diagnostics(refused.to_string(), denied)
    }
}

/// Whether this process lacks the permission to read a file.
fn is_denied(file: &Path) -> bool {
    let access = rustix::fs::access(file, rustix::fs::Access::READ_OK);
    access == Err(rustix::io::Errno::ACCESS)
}

/// Reads and parses a configuration file. The error has all that is wrong with it.
pub fn read(file: &Path, host: Host<'_>) -> Result<Parsed, Refused> {
    let name = file.display().to_string();
    let bytes = match two_node_ha_config::read(file, &name).content {
        FileContent::Read { bytes, .. } => bytes,
        FileContent::Missing => {
            return Err(Refused::Unreadable {
                why: format!(
                    "cannot read the configuration {name}: it is not there; an example is \
                     /usr/share/doc/two-node-ha/two-node-ha.toml.example"
                ),
                denied: false,
            });
        }
        FileContent::Unreadable(why) => {
            return Err(Refused::Unreadable {
                why: format!("cannot read the configuration {name}: {why}"),
                denied: is_denied(file),
            });
        }
    };
    let text = decode(&bytes, &name).map_err(Refused::Invalid)?;
    let parsed = parse_with_warnings(text, &name, host).map_err(Refused::Invalid)?;
    Ok(parsed.with_backup_variables(|variable| {
        unit_variables::is_set(&Paths::from_env(), "two-node-ha-backup", variable)
    }))
}

/// Loads the configuration with [`load`], and identifies this node and its peer in it.
pub fn site(selection: &Selection) -> Result<Site, Failure> {
    let paths = Paths::from_env();
    let config = load(selection, &paths)?;
    Ok(Site::new(paths, config)?)
}

/// Reads the configuration of this node for a command that needs a valid one. While the file in `/etc` cannot be
/// used, the configuration that was accepted last takes its place, and standard error says so.
pub fn load(selection: &Selection, paths: &Paths) -> Result<Config, Failure> {
    let ChosenConfig {
        config,
        fallback,
        danger,
        ..
    } = choose(selection, paths)?;
    if let Some(fallback) = fallback {
        err!("warning: {}\n{}", fallback.warning(), fallback.difference());
    }
    if let Some(danger) = danger {
        errln!("warning: {danger}");
    }
    Ok(config)
}

/// Why no configuration can be used.
#[derive(Debug)]
pub struct Unusable {
    /// The full diagnostics, which quote lines of the file. Ends with a newline.
    whole: String,
    /// The diagnostics without the quoted lines, which may contain secrets.
    public: String,
    /// Whether permission was denied: only root may read the file.
    denied: bool,
}

impl Unusable {
    /// Chooses how much detail to print: a terminal gets the full diagnostics. If systemd has started this process,
    /// standard error is the journal, which more people may read than the file.
    pub fn for_standard_error(self) -> Failure {
        match io::stderr().is_terminal() {
            true => self.into(),
            false => Failure::diagnostics(self.public, self.denied),
        }
    }
}

impl From<Unusable> for Failure {
    fn from(unusable: Unusable) -> Self {
        Self::diagnostics(unusable.whole, unusable.denied)
    }
}

impl From<Refused> for Unusable {
    fn from(refused: Refused) -> Self {
        let whole = refused.to_string();
        let (public, denied) = match refused {
            Refused::Unreadable { denied, .. } => (whole.clone(), denied),
            Refused::Invalid(diagnostics) => (diagnostics.public(), false),
        };
        Self {
            whole,
            public,
            denied,
        }
    }
}

/// Loads the installed configuration, falling back to the last accepted one. `--config FILE` has no fallback.
pub fn choose(selection: &Selection, paths: &Paths) -> Result<ChosenConfig, Unusable> {
    choose_beside(selection, paths, || at(paths, ACCEPTED))
}

/// The same for a command that applies the file: another disk for a volume is no reason to fall back.
pub fn choose_for_change(selection: &Selection, paths: &Paths) -> Result<ChosenConfig, Unusable> {
    let chosen = choose(selection, paths)?;
    match chosen.fallback.as_ref().map(|fallback| &fallback.broken) {
        Some(ConfigError::OtherDisk(_)) => {
            choose_beside(selection, paths, || at(paths, two_node_ha_config::PATH))
        }
        _ => Ok(chosen),
    }
}

fn choose_beside(
    selection: &Selection,
    paths: &Paths,
    accepted: impl FnOnce() -> ConfigFile,
) -> Result<ChosenConfig, Unusable> {
    let identity;
    let host = match &selection.node {
        Some(name) => Host::Node(name),
        None => {
            identity = self::identity(paths).map_err(|error| {
                Unusable::from(Refused::Unreadable {
                    why: format!("cannot ask for the host's name: {error}"),
                    denied: error.kind() == io::ErrorKind::PermissionDenied,
                })
            })?;
            identity.host()
        }
    };
    if let Some(file) = &selection.config {
        return match read(file, host) {
            Ok(parsed) => Ok(ChosenConfig {
                config: parsed.config,
                bytes: Vec::new(),
                fallback: None,
                danger: None,
            }),
            Err(refused) => Err(refused.into()),
        };
    }
    let present = at(paths, two_node_ha_config::PATH);
    two_node_ha_config::choose(&present, accepted, host).map_err(|neither| Unusable {
        whole: neither.to_string(),
        public: neither.public(),
        denied: is_denied(&paths.config()) || is_denied(&paths.accepted()),
    })
}

/// Warns that the configuration file is unusable. Meant for commands that only query the agent, which does not know if
/// the file broke after its start. Skips the warnings that are already in `said`.
pub fn warn_beside(paths: &Paths, said: &[String]) {
    let selection = Selection {
        config: None,
        node: std::env::var(NODE_VARIABLE).ok(),
    };
    match choose(&selection, paths) {
        Ok(ChosenConfig {
            fallback, danger, ..
        }) => {
            let warning = fallback.as_ref().map(Fallback::warning);
            for warning in warning.into_iter().chain(danger) {
                // The agent may have joined several warnings to one line.
                if !said.iter().any(|said| said.contains(&warning)) {
                    errln!("warning: {warning}");
                }
            }
            if let Some(fallback) = fallback {
                err!("{}", fallback.difference());
            }
        }
        Err(unusable) => err!("{}", unusable.whole),
    }
}

/// Resolves the default configuration path against the root of `paths`. Returns any other path unchanged.
pub fn located(file: &Path, paths: &Paths) -> PathBuf {
    if file == Path::new(two_node_ha_config::PATH) {
        paths.config()
    } else {
        file.to_owned()
    }
}

/// The configuration file at `path`, resolved against the root of `paths`.
fn at(paths: &Paths, path: &str) -> ConfigFile {
    let path = paths.at(Path::new(path));
    two_node_ha_config::read(&path, &path.display().to_string())
}

/// The host name, and the node name under which an agent last ran here.
pub fn identity(paths: &Paths) -> io::Result<Identity> {
    Ok(Identity::new(&hostname(paths)?, &at(paths, ACCEPTED_NODE)))
}

/// `uname -n`.
pub fn hostname(paths: &Paths) -> io::Result<String> {
    let name = std::fs::read_to_string(paths.at(Path::new("/proc/sys/kernel/hostname")))?;
    Ok(name.trim_end().to_owned())
}
