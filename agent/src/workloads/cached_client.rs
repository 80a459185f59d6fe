//! A client of the API server that is made anew when the kubeconfig changes. Making one starts kubectl, which takes a
//! small machine more than a second, so threads may share it.

use std::fmt;
use std::sync::Mutex;
use std::time::SystemTime;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_kube::KubeClient;
use two_node_ha_node::Paths;

use crate::thread::locked;

/// A client, and when its kubeconfig was modified.
type Cached = Option<(Option<SystemTime>, KubeClient)>;

#[derive(Default)]
pub struct CachedClient(Mutex<Cached>);

/// Without the client, which has a key.
impl fmt::Debug for CachedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CachedClient").finish_non_exhaustive()
    }
}

impl CachedClient {
    pub fn forget(&self) {
        *locked(&self.0) = None;
    }

    pub fn get(
        &self,
        runner: &dyn Runner,
        config: &Config,
        paths: &Paths,
    ) -> Result<KubeClient, String> {
        let mut cached = locked(&self.0);
        let file = paths.at(&config.k8s.kubeconfig);
        let modified = file.metadata().and_then(|file| file.modified()).ok();
        let client = match cached.take() {
            Some((read, client)) if read == modified => client,
            _ => KubeClient::new(runner, config, paths)?,
        };
        *cached = Some((modified, client.clone()));
        Ok(client)
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn kubectl_runs_again_only_for_a_new_kubeconfig_or_a_forgotten_client() {
        let (dir, config) = (tempfile::tempdir().unwrap(), world::config());
        let (paths, client) = (Paths::rooted(dir.path().into()), CachedClient::default());
        let said = r#"{"clusters": [{"cluster": {"server": "127.0.0.1:6443"}}]}"#;
        let runner = Scripted::new().answer("", 0, said);
        let count_runs = || {
            client.get(&runner, &config, &paths).unwrap();
            runner.calls().len()
        };
        assert_eq!([count_runs(), count_runs()], [1, 1]);

        let file = paths.at(&config.k8s.kubeconfig);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "").unwrap();
        assert_eq!([count_runs(), count_runs()], [2, 2]);

        client.forget();
        assert_eq!(count_runs(), 3);
    }
}
