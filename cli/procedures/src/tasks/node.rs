//! Carries a task out on this node.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::{Host, decode, parse_with_warnings};
use two_node_ha_disk::{atomic, effects, remove_file_if_there, rename_new};
use two_node_ha_host::links::have_moved;
use two_node_ha_host::store::hold;
use two_node_ha_host::systemctl;
use two_node_ha_host::systemd::{JOB, RESTART_OF_THE_AGENT};
use two_node_ha_node::Paths;
use two_node_ha_peer::{keys, next_key};
use two_node_ha_release::replacements;
use two_node_ha_site::setup::configuration;
use two_node_ha_site::setup::rendered::secret;
use two_node_ha_site::witness;
use two_node_ha_site::witness::Certificate;

use super::local::{COROSYNC_KEY, Node, part};
use super::relocation::Relocation;
use super::{Answer, Ask, Readdressing, Task, newcomer, readdressing, relocation};

const COMMAND: Duration = Duration::from_secs(120);

/// Carries a task out.
pub fn answer(
    ask: &Ask,
    hostname: &str,
    paths: &Paths,
    runner: &dyn Runner,
) -> Result<Answer, String> {
    if let Task::Run { words, within } = &ask.task {
        let (program, arguments) = words.split_first().ok_or("no program is named")?;
        let output = succeed(runner, &Call::new(program, *within).args(arguments))?;
        return Ok(Answer::Text(String::from_utf8_lossy(&output.stdout).into()));
    }
    let here = env!("CARGO_PKG_VERSION");
    if ask.version != here {
        return Err(format!(
            "it has two-node-ha {here}, and the other node {}: install the same on both",
            ask.version
        ));
    }
    let name = two_node_ha_config::PATH;
    let text = decode(ask.toml.as_bytes(), name).map_err(|wrong| wrong.to_string())?;
    let parsed = parse_with_warnings(text, name, Host::Hostname(hostname))
        .map_err(|wrong| wrong.to_string())?;
    let node = Node {
        config: &parsed.config,
        toml: &ask.toml,
        paths,
        runner,
    };
    node.take(&ask.task)
}

impl Node<'_> {
    pub fn take(&self, task: &Task) -> Result<Answer, String> {
        let (config, paths, runner) = (self.config, self.paths, self.runner);
        let resource = config.volume.resource.as_str();
        match task {
            Task::Run { .. } | Task::Command(_) => return Err("only a worker runs that".into()),
            Task::HasDatabases => return Ok(Answer::Whether(self.has_databases())),
            Task::Wipe => self.wipe()?,
            Task::RevokeToken(token) => self.revoke_token(token)?,
            Task::RestoreFiles(files) => self.restore_files(files)?,
            Task::WriteMissing(files) => {
                files.write_missing(paths).map_err(|why| why.to_string())?
            }
            Task::ShieldContainerd => self.shield_containerd()?,
            Task::KeepSettings => readdressing::keep_settings(paths, config)?,
            Task::Look => return self.look().map(|found| Answer::State(Box::new(found))),
            Task::Files => self.files()?,
            Task::Secret(secret) => {
                return self.secret(secret.as_deref()).map(Answer::Secret);
            }
            Task::Key(key) => return self.key(key.as_deref()).map(Answer::Key),
            Task::Export => {
                let bundle = keys::export(self.paths, self.names()?.0, self.runner)
                    .map_err(|error| error.to_string())?;
                return Ok(Answer::Bundle(Box::new(bundle)));
            }
            Task::Import(bundle) => {
                let text = serde_json::to_string(bundle).map_err(|error| error.to_string())?;
                let peer = self.config.peer_node();
                let from = peer.map_or(Vec::new(), |peer| keys::sources(self.config, peer));
                keys::import(self.paths, self.names()?.1, &from, &text)
                    .map_err(|error| error.to_string())?;
            }
            Task::Backing { overwrite } => {
                return self.make_backing(*overwrite).map(Answer::Backing);
            }
            Task::Encryption(request) => {
                let answer = self.encryption().answer(request);
                return answer
                    .map(Answer::Encryption)
                    .map_err(|error| error.to_string());
            }
            // The resource is already up, but its resource file may have changed since.
            Task::Up if self.drbd()?.is_some() => self.connect_by("adjust")?,
            Task::Up => self.connect_by("up")?,
            Task::Adjust => self.adjust()?,
            Task::ForStorage(task) => return self.with_storage(|node| node.take(task)),
            Task::StorageFiles => {
                relocation::accept_disks(paths, config, self.toml.as_bytes())?;
                self.with_storage(|node| node.write_storage_files())?;
            }
            Task::Replication => return self.replication(),
            Task::Equal { nothing_to_copy } => self.equal(*nothing_to_copy)?,
            Task::FileSystem => {
                self.run("drbdadm", &["primary", resource])?;
                let made = self.file_system();
                self.run("drbdadm", &["secondary", resource])?;
                made?;
            }
            Task::Grow { resource, growth } => {
                return self.grow(resource, *growth).map(Answer::Measured);
            }
            Task::Reload(reload) => return self.reload(*reload).map(Answer::Readiness),
            Task::Relocate(Relocation::Look { overwrite }) => {
                return self.find_progress(overwrite).map(Answer::Relocation);
            }
            Task::Relocate(Relocation::Prepare { overwrite }) => self.prepare_disks(overwrite)?,
            Task::Relocate(Relocation::Switch) => self.switch_disks()?,
            Task::Relocate(Relocation::Finish) => self.delete_former_files()?,
            Task::Down if self.drbd()?.is_none() => {}
            Task::Down => self.run("drbdadm", &["down", resource])?,
            Task::Start { cluster } => self.start(*cluster)?,
            Task::LeaveOwnCluster => newcomer::leave_own_cluster(paths, runner)?,
            Task::AdoptEpoch(epoch) => {
                newcomer::adopt_epoch(paths, runner, self.names()?.0, *epoch)?
            }
            Task::ForgetCopy => self.forget_copy()?,
            Task::AwaitSnap => self.await_snap()?,
            Task::RemovePeer => self.remove_peer()?,
            Task::JoinToken => return self.join_token().map(Answer::Text),
            Task::OwnSettings => {
                return self
                    .read_own_settings()
                    .map(|(own, lost)| Answer::Settings(own, lost));
            }
            Task::Join { token, settings } => self.join(token, settings)?,
            Task::LackingAddresses(all) => {
                let lacking = newcomer::lacking(all);
                return Ok(Answer::Lacking(
                    lacking.iter().map(ToString::to_string).collect(),
                ));
            }
            Task::LackingFiles(all) => {
                let lacking = all.iter().filter(|file| !paths.at(file).exists());
                return Ok(Answer::Lacking(
                    lacking.map(|file| file.display().to_string()).collect(),
                ));
            }
            Task::Readdressing(record) => Readdressing::set(paths, record.as_deref())?,
            Task::StopCluster => self.stop_cluster()?,
            Task::Addresses => {
                self.take_addresses()?;
                self.files()?;
            }
            Task::ExpectPeer => self.expect_peer()?,
            Task::RouteToPeer(wanted) => self.route_to_peer(*wanted)?,
            Task::RestartAgent => self.restart_agent()?,
            Task::Rotating(on) => self.mark(&paths.rotating(), *on)?,
            Task::ChangingWitness(on) => self.mark(&paths.changing_witness(), *on)?,
            Task::Certificate(Some(given)) => given.write(paths)?,
            Task::Certificate(None) => return Certificate::read(paths).map(Answer::Certificate),
            Task::ReachWitness => self.reach_witness()?,
            Task::Unmanage => self.unmanage()?,
            Task::StopPacemaker => self.stop_pacemaker()?,
            Task::SwitchWitness => self.switch_witness()?,
            Task::NextSshKey => {
                return next_key::make(paths, self.names()?.0, runner).map(Answer::PublicKey);
            }
            Task::AdmitSshKey(key) => {
                let peer = self.nodes()?.1;
                next_key::admit(paths, &peer.name, &keys::sources(config, peer), key)?;
            }
            Task::UseNextSshKey => next_key::put_to_use(paths)?,
            Task::ReloadCorosync => self.reload_corosync()?,
            Task::HoldControlPlane(text) => hold::begin(paths, config, runner, text)?,
            Task::EndReplacements(restored) => replacements::end(paths, config, runner, restored)
                .map_err(|error| error.to_string())?,
            Task::EndWatchers => {
                replacements::end_watchers(paths, config).map_err(|error| error.to_string())?
            }
            Task::ListClaimDirectories => {
                return Ok(Answer::Text(
                    two_node_ha_agent::list_claim_directories(paths, config)?.join("\n"),
                ));
            }
            Task::TrustTokenKeys(keys) => two_node_ha_site::token_keys::trust(paths, config, keys)?,
            Task::TryEmptyDatastore => self.take_step(|step| step.try_empty_datastore())?,
            Task::EmptyDatastore(revision) => {
                let kept = self.take_step(|step| step.empty_datastore(*revision))?;
                return Ok(Answer::Text(kept.unwrap_or_default().display().to_string()));
            }
            Task::ReleaseControlPlane => hold::end(paths, config, runner)?,
        }
        Ok(Answer::Done)
    }

    fn mark(&self, mark: &Path, on: bool) -> Result<(), String> {
        let done = match on {
            true => atomic::replace(mark, b""),
            false => remove_file_if_there(mark)
                .and_then(|()| effects::sync_directory(&self.paths.state())),
        };
        done.map_err(|error| format!("changing {}: {error}", mark.display()))
    }

    fn files(&self) -> Result<(), String> {
        // The other node would keep its quorum as it is, and so would a Corosync that runs here.
        if have_moved(self.paths, self.config) && witness::is_unapplied(self.config, self.paths) {
            return Err("its witness is not the configured one. First: two-node-ha apply".into());
        }
        self.write_files()
    }

    pub(crate) fn write_files(&self) -> Result<(), String> {
        if self.config.witness.is_none() {
            witness::take_back(self.paths, self.runner)?;
        }
        configuration::install(self.paths, self.toml)?;
        relocation::accept_disks(self.paths, self.config, self.toml.as_bytes())?;
        let secret = secret::wanted(self.config, self.paths)?;
        for file in self.wrong_files(secret.as_deref())? {
            file.write(self.paths)?;
        }
        let point = self.paths.mount_point(self.config);
        fs::create_dir_all(&point)
            .map_err(|error| format!("creating {}: {error}", point.display()))?;
        // Reload systemd, so that the generator creates the units from the new configuration.
        self.run("systemctl", &["daemon-reload"])
    }

    fn secret(&self, given: Option<&str>) -> Result<String, String> {
        let secret = match (given, secret::there(self.config, self.paths)?) {
            (None, Some(there)) => return Ok(there),
            (Some(given), Some(there)) if given == there => return Ok(there),
            (Some(given), _) => given.to_owned(),
            (None, None) => {
                secret::make().map_err(|error| format!("making a secret for DRBD: {error}"))?
            }
        };
        secret::write(self.config, self.paths, &secret)?;
        Ok(secret)
    }

    fn key(&self, key: Option<&[u8]>) -> Result<Vec<u8>, String> {
        let path = self.paths.at(Path::new(COROSYNC_KEY));
        let failed = |error: io::Error| format!("Corosync's key {}: {error}", path.display());
        if let Some(key) = key {
            atomic::replace_with_mode(&path, key, 0o400).map_err(failed)?;
        } else if !path.exists() {
            // Write to a temporary name first, so that an interruption leaves no partial key.
            let part = part(&path);
            remove_file_if_there(&part).map_err(failed)?;
            self.run(
                "corosync-keygen",
                &["-l", "-k", &part.display().to_string()],
            )?;
            rename_new(&part, &path).map_err(failed)?;
        }
        fs::read(&path).map_err(failed)
    }

    fn start(&self, cluster: bool) -> Result<(), String> {
        let run = |program: &str, within: Duration, arguments: &[&str]| {
            let call = Call::new(program, within).args(arguments.iter().copied());
            succeed(self.runner, &call).map(drop)
        };
        // Hold the snap, because an automatic refresh restarts all services at an unpredictable time.
        let snap = self.config.k8s.snap.as_str();
        run("snap", COMMAND, &["refresh", "--hold", snap])?;
        if self.config.witness.is_some() {
            witness::enable(self.runner)?;
        }
        // An earlier `remove` may have disabled both units.
        run("systemctl", COMMAND, &["enable", "corosync", "pacemaker"])?;
        if cluster {
            run("systemctl", JOB, &["restart", "corosync", "pacemaker"])?;
        }
        let restart = ["restart", "two-node-ha-k8s"];
        Ok(systemctl::run(self.runner, restart, RESTART_OF_THE_AGENT).map(drop)?)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use std::os::unix::fs::{FileExt as _, PermissionsExt as _};

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};
    use two_node_ha_config::{Backing, Config};
    use two_node_ha_sample::FENCED;

    use super::super::Content;
    use two_node_ha_site::testing;

    use super::*;

    /// The sample with a volume that a test has room for.
    fn toml() -> String {
        FENCED.replace("[volume]", "[volume]\nsize = \"64MiB\"")
    }

    fn ask(root: &Path, runner: &Scripted, task: Task) -> Result<Answer, String> {
        let ask = Ask {
            version: env!("CARGO_PKG_VERSION").into(),
            toml: toml(),
            task,
        };
        let paths = Paths::rooted(root.to_path_buf());
        answer(&ask, "alpha", &paths, runner)
    }

    fn config() -> Config {
        parse_with_warnings(&toml(), "sample", Host::Node("alpha"))
            .unwrap()
            .config
    }

    #[test]
    fn another_version_and_a_broken_configuration_are_refused_before_anything_is_done() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        for (version, toml, words) in [
            ("0.0.1", FENCED, "install the same on both"),
            (env!("CARGO_PKG_VERSION"), "[volume", "error"),
        ] {
            let ask = Ask {
                version: version.into(),
                toml: toml.into(),
                task: Task::Files,
            };
            let why = answer(&ask, "alpha", &paths, &Scripted::new()).unwrap_err();
            assert!(why.contains(words), "{why}");
        }
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_backing_file_is_private_whole_and_never_made_over_data() {
        let config = config();
        let Backing::File {
            path,
            symlink,
            size,
            ..
        } = &config.volume.backing
        else {
            panic!("the sample has a file");
        };
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let (file, link) = (paths.at(path), paths.at(symlink));
        for place in [&file, &link] {
            fs::create_dir_all(place.parent().unwrap()).unwrap();
        }
        let runner = Scripted::new()
            .answer("systemctl", 0, "")
            .answer("drbdadm", 0, "");
        let task = |overwrite| Task::Backing { overwrite };
        let why = ask(root.path(), &runner, task(false)).unwrap_err();
        assert!(why.contains("systemctl --failed"), "{why}");
        fs::write(&link, "").unwrap();
        let Ok(Answer::Backing(backing)) = ask(root.path(), &runner, task(false)) else {
            panic!("it is attached now");
        };
        assert_eq!((backing.size, backing.content), (*size, Content::Zero));
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
        assert!(fs::metadata(&file).unwrap().blocks() * 512 >= *size);

        let open = fs::File::options().write(true).open(&file).unwrap();
        open.write_all_at(b"somebody's", 3 << 20).unwrap();
        let why = ask(root.path(), &runner, task(false)).unwrap_err();
        assert!(why.contains("holds data"), "{why}");
        ask(root.path(), &runner, task(true)).unwrap();
    }

    #[test]
    fn a_secret_is_made_once_for_both_and_drbd_asks_for_it_once_its_file_has_it() {
        let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [one, other] = roots.each_ref().map(|root| root.path());
        for root in [one, other] {
            fs::create_dir_all(root.join("etc")).unwrap();
        }
        let runner = Scripted::new()
            .answer("drbdsetup events2", 0, "exists -\n")
            .answer("drbdadm", 0, "");
        let Ok(Answer::Secret(made)) = ask(one, &runner, Task::Secret(None)) else {
            panic!("it is made");
        };
        let again = ask(one, &runner, Task::Secret(None));
        assert_eq!(again, Ok(Answer::Secret(made.clone())));
        let taken = ask(other, &runner, Task::Secret(Some(made.clone())));
        assert_eq!(taken, Ok(Answer::Secret(made.clone())));
        for root in [one, other] {
            assert_eq!(ask(root, &runner, Task::Adjust), Ok(Answer::Done));
            let file = root.join("etc/drbd.d/r0.res");
            assert!(fs::read_to_string(&file).unwrap().contains(&made));
            for private in [&file, &root.join("etc/two-node-ha.drbd-secret")] {
                assert_eq!(fs::metadata(private).unwrap().mode() & 0o777, 0o600);
            }
        }
    }

    #[test]
    fn no_other_command_gives_one_node_of_a_running_pair_a_witness() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let config = testing::witness::config("");
        let database = config.k8s.datastore();
        let link = paths.role_link(&config, database);
        for directory in [link.parent().unwrap(), &root.path().join("etc")] {
            fs::create_dir_all(directory).unwrap();
        }
        let runner = Scripted::new().answer("systemctl", 0, "");
        let node = Node {
            config: &config,
            toml: &testing::witness::toml(""),
            paths: &paths,
            runner: &runner,
        };
        std::os::unix::fs::symlink(paths.spare(database), &link).unwrap();
        assert!(
            node.files()
                .unwrap_err()
                .contains("First: two-node-ha apply")
        );
        fs::remove_file(&link).unwrap();
        assert_eq!(node.files(), Ok(()));
        assert!(!witness::is_unapplied(&config, &paths));
    }

    #[test]
    fn the_cluster_starts_at_each_boot_also_where_remove_had_turned_it_off() {
        let root = tempfile::tempdir().unwrap();
        for cluster in [false, true] {
            let runner = Scripted::new()
                .answer("systemctl", 0, "")
                .answer("snap", 0, "");
            ask(root.path(), &runner, Task::Start { cluster }).unwrap();
            let enable = "systemctl enable corosync pacemaker".to_owned();
            assert!(runner.calls().contains(&enable), "{:?}", runner.calls());
        }
    }

    #[test]
    fn refreshes_are_held_for_the_snap_that_the_configuration_names() {
        let root = tempfile::tempdir().unwrap();
        let ask = Ask {
            version: env!("CARGO_PKG_VERSION").into(),
            toml: toml() + "[k8s]\nsnap = \"k8s_two\"\n",
            task: Task::Start { cluster: false },
        };
        let paths = Paths::rooted(root.path().to_path_buf());
        let runner = Scripted::new()
            .answer("systemctl", 0, "")
            .answer("snap", 0, "");
        answer(&ask, "alpha", &paths, &runner).unwrap();
        assert_eq!(runner.calls()[0], "snap refresh --hold k8s_two");
    }

    #[test]
    fn the_configuration_is_private_on_both_nodes_and_not_only_where_it_is_sent_to() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("etc/two-node-ha.toml");
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let runner = Scripted::new().answer("systemctl", 0, "");
        for mode in [None, Some(0o644), Some(0o600)] {
            if let Some(mode) = mode {
                fs::write(&path, toml()).unwrap();
                fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            }
            ask(root.path(), &runner, Task::Files).unwrap();
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn pacemaker_has_the_time_of_its_unit_to_restart() {
        // TimeoutStopSec= and TimeoutStartSec= of pacemaker.service, in both Pacemaker 2.1 and 3.0.
        let unit = Duration::from_secs(30 * 60 + 60);
        let restart = move |call: &Call| {
            assert!(call.deadline > unit, "given up after {:?}", call.deadline);
            Ok(Output {
                exit: Exit::Code(0),
                stdout: Vec::new(),
                stderr: Vec::new(),
            })
        };
        let runner = Scripted::new()
            .answer("snap refresh", 0, "")
            .answer("systemctl enable corosync pacemaker", 0, "")
            .answer_with("systemctl restart corosync pacemaker", restart)
            .answer("systemctl restart two-node-ha-k8s", 0, "");
        let root = tempfile::tempdir().unwrap();
        let started = ask(root.path(), &runner, Task::Start { cluster: true });
        assert_eq!(started, Ok(Answer::Done));
    }

    #[test]
    fn the_same_key_is_given_again_and_another_nodes_is_taken_for_root_alone() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("etc/corosync/authkey");
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let taken = ask(root.path(), &Scripted::new(), Task::Key(Some(vec![7; 256])));
        assert_eq!(taken, Ok(Answer::Key(vec![7; 256])));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o400);
        let given = ask(root.path(), &Scripted::new(), Task::Key(None));
        assert_eq!(given, Ok(Answer::Key(vec![7; 256])));
    }
}
