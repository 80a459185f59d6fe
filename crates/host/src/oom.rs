//! Gives the cluster's running daemons, the datastore and the API server the `OOMScoreAdjust=` of their units.
//!
//! systemd applies it only at a start, and neither an upgrade nor `apply` restarts Corosync for it.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use two_node_ha_command::Runner;
use two_node_ha_planner::keepers::corosync::{SBD, UNITS};
use two_node_ha_planner::keepers::quorum::DEVICE;

use crate::systemctl;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "asking systemd for the cluster's daemons: {0}. Until their next start, the kernel may kill them for lack of memory"
    )]
    Systemd(#[from] systemctl::Error),
    #[error("protecting the cluster's daemons: {}: {}. Until their next start, the kernel may kill them for lack of memory", .0.display(), .1)]
    File(PathBuf, io::Error),
}

/// Changes each unit's main process and its children. Control groups would miss a daemon that has left its own for the sake
/// of real time.
pub fn apply_settings(runner: &dyn Runner, serving: &[String], proc: &Path) -> Result<(), Error> {
    let names = UNITS
        .into_iter()
        .chain([SBD, DEVICE])
        .chain(serving.iter().map(String::as_str));
    let units = systemctl::show(runner, "MainPID,OOMScoreAdjust", names, TIMEOUT)?;
    let running = units
        .iter()
        .filter_map(|unit| unit.get("MainPID").zip(unit.get("OOMScoreAdjust")))
        .filter(|(pid, _)| *pid != "0");
    let running: Vec<_> = running.collect();
    let processes = fs::read_dir(proc).map_err(|error| Error::File(proc.into(), error))?;
    for process in processes.flatten() {
        let status = fs::read_to_string(process.path().join("status")).unwrap_or_default();
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
        let is_of = |main: &str| process.file_name() == main || parent.map(str::trim) == Some(main);
        if let Some((_, score)) = running.iter().find(|(main, _)| is_of(main)) {
            let file = process.path().join("oom_score_adj");
            // MicroK8s' API server shares its process with the kubelet, which has given itself a lower score.
            let present = fs::read_to_string(&file).unwrap_or_default();
            let [present, wanted] = [present.trim(), score].map(str::parse::<i16>);
            if matches!((present, wanted), (Ok(present), Ok(wanted)) if present <= wanted) {
                continue;
            }
            match fs::write(&file, score) {
                Err(error) if file.exists() => return Err(Error::File(file, error)),
                Ok(()) | Err(_) => {}
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn the_running_daemons_and_their_children_get_the_score_of_their_unit_and_nobody_else_does() {
        let proc = tempfile::tempdir().unwrap();
        let processes = [(1, 0), (20, 1), (30, 1), (31, 30), (32, 30), (40, 1)];
        let locate = |pid: u32, file| proc.path().join(pid.to_string()).join(file);
        for (pid, parent) in processes {
            fs::create_dir(locate(pid, "")).unwrap();
            fs::write(locate(pid, "status"), format!("PPid:\t{parent}\n")).unwrap();
            fs::write(locate(pid, "oom_score_adj"), "0").unwrap();
        }
        fs::write(locate(32, "oom_score_adj"), "-999").unwrap();
        let said = [(20, -1000), (30, -900), (0, -1000)]
            .map(|(pid, score)| format!("MainPID={pid}\nOOMScoreAdjust={score}\n"));
        let runner = Scripted::new().answer("systemctl show", 0, said.join("\n"));
        apply_settings(&runner, &["etcd.service".into()], proc.path()).unwrap();
        assert_eq!(
            processes.map(|(pid, _)| fs::read_to_string(locate(pid, "oom_score_adj")).unwrap()),
            ["0", "-1000", "-900", "-900", "-999", "0"]
        );
    }
}
