//! A voter below a directory. Its mounts and its network are those of one thread, and end with it.

use std::cell::RefCell;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};
use serde_json::json;
use two_node_ha_backup::{Change, Entry as Key, KeyStore, Origin, Page};
use two_node_ha_config::{Config, Repository, Schedule};
use two_node_ha_host::claim_snapshots::Snapshots;
use two_node_ha_kube::scripted::{ScriptedApi, pod};
use two_node_ha_node::Paths;
use two_node_ha_planner::claims::listing::{Content, Entry};
use two_node_ha_planner::world;
use two_node_ha_repository::cloner::Cloner;
use two_node_ha_repository::selection::select;
use two_node_ha_repository::send::{Job, Sent};
use two_node_ha_repository::{Error, Restic};

pub const POD: &str = "00000000-0000-0000-0000-000000000001";

/// An empty repository whose password costs restic no time.
const EMPTY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/empty");

pub struct Site {
    pub root: tempfile::TempDir,
    pub paths: Paths,
    pub config: Config,
    pub api: ScriptedApi<'static>,
    pub entries: Vec<Entry>,
    pub patience: Duration,
    /// What the clock says, if that is wrong.
    pub time: Option<u64>,
    pods: RefCell<Vec<Child>>,
}

impl Site {
    /// It has these claims of the namespace `shop`, and a link of its name to each.
    pub fn new(parent: &Path, size: &str, claims: &[&str]) -> Self {
        unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET).unwrap();
        let (root, mut config) = (tempfile::tempdir_in(parent).unwrap(), world::config());
        (config.storage, config.backup.verify) = (world::storage(), Schedule::Off);
        config.backup.freeze_timeout *= 30;
        config.backup.repository = Some(Repository {
            location: "/repo".into(),
            password_file: "/password".into(),
            environment_file: None,
        });
        let mut site = Self {
            paths: Paths::rooted(root.path().into()),
            root,
            config,
            api: ScriptedApi::default(),
            entries: Vec::new(),
            patience: Duration::ZERO,
            time: None,
            pods: RefCell::default(),
        };
        site.run(&format!(
            "mount --make-rprivate /; mkdir -p mnt/drbd0 mnt/drbd1 sys/fs proc/sys/kernel/random run/two-node-ha repo
            echo 9999.0 >proc/uptime; cat /proc/sys/kernel/random/uuid >proc/sys/kernel/random/boot_id
            [ -z \"$TWO_NODE_HA_TEST_RESTIC\" ] || mount --bind \"$TWO_NODE_HA_TEST_RESTIC\" /usr/bin/restic
            truncate -s {size} image; mkfs.xfs -q image; mount -o loop image mnt/drbd1; mkdir mnt/drbd1/claims
            groups=$(findmnt -fnt cgroup2 -o TARGET); own=$(mktemp -d $groups/two-node-ha-test.XXXXXX); ln -s $own sys/fs/cgroup
            umask 077; echo secret >password
            mkdir repo/data repo/index repo/locks repo/snapshots; cp -r '{EMPTY}/.' repo"));
        for name in claims {
            let data = format!("mnt/drbd1/claims/{name}/data");
            site.run(&format!("mkdir -p {data}; ln -s {data} {name}"));
            site.api.add_with_volume(
                pod(name, "", ""),
                json!({"hostPath": {"path": format!("/{data}")}}),
            );
            site.entries.push(Entry {
                claim: format!("shop/{name}"),
                volume: (*name).into(),
                content: Some(Content::default()),
                ..Entry::default()
            });
        }
        site
    }

    pub fn at(&self, path: &str) -> PathBuf {
        self.root.path().join(path)
    }

    pub fn prepare(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-ec", script]).current_dir(&self.root).envs(
            [
                ("RESTIC_REPOSITORY", "repo"),
                ("RESTIC_PASSWORD_FILE", "password"),
                ("RESTIC_CACHE_DIR", "cache"),
            ]
            .map(|(name, path)| (name, self.at(path))),
        );
        command
    }

    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        let output = self.prepare(script).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        output.stdout.escape_ascii().to_string()
    }

    /// Has this script run before each restic. `$top` is the site's directory, and `$top/real` is restic.
    #[allow(dead_code, reason = "the benchmark has no use for it")]
    pub fn wrap_restic(&self, script: &str) {
        let top = self.root.path().display();
        fs::write(
            self.at("wrapper"),
            format!("#!/bin/sh\ntop={top}\n{script}\nexec $top/real \"$@\""),
        )
        .unwrap();
        self.run("cp /usr/bin/restic real; chmod +x wrapper; mount --bind wrapper /usr/bin/restic");
    }

    /// Puts the repository behind rclone's server.
    #[allow(dead_code, reason = "the benchmark has no use for it")]
    pub fn serve(&mut self, options: &str, login: &str) {
        let server = format!(
            "ip link set lo up; exec rclone serve restic --addr 127.0.0.1:8000 --cache-objects=false {options} repo 2>server"
        );
        self.pods
            .borrow_mut()
            .push(self.prepare(&server).spawn().unwrap());
        self.run("until (: </dev/tcp/127.0.0.1/8000) 2>/dev/null; do sleep 0.1; done");
        self.config.backup.repository.as_mut().unwrap().location =
            format!("rest:http://{login}@127.0.0.1:8000/");
    }

    /// Kubernetes gets a pod that has these claims, and calls it running.
    pub fn add_pod(&mut self, claims: &[&str]) {
        let mut own = pod("writer", "haone", "StatefulSet");
        own["metadata"]["uid"] = POD.into();
        own["spec"]["volumes"] = claims
            .iter()
            .map(|name| json!({"persistentVolumeClaim": {"claimName": name}}))
            .collect();
        own["status"]["containerStatuses"] = json!([{"state": {"running": {}}}]);
        self.api.pods.push(own);
    }

    pub fn start_container(&self, script: &str) {
        let group = self.at(&format!("sys/fs/cgroup/kubepods/besteffort/pod{POD}/1"));
        fs::create_dir_all(&group).unwrap();
        let child = self.prepare(script).spawn().unwrap();
        fs::write(group.join("cgroup.procs"), child.id().to_string()).unwrap();
        self.pods.borrow_mut().push(child);
    }

    pub fn open<'a>(&'a self, say: &'a dyn Fn(&str)) -> Result<Restic<'a>, Error> {
        Restic::new(
            &self.paths,
            self.config.backup.repository.as_ref().unwrap(),
            say,
        )
    }

    /// `say` gets each step before it is taken.
    pub fn send(&self, say: &dyn Fn(&str)) -> Result<Sent, Error> {
        let file: File = tempfile::tempfile().unwrap();
        let contents = two_node_ha_backup::write(
            &OneKey,
            Origin {
                time: self.time.unwrap_or_else(two_node_ha_node::clock::now),
                ..Origin::default()
            },
            b"# as it was",
            &file,
        )
        .unwrap();
        Job {
            restic: &self.open(say)?,
            config: &self.config,
            datastore: (&file, &contents),
            claims: Some((&self.api, &self.entries)),
            patience: self.patience,
        }
        .run()
    }

    /// Of all claims, as of one moment. Returns the longest freeze.
    #[allow(dead_code, reason = "the benchmark of backups has no use for it")]
    pub fn take_snapshot(&self, name: &str) -> Result<Duration, Error> {
        let point = &self.at("mnt/drbd1");
        let cloner = Cloner {
            paths: &self.paths,
            point,
            freeze_timeout: self.config.backup.freeze_timeout,
        };
        let mut manifest = select(&self.api, &self.entries, "/mnt/drbd1/claims", &|_| true)?;
        let frozen = cloner.stage(Some(&self.api), Default::default(), &mut manifest, true)?;
        Snapshots(point).keep_staged(name)?;
        Ok(frozen)
    }

    #[track_caller]
    pub fn back_up(&self) -> Sent {
        let sent = self.send(&|_| ()).unwrap();
        assert!(sent.failure.is_none(), "{sent:?}");
        sent
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for mut pod in self.pods.take() {
            pod.kill().and_then(|()| pod.wait()).unwrap();
        }
        let _ = self.prepare("set +e; find $(realpath -e sys/fs/cgroup || echo none) -depth -type d -delete; umount -ql mnt/drbd1 repo room").output();
    }
}

struct OneKey;

impl KeyStore for OneKey {
    fn revision(&self) -> Result<i64, String> {
        Ok(1)
    }

    fn page(&self, _: &[u8], _: i64) -> Result<Page, String> {
        Ok(Page {
            count: 1,
            entries: vec![Key {
                key: b"/registry/one".into(),
                ..Key::default()
            }],
            more: false,
        })
    }

    fn change(&self, _: Vec<Change>) -> Result<(), String> {
        panic!("a backup writes nothing")
    }
}
