//! Keeps the peer from relying on this node once a version before 0.4.0 is installed here.
//!
//! With a witness, the voter writes on before a lost spare is fenced. That is safe only beside a spare that doubts its copy
//! after a new connection to the witness, which those versions do not. So a downgrade leaves the copies unconfirmed. A peer
//! that confirms one asks for this node's version again, and no longer gets the proof.
//!
//! The package's prerm makes the same marks. An older `make install` runs no script of this version, so the agent looks, too.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_host::quorum::{COMMAND, has_witness};
use two_node_ha_node::Paths;

use crate::act::Error;

const PROGRAM: &str = "/usr/bin/two-node-ha";

/// Follows the installed program.
#[derive(Debug, Default)]
pub struct Watch {
    /// The inode and the time of change of the file that has last told its version.
    known: Option<(u64, i64)>,
}

impl Watch {
    /// A program that is being copied cannot be run; the next call tries again.
    pub fn look(&mut self, runner: &dyn Runner, paths: &Paths, config: &Config) {
        let file = fs::metadata(paths.at(Path::new(PROGRAM))).ok();
        let now = file.map(|file| (file.ino(), file.ctime()));
        if now == self.known || !has_witness(paths) {
            return;
        }
        match note_version(runner, paths, config) {
            Ok(()) => self.known = now,
            Err(error) => tracing::debug!("looking for a downgrade: {error}"),
        }
    }
}

fn note_version(runner: &dyn Runner, paths: &Paths, config: &Config) -> Result<(), Error> {
    let call = Call::new(PROGRAM, COMMAND).args(["--version"]);
    let said = succeed(runner, &call).map_err(Error::local)?.stdout;
    let mark = paths.downgrading();
    let failed = |error| Error::local(format!("changing {}: {error}", mark.display()));
    if !(1..=3).any(|minor| said.starts_with(format!("two-node-ha 0.{minor}.").as_bytes())) {
        return Ok(());
    }
    fs::write(&mark, "").map_err(failed)?;
    for volume in config.volumes() {
        let run = paths.for_volume(volume).run_of_volume();
        Unconfirmed::new(&run)
            .mark("downgrade")
            .map_err(Error::local)?;
    }
    tracing::info!(
        "an older version is installed: the peer has to confirm this node's copies again"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_pacemaker::corosync::CONFIGURATION;
    use two_node_ha_planner::world::witness_config;

    use super::*;

    const WITH_WITNESS: &str = "quorum {\n\tdevice {\n\t\tmodel: net\n\t}\n}\n";

    fn lay_out(corosync: &str) -> (tempfile::TempDir, Paths, Unconfirmed) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        for (file, text) in [(PROGRAM, ""), (CONFIGURATION, corosync)] {
            let file = paths.at(Path::new(file));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let unconfirmed = Unconfirmed::new(&paths.run());
        unconfirmed.enable().unwrap();
        (root, paths, unconfirmed)
    }

    fn install(version: &str) -> Scripted {
        Scripted::new().answer(PROGRAM, 0, format!("two-node-ha {version}\n"))
    }

    #[test]
    fn only_a_version_that_does_not_doubt_leaves_the_copy_unconfirmed() {
        for (corosync, version, marks) in [
            (WITH_WITNESS, "0.3.0", true),
            (WITH_WITNESS, "0.4.0", false),
            (WITH_WITNESS, "0.30.0", false),
            ("quorum {\n\ttwo_node: 1\n}\n", "0.3.0", false),
        ] {
            let (_root, paths, unconfirmed) = lay_out(corosync);
            Watch::default().look(&install(version), &paths, &witness_config());
            let made = [paths.downgrading().exists(), unconfirmed.is_marked()];
            assert_eq!(made, [marks; 2], "{version}");
        }
    }

    #[test]
    fn each_file_is_asked_until_it_has_answered() {
        let (root, paths, unconfirmed) = lay_out(WITH_WITNESS);
        let mut watch = Watch::default();
        let mut count_calls = |runner: Scripted| {
            watch.look(&runner, &paths, &witness_config());
            runner.calls().len()
        };
        assert_eq!(count_calls(install("0.4.0")), 1);
        assert_eq!(count_calls(install("0.4.0")), 0);
        fs::write(root.path().join("new"), "").unwrap();
        fs::rename(root.path().join("new"), paths.at(Path::new(PROGRAM))).unwrap();
        assert_eq!(count_calls(Scripted::new().absent(PROGRAM)), 1);
        assert_eq!(count_calls(install("0.3.0")), 1);
        assert!(unconfirmed.is_marked());
    }
}
