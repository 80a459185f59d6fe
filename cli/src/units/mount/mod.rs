//! `ocf:two-node-ha:volume` and `ocf:two-node-ha:storage`: a mounted volume as a resource of Pacemaker. They need neither
//! the configuration nor the agent (I11, V5).
//!
//! `ocf:heartbeat:Filesystem` starts some seventy programs for a takeover. Nor can it unmount the storage: a kubelet starts
//! containers on that mount for as long as it is there, so the unmount has to be a part of the release.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

use two_node_ha_command::{Call, System, succeed};
use two_node_ha_config::{LogLevel, Storage, VolumeKind};
use two_node_ha_host::{holder, lock, mounts};
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Mount;
use two_node_ha_release as release;
use two_node_ha_release::LogThread;
use two_node_ha_site::Agent;
use two_node_ha_site::failure::Failure;

use super::logging;
use super::voter::{Answer, Code, print, report};

const STORAGE_OPTIONS: &str = "prjquota,nosuid,nodev";

struct Resource {
    kind: VolumeKind,
    fstype: String,
    options: String,
    device: String,
    minor: u32,
    directory: String,
    /// Pacemaker's time-out of this action.
    timeout: Duration,
}

/// Runs one action, as the OCF Resource Agent API 1.1 specifies.
pub fn run(kind: VolumeKind, action: Option<&OsString>) -> ExitCode {
    let (name, meta_data, manual) = match kind {
        VolumeKind::Datastore => (
            "volume",
            include_str!("volume.xml"),
            "ocf_two-node-ha_voter",
        ),
        VolumeKind::Storage => (
            "storage",
            include_str!("storage.xml"),
            "two-node-ha-storage",
        ),
    };
    let action = match action.and_then(|action| action.to_str()) {
        Some("meta-data") => {
            return print(&meta_data.replace("@VERSION@", env!("CARGO_PKG_VERSION")));
        }
        Some("usage" | "help") => {
            return print(&format!(
                "usage: {name} start | stop | monitor | validate-all | meta-data\n\n\
                 The resource agent ocf:two-node-ha:{name}; Pacemaker runs it. See {manual}(7).\n"
            ));
        }
        Some("start") => Resource::start,
        Some("stop") => Resource::stop,
        Some("monitor" | "status") => Resource::monitor,
        Some("validate-all") => |_: &Resource| Ok(Code::Success),
        _ => {
            return report(&Answer::bad(
                Code::Unimplemented,
                "there is no such action".into(),
            ));
        }
    };
    report(&match Resource::from_env(kind).as_ref().map(action) {
        None => Answer::bad(
            Code::Installed,
            "a parameter is missing, or device is not /dev/drbdN: `two-node-ha apply`".into(),
        ),
        Some(Ok(code)) => Answer { code, reason: None },
        Some(Err(why)) => Answer::bad(Code::Generic, why),
    })
}

impl Resource {
    fn from_env(kind: VolumeKind) -> Option<Self> {
        let read = |name| env::var(format!("OCF_RESKEY_{name}")).ok();
        let device = read("device")?;
        let (fstype, options) = match kind {
            VolumeKind::Datastore => (read("fstype")?, read("options").unwrap_or_default()),
            VolumeKind::Storage => ("xfs".into(), STORAGE_OPTIONS.into()),
        };
        Some(Self {
            kind,
            fstype,
            options,
            minor: device.strip_prefix("/dev/drbd")?.parse().ok()?,
            device,
            directory: read("directory").filter(|path| path.starts_with('/'))?,
            timeout: read("CRM_meta_timeout")
                .and_then(|ms| ms.parse().ok())
                .map_or(Storage::UNMOUNT, Duration::from_millis),
        })
    }

    fn look(&self) -> Result<Mount, String> {
        let list = two_node_ha_host::proc_text::read("/proc/self/mountinfo")
            .map_err(|error| format!("reading the mounts: {error}"))?;
        Ok(mounts::read(&list, &self.directory, self.minor))
    }

    fn monitor(&self) -> Result<Code, String> {
        let point = &self.directory;
        match self.look()? {
            Mount::None | Mount::Foreign(_) => Ok(Code::NotRunning),
            // two-node-ha's agent judges the datastore's volume. Any call on it may hang while DRBD is suspended.
            Mount::ReadOnly | Mount::ReadWrite if self.kind == VolumeKind::Datastore => {
                Ok(Code::Success)
            }
            Mount::ReadOnly => Err(format!("{point} is read-only: see `journalctl -k`")),
            // After an error XFS stays mounted, and fails every call.
            Mount::ReadWrite => fs::metadata(point)
                .map(|_| Code::Success)
                .map_err(|error| format!("{point}: {error}: see `journalctl -k`")),
        }
    }

    fn start(&self) -> Result<Code, String> {
        match self.look()? {
            Mount::Foreign(what) => {
                return Err(format!(
                    "{what} is mounted on {}: unmount that",
                    self.directory
                ));
            }
            Mount::None => {
                match self.kind {
                    // two-node-ha's agent makes this mount point immutable.
                    VolumeKind::Datastore => fs::create_dir_all(&self.directory)
                        .map_err(|error| format!("creating {}: {error}", self.directory))?,
                    VolumeKind::Storage => mounts::seal(Path::new(&self.directory))?,
                }
                let call = Call::new("mount", self.timeout).args([
                    "-t",
                    &self.fstype,
                    "-o",
                    &self.options,
                    &self.device,
                    &self.directory,
                ]);
                succeed(&System::new(), &call)?;
            }
            Mount::ReadOnly | Mount::ReadWrite => {}
        }
        self.monitor()
    }

    fn stop(&self) -> Result<Code, String> {
        let (device, point) = ((mounts::DRBD_MAJOR, self.minor), Path::new(&self.directory));
        if self.kind == VolumeKind::Datastore {
            logging::start("two-node-ha-volume", LogLevel::Info);
            release::volume::unmount(device, point, &LogThread::start());
            return Ok(Code::Success);
        }
        logging::start("two-node-ha-storage", LogLevel::Info);
        let (paths, log) = (Paths::from_env(), LogThread::start());
        let _leaving = lock::take(&paths, &paths.storage_leaving());
        let for_pods = self.timeout.saturating_sub(Storage::UNMOUNT);
        if !for_pods.is_zero() && self.look() == Ok(Mount::ReadWrite) {
            if let Err(why) = end_pods(&paths, for_pods) {
                log.warn(format!("containers that still have claims are killed, because their pods have not ended: {why}"));
            }
        }
        release::storage::run(device, point, &log);
        Ok(Code::Success)
    }
}

/// Without a voter here, as at a shutdown, the agent has no API. One that hangs would only hold the takeover up (V5).
fn end_pods(paths: &Paths, within: Duration) -> Result<(), Failure> {
    match holder::is_held(paths) {
        Ok(false) => Ok(()),
        Ok(true) | Err(_) => Agent::new(paths).within(within).end_pods(),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_silent_agent_is_waited_for_only_while_this_node_is_the_voter() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        fs::create_dir_all(paths.run()).unwrap();
        let _silent = UnixListener::bind(paths.agent_socket()).unwrap();
        let within = Duration::from_millis(10);
        assert_eq!(end_pods(&paths, within), Ok(()));
        let _voter = holder::take(&paths).unwrap();
        assert!(end_pods(&paths, within).is_err());
    }
}
