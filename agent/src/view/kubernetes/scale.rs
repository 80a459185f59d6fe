//! What some work costs with 500 pods and 200 claims, against 50 and 20. `make bench-kubernetes` prints it.
//!
//! Each run is a process of its own, so that the server's time and memory do not count. Times are only printed.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde_json::json;
use two_node_ha_config::{Config, Host, parse};
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_kube::served::{Served, Server};
use two_node_ha_node::{Paths, claim_data};
use two_node_ha_planner::world;

const ROOT: &str = "TWO_NODE_HA_SCALE_ROOT";
const UNITS: [&str; 5] = [
    "ms",
    "ms of processor",
    "KiB at most",
    "KiB of new data",
    "requests",
];

fn configure(root: &Path) -> (Config, Paths) {
    let mut config = parse(two_node_ha_sample::FENCED, "sample", Host::Node("alpha")).unwrap();
    config.storage = world::storage();
    config.storage.as_mut().unwrap().volume.mount_point = root.join("mnt");
    (config, Paths::rooted(root.into()))
}

/// All pods are on beta. The claims' volumes are named `db-0` and so on.
fn fill(served: &mut Served, point: &Path, [pods, claims]: [usize; 2]) {
    let mut api = ScriptedApi::default();
    for nth in 0..claims {
        let name = format!("db-{nth}");
        let spec = json!({"hostPath": {"path": claim_data(point, &name)}});
        api.add_with_volume(pod(&name, "beta", "StatefulSet"), spec);
    }
    let others = (claims..pods).map(|nth| pod(&format!("web-{nth}"), "beta", "ReplicaSet"));
    for mut one in api.pods.into_iter().chain(others) {
        // As large as a real one.
        one["metadata"]["managedFields"] = json!(vec![json!({"f:spec": {"f:name": {}}}); 150]);
        one["spec"]["containers"] =
            json!([{"name": "it", "image": "it:1", "resources": {"requests": {"cpu": "1m"}}}]);
        served.put("pods", &one);
    }
    for (claim, volume) in api.claims.iter().zip(&api.volumes) {
        served.put("persistentvolumeclaims", claim);
        served.put("persistentvolumes", volume);
    }
    for mut one in ["alpha", "beta"].map(node) {
        one["status"]["allocatable"]["pods"] = json!("1000");
        served.put("nodes", &one);
    }
}

fn read_memory(field: &str) -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let number = line.unwrap().split_whitespace().next();
    number.unwrap().parse().unwrap()
}

fn read_processor() -> f64 {
    let used = nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID.now().unwrap();
    std::time::Duration::from(used).as_secs_f64() * 1e3
}

/// Call it from the test of this name. `prepare` gets the storage's mount point, and `check` the server after the work,
/// each with the number of claims. `most_requests` is the limit for each size; a list takes a request for each page.
pub fn compare(
    (module, test): (&str, &str),
    most_requests: [usize; 2],
    prepare: impl Fn(&Path, usize),
    work: impl FnOnce(&Config, &Paths),
    check: impl Fn(&Served, usize),
) {
    if let Some(root) = std::env::var_os(ROOT) {
        let (config, paths) = configure(root.as_ref());
        let before = (Instant::now(), read_processor(), read_memory("RssAnon:"));
        work(&config, &paths);
        let (time, peak) = (before.0.elapsed(), read_memory("VmHWM:"));
        let times = [time.as_secs_f64() * 1e3, read_processor() - before.1];
        let data = peak - read_memory("RssFile:") - before.2;
        let costs = json!([times[0], times[1], peak, data]);
        return std::fs::write(Path::new(&root).join("costs"), costs.to_string()).unwrap();
    }
    let run = |(size, most_requests): ([usize; 2], usize)| {
        let root = tempfile::tempdir().unwrap();
        let (config, paths) = configure(root.path());
        let (server, point) = (Server::start(&config, &paths), root.path().join("mnt"));
        fill(&mut server.lock(), &point, size);
        prepare(&point, size[1]);
        let name = format!("{}::{test}", module.split_once("::").unwrap().1);
        let mut child = Command::new(std::env::current_exe().unwrap());
        let output = child.args(["--exact", &name]).env(ROOT, root.path());
        let said = String::from_utf8(output.output().unwrap().stdout).unwrap();
        let costs = std::fs::read(root.path().join("costs")).expect(&said);
        let mut costs: Vec<f64> = serde_json::from_slice(&costs).unwrap();
        check(&server.lock(), size[1]);
        let requests = &server.lock().requests;
        assert!(requests.len() <= most_requests, "{size:?}: {requests:#?}");
        costs.push(requests.len() as f64);
        costs
    };
    let rounds = std::env::var_os("TWO_NODE_HA_TEST_ALL").map_or(1, |_| 3);
    let sizes = [([50, 20], most_requests[0]), ([500, 200], most_requests[1])];
    let runs = Vec::from_iter((0..rounds).map(|_| sizes.map(run)));
    println!("\n{test}, medians of {rounds}:");
    for (nth, unit) in UNITS.into_iter().enumerate() {
        let [small, large] = [0, 1].map(|size| {
            let mut all = Vec::from_iter(runs.iter().map(|run| run[size][nth]));
            all.sort_by(f64::total_cmp);
            all[rounds / 2]
        });
        let ratio = large / small;
        println!("{small:>8.0} {large:>8.0} {ratio:>5.1} times  {unit}");
        assert!(ratio <= 10.0 || !unit.starts_with("KiB"), "{unit}");
    }
}
