//! `ocf:two-node-ha:storage`: the mounted storage as a resource of Pacemaker. It needs neither the configuration nor the
//! agent (V5).
//!
//! `ocf:heartbeat:Filesystem` cannot do this: a kubelet starts containers on the mount for as long as that is there, so
//! the unmount has to be a part of the release.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

use two_node_ha_command::{Call, System, succeed};
use two_node_ha_config::{LogLevel, Storage};
use two_node_ha_host::release::{self, LogThread};
use two_node_ha_host::{holder, lock, mounts};
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Mount;

use super::logging;
use super::voter::{Answer, Code, print, report};
use crate::failure::Failure;
use crate::site::Agent;

const USAGE: &str = "\
usage: storage start | stop | monitor | validate-all | meta-data

The resource agent ocf:two-node-ha:storage; Pacemaker runs it. See two-node-ha-storage(7).
";

const OPTIONS: &str = "prjquota,nosuid,nodev";

struct Resource {
    device: String,
    minor: u32,
    directory: String,
    /// Pacemaker's time-out of this action.
    timeout: Duration,
}

/// Runs one action, as the OCF Resource Agent API 1.1 specifies.
pub fn run(action: Option<&OsString>) -> ExitCode {
    let action = match action.and_then(|action| action.to_str()) {
        Some("meta-data") => {
            return print(
                &include_str!("storage.xml").replace("@VERSION@", env!("CARGO_PKG_VERSION")),
            );
        }
        Some("usage" | "help") => return print(USAGE),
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
    report(&match Resource::from_env().as_ref().map(action) {
        None => Answer::bad(
            Code::Installed,
            "it needs device=/dev/drbdN and a directory: `two-node-ha apply`".into(),
        ),
        Some(Ok(code)) => Answer { code, reason: None },
        Some(Err(why)) => Answer::bad(Code::Generic, why),
    })
}

impl Resource {
    fn from_env() -> Option<Self> {
        let read = |name| env::var(format!("OCF_RESKEY_{name}")).ok();
        let device = read("device")?;
        Some(Self {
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
                mounts::seal(Path::new(&self.directory))?;
                let call = Call::new("mount", self.timeout).args([
                    "-t",
                    "xfs",
                    "-o",
                    OPTIONS,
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
        logging::start("two-node-ha-storage", LogLevel::Info);
        let (paths, log) = (Paths::from_env(), LogThread::start());
        let _leaving = lock::take(&paths, &paths.storage_leaving());
        let for_pods = self.timeout.saturating_sub(Storage::UNMOUNT);
        if !for_pods.is_zero() && self.look() == Ok(Mount::ReadWrite) {
            if let Err(why) = end_pods(&paths, for_pods) {
                log.warn(format!("containers that still have claims are killed, because their pods have not ended: {why}"));
            }
        }
        release::storage::run(
            (mounts::DRBD_MAJOR, self.minor),
            Path::new(&self.directory),
            &log,
        );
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
