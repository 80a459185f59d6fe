//! Finds the state of this node, and changes nothing.

use std::fs;
use std::path::Path;

use sha2::{Digest as _, Sha256};
use two_node_ha_datastore::directories;
use two_node_ha_disk::space;
use two_node_ha_health::doctor::{corosync_reloads_key, preflight};
use two_node_ha_host::snap::installed::Installed;
use two_node_ha_host::snap::members;
use two_node_ha_host::snap::membership::k8s::join_options;
use two_node_ha_host::store::hold;
use two_node_ha_planner::observation::{Contents, Directories, LinkTarget, original_voter};
use two_node_ha_site::setup::cluster;
use two_node_ha_site::setup::configuration;
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::file::{State, Wanted};
use two_node_ha_site::setup::rendered::secret;

use super::backing_device::find_sector_size;
use super::local::{COROSYNC_KEY, Node};
use super::{Cluster, NodeState, Readdressing, newcomer};

impl Node<'_> {
    pub(super) fn look(&self) -> Result<NodeState, String> {
        let (config, paths) = (self.config, self.paths);
        let present = configuration::compare(paths, self.toml)?;
        let look = |database| directories(paths, config, database, false);
        let found: Vec<_> = config.k8s.databases().map(look).collect();
        let xml = cluster::wanted(config);
        let secret = secret::there(config, paths)?;
        let backing = self.backing_path();
        let below = backing.parent().unwrap_or(Path::new("/"));
        let has_identity = |found: &Directories| match found.leads {
            LinkTarget::Nowhere => false,
            LinkTarget::Directory => {
                !matches!(found.original, Contents::NoMember | Contents::Missing)
            }
            _ => true,
        };
        let installed = Installed::here(self.runner, config);
        Ok(NodeState {
            member: found.iter().any(has_identity),
            snap: installed.as_ref().map(|snap| snap.version.clone()),
            revision: installed.map(|snap| snap.revision),
            leftover: false,
            members: members::addresses(paths, config),
            cluster_certificate: members::certificate(paths, config)
                .map(|text| format!("{:x}", Sha256::digest(text.trim()))),
            external_authorities: join_options::external_authorities(paths, config),
            missing_addresses: newcomer::lacking(&self.nodes()?.0.addresses()),
            reloads_key: corosync_reloads_key(self.runner),
            rotating: paths.rotating().exists(),
            changing_witness: paths.changing_witness().exists(),
            restoring: hold::mark(paths)?,
            readdressing: Readdressing::of(paths)?,
            only_addresses_differ: configuration::differs_at_most_in_addresses(paths, self.toml),
            member_address: members::own_address(paths, config),
            node: self.names()?.0.to_owned(),
            lacks: preflight(config, paths, self.runner),
            configuration: present,
            files: self
                .wrong_files(secret.as_deref().or(Some("yet to be made")))?
                .iter()
                .map(|file| file.path.display().to_string())
                .collect(),
            voter: original_voter(&found),
            moved: found
                .iter()
                .any(|found| matches!(found.leads, LinkTarget::ToVolume | LinkTarget::ToSpare)),
            cluster: match cluster::state(self.runner, config, &xml) {
                cluster::ClusterState::Away(_) | cluster::ClusterState::Forming(_) => {
                    Cluster::Apart
                }
                cluster::ClusterState::New => Cluster::Joined,
                cluster::ClusterState::Drift(_) => Cluster::Loaded,
            },
            backing: self.backing()?,
            sector: find_sector_size(paths, &config.volume.backing),
            free: space::free_for_received_data(below)
                .map_err(|error| format!("looking at {}: {error}", below.display()))?,
            key: fs::read(paths.at(Path::new(COROSYNC_KEY)))
                .ok()
                .map(|key| format!("{:x}", Sha256::digest(key))),
            asks: secret
                .as_deref()
                .is_some_and(|secret| self.asks_for(secret)),
            secret: secret.map(|secret| format!("{:x}", Sha256::digest(secret))),
        })
    }

    /// Whether DRBD's resource file contains this secret. Other differences in the file are left to `apply`.
    fn asks_for(&self, secret: &str) -> bool {
        let file = self.paths.at(&file::resource(self.config, None).path);
        let text = fs::read_to_string(file).unwrap_or_default();
        text.contains(&format!("shared-secret \"{secret}\""))
    }

    pub(super) fn wrong_files(&self, secret: Option<&str>) -> Result<Vec<Wanted>, String> {
        let mut wrong = Vec::new();
        for file in file::wanted_with(self.config, self.paths, secret) {
            if file.state(self.paths)? != State::Right {
                wrong.push(file);
            }
        }
        Ok(wrong)
    }
}
