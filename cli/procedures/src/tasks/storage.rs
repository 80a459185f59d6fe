//! The tasks of a volume, done for the storage.

use std::fs;

use two_node_ha_config::VolumeKind;
use two_node_ha_disk::{atomic, private_directory};
use two_node_ha_host::mounts;
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::rendered::secret;

use super::local::Node;
use super::{Answer, NodeInterface, Nodes, Pending, Task};

impl Node<'_> {
    pub(super) fn with_storage<T>(
        &self,
        work: impl FnOnce(&Node<'_>) -> Result<T, String>,
    ) -> Result<T, String> {
        let config = &self
            .config
            .for_storage()
            .ok_or("the configuration has no [storage]")?;
        work(&Node {
            config,
            paths: &self.paths.for_volume(&config.volume),
            ..*self
        })
    }

    /// For a node whose volume is the storage.
    pub(super) fn write_storage_files(&self) -> Result<(), String> {
        let wanted = file::resource(
            self.config,
            secret::wanted(self.config, self.paths)?.as_deref(),
        );
        let path = self.paths.at(&wanted.path);
        if fs::read(&path).is_ok_and(|there| !file::is_ours(&there)) {
            return Err(format!(
                "{} is another resource's: choose another storage.resource",
                path.display()
            ));
        }
        mounts::seal(&self.paths.mount_point(self.config))?;
        wanted.write(self.paths)?;
        // With a name, a minor or a port in two resources, drbdadm would refuse to work for the datastore, too.
        if let Err(why) = self.run("drbdadm", &["sh-dev", &self.config.volume.resource]) {
            file::take_back(&path)?;
            return Err(format!(
                "{why}. Choose a storage.resource, storage.device and storage.port that are free"
            ));
        }
        let mark = self.paths.storage_added();
        private_directory(&self.paths.state())
            .and_then(|()| atomic::replace(&mark, b"# Written by `two-node-ha apply`.\n"))
            .map_err(|error| format!("writing {}: {error}", mark.display()))?;
        self.run("systemctl", &["daemon-reload"])
    }
}

struct ForStorage<'a>(&'a dyn NodeInterface);

impl NodeInterface for ForStorage<'_> {
    fn ask(&self, task: &Task) -> Result<Answer, String> {
        self.begin(task)()
    }

    fn begin(&self, task: &Task) -> Pending<'_> {
        self.0.begin(&Task::ForStorage(Box::new(task.clone())))
    }
}

impl Nodes<'_> {
    /// Does the work with nodes whose tasks are about the storage.
    pub fn with_storage<T>(&self, work: impl FnOnce(&Nodes<'_>) -> T) -> T {
        let [one, other] = self.interfaces.map(ForStorage);
        work(&Nodes {
            interfaces: [&one, &other],
            names: self.names,
            pause: self.pause,
            volume: VolumeKind::Storage,
        })
    }
}
