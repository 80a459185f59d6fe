//! `ocf:two-node-ha:drbd`: DRBD's own resource agent, with what has to come before its start, stop and promotion, however
//! slow two-node-ha's agent is (I16).

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use two_node_ha_agent::lead_guard::{self, Moment};
use two_node_ha_node::Paths;
use two_node_ha_site::config_file::{Selection, choose};
use two_node_ha_site::{Site, VolumeSite};

use super::voter::{Answer, Code, report};

const ORIGINAL: &str = "/usr/lib/ocf/resource.d/linbit/drbd";

/// Runs one action, as the OCF Resource Agent API 1.1 specifies.
pub fn run(action: Option<&OsString>) -> ExitCode {
    let mut original = Command::new(Paths::from_env().at(Path::new(ORIGINAL)));
    original.args(action);
    let error = match action.map(OsString::as_os_str).and_then(OsStr::to_str) {
        Some("start") => {
            guard(Moment::BeforeStart);
            match original.status() {
                Ok(status) if status.success() => return ExitCode::SUCCESS,
                Ok(status) => {
                    guard(Moment::AfterFailedStart);
                    let code = status.code().and_then(|code| u8::try_from(code).ok());
                    return code.unwrap_or(Code::Generic as u8).into();
                }
                Err(error) => error,
            }
        }
        Some("stop") => {
            guard(Moment::BeforeStop);
            original.exec()
        }
        Some("promote") if is_replaced() => {
            let why = "the other node's copy has replaced this one: see `two-node-ha status`";
            return report(&Answer::bad(Code::Generic, why.into()));
        }
        _ => original.exec(),
    };
    let why = format!("starting {ORIGINAL}, of the package drbd-utils: {error}");
    report(&Answer::bad(Code::Installed, why))
}

/// A failure of our own must not keep DRBD down, nor have the node fenced for a stop.
fn try_on_volume<T>(work: impl FnOnce(&VolumeSite) -> Result<T, String>) -> Option<T> {
    let resource = std::env::var("OCF_RESKEY_drbd_resource").ok()?;
    let paths = Paths::from_env();
    let chosen = choose(&Selection::default(), &paths)
        .map_err(|_| "no configuration can be used: `two-node-ha check`".to_owned());
    let done = chosen.and_then(|chosen| {
        let site = Site::new(paths, chosen.config)?;
        let volume = site
            .volumes()
            .find(|one| one.config.volume.resource == resource);
        volume.as_ref().map(work).transpose()
    });
    done.inspect_err(|why| {
        errln!("warning: the record of which copy of {resource} is newer was not checked: {why}")
    })
    .ok()?
}

fn guard(moment: Moment) {
    try_on_volume(|site| lead_guard::keep(&site.paths, &site.config, &site.runner, moment));
}

fn is_replaced() -> bool {
    try_on_volume(|site| lead_guard::is_replaced(&site.paths, &site.config, &site.runner))
        == Some(true)
}
