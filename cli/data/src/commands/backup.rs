//! `two-node-ha backup`: the datastore's contents in one file, and the whole site in a repository.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use two_node_ha_backup::{Contents, KeyStore, bolt};
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_disk::{atomic, io_error};
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_host::{shell, wait};
use two_node_ha_node::clock;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::Restic;
use two_node_ha_repository::send::Sent;
use two_node_ha_site::Site;
use two_node_ha_site::backup::file::{describe, open};
use two_node_ha_site::backup::whole::{lock_backups, make_whole, own_directory, whole};
use two_node_ha_site::backup::{names, place, repository, snapshot};
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::waiting::waiting_for;

/// Back up the datastore; with a restic repository, also the data of the PersistentVolumeClaims
///
/// The backup has every write that was acknowledged before the command began, and is read back once. Without
/// FILE, the backup goes to backup.command, and to backup.directory, where the newest backup.keep files stay. A backup file
/// contains every Secret of the cluster, and is not encrypted. With backup.repository no file is kept, unless backup.keep_files
/// is set: the voter sends the datastore and all claims there, and freezes their pods for a moment. See two-node-ha-backup(7).
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// A new file, or - for standard output
    file: Option<PathBuf>,
    /// Make no backup, but check that FILE is a complete one; this works on any machine
    #[arg(long, requires = "file")]
    check: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Make no backup, but run restic on backup.repository with all further arguments, such as `init`
    #[arg(long, value_name = "ARGUMENT", num_args = 1.., allow_hyphen_values = true, conflicts_with_all = ["file", "json"])]
    restic: Vec<std::ffi::OsString>,
    /// For the timer: wait for the datastore, and do nothing if backup.schedule is off
    #[arg(long, conflicts_with = "file", hide = true)]
    scheduled: bool,
    #[command(flatten)]
    selection: Selection,
}

/// How long a scheduled backup waits for the datastore. One that was missed runs right after the boot.
const BOOT: Duration = Duration::from_secs(15 * 60);

pub fn run(args: &Args) -> Result<(), Failure> {
    if !args.restic.is_empty() {
        let site = site(&args.selection)?;
        let restic = repository::open(&site.paths, &site.config).map_err(Failure::of)?;
        let mut command = restic
            .prepare_interactive(&args.restic)
            .map_err(Failure::of)?;
        return Err(format!("running restic: {}", command.exec()).into());
    }
    match &args.file {
        Some(file) if args.check => report(args, Some(file), &check(file)?, None),
        Some(file) if file == Path::new("-") => to_standard_output(args),
        Some(file) => report(
            args,
            Some(file),
            &to_file(&site(&args.selection)?, file)?,
            None,
        ),
        None => follow_table(
            args,
            &spare_earlier(site(&args.selection)?, args.scheduled)?,
        ),
    }
}

/// A schedule that nobody has asked for must not push out the backups that a person has made before it began.
fn spare_earlier(mut site: Site, is_scheduled: bool) -> Result<Site, Failure> {
    let path = &site.paths.first_implied_backup();
    if site.config.backup.is_implied && is_scheduled && !path.exists() {
        atomic::replace(path, clock::compact(clock::now()).as_bytes())
            .map_err(|why| Failure::of(io_error("write", path)(why)))?;
    }
    if site.config.backup.is_implied && path.exists() {
        site.config.backup.spared_before = Some(
            std::fs::read_to_string(path)
                .map_err(|why| Failure::of(io_error("read", path)(why)))?,
        );
    }
    Ok(site)
}

/// The failure of the file does not hold up the repository, nor the other way round.
fn follow_table(args: &Args, site: &Site) -> Result<(), Failure> {
    if args.scheduled && !is_time(site) {
        return Ok(());
    }
    let _lock = lock_backups(site)?;
    let backup = &site.config.backup;
    let made = (backup
        .makes_files()
        .then(|| regular(site, &Keys::new(&site.paths, &site.config))))
    .transpose();
    let has_repository = backup.repository.is_some();
    let sends = has_repository && repository::is_mounted(site, &site.config.volume);
    let mut failures = Vec::from_iter(made.as_ref().err().cloned());
    let mut in_repository = Vec::new();
    if has_repository && !sends {
        match repository::open(&site.paths, &site.config)
            .and_then(|restic| Ok(restic.list(Restic::PATIENCE)?))
        {
            Ok(catalog) => in_repository = catalog.backups,
            Err(why) => failures.push(format!(
                "as the voter, this node could not use the repository: {why}"
            )),
        }
    }
    let recorded = LastBackup::record(
        &site.paths,
        clock::now(),
        failures.first().map(String::as_str),
    );
    failures.extend(recorded.err().map(|why| why.to_string()));
    // Anew, so that it has the claims of now: backup.command may have taken hours.
    let read = RefCell::new(None);
    let datastore = || {
        whole(site, &site.paths.state())
            .inspect(|made| _ = read.replace(Some(made.contents.clone())))
    };
    let sent = sends.then(|| repository::send(site, datastore, args.scheduled));
    failures.extend(match &sent {
        Some(Ok(sent)) => sent.failure.as_ref().map(ToString::to_string),
        Some(Err(why)) => Some(format!("the repository has got no backup: {why}")),
        None => (has_repository && !args.scheduled).then(|| {
            "the repository has got no backup, as this node is not the voter. Run this there".into()
        }),
    });
    let sent = sent.and_then(Result::ok);
    in_repository.extend(
        sent.iter()
            .filter(|sent| sent.failure.is_none())
            .map(|sent| sent.backup.clone()),
    );
    if !backup.keep_files {
        match names::delete_oldest(site, &in_repository) {
            Ok(deleted) => deleted
                .iter()
                .for_each(|old| errln!("deleted {}", old.display())),
            Err(error) => failures.push(format!(
                "deleting an old backup in {}: {error}",
                names::directory(site).display()
            )),
        }
    }
    let only_sent = read
        .take()
        .filter(|_| sent.is_some())
        .map(|contents| (None, contents));
    if let Some((file, contents)) = made.ok().flatten().or(only_sent) {
        report(args, file.as_deref(), &contents, sent)?;
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(failures.join("\n").into())
    }
}

fn report(
    args: &Args,
    file: Option<&Path>,
    contents: &Contents,
    sent: Option<Sent>,
) -> Result<(), Failure> {
    if args.json {
        let mut result =
            json!({"format": 1, "file": file.map(Path::to_string_lossy), "backup": contents});
        if let Some(Sent {
            backup,
            manifest,
            longest_freeze,
            ..
        }) = &sent
        {
            let claims = Vec::from_iter(manifest.claims.iter().map(|one| &one.claim));
            result["repository"] = json!({"name": backup.name, "claims": claims, "missing": manifest.missing, "bytes": backup.bytes, "frozen_seconds": longest_freeze.as_secs_f64()});
        }
        out!("{}", output::json(&result)?);
        return Ok(());
    }
    let place = file.map_or_else(String::new, |file| format!("{}: ", file.display()));
    outln!("{place}{}; checked", describe(contents));
    if let Some(Sent {
        backup,
        longest_freeze,
        ..
    }) = sent
    {
        outln!(
            "{} in the repository: the datastore, and {} of {} claims with {}; no pod was frozen for more than {:.1} s",
            backup.name,
            backup.claims,
            backup.claims + backup.missing,
            two_node_ha_site::table::size(backup.bytes),
            longest_freeze.as_secs_f64()
        );
    }
    let summary = &contents.summary;
    for (name, address) in [
        ("the API", summary.api_address),
        ("DNS", summary.dns_address),
    ] {
        if let Some(address) = address.filter(|_| args.check) {
            outln!(
                "  the Service of {name} has the address {address}, which a new cluster needs, too"
            );
        }
    }
    Ok(())
}

fn check(file: &Path) -> Result<Contents, String> {
    let contents = match (file != Path::new("-")).then(|| open(file)).transpose()? {
        None => two_node_ha_backup::read(io::stdin(), |_| Ok(())),
        Some(file) if bolt::is_database(&file) => snapshot::check(&file),
        Some(file) => two_node_ha_backup::read(file, |_| Ok(())),
    };
    contents
        .and_then(Contents::require_keys)
        .map_err(|why| format!("{}: {why}", file.display()))
}

/// Waits for the datastore and the claims, unless the schedule was turned off: the timer goes on until the next boot.
fn is_time(site: &Site) -> bool {
    if site.config.backup.schedule.period().is_none() {
        return false;
    }
    let keys = Keys::new(&site.paths, &site.config);
    let _waiting = waiting_for("the datastore");
    // If it never answers, the backup says why.
    let _ = wait::until(wait::deadline(BOOT), Duration::from_secs(5), || {
        let config = &site.config;
        let needs_claims = || {
            config.backup.repository.is_some()
                && config.storage.is_some()
                && repository::is_mounted(site, &config.volume)
        };
        Ok::<_, ()>(
            keys.revision()
                .ok()
                .filter(|_| !needs_claims() || site.agent().list_claims(ClaimsOrder::Look).is_ok()),
        )
    });
    true
}

fn to_file(site: &Site, file: &Path) -> Result<Contents, String> {
    let name = file.display();
    let file = std::path::absolute(file).map_err(|error| format!("{name}: {error}"))?;
    if file.symlink_metadata().is_ok() {
        return Err(format!(
            "{name} exists, and was not replaced: name a new file"
        ));
    }
    place::require_mounted(&site.paths, &file).map_err(|why| why.to_string())?;
    let mut made = whole(site, file.parent().unwrap_or(Path::new("/")))?;
    made.keep_as(&file)?;
    Ok(made.contents)
}

/// The reader gets nothing before the backup is checked.
fn to_standard_output(args: &Args) -> Result<(), Failure> {
    if args.json || io::stdout().is_terminal() {
        return Err(
            "`backup -` writes a compressed file: redirect it, and leave out --json".into(),
        );
    }
    let site = site(&args.selection)?;
    let mut made = whole(&site, &own_directory(&site)?)?;
    let mut out = io::stdout().lock();
    io::copy(&mut made.file, &mut out)
        .and_then(|_| io::Write::flush(&mut out))
        .map_err(|error| format!("writing the backup to standard output: {error}"))?;
    errln!("{}; checked", describe(&made.contents));
    Ok(())
}

/// A backup by the table `[backup]`, and its file if that is kept.
fn regular(site: &Site, store: &dyn KeyStore) -> Result<(Option<PathBuf>, Contents), String> {
    let (backup, mut deleted) = (&site.config.backup, Ok(Vec::new()));
    place::require_mounted(&site.paths, &names::directory(site)).map_err(|why| why.to_string())?;
    let directory = own_directory(site)?;
    let mut made = make_whole(site, store, &directory)?;
    let file = names::regular(site, made.contents.manifest.origin.time);
    if backup.keep_files {
        made.keep_as(&file)?;
        deleted = names::prune(site, &file, made.contents.summary.uid.as_deref())
            .map_err(|error| format!("deleting old backups in {}: {error}", directory.display()));
    }
    for old in deleted.iter().flatten() {
        errln!("deleted {}", old.display());
    }
    if let Some(line) = &backup.command {
        hand_over(line, made.file, &file).map_err(|why| match backup.keep_files {
            true => format!("{} was made, but backup.command {why}", file.display()),
            false => format!("backup.command {why}"),
        })?;
    }
    deleted.map(|_| (backup.keep_files.then_some(file), made.contents))
}

/// The line may have a password, so it is not an argument, which every user could read.
fn hand_over(line: &str, backup: File, path: &Path) -> Result<(), String> {
    let mut command = Command::new(shell::WITH_PIPEFAIL.0);
    command
        .args(shell::WITH_PIPEFAIL.1)
        .args(["eval \"$BACKUP_COMMAND\" >&2"])
        .env("BACKUP_COMMAND", line)
        .env("BACKUP_NAME", path.file_name().unwrap_or_default())
        .stdin(backup);
    match output::run_shown(&mut command) {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("has ended with {status}")),
        Err(error) => Err(format!("cannot be run: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_backup::{Change, Entry, Page, objects};
    use two_node_ha_node::Paths;

    use super::*;

    /// A datastore that has at most kube-system, with a uid of one character, at a revision.
    struct Cluster(Option<u8>, i64);

    impl KeyStore for Cluster {
        fn revision(&self) -> Result<i64, String> {
            Ok(self.1)
        }

        fn page(&self, _: &[u8], _: i64) -> Result<Page, String> {
            let value = self
                .0
                .map(|uid| [&b"k8s\0\x12\x05\n\x03\x2a\x01"[..], &[uid]].concat());
            let entries = Vec::from_iter(value.map(|value| Entry {
                key: objects::SYSTEM.into(),
                value,
                ..Entry::default()
            }));
            Ok(Page {
                count: entries.len() as i64,
                entries,
                more: false,
            })
        }

        fn change(&self, _: Vec<Change>) -> Result<(), String> {
            panic!("a backup writes nothing")
        }
    }

    #[test]
    fn only_a_backup_of_the_same_cluster_pushes_a_good_one_out() {
        for (uid, stays) in [(None, true), (Some(b'2'), true), (Some(b'1'), false)] {
            let root = tempfile::tempdir().unwrap();
            let mut site = Site::new(
                Paths::rooted(root.path().into()),
                two_node_ha_planner::world::config(),
            )
            .unwrap();
            site.config.backup.keep = 1;
            let good = names::regular(&site, 7);
            std::fs::rename(
                regular(&site, &Cluster(Some(b'1'), 1)).unwrap().0.unwrap(),
                &good,
            )
            .unwrap();
            assert_eq!(regular(&site, &Cluster(uid, 2)).is_ok(), uid.is_some());
            assert_eq!(good.exists(), stays, "{uid:?}");
        }
    }

    #[test]
    fn only_a_schedule_that_a_person_has_set_pushes_out_the_backups_from_before() {
        for is_implied in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let mut site = Site::new(
                Paths::rooted(root.path().into()),
                two_node_ha_planner::world::config(),
            )
            .unwrap();
            std::fs::create_dir_all(site.paths.state()).unwrap();
            assert!(site.config.backup.is_implied);
            (site.config.backup.keep, site.config.backup.is_implied) = (1, is_implied);
            let make = |site: &Site, revision, time| {
                let file = names::regular(site, time);
                std::fs::rename(
                    regular(site, &Cluster(Some(b'1'), revision))
                        .unwrap()
                        .0
                        .unwrap(),
                    &file,
                )
                .unwrap();
                file
            };
            let by_hand = make(&site, 1, 7);
            let site = spare_earlier(spare_earlier(site, true).unwrap(), false).unwrap();
            let daily = [2, 3].map(|day| make(&site, day, clock::now() + 86_400 * day as u64));
            assert_eq!(
                [&by_hand, &daily[0], &daily[1]].map(|file| file.exists()),
                [is_implied, false, true]
            );
        }
    }

    #[test]
    fn a_file_is_not_deleted_for_the_date_that_a_wrong_clock_has_given_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let mut site = Site::new(paths, two_node_ha_planner::world::config()).unwrap();
        site.config.backup.keep = 2;
        let [ahead, newer] = [(1, 4_000_000_000), (2, 7)].map(|(revision, time)| {
            let file = names::regular(&site, time);
            std::fs::rename(
                regular(&site, &Cluster(Some(b'1'), revision))
                    .unwrap()
                    .0
                    .unwrap(),
                &file,
            )
            .unwrap();
            file
        });
        regular(&site, &Cluster(Some(b'1'), 3)).unwrap();
        assert!(ahead.exists() && newer.exists());
    }

    #[test]
    fn without_keep_files_the_command_gets_the_backup_and_the_old_files_give_way_to_the_repository()
    {
        let root = tempfile::tempdir().unwrap();
        let mut site = Site::new(
            Paths::rooted(root.path().into()),
            two_node_ha_planner::world::config(),
        )
        .unwrap();
        let make = |site: &Site, uid| regular(site, &Cluster(Some(uid), 1)).unwrap().0;
        let old = [(b'2', 5), (b'1', 7), (b'1', 9)].map(|(uid, time)| {
            let file = names::regular(&site, time);
            std::fs::rename(make(&site, uid).unwrap(), &file).unwrap();
            file
        });
        let sent = root.path().join("sent");
        (site.config.backup.keep_files, site.config.backup.command) =
            (false, Some(format!("cat >{}", sent.display())));
        assert!(make(&site, b'1').is_none() && check(&sent).is_ok());
        assert_eq!(names::directory(&site).read_dir().unwrap().count(), 3);
        let backup = |time, is_finished: bool| two_node_ha_repository::catalog::Backup {
            name: clock::compact(time),
            uid: "1".into(),
            datastore_snapshot: is_finished.then(String::new),
            ..Default::default()
        };
        let delete =
            |time, is_finished| names::delete_oldest(&site, &[backup(time, is_finished)]).unwrap();
        assert_eq!([delete(6, true), delete(8, false)], [None, None]);
        assert_eq!(
            [delete(8, true), delete(8, true)],
            [Some(old[1].clone()), None]
        );
    }

    #[test]
    fn a_pipeline_fails_with_any_of_its_stages() {
        let passes = |line| hand_over(line, tempfile::tempfile().unwrap(), Path::new("a")).is_ok();
        assert_eq!(
            [
                "cat | cat",
                "false | cat",
                r"[ $(echo 'a\nb' | wc -l) = 2 ]"
            ]
            .map(passes),
            [true, false, true]
        );
    }
}
