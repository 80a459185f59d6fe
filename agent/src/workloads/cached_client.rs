//! A client of the API server that is made anew when the kubeconfig changes.

use std::time::SystemTime;

use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_kube::KubeClient;
use two_node_ha_node::Paths;

pub struct CachedClient<'a> {
    config: &'a Config,
    paths: &'a Paths,
    cached: Option<(Option<SystemTime>, KubeClient)>,
}

impl<'a> CachedClient<'a> {
    pub fn new(config: &'a Config, paths: &'a Paths) -> Self {
        Self {
            config,
            paths,
            cached: None,
        }
    }

    pub fn forget(&mut self) {
        self.cached = None;
    }

    pub fn get(&mut self) -> Result<&KubeClient, String> {
        let file = self.paths.at(&self.config.k8s.kubeconfig);
        let modified = file.metadata().and_then(|file| file.modified()).ok();
        let client = match self.cached.take() {
            Some((read, client)) if read == modified => client,
            _ => KubeClient::new(&System::new(), self.config, self.paths)?,
        };
        Ok(&self.cached.insert((modified, client)).1)
    }
}
