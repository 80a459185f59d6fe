//! The configuration as the handlers use it.

use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_config::{
    ACCEPTED, ACCEPTED_NODE, ChosenConfig, Config, ConfigFile, FencingMode, Host, Identity,
    LossAction, NoCopyPolicy, NoUsableConfig, PATH, VolumeKind, choose, read,
};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::corosync;

use crate::handler::HandlerDefaults;
use crate::root::Root;
use two_node_ha_drbd::Handler;
use two_node_ha_drbd::request::HandlerRequest;
use two_node_ha_fence::answer::{Code, ResyncCode};

const HOSTNAME: &str = "/proc/sys/kernel/hostname";

/// The settings, or the defaults if no configuration can be used.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The configuration; if it cannot be used, the one that an agent has accepted last; `None` if neither can be used.
    config: Option<Config>,
    /// The configuration's problem, for the journal record.
    pub problem: Option<String>,
}

/// Reads a configuration file of the node.
fn read_file(root: &Root, path: &str) -> ConfigFile {
    let path = root.path(path);
    read(&path, &path.to_string_lossy())
}

impl Settings {
    /// Reads the configuration. An invalid one must not keep a handler from answering: the kernel waits, and the
    /// defaults are safe.
    pub fn load(root: &Root) -> Self {
        let present = read_file(root, PATH);
        let accepted = || read_file(root, ACCEPTED);
        let host = std::fs::read_to_string(root.path(HOSTNAME)).unwrap_or_default();
        let identity = Identity::new(&host, &read_file(root, ACCEPTED_NODE));
        let chosen = choose(&present, accepted, identity.host())
            // A changed host name must not disable the configured deadlines.
            .or_else(|_| choose(&present, accepted, Host::Any));
        match chosen {
            Ok(ChosenConfig {
                config,
                fallback,
                danger,
                ..
            }) => Self {
                config: Some(config),
                problem: fallback.map(|fallback| fallback.warning()).or(danger),
            },
            Err(NoUsableConfig { broken, accepted }) => {
                let accepted = accepted.map_or_else(String::new, |why| format!("; {why}"));
                Self {
                    config: None,
                    problem: Some(format!(
                        "{}{accepted}; run `two-node-ha check`",
                        broken.brief()
                    )),
                }
            }
        }
    }

    /// The settings of the storage, if the request is about that.
    pub fn for_request(self, request: &HandlerRequest) -> Self {
        let is_meant = |own: &Config| {
            request.resource.as_ref() == Some(&own.volume.resource)
                || request.minors().contains(&own.volume.minor)
        };
        let own = self
            .config
            .as_ref()
            .and_then(Config::for_storage)
            .filter(is_meant);
        Self {
            config: own.or(self.config),
            ..self
        }
    }

    /// The paths with the records of the volume.
    pub fn paths(&self, root: &Root) -> Paths {
        let paths = Paths::rooted(root.dir().to_owned());
        match &self.config {
            Some(config) => paths.for_volume(&config.volume),
            None => paths,
        }
    }

    /// The volume that the request is about.
    pub fn volume(&self) -> VolumeKind {
        self.config
            .as_ref()
            .map_or(VolumeKind::Datastore, |config| config.volume.kind())
    }

    /// The deadline of a handler.
    pub fn deadline(&self, handler: &Handler) -> Duration {
        let hooks = self.config.as_ref().map(|config| &config.hooks);
        let configured = match handler {
            Handler::FencePeer => hooks.map(|hooks| hooks.fence_peer_deadline),
            Handler::BeforeResyncTarget
            | Handler::BeforeResyncSource
            | Handler::AfterResyncTarget => hooks.map(|hooks| hooks.resync_deadline),
            _ => None,
        };
        configured.unwrap_or_else(|| handler.default_deadline())
    }

    /// `hooks.no_copy`
    pub fn no_copy(&self) -> NoCopyPolicy {
        self.config
            .as_ref()
            .map_or(NoCopyPolicy::Proceed, |config| config.hooks.no_copy)
    }

    pub fn config(&self) -> Option<&Config> {
        self.config.as_ref()
    }

    /// The answer at the deadline or after an internal error, by the configured policy.
    pub fn fallback(&self, handler: &Handler) -> Code {
        match (handler, self.no_copy()) {
            (Handler::BeforeResyncTarget, NoCopyPolicy::Refuse) => Code::Resync(ResyncCode::Refuse),
            _ => handler.fallback(),
        }
    }

    /// `fencing.mode`. Without a configuration it is "stonith", under which nothing is claimed without evidence.
    pub fn fencing(&self) -> FencingMode {
        self.config
            .as_ref()
            .map_or(FencingMode::Stonith, |config| config.fencing.mode)
    }

    /// Whether the pair has a witness. Corosync keeps its quorum device until `apply` has followed the configuration.
    pub fn has_witness(&self, root: &Root) -> bool {
        self.config
            .as_ref()
            .is_some_and(|config| config.witness.is_some())
            || corosync::has_witness(&root.path(corosync::CONFIGURATION))
    }

    /// The names of this node and of the peer in Pacemaker; `None` if it is not known which of the two nodes this host
    /// is.
    pub fn nodes(&self) -> Option<(String, String)> {
        let config = self.config.as_ref()?;
        let (me, peer) = config.this_node().zip(config.peer_node())?;
        Some((me.name.clone(), peer.name.clone()))
    }

    /// The minor of the configured volume, if this is its resource.
    pub fn minor_of(&self, resource: &str) -> Option<u32> {
        let volume = &self.config.as_ref()?.volume;
        (volume.resource == resource).then_some(volume.minor)
    }

    /// `hooks.alert_command`
    pub fn alert_command(&self) -> Option<PathBuf> {
        self.config
            .as_ref()
            .and_then(|config| config.hooks.alert_command.clone())
    }

    /// `hooks.alert_attribute`
    pub fn alert_attribute(&self) -> Option<&str> {
        self.config
            .as_ref()
            .and_then(|config| config.hooks.alert_attribute.as_deref())
    }

    /// The configured action after a loss; none if the configuration cannot be used.
    pub fn loss_action(&self, handler: &Handler) -> LossAction {
        let Some(config) = &self.config else {
            return LossAction::None;
        };
        let hooks = &config.hooks;
        match handler {
            Handler::LocalIoError => hooks.on_local_io_error,
            Handler::PriLost => hooks.on_pri_lost,
            Handler::PriLostAfterSb => hooks.on_pri_lost_after_sb,
            Handler::PriOnInconDegr => hooks.on_pri_on_incon_degr,
            Handler::OutOfSync => hooks.on_out_of_sync,
            Handler::QuorumLost => hooks.on_quorum_lost,
            Handler::BeforeResyncTarget
            | Handler::BeforeResyncSource
            | Handler::AfterResyncTarget
            | Handler::SplitBrain
            | Handler::InitialSplitBrain
            | Handler::FencePeer
            | Handler::UnfencePeer
            | Handler::Disconnected
            | Handler::Unrecognised(_) => LossAction::None,
        }
    }

    /// The resource of a request: the one that is named, else the configured one if the request has its minor. (8.4's
    /// kernel names no resource to most handlers.)
    pub fn resource_of(&self, request: &HandlerRequest) -> Option<String> {
        let of_minor = || {
            let volume = &self.config.as_ref()?.volume;
            request
                .minors()
                .contains(&volume.minor)
                .then(|| volume.resource.clone())
        };
        request.resource.clone().or_else(of_minor)
    }
}
