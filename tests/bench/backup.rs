//! Run by `tests/bench/backup`, in a network namespace. Prints ratios, and asserts nothing about time.
//!
//! A restore needs two nodes, so what it does while the API is off is called here: keep, write, compare. The released
//! program does the same between two calls of a `systemctl` that only notes the time.
//!
//! `K8S_DQLITE` may name a program that serves `k8s-dqlite.sock` in the directory that it is given. That is measured, too.

#![allow(clippy::unwrap_used)] // A bench that panics has failed.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use two_node_ha_backup::{Change, KeyStore as _, Origin};
use two_node_ha_config::Host;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_node::Paths;

/// Runs of each, taking turns.
const RUNS: usize = 5;

const MACHINE: &str = r#"mkdir -p etc/kubernetes/pki/etcd proc/sys/kernel proc/self var/lib/two-node-ha run/two-node-ha bin
    echo haone >proc/sys/kernel/hostname; : >proc/self/mountinfo; ln -s etc/kubernetes/pki
    printf '#!/bin/sh\ncase $1 in stop|start) date +%%s.%%N >>%s/$1;; esac\n' $PWD >bin/systemctl; chmod +x bin/*
    new='openssl req -x509 -newkey rsa:2048 -nodes'; $new -subj /CN=ca -keyout ca.key -out pki/etcd/ca.crt
    $new -subj /CN=etcd -CA pki/etcd/ca.crt -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE \
        -keyout $OWN.key -out $OWN.crt"#;
const ETCD: &str = "exec $ETCD --listen-client-urls=$URL --advertise-client-urls=$URL --client-cert-auth \
    --trusted-ca-file=pki/etcd/ca.crt --cert-file=$OWN.crt --key-file=$OWN.key";
const DQLITE: &str =
    "state=$PWD/var/snap/k8s/common/var/lib/k8s-dqlite; mkdir -p $state; exec $K8S_DQLITE $state";
const SNAPSHOT: &str = "etcdctl --endpoints=$URL --cacert=pki/etcd/ca.crt --cert=$OWN.crt --key=$OWN.key snapshot save snapshot";
const BACKUP: &str = concat!(
    "time --format=%M --output=memory ",
    env!("CARGO_BIN_EXE_two-node-ha"),
    " backup backup"
);

/// A datastore below a directory of its own.
struct Store {
    root: tempfile::TempDir,
    server: Child,
    keys: Keys,
}

fn shell(root: &tempfile::TempDir, script: &str) -> Command {
    let mut command = Command::new("sh");
    command
        .args(["-ec", script])
        .current_dir(root)
        .env("TWO_NODE_HA_ROOT", root.path());
    command
        .env("OWN", "pki/apiserver-etcd-client")
        .env("URL", "https://127.0.0.1:2379");
    command
}

/// Returns the seconds.
fn run(root: &tempfile::TempDir, script: &str) -> f64 {
    let began = Instant::now();
    let said = shell(root, script).output().unwrap();
    assert!(said.status.success(), "{script}: {said:?}");
    began.elapsed().as_secs_f64()
}

impl Store {
    fn start(datastore: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        run(&root, MACHINE);
        let toml = format!(
            "{}[k8s]\ndatastore = \"{datastore}\"\n",
            two_node_ha_planner::world::TOML
        );
        let paths = Paths::rooted(root.path().into());
        fs::write(paths.config(), &toml).unwrap();
        let server = shell(&root, if datastore == "etcd" { ETCD } else { DQLITE })
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let keys = Keys::new(
            &paths,
            &two_node_ha_config::parse(&toml, "bench", Host::Node("haone")).unwrap(),
        );
        let mut store = Self { root, server, keys };
        while store.keys.revision().is_err() {
            assert_eq!(store.server.try_wait().unwrap(), None);
            std::thread::sleep(Duration::from_millis(100));
        }
        store
    }

    fn file(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Small values pack to about a tenth, as objects do. Large ones are random text, like Helm's releases.
    fn fill(&self, place: &str, count: usize, size: usize) {
        let mut seed = 1_u64;
        let usual = br#"{"f:metadata":{"f:labels":{".":{},"f:app.kubernetes.io/name":{}}},"f:spec":{"f:containers":{}}}"#;
        let mut byte = |at: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            if size > 10_000 || at % 250 < 25 {
                b'0' + (seed >> 58) as u8
            } else {
                usual[at % usual.len()]
            }
        };
        for some in Vec::from_iter(0..count).chunks(2_000_000 / size) {
            let change = |n| Change {
                key: format!("/registry/{place}/{n:06}").into(),
                revision: 0,
                value: Some((0..size).map(&mut byte).collect()),
            };
            self.keys.change(some.iter().map(change).collect()).unwrap();
        }
    }

    fn figure(&self, file: &str, name: &str) -> f64 {
        figure(format!("/proc/{}/{file}", self.server.id()).into(), name)
    }

    /// Prints one row, and returns the seconds of a backup.
    fn measure(&self, title: &str, data: usize, is_etcd: bool) -> f64 {
        let mut runs = [(); 4].map(|()| Vec::new());
        for _ in 0..RUNS {
            run(&self.root, "rm -f backup snapshot; sync");
            runs[0].push(if is_etcd {
                run(&self.root, SNAPSHOT)
            } else {
                0.0
            });
            let before = self.figure("io", "wchar:");
            runs[1].push(run(&self.root, BACKUP));
            runs[2].push((self.figure("io", "wchar:") - before) / data as f64);
            runs[3].push(figure(self.file("memory"), "") / 1024.0);
        }
        let [snapshot, backup, sent, memory] = runs.map(|mut all| {
            all.sort_by(f64::total_cmp);
            all[RUNS / 2]
        });
        let packed = self.file("backup").metadata().unwrap().len() >> 20;
        println!(
            "{title}: backup {backup:.2} s, {memory:.0} MiB of memory (goal: 40), a file of {packed} MiB"
        );
        if is_etcd {
            println!(
                "  {:.2} times etcdctl's {snapshot:.2} s (goal: 2); etcd sent {sent:.2} times the data (goal: 1.5)",
                backup / snapshot
            );
        }
        backup
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.server
            .kill()
            .and_then(|()| self.server.wait())
            .unwrap();
    }
}

/// The first number behind a name.
fn figure(file: PathBuf, name: &str) -> f64 {
    let text = fs::read_to_string(file).unwrap();
    text.split_once(name)
        .unwrap()
        .1
        .split_whitespace()
        .next()
        .unwrap()
        .parse()
        .unwrap()
}

fn measure_small_keys(datastore: &str) -> Store {
    let measure = |count| {
        let store = Store::start(datastore);
        store.fill("configmaps/shop", count, 2500);
        (
            store.measure(
                &format!("{datastore}, {count} keys of 2.5 kB"),
                count * 2500,
                datastore == "etcd",
            ),
            store,
        )
    };
    let few = measure(10_000).0;
    let (many, store) = measure(100_000);
    println!(
        "  ten times the keys take {:.1} times as long (goal: 12)",
        many / few
    );
    store
}

fn measure_restore(from: Store) {
    let kept = tempfile::NamedTempFile::new().unwrap().into_temp_path();
    fs::rename(from.file("backup"), &kept).unwrap();
    drop(from);
    let (store, began) = (Store::start("etcd"), Instant::now());
    two_node_ha_backup::write(
        &store.keys,
        Origin::default(),
        b"",
        File::create(store.file("before")).unwrap(),
    )
    .unwrap();
    two_node_ha_backup::restore(
        File::open(&kept).unwrap(),
        &store.keys,
        &[],
        &mut |_| Ok(()),
    )
    .unwrap();
    assert!(
        two_node_ha_backup::plan(File::open(&kept).unwrap(), &store.keys, &[])
            .unwrap()
            .kinds
            .is_empty()
    );
    let now = began.elapsed().as_secs_f64();
    drop(store);
    let store = Store::start("etcd");
    let restore = format!(
        "echo kept >var/lib/two-node-ha/restoring; export backup={}
        unshare --mount sh -ec 'mount --bind bin/systemctl /usr/bin/systemctl; exec $RELEASED restore --yes --here $backup' &
        until test -s start; do kill -0 $!; sleep 1; done; kill $!",
        kept.display()
    );
    run(&store.root, &restore);
    let then = figure(store.file("start"), "") - figure(store.file("stop"), "");
    let memory = figure("/proc/self/status".into(), "VmHWM:") / 1024.0;
    println!(
        "  a restore keeps the API off for {now:.1} s, {:.2} of 0.2.0's {then:.1} s (goal: 0.33); {memory:.0} MiB",
        now / then
    );
}

fn main() {
    measure_restore(measure_small_keys("etcd"));
    let store = Store::start("etcd");
    store.fill("secrets/a", 2000, 2500);
    store.fill("secrets/b", 500, 900_000);
    store.measure(
        "etcd, 500 Secrets of 900 kB behind 2000 small ones",
        455_000_000,
        true,
    );
    drop(store);
    if std::env::var_os("K8S_DQLITE").is_some() {
        measure_small_keys("k8s-dqlite");
    }
}
