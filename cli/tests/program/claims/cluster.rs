//! Kubernetes and the agent for one claim, with an application that writes a row at each request.

use std::cell::{Cell, RefCell};
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser as _;
use serde_json::{Value, json};
use two_node_ha_command::Call;
use two_node_ha_config::Storage;
use two_node_ha_data::commands::claims::Command;
use two_node_ha_data::commands::claims::error::Error;
use two_node_ha_data::commands::claims::exchange::Exchange;
use two_node_ha_data::commands::claims::export::Export;
use two_node_ha_data::commands::claims::situation::Import;
use two_node_ha_host::shell::quoted;
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_kube::source::Direction;
use two_node_ha_kube::{Api, ApiError, Method};
use two_node_ha_node::{Paths, claim_data};
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::world;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::Site;

const PROGRAM: &str = env!("CARGO_BIN_EXE_two-node-ha");

#[derive(clap::Parser)]
struct Line {
    #[command(subcommand)]
    command: Command,
}

const POLICY: &str = "persistentVolumeReclaimPolicy";
const STAGING: &str = "exporting-db";

pub struct Cluster {
    dir: tempfile::TempDir,
    pub objects: RefCell<ScriptedApi<'static>>,
    /// The directory of the running pod.
    pub mounted: RefCell<Option<PathBuf>>,
    pub rows: Cell<u64>,
    size: Cell<u64>,
    pub is_complete: Cell<Option<bool>>,
    /// After so many more changes nothing has an effect, as if the command were killed.
    pub changes_left: Cell<usize>,
    pub after_stop: fn(&Self),
}

impl Cluster {
    pub fn new(host: &str) -> Self {
        let cluster = Self {
            dir: tempfile::tempdir().unwrap(),
            objects: ScriptedApi {
                nodes: vec![node("haone"), node("hatwo")],
                ..ScriptedApi::default()
            }
            .into(),
            mounted: None.into(),
            rows: 0.into(),
            size: 0.into(),
            is_complete: None.into(),
            changes_left: usize::MAX.into(),
            after_stop: |_| (),
        };
        fs::create_dir(cluster.source()).unwrap();
        let spec = json!({"hostPath": {"path": cluster.source()}, "persistentVolumeReclaimPolicy": "Delete"});
        cluster
            .objects
            .borrow_mut()
            .add_with_volume(pod("db", host, "StatefulSet"), spec);
        cluster.objects.borrow_mut().volumes[0]["metadata"]["labels"] = json!({"tier": "old"});
        cluster.mounted.replace(Some(cluster.source()));
        cluster
    }

    /// The claim is in [`Self::target`], and the class `san` makes a volume in [`Self::source`].
    pub fn on_storage() -> Self {
        let cluster = Self::new("haone");
        fs::remove_dir(cluster.source()).unwrap();
        fs::create_dir_all(cluster.target()).unwrap();
        cluster.is_complete.set(Some(true));
        cluster.mounted.replace(Some(cluster.target()));
        let mut objects = cluster.objects.borrow_mut();
        objects.volumes[0]["spec"]["hostPath"]["path"] = json!(cluster.target());
        objects.classes.push(json!({"metadata": {"name": "san"}}));
        drop(objects);
        cluster
    }

    /// Puts the storage on an XFS of this size, which only this thread sees.
    pub fn mount_storage(&self, size: &str) {
        nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).unwrap();
        let script = format!(
            "mount --make-rprivate /; truncate -s {size} image; mkfs.xfs -q image; mkdir mnt; mount -o loop image mnt"
        );
        super::run_in(self.dir.path(), &script);
    }

    pub fn unmount_storage(&self) {
        // A program that another test is just starting has this process's open files for a moment.
        let script = "for _ in $(seq 300); do umount mnt && exit; sleep 0.2; done; exit 1";
        super::run_in(self.dir.path(), script);
    }

    pub fn source(&self) -> PathBuf {
        self.dir.path().join("it's $old")
    }

    pub fn target(&self) -> PathBuf {
        claim_data(&self.dir.path().join("mnt"), "db")
    }

    fn storage(&self) -> Storage {
        let mut storage = world::storage().unwrap();
        storage.volume.mount_point = self.dir.path().join("mnt");
        storage
    }

    fn exchange<'a>(
        &'a self,
        direction: Direction,
        dry_run: bool,
        order: &'a dyn Fn(ClaimsOrder) -> Result<Vec<Entry>, Error>,
    ) -> Exchange<'a> {
        Exchange {
            direction,
            typed: "shop/db",
            yes: true,
            dry_run,
            api: self,
            order,
            within: Duration::from_secs(5),
        }
    }

    pub fn export(&self, options: &str) -> Result<(), String> {
        let line = format!("claims export shop/db {options}");
        let Command::Export(args) = &Line::parse_from(line.split_whitespace()).command else {
            panic!()
        };
        let order = |order| self.obey(order);
        let export = Export {
            exchange: self.exchange(Direction::Export, args.dry_run, &order),
            voter: &world::config().nodes[0],
            storage: &self.storage(),
            args,
            program: PROGRAM.into(),
            find_image: &|| Ok("pause".into()),
            find_mount: &|_, _, _| Some(self.source()),
        };
        (args.class.as_ref())
            .map_or_else(|| export.cancel(), |class| export.run(class))
            .map_err(|why| why.to_string())
    }

    /// Kubernetes and the provisioner of `san`, for the two objects of an export.
    fn stage(&self, method: Method, path: &str, body: &Value) {
        let mut objects = self.objects.borrow_mut();
        let mut new = body.clone();
        new["metadata"]["namespace"] = "shop".into();
        match (method, path.contains("/pods")) {
            (Method::POST, true) => objects.pods.push(new),
            (_, true) => objects
                .pods
                .retain(|pod| pod["metadata"]["name"] != STAGING),
            (Method::POST, false) => {
                fs::create_dir_all(self.source()).unwrap();
                new["spec"]["volumeName"] = "fresh".into();
                objects.claims.push(new);
                let spec = json!({"hostPath": {"path": self.source()}, "storageClassName": "san", POLICY: "Delete"});
                objects
                    .volumes
                    .push(json!({"metadata": {"name": "fresh", "labels": {}}, "spec": spec}));
            }
            (Method::PATCH, false) => {
                objects.claims[1]["metadata"]["annotations"] =
                    body["metadata"]["annotations"].clone()
            }
            (_, false) => {
                objects.claims.truncate(1);
                let is_deleted = |one: &Value| {
                    one["metadata"]["name"] == "fresh" && one["spec"][POLICY] == "Delete"
                };
                if let Some(at) = objects.volumes.iter().position(is_deleted) {
                    objects.volumes.remove(at);
                    fs::remove_dir_all(self.source()).unwrap();
                }
            }
        }
    }

    pub fn import(&self, options: &str) -> Result<(), String> {
        let line = format!("claims import shop/db {options}");
        let Command::Import(args) = &Line::parse_from(line.split_whitespace()).command else {
            panic!()
        };
        let site = &Site::new(Paths::rooted(self.dir.path().into()), world::config()).unwrap();
        let program = PathBuf::from(PROGRAM);
        let order = |order| self.obey(order);
        let import = Import {
            exchange: self.exchange(Direction::Import, args.options.dry_run, &order),
            site,
            storage: &self.storage(),
            args,
            program: program.clone(),
        };
        // As ssh joins its words, and as sudo reads its password.
        let login = |words: &[&str]| {
            let line: Vec<_> = words
                .iter()
                .map(|word| match *word {
                    "two-node-ha" => quoted(&program.to_string_lossy()),
                    _ => quoted(word),
                })
                .collect();
            Ok(Call::new("sh", Duration::MAX)
                .args([
                    "-ec",
                    r#"read -r p; [ "$p" = secret ]; eval "$*""#,
                    "-",
                    &line.join(" "),
                ])
                .input("secret\n"))
        };
        if args.cancel {
            import.cancel()
        } else {
            import.run(Some(&login))
        }
        .map_err(|why| why.to_string())
    }

    /// Fails unless the application runs in that directory, with all its rows.
    #[track_caller]
    pub fn expect_running_in(&self, directory: PathBuf) {
        self.write_row();
        assert_eq!(self.mounted.borrow().as_ref(), Some(&directory));
        assert_eq!(
            directory.join("rows").metadata().unwrap().len(),
            self.rows.get()
        );
    }

    fn find_path(&self) -> Option<PathBuf> {
        let objects = self.objects.borrow();
        let own = objects
            .volumes
            .iter()
            .find(|one| one["metadata"]["name"] == "db")?;
        own["spec"]["hostPath"]["path"].as_str().map(Into::into)
    }

    fn write_row(&self) {
        let (mut mounted, path) = (self.mounted.borrow_mut(), self.find_path());
        let mut objects = self.objects.borrow_mut();
        let own = objects
            .pods
            .iter_mut()
            .find(|pod| pod["metadata"]["name"] == "db");
        if let (None, Some(_), Some(pod)) = (&*mounted, &path, own) {
            (*mounted, pod["spec"]["nodeName"]) = (path, "haone".into());
        }
        if let Some(directory) = &*mounted {
            fs::File::options()
                .create(true)
                .append(true)
                .open(directory.join("rows"))
                .unwrap()
                .write_all(b"x")
                .unwrap();
            self.rows.set(self.rows.get() + 1);
        }
    }

    fn admit(&self, cost: usize) -> Result<(), ApiError> {
        self.write_row();
        let left = self.changes_left.get();
        self.changes_left.set(left.saturating_sub(cost));
        if left == 0 { Err(refuse(403)) } else { Ok(()) }
    }

    fn obey(&self, order: ClaimsOrder) -> Result<Vec<Entry>, Error> {
        self.admit((order != ClaimsOrder::Look).into())?;
        if let ClaimsOrder::Reserve { size, .. } = order {
            self.size.set(size);
        }
        match (order, self.is_complete.get()) {
            (ClaimsOrder::Reserve { .. }, None | Some(false)) => self
                .is_complete
                .set(fs::create_dir_all(self.target()).ok().and(Some(false))),
            (ClaimsOrder::Complete(_), Some(false)) => self.is_complete.set(Some(true)),
            (ClaimsOrder::Abandon(_), Some(false)) => self.is_complete.set(None),
            (ClaimsOrder::Look, _) | (ClaimsOrder::Adopt { .. }, Some(true)) => {}
            other => panic!("{other:?}"),
        }
        let state = self.is_complete.get().map(|is_complete| match is_complete {
            false => State::Importing,
            true if self.find_path() == Some(self.target()) => State::Bound,
            true => State::NoVolume,
        });
        Ok(Vec::from_iter(state.map(|state| Entry {
            claim: "shop/db".into(),
            volume: "db".into(),
            state,
            size: self.size.get(),
            ..Entry::default()
        })))
    }
}

fn refuse(status: u16) -> ApiError {
    ApiError {
        request: String::new(),
        status: Some(status),
        why: status.to_string(),
    }
}

impl Api for Cluster {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        self.admit(0)?;
        let objects = self.objects.borrow();
        match path.split_once("persistentvolumes/") {
            Some((_, name)) => Ok(objects
                .volumes
                .iter()
                .find(|one| one["metadata"]["name"] == name)
                .ok_or(refuse(404))?
                .to_string()
                .into()),
            None if path.ends_with(STAGING) => Ok(objects.claims[1].to_string().into()),
            None => objects.get(path, query),
        }
    }

    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.admit(1)?;
        if path.ends_with(STAGING) || body["metadata"]["name"] == STAGING {
            self.stage(method, path, body);
            return Ok(());
        }
        let mut objects = self.objects.borrow_mut();
        let name = body["metadata"]["name"]
            .as_str()
            .or(path.rsplit('/').next());
        match (
            method,
            objects
                .volumes
                .iter()
                .position(|one| one["metadata"]["name"].as_str() == name),
        ) {
            _ if path.contains("/persistentvolumeclaims/") => {}
            _ if path.contains("/pods/") => {
                objects.pods[0]["spec"]["nodeName"] = "".into();
                objects.pods[0]["metadata"]["uid"] = self.rows.get().to_string().into();
                self.mounted.take();
                drop(objects);
                (self.after_stop)(self);
            }
            (Method::POST, None) => objects.volumes.push(body.clone()),
            (Method::POST, Some(_)) => return Err(refuse(409)),
            (_, None) => return Err(refuse(404)),
            (Method::DELETE, Some(at)) => {
                objects.volumes[at]["metadata"]["deletionTimestamp"] = "now".into()
            }
            (_, Some(at)) if body["spec"].is_null() => {
                assert_eq!(objects.volumes.remove(at)["spec"][POLICY], "Retain")
            }
            (_, Some(at)) => {
                let own = &mut objects.volumes[at];
                own["spec"][POLICY] = body["spec"][POLICY].clone();
                let notes = body["metadata"]["annotations"].as_object();
                for (key, value) in notes.into_iter().flatten() {
                    own["metadata"]["annotations"][key] = value.clone();
                }
            }
        }
        Ok(())
    }
}
