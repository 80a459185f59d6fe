//! Calls restic for the configured repository.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use two_node_ha_command::SEARCH_PATH;
use two_node_ha_config::Repository;
use two_node_ha_disk::{io_error, private_directory};
use two_node_ha_node::Paths;

use crate::catalog::Catalog;
use crate::environment;
use crate::error::Error;
use crate::program::{self, Say, Watch};

/// restic's words, and what to do about them. Only its newer versions have exit codes for some.
const ADVICE: [(&str, &str); 5] = [
    (
        "wrong password",
        ". Put the repository's password into backup.password_file",
    ),
    (
        "no space left",
        ". Make room in the repository: two-node-ha-backup(7), \"If the repository is full\"",
    ),
    (
        "Host key verification",
        ". Log in there once by ssh, as root, from each node",
    ),
    (
        "unable to start the sftp",
        ". Root has to get in there without a question, from each node",
    ),
    (
        "Is there a repository",
        ". If it is new: `two-node-ha backup --restic init`",
    ),
];

pub struct Restic<'a> {
    pub(crate) paths: &'a Paths,
    pub(crate) say: Say<'a>,
    variables: Vec<(OsString, OsString)>,
    /// The user and the password in the repository's URL.
    login: Option<&'a str>,
}

impl<'a> Restic<'a> {
    /// The age at which restic takes any lock for a dead process's.
    pub const STALE: Duration = Duration::from_secs(30 * 60);
    /// How long a small question may take.
    pub const PATIENCE: Duration = Duration::from_secs(300);

    /// Checks what this node needs for it.
    pub fn new(paths: &'a Paths, repository: &'a Repository, say: Say<'a>) -> Result<Self, Error> {
        if !SEARCH_PATH
            .split(':')
            .any(|directory| Path::new(directory).join("restic").exists())
        {
            return Err(Error::NotInstalled);
        }
        let (password, cache) = (
            paths.at(&repository.password_file),
            paths.repository_cache(),
        );
        read_secret("backup.password_file", &password)?;
        private_directory(&cache).map_err(io_error("create", &cache))?;
        let mut variables: Vec<(OsString, OsString)> = vec![
            ("HOME".into(), paths.at(Path::new("/root")).into()),
            ("RESTIC_CACHE_DIR".into(), cache.join("cache").into()),
            ("TMPDIR".into(), cache.into()),
        ];
        if let Some(file) = &repository.environment_file {
            const KEY: &str = "backup.environment_file";
            let own = environment::parse(&read_secret(KEY, &paths.at(file))?)
                .map_err(|why| Error::Secret(KEY, why.to_string()))?;
            let others = own.into_iter().filter(|(name, _)| {
                !name.starts_with("RESTIC_PASSWORD") && !name.starts_with("RESTIC_REPOSITORY")
            });
            variables.extend(others.map(|(name, value)| (name.into(), value.into())));
        }
        let location = repository.directory().map_or_else(
            || repository.location.clone().into(),
            |own| paths.at(own).into(),
        );
        variables.extend([
            ("RESTIC_REPOSITORY".into(), location),
            ("RESTIC_PASSWORD_FILE".into(), password.into()),
        ]);
        let login = repository
            .location
            .split_once("://")
            .and_then(|(_, rest)| Some(rest.rsplit_once('@')?.0))
            .filter(|login| login.contains(':'));
        Ok(Self {
            paths,
            say,
            variables,
            login,
        })
    }

    /// For a person's own arguments, on their terminal.
    pub fn prepare_interactive(&self) -> Command {
        let mut command = Command::new("restic");
        command
            .env_clear()
            .env("PATH", SEARCH_PATH)
            .envs(std::env::var_os("TERM").map(|kind| ("TERM", kind)))
            .envs(self.variables.clone());
        command
    }

    pub(crate) fn scratch(&self) -> PathBuf {
        self.paths.repository_cache()
    }

    pub fn list(&self, within: Duration) -> Result<Catalog, Error> {
        let answer = self.ask(
            &["snapshots", "--no-lock", "--json", "--tag", "two-node-ha"],
            within,
        )?;
        let mut catalog = Catalog::parse(std::io::BufReader::new(answer))
            .map_err(|why| Error::Unsound("list of snapshots".into(), why.to_string()))?;
        for one in &mut catalog.0 {
            one.missing = one
                .missing
                .max(self.locate_unread(&one.name).exists().into());
        }
        Ok(catalog)
    }

    /// The mark of a backup that this node has sent, and has not read back.
    pub(crate) fn locate_unread(&self, name: &str) -> PathBuf {
        self.scratch().join(format!("unread-{name}"))
    }

    /// Returns what it prints.
    pub(crate) fn ask(&self, words: &[&str], within: Duration) -> Result<File, Error> {
        let began = Instant::now();
        self.call(
            words,
            Path::new("/"),
            &|| {
                if began.elapsed() < within {
                    Ok(())
                } else {
                    Err(Error::Silent(within.as_secs()))
                }
            },
            None,
        )
    }

    /// Shows what it prints.
    pub(crate) fn run(
        &self,
        words: &[&str],
        directory: &Path,
        watch: Watch<'_>,
    ) -> Result<(), Error> {
        self.call_unlocking(words, directory, watch, Some(self.say))
            .map(drop)
    }

    /// Returns what it prints, however long that takes.
    pub(crate) fn read(
        &self,
        words: &[&str],
        directory: &Path,
        watch: Watch<'_>,
    ) -> Result<File, Error> {
        self.call_unlocking(words, directory, watch, None)
    }

    fn call_unlocking(
        &self,
        words: &[&str],
        directory: &Path,
        watch: Watch<'_>,
        say: Option<Say<'_>>,
    ) -> Result<File, Error> {
        let call = || self.call(words, directory, watch, say);
        match call() {
            Err(Error::Locked(_)) if self.remove_stale_locks(watch)? => call(),
            done => done,
        }
    }

    /// Returns whether it has tried. restic sends SIGHUP to the process id in each young lock of this host, and after a
    /// reboot that may be any daemon's.
    fn remove_stale_locks(&self, watch: Watch<'_>) -> Result<bool, Error> {
        let uptime =
            fs::read_to_string(self.paths.at(Path::new("/proc/uptime"))).unwrap_or_default();
        match uptime
            .split('.')
            .next()
            .and_then(|seconds| seconds.parse().ok())
            .map(Duration::from_secs)
        {
            Some(up) if up > Self::STALE => self
                .call(&["unlock"], Path::new("/"), watch, None)
                .map(|_| true),
            _ => Ok(false),
        }
    }

    fn call(
        &self,
        words: &[&str],
        directory: &Path,
        watch: Watch<'_>,
        say: Option<Say<'_>>,
    ) -> Result<File, Error> {
        let mut command = program::prepare("restic");
        command
            .args(words)
            .envs(self.variables.clone())
            .current_dir(directory)
            .env_remove("RESTIC_PROGRESS_FPS");
        command.envs(say.map(|_| ("RESTIC_PROGRESS_FPS", "0.05")));
        let ended = program::run(&mut command, &self.scratch(), watch, say)?;
        if ended.status.success() {
            return Ok(ended.out);
        }
        let said = self
            .login
            .iter()
            .fold(ended.explain(), |said, login| said.replace(login, "…"));
        Err(match said.split_once("is already locked ") {
            Some((_, by)) => Error::Locked(by.split(';').next().unwrap_or(by).into()),
            None => Error::Program {
                command: format!("restic {}", words[0]),
                advice: ADVICE
                    .iter()
                    .find(|(sign, _)| said.contains(sign))
                    .map_or("", |(_, advice)| advice),
                said,
            },
        })
    }
}

/// No message has the path, in whose place somebody may have written the secret.
fn read_secret(key: &'static str, path: &Path) -> Result<Vec<u8>, Error> {
    let refuse = |why: &str| Error::Secret(key, why.into());
    let unreadable = |error| refuse(&format!("cannot be read: {error}. Both nodes need it"));
    let (file, mut bytes) = (path.metadata().map_err(unreadable)?, Vec::new());
    if !file.is_file() || file.len() == 0 || file.len() > 64 << 10 {
        return Err(refuse(
            "is empty, is no regular file, or has more than 64 KiB",
        ));
    } else if file.mode() & 0o077 != 0 {
        return Err(refuse("is open to other users: `chmod 600` it"));
    }
    File::open(path)
        .and_then(|mut file| file.read_to_end(&mut bytes))
        .map_err(unreadable)?;
    Ok(bytes)
}
