//! What a node needs for the witness: files, sbd, and the pair's certificate.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use two_node_ha_command::{Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk::{atomic, effects};
use two_node_ha_host::systemctl;
use two_node_ha_node::Paths;
use two_node_ha_render::witness::PATHS;

use crate::setup::file::{self, State, Wanted, of_witness};

pub const SBD: &str = "/usr/sbin/sbd";
/// Where corosync-qdevice looks for its certificate.
const DATABASE: &str = "/etc/corosync/qdevice/net/nssdb";
const DATABASE_FILES: [&str; 2] = ["cert9.db", "key4.db"];

/// Whether this node has one of the drop-ins, which nobody else writes.
fn is_installed(paths: &Paths) -> bool {
    PATHS[1..]
        .iter()
        .any(|path| paths.at(Path::new(path)).exists())
}

/// Whether the witness of this node is not the configured one. Only a restart of the cluster on both nodes changes that.
pub fn is_unapplied(config: &Config, paths: &Paths) -> bool {
    let is_wrong =
        |file: &Wanted| matches!(file.state(paths), Ok(State::Missing | State::Differs(_)));
    paths.changing_witness().exists()
        || match config.witness {
            Some(_) => of_witness(config).iter().any(is_wrong),
            None => is_installed(paths),
        }
}

/// Has sbd start with Corosync. The quorum device starts by Corosync's drop-in: if it were enabled, it would start a
/// Corosync that is not.
pub fn enable(runner: &dyn Runner) -> Result<(), String> {
    systemctl(runner, ["disable", "corosync-qdevice"])?;
    systemctl(runner, ["enable", "sbd"])
}

/// Keeps sbd from starting, if it is installed.
pub fn disable(paths: &Paths, runner: &dyn Runner) -> Result<(), String> {
    match paths.at(Path::new(SBD)).exists() {
        true => systemctl(runner, ["disable", "sbd"]),
        false => Ok(()),
    }
}

/// Undoes [`of_witness`] and [`enable`], if this node has had a witness. With Debian's settings, sbd would keep Corosync from
/// starting, or reset a node that has lost its peer.
pub fn take_back(paths: &Paths, runner: &dyn Runner) -> Result<(), String> {
    if !is_installed(paths) {
        return Ok(());
    }
    disable(paths, runner)?;
    PATHS
        .iter()
        .try_for_each(|path| file::take_back(&paths.at(Path::new(path))))
}

/// The caller reloads systemd. The packages' scripts for SysV would have it reload several times.
fn systemctl(runner: &dyn Runner, words: [&str; 2]) -> Result<(), String> {
    let call = systemctl::prepare(words, Duration::from_secs(120))
        .args(["--no-reload"])
        .env("SYSTEMCTL_SKIP_SYSV", "1");
    succeed(runner, &call).map(drop)
}

/// The two files of an NSS database, in base64: the witness's authority, and the pair's certificate with its key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate(pub [String; 2]);

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Certificate(…)")
    }
}

impl Certificate {
    fn paths(paths: &Paths) -> [PathBuf; 2] {
        DATABASE_FILES.map(|name| paths.at(Path::new(DATABASE)).join(name))
    }

    pub fn exists(paths: &Paths) -> bool {
        Self::paths(paths).iter().all(|path| path.exists())
    }

    pub fn read(paths: &Paths) -> Result<Self, String> {
        let [one, other] = Self::paths(paths).map(|path| {
            let bytes =
                fs::read(&path).map_err(|error| format!("reading {}: {error}", path.display()))?;
            Ok::<_, String>(STANDARD.encode(bytes))
        });
        Ok(Self([one?, other?]))
    }

    pub fn write(&self, paths: &Paths) -> Result<(), String> {
        let [one, other] = self.0.each_ref().map(|text| {
            let bytes = STANDARD.decode(text).ok();
            let bytes = bytes.filter(|bytes| bytes.starts_with(b"SQLite format 3"));
            bytes.ok_or("the certificate for the witness is no database of NSS")
        });
        let contents = [one?, other?];
        let directory = paths.at(Path::new(DATABASE));
        let write = || -> io::Result<()> {
            fs::create_dir_all(&directory)?;
            effects::set_mode(&directory, 0o700)?;
            let mut all = Self::paths(paths).into_iter().zip(&contents);
            all.try_for_each(|(path, bytes)| atomic::replace_with_mode(&path, bytes, 0o600))
        };
        write().map_err(|error| format!("writing to {}: {error}", directory.display()))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world;

    use super::*;
    use crate::testing::witness::{certificate, config, install_sbd};

    #[test]
    fn each_setting_that_needs_a_restart_of_the_cluster_is_noticed() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        assert!(!is_unapplied(&world::config(), &paths));
        assert!(is_unapplied(&config(""), &paths));
        for file in of_witness(&config("")) {
            file.write(&paths).unwrap();
        }
        assert!(!is_unapplied(&config(""), &paths));
        let (mut renamed, mut moved) = (config(""), config(""));
        renamed.cluster.name = "other".into();
        moved.witness.as_mut().unwrap().address = [192, 0, 2, 98].into();
        let changed = ["port = 1", "timeout = \"9s\"", "watchdog = \"/dev/w\""].map(config);
        for other in changed.iter().chain([&renamed, &moved, &world::config()]) {
            assert!(is_unapplied(other, &paths), "{:?}", other.witness);
        }
        fs::create_dir_all(paths.state()).unwrap();
        fs::write(paths.changing_witness(), "").unwrap();
        assert!(is_unapplied(&config(""), &paths));
    }

    #[test]
    fn sbd_gets_its_own_settings_back_and_is_left_alone_where_no_witness_was() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let settings = root.path().join("etc/default/sbd");
        fs::create_dir_all(settings.parent().unwrap()).unwrap();
        fs::write(&settings, "SBD_OPTS=\n").unwrap();
        install_sbd(&paths);
        let runner = Scripted::new().answer("systemctl", 0, "");
        take_back(&paths, &runner).unwrap();
        assert!(runner.calls().is_empty());
        for file in of_witness(&config("")) {
            file.write(&paths).unwrap();
        }
        take_back(&paths, &runner).unwrap();
        assert_eq!(runner.calls(), ["systemctl disable sbd --no-reload"]);
        assert_eq!(fs::read_to_string(settings).unwrap(), "SBD_OPTS=\n");
        assert!(!is_unapplied(&world::config(), &paths));
    }

    #[test]
    fn a_certificate_is_private_and_nothing_else_replaces_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        certificate().write(&paths).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
        assert_eq!(mode(&paths.at(Path::new(DATABASE))), 0o700);
        assert_eq!(
            Certificate::paths(&paths).map(|path| mode(&path)),
            [0o600; 2]
        );
        let half = Certificate([certificate().0[1].clone(), String::new()]);
        assert!(half.write(&paths).is_err());
        assert_eq!(Certificate::read(&paths), Ok(certificate()));
    }
}
