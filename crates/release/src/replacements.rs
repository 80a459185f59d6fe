//! Ends the pods that have replaced those of a backup, before a restore lets the kubelets see the backup's again.
//!
//! To a kubelet, a pod with another uid is another pod: it starts the one while it stops the other. Two databases would
//! then write to one claim.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use two_node_ha_command::Runner;
use two_node_ha_config::{Config, times};
use two_node_ha_host::mounts;
use two_node_ha_host::mounts::Mounted;
use two_node_ha_host::systemctl;
use two_node_ha_host::systemd::{JOB, repeat_if_canceled};
use two_node_ha_node::Paths;

use super::containers;

/// The kubelet has a directory `NAMESPACE_NAME_UID` here for each pod, also between two runs of its containers.
const LOGS: &str = "/var/log/pods";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("listing the pods in {LOGS}: {0}")]
    List(#[from] io::Error),
    #[error("restarting the kubelet: {0}")]
    Kubelet(String),
    #[error(
        "ending the pods that have replaced those of the backup: {0}. If that lasts, reboot this node"
    )]
    End(#[from] containers::Error),
}

/// `restored` has the uids of the backup's pods by `NAMESPACE/NAME`. The API has to be off on both nodes.
pub fn end(
    paths: &Paths,
    config: &Config,
    runner: &dyn Runner,
    restored: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let [logs, proc] = [LOGS, "/proc"].map(|path| paths.at(Path::new(path)));
    // A pod on the storage shows only while it has a process, so none may start after the search.
    if config.storage.is_none() && find(&logs, &proc, restored)?.is_empty() {
        return Ok(());
    }
    // A kubelet would start their containers again. After a restart it knows no pod until the API is back. Kubelite is off.
    if !config.k8s.distribution.has_kubelite {
        let words = ["try-restart", &config.k8s.unit("kubelet")];
        repeat_if_canceled(|| Ok(systemctl::run(runner, words, JOB)?)).map_err(Error::Kubelet)?;
    }
    let found = find(&logs, &proc, restored)?;
    let is_meant = |pid| read_uid(&proc, pid).is_some_and(|uid| found.contains(&uid));
    Ok(containers::end_some(
        &proc,
        choose_grace(config),
        &is_meant,
    )?)
}

/// Ends the containers that can watch the API, after its revisions have begun anew. The kubelet starts them again.
pub fn end_watchers(paths: &Paths, config: &Config) -> Result<(), Error> {
    let proc = paths.at(Path::new("/proc"));
    let found = find_watchers(&proc)?;
    let is_meant =
        |pid| fs::read(proc.join(format!("{pid}/cgroup"))).is_ok_and(|own| found.contains(&own));
    Ok(containers::end_some(
        &proc,
        choose_grace(config),
        &is_meant,
    )?)
}

/// The control groups of the containers with a service account's token. One that is started again has another.
fn find_watchers(proc: &Path) -> Result<BTreeSet<Vec<u8>>, Error> {
    let read = |pid, name| fs::read(proc.join(format!("{pid}/{name}"))).ok();
    let has_token = |pid: &i32| {
        read(*pid, "mountinfo").is_some_and(|table| {
            String::from_utf8_lossy(&table).contains("/secrets/kubernetes.io/serviceaccount ")
        })
    };
    Ok(containers::list_processes(proc)?
        .into_iter()
        .filter(has_token)
        .filter_map(|pid| read(pid, "cgroup"))
        .collect())
}

/// No less than at a shutdown, or before a move.
fn choose_grace(config: &Config) -> Duration {
    let of_claims = config.storage.as_ref().map(|storage| storage.stop_timeout);
    of_claims
        .unwrap_or_default()
        .max(times::SHUTDOWN_CONTAINERS)
}

/// The uids of this node's pods that the backup lacks, and that have a name of the backup's or a mount of DRBD. Other pods
/// are left to the kubelet: one of them may carry the administrator's connection.
fn find(
    logs: &Path,
    proc: &Path,
    restored: &BTreeMap<String, String>,
) -> Result<BTreeSet<String>, Error> {
    let mut found = BTreeSet::new();
    match fs::read_dir(logs) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        entries => {
            for entry in entries? {
                let directory = entry?.file_name().to_string_lossy().into_owned();
                let [namespace, name, uid] = directory.split('_').collect::<Vec<_>>()[..] else {
                    continue;
                };
                if restored.contains_key(&format!("{namespace}/{name}")) {
                    found.insert(uid.to_owned());
                }
            }
        }
    }
    for pid in containers::list_processes(proc)? {
        let table = fs::read(proc.join(format!("{pid}/mountinfo"))).unwrap_or_default();
        if mounts::all(&String::from_utf8_lossy(&table))
            .iter()
            .any(Mounted::is_drbd)
        {
            found.extend(read_uid(proc, pid));
        }
    }
    for uid in restored.values() {
        found.remove(uid);
    }
    // A static pod has a digest for its uid, and a restore does not change it.
    found.retain(|uid| uid.contains('-'));
    Ok(found)
}

/// The uid in the name of the pod's control group: `podUID`, or with systemd `kubepods-CLASS-podU_I_D.slice`.
fn read_uid(proc: &Path, pid: i32) -> Option<String> {
    let groups = fs::read_to_string(proc.join(format!("{pid}/cgroup"))).ok()?;
    let uid = groups
        .split(['/', '\n'])
        .find_map(|group| match group.strip_suffix(".slice") {
            Some(slice) => slice.rsplit('-').next()?.strip_prefix("pod"),
            None => group.strip_prefix("pod"),
        })?;
    Some(uid.replace('_', "-"))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::Distribution;
    use two_node_ha_planner::world::{config, storage};

    use super::containers::tests::start;
    use super::*;

    #[test]
    fn only_a_container_of_a_pod_with_a_token_is_a_watcher() {
        let proc = tempfile::tempdir().unwrap();
        let token = "/run/secrets/kubernetes.io/serviceaccount";
        for (pid, group, point) in [
            (1, "/kubepods/pod1/dns", token),
            (2, "/kubepods/pod1/pause", "/dev"),
            (3, "/system.slice/other", token),
        ] {
            start(proc.path(), pid, group);
            fs::write(
                proc.path().join(format!("{pid}/mountinfo")),
                format!("30 20 0:1 / {point} ro - tmpfs tmpfs rw\n"),
            )
            .unwrap();
        }
        assert_eq!(
            Vec::from_iter(find_watchers(proc.path()).unwrap()),
            [b"0::/kubepods/pod1/dns\n"]
        );
    }

    #[test]
    fn only_a_newer_pod_with_a_restored_name_or_on_the_storage_is_found() {
        let root = tempfile::tempdir().unwrap();
        let [logs, proc] = ["logs", "proc"].map(|name| root.path().join(name));
        let restored = [("a/db-0", "1-1"), ("a/db-1", "2-1"), ("a/static", "3-1")]
            .map(|(name, uid)| (name.to_owned(), uid.to_owned()))
            .into();
        fs::create_dir(&proc).unwrap();
        assert!(find(&logs, &proc, &restored).unwrap().is_empty());
        for pod in [
            "a_db-0_1-2",
            "a_db-1_2-1",
            "a_static_3f",
            "b_db-0_4-1",
            "lost+found",
        ] {
            fs::create_dir_all(logs.join(pod)).unwrap();
        }
        for (pid, group, major) in [
            (
                1,
                "/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod5_1.slice/c.scope",
                147,
            ),
            (2, "/kubepods/burstable/pod6-1/c/kubepods/pod9-9/c", 147),
            (3, "/kubepods/pod2-1/c", 147),
            (4, "/kubepods/pod7-1/c", 8),
            (5, "/system.slice/podman-1.service", 147),
        ] {
            start(&proc, pid, group);
            let mount = format!("30 20 {major}:1 /claims/x /data rw - xfs /dev/x rw\n");
            fs::write(proc.join(format!("{pid}/mountinfo")), mount).unwrap();
        }
        let found = find(&logs, &proc, &restored).unwrap();
        assert_eq!(Vec::from_iter(found), ["1-2", "5-1", "6-1"]);
    }

    #[test]
    fn the_kubelet_is_restarted_only_if_it_may_have_a_replacement_and_runs_by_itself() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        for directory in ["proc", "var/log/pods/a_db-0_1-2"] {
            fs::create_dir_all(root.path().join(directory)).unwrap();
        }
        let k8s = config().k8s.distribution;
        let list_calls = |uid: &str, distribution, storage| {
            let (runner, mut config) = (Scripted::new().answer("systemctl", 0, ""), config());
            (config.k8s.distribution, config.storage) = (distribution, storage);
            let restored = [("a/db-0".to_owned(), uid.to_owned())].into();
            end(&paths, &config, &runner, &restored).unwrap();
            runner.calls()
        };
        assert_eq!(
            list_calls("1-1", k8s, None),
            ["systemctl try-restart snap.k8s.kubelet.service"]
        );
        assert!(list_calls("1-2", k8s, None).is_empty());
        assert_eq!(list_calls("1-2", k8s, storage()).len(), 1);
        assert!(list_calls("1-1", Distribution::MICROK8S, None).is_empty());
    }

    #[test]
    fn a_database_has_as_long_to_end_as_before_a_move() {
        let mut config = config();
        assert_eq!(choose_grace(&config), times::SHUTDOWN_CONTAINERS);
        config.storage = storage();
        assert_eq!(choose_grace(&config), Duration::from_secs(60));
    }
}
