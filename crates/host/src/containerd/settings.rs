//! containerd's settings, as `containerd config dump` prints them: with its defaults, and the files that it imports.

use std::path::Path;

use toml::de::{DeTable, DeValue};
use two_node_ha_command::succeed;
use two_node_ha_planner::images::Name;

use super::{Containerd, Error};

/// The plugin with the settings for the kubelet's images in containerd 1, and in containerd 2.
const CRI: &str = "io.containerd.grpc.v1.cri";
const IMAGES: &str = "io.containerd.cri.v1.images";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The image that each pod's sandbox runs.
    pub sandbox: Option<Name>,
    /// Where an image is unpacked. For a runtime with another snapshotter, containerd does that again when the pod starts.
    pub snapshotter: Option<String>,
    /// The directory with the registries' mirrors and certificates.
    pub hosts: Option<String>,
}

impl Settings {
    fn parse(dump: &str) -> Result<Self, toml::de::Error> {
        let all = DeValue::Table(DeTable::parse(dump)?.into_inner());
        let find = |keys: &[&str]| {
            let mut keys = ["plugins"].iter().chain(keys);
            let value = keys.try_fold(&all, |table, key| Some(table.get(*key)?.get_ref()))?;
            value.as_str().filter(|text| !text.is_empty())
        };
        let sandbox = find(&[IMAGES, "pinned_images", "sandbox"]).or(find(&[CRI, "sandbox_image"]));
        let snapshotter =
            find(&[IMAGES, "snapshotter"]).or(find(&[CRI, "containerd", "snapshotter"]));
        let hosts = [IMAGES, CRI]
            .into_iter()
            .find_map(|plugin| find(&[plugin, "registry", "config_path"]));
        Ok(Self {
            sandbox: sandbox.and_then(|name| name.to_owned().try_into().ok()),
            snapshotter: snapshotter.map(str::to_owned),
            // `ctr` takes only one of a list.
            hosts: hosts
                .and_then(|list| list.split(':').next())
                .map(str::to_owned),
        })
    }
}

impl Containerd<'_> {
    pub fn read_settings(&self) -> Result<Settings, Error> {
        let call = (self.call_program("containerd"))
            .args([Path::new("--config"), &self.settings])
            .args(["config", "dump"]);
        let output = succeed(self.runner, &call).map_err(Error::Failed)?;
        Settings::parse(&String::from_utf8_lossy(&output.stdout)).map_err(|error| {
            Error::Failed(format!("`{call}` has printed no TOML: {}", error.message()))
        })
    }

    /// The command that fetches all layers of an image, through the kubelet's mirrors. The image's name has to follow.
    pub fn advise_pull(&self, settings: &Settings) -> Result<String, Error> {
        let hosts = settings
            .hosts
            .iter()
            .flat_map(|hosts| ["--hosts-dir", hosts]);
        let call = self.call().args(["images", "pull"]);
        Ok(call.args(self.choose_local()?).args(hosts).to_string())
    }
}
