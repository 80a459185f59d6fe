//! Calls restic for the configured repository.

use std::ffi::{OsStr, OsString};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use two_node_ha_command::SEARCH_PATH;
use two_node_ha_config::Repository;
use two_node_ha_disk::{io_error, private_directory};
use two_node_ha_node::{Paths, boot};

use crate::catalog::Catalog;
use crate::error::Error;
use crate::program::{self, Ended, Isolation, Output, Say, Watch};
use crate::secrets::{self, Censor};
use crate::{cause, environment};

/// What restic prints although a listing is complete: the words of ssh and rclone, and its own retries.
const HARMLESS: [&str; 4] = [
    "subprocess ",
    "rclone: ",
    ", retrying after",
    "operation successful after",
];

pub struct Restic<'a> {
    pub(crate) paths: &'a Paths,
    pub(crate) say: Say<'a>,
    repository: &'a Repository,
    variables: Vec<(OsString, OsString)>,
    censor: Censor,
    /// Whether the password file looks like one of variables.
    is_password_odd: bool,
    /// The variables of the environment file that the configuration overrides.
    pub passed_over: Vec<String>,
    pub(crate) boot: String,
}

impl<'a> Restic<'a> {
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
        if let Some(mistake) = repository
            .find_mistake()
            .filter(|_| repository.exposes_password())
        {
            return Err(Error::Location(mistake));
        }
        let (password, cache) = (
            paths.at(&repository.password_file),
            paths.repository_cache(),
        );
        let is_password_odd =
            secrets::has_variables(&secrets::read("backup.password_file", &password)?);
        private_directory(&cache).map_err(io_error("create", &cache))?;
        let mut variables: Vec<(OsString, OsString)> = vec![
            ("HOME".into(), paths.at(Path::new("/root")).into()),
            ("RESTIC_CACHE_DIR".into(), cache.join("cache").into()),
            ("TMPDIR".into(), cache.into()),
        ];
        let (mut censor, mut passed_over) = (Censor::default(), Vec::new());
        censor.add_url(&repository.location);
        if let Some(file) = &repository.environment_file {
            const KEY: &str = "backup.environment_file";
            let own = environment::parse(&secrets::read(KEY, &paths.at(file))?)
                .map_err(|why| Error::Secret(KEY, why.to_string()))?;
            for (name, value) in own {
                if name.starts_with("RESTIC_PASSWORD") || name.starts_with("RESTIC_REPOSITORY") {
                    passed_over.push(name);
                } else {
                    censor.add_variable(&name, &value);
                    variables.push((name.into(), value.into()));
                }
            }
        }
        let location = repository.directory().map_or_else(
            || repository.location.clone().into(),
            |own| paths.at(own).into(),
        );
        variables.extend([
            ("RESTIC_REPOSITORY".into(), location),
            ("RESTIC_PASSWORD_FILE".into(), password.into()),
        ]);
        let boot = boot::read_id(paths).unwrap_or_default();
        Ok(Self {
            paths,
            say,
            repository,
            variables,
            censor,
            is_password_odd,
            passed_over,
            boot: boot
                .chars()
                .filter(char::is_ascii_hexdigit)
                .take(16)
                .collect(),
        })
    }

    /// The name in this node's locks. restic takes a lock for dead if that has its host's name and no process here, and
    /// other sites have machines of the same name.
    pub(crate) fn name_host(&self) -> String {
        let machine = rustix::system::uname();
        let machine: String = machine
            .nodename()
            .to_string_lossy()
            .chars()
            .take(40)
            .collect();
        format!("{machine}-{}", self.boot)
    }

    /// For a person's own arguments, on their terminal. A repository is not made by a configuration with a mistake.
    pub fn prepare_interactive(&self, words: &[OsString]) -> Result<Command, Error> {
        let has_word = |word: &str| words.iter().any(|one| one == word);
        match self.repository.find_mistake() {
            Some(mistake) if has_word("init") => return Err(Error::Location(mistake)),
            None if has_word("init") && self.is_password_odd => {
                let why = "has lines of NAME=VALUE, and restic would take the whole file for the password. Put only the password there";
                return Err(Error::Secret("backup.password_file", why.into()));
            }
            _ => {}
        }
        let mut command = Command::new("restic");
        command
            .args(words)
            .env_clear()
            .env("PATH", SEARCH_PATH)
            .envs(std::env::var_os("TERM").map(|kind| ("TERM", kind)))
            .envs(self.variables.clone());
        // A person's snapshot is to have the machine's name.
        if !has_word("backup") {
            program::isolate(&mut command, Isolation::HostName(self.name_host()));
        }
        Ok(command)
    }

    pub(crate) fn scratch(&self) -> PathBuf {
        self.paths.repository_cache()
    }

    pub fn list(&self, within: Duration) -> Result<Catalog, Error> {
        let answer = self.ask(
            &["snapshots", "--no-lock", "--json", "--tag", "two-node-ha"],
            within,
        )?;
        let mut catalog = Catalog::parse(BufReader::new(&answer.out)).map_err(|why| {
            Error::Unsound("list of snapshots".into(), cause::shorten(&why.to_string()))
        })?;
        for one in &mut catalog.backups {
            one.missing = one
                .missing
                .max(self.locate_unread(&one.name).exists().into());
        }
        let mut complaints = answer.list_complaints().into_iter();
        let warning = complaints.find(|line| !HARMLESS.iter().any(|words| line.contains(words)));
        catalog.warning = warning.map(|line| self.show(&line));
        Ok(catalog)
    }

    /// The mark of a backup that this node has sent, and has not read back.
    pub(crate) fn locate_unread(&self, name: &str) -> PathBuf {
        self.scratch().join(format!("unread-{name}"))
    }

    /// A small question.
    pub(crate) fn ask(&self, words: &[&str], within: Duration) -> Result<Ended, Error> {
        let began = Instant::now();
        let watch = &|| match began.elapsed() < within {
            true => Ok(()),
            false => Err(Error::Silent(within.as_secs())),
        };
        self.call(words, Path::new("/"), watch, Output::Kept)
    }

    /// Fails unless restic has succeeded.
    pub(crate) fn call(
        &self,
        words: &[impl AsRef<OsStr>],
        directory: &Path,
        watch: Watch<'_>,
        output: Output<'_>,
    ) -> Result<Ended, Error> {
        let mut command = program::prepare("restic");
        command
            .args(words)
            .envs(self.variables.clone())
            .current_dir(directory)
            .env_remove("RESTIC_PROGRESS_FPS");
        if matches!(output, Output::Shown(_)) {
            command.env("RESTIC_PROGRESS_FPS", "0.05");
        }
        program::isolate(&mut command, Isolation::HostName(self.name_host()));
        let ended = program::run(&mut command, &self.scratch(), watch, output)?;
        let name = words
            .first()
            .map(|word| word.as_ref().to_string_lossy())
            .unwrap_or_default();
        let lines = ended.list_complaints();
        let lock = lines
            .iter()
            .find_map(|line| line.split_once("is already locked "));
        match (ended.status, lock) {
            (Ok(status), _) if status.success() => Ok(Ended {
                status: Ok(status),
                ..ended
            }),
            (Ok(_), Some((_, by))) => {
                Err(Error::Locked(self.show(by.split(';').next().unwrap_or(by))))
            }
            (Ok(status), None) if lines.is_empty() => {
                Err(self.explain(&name, &[status.to_string()]))
            }
            (Ok(_), None) => Err(self.explain(&name, &lines)),
            // Newer versions try again for a quarter of an hour.
            (Err(Error::Silent(_)), _) if cause::find(&name, &lines).1.is_some() => {
                Err(self.explain(&name, &lines))
            }
            (Err(why), _) => Err(why),
        }
    }

    /// The error of a command that has said these lines.
    pub(crate) fn explain(&self, command: &str, lines: &[String]) -> Error {
        let (said, advice) = cause::find(command, lines);
        Error::Program {
            command: format!("restic {command}"),
            said: Vec::from_iter(said.into_iter().map(|line| self.show(line))).join("; "),
            advice,
        }
    }

    /// Every line of restic's passes here.
    pub(crate) fn show(&self, line: &str) -> String {
        cause::shorten(&self.censor.apply(line))
    }
}
