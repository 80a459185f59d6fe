use std::sync::mpsc::{Receiver, channel};

use serde_json::json;
use two_node_ha_kube::scripted::{node, pod};
use two_node_ha_kube::served::Server;
use two_node_ha_planner::world;

use super::*;

/// Only a hang reaches it.
const HANG: Duration = Duration::from_secs(120);

/// A source, and a server with both nodes.
pub struct Cluster {
    pub server: Server,
    pub source: Kubernetes,
    config: Config,
    paths: Paths,
    changes: Receiver<Change>,
    _root: tempfile::TempDir,
}

impl Cluster {
    pub fn start(config: Config) -> Self {
        let (root, (sender, changes)) = (tempfile::tempdir().unwrap(), channel());
        let (paths, source) = (Paths::rooted(root.path().into()), Kubernetes::default());
        source.subscribe(move |change| _ = sender.send(change));
        let server = Server::start(&config, &paths);
        for one in &config.nodes {
            server.lock().put("nodes", &node(&one.name));
        }
        Self {
            server,
            source,
            config,
            paths,
            changes,
            _root: root,
        }
    }

    pub fn watch(&self) -> Watched<'_> {
        self.source.watch(&self.config, &self.paths).unwrap()
    }

    pub fn get_client(&self) -> KubeClient {
        self.source.get_client(&self.config, &self.paths).unwrap()
    }

    pub fn wait_for_watches(&self, count: usize) {
        let began = std::time::Instant::now();
        while self.server.lock().watches.len() < count {
            assert!(began.elapsed() < HANG, "no watch arrives");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    pub fn wait_for_change(&self) -> Change {
        self.changes.recv_timeout(HANG).unwrap()
    }

    /// Changes an object behind the back of the watches.
    pub fn put_unseen(&self, collection: &str, object: &Value) {
        let mut served = self.server.lock();
        let watches = std::mem::take(&mut served.watches);
        served.put(collection, object);
        served.watches = watches;
    }

    fn count_nodes(&self) -> Result<usize, Option<u16>> {
        let all = two_node_ha_kube::node::list(&self.watch());
        all.map(|all| all.len()).map_err(|error| error.status)
    }
}

#[test]
fn a_collection_is_listed_once_and_only_a_field_that_is_read_wakes_its_readers() {
    let cluster = Cluster::start(world::config());
    let list = || two_node_ha_kube::pod::list(&cluster.watch()).unwrap();
    let mut web = pod("web", "haone", "ReplicaSet");
    cluster.server.lock().put("pods", &web);
    assert_eq!(list().len(), 1);
    cluster.wait_for_watches(1);

    web["metadata"]["resourceVersion"] = json!("9");
    web["metadata"]["annotations"] = json!({"theirs": "unread"});
    let mut db = pod("db", "haone", "StatefulSet");
    db["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "db"}}]);
    cluster.server.lock().put("pods", &web);
    cluster.server.lock().put("pods", &db);
    assert!(cluster.wait_for_change().concerns_claims);
    let versions = Vec::from_iter(list().into_iter().map(|pod| pod.version));
    assert_eq!(versions, ["8", "9"]);
    let kept = cluster.watch().list(Collection::Pods).unwrap();
    assert!(!String::from_utf8(kept).unwrap().contains("unread"));

    cluster.server.lock().announce("pods", "DELETED", &web);
    assert!(!cluster.wait_for_change().concerns_claims);
    assert_eq!(list().len(), 1);
    assert_eq!(cluster.server.lock().requests, ["GET /api/v1/pods"]);
}

#[test]
fn a_watch_that_ends_gives_the_servers_word_or_its_error_and_never_the_old_value() {
    let ends: [fn(&Cluster); 5] = [
        |it| it.server.lock().watches.clear(),
        |it| (it.server.lock()).announce("nodes", "ERROR", &json!({"code": 410})),
        |it| it.server.lock().announce("nodes", "ADDED", &json!(7)),
        |it| it.source.forget(),
        |it| _ = it.watch().get("/readyz", &[]),
    ];
    std::thread::scope(|scope| {
        for end in ends {
            scope.spawn(move || {
                let cluster = Cluster::start(world::config());
                assert_eq!(cluster.count_nodes(), Ok(2));
                cluster.wait_for_watches(1);
                cluster.put_unseen("nodes", &node("edge"));
                cluster.server.lock().refusal = Some(503);
                assert_eq!(cluster.count_nodes(), Ok(2));
                end(&cluster);
                assert_eq!(cluster.wait_for_change().collection, Collection::Nodes);
                assert_eq!(cluster.count_nodes(), Err(Some(503)));
                cluster.server.lock().refusal = None;
                assert_eq!(cluster.count_nodes(), Ok(3));
            });
        }
    });
}

#[test]
fn a_silent_watch_is_lost() {
    let (cluster, (sender, changes)) = (Cluster::start(world::config()), channel());
    let follower = Follower {
        collection: Collection::Nodes,
        silence: Duration::from_millis(1),
        tell: Box::new(move |change| _ = sender.send(change)),
    };
    let (watch, _) = Watch::start(&cluster.get_client(), follower).unwrap();
    changes.recv_timeout(HANG).unwrap();
    assert_eq!(watch.list(), None);
}

#[test]
fn new_credentials_end_the_watches_of_the_old_ones() {
    let cluster = Cluster::start(world::config());
    assert_eq!(cluster.count_nodes(), Ok(2));
    Server::start(&cluster.config, &cluster.paths);
    assert_eq!(cluster.count_nodes(), Ok(0));
}
