//! `ocf:two-node-ha:voter`: the voter role as a resource of Pacemaker. Pacemaker runs this program under that name,
//! once for each action. The program starts, stops and monitors `two-node-ha-k8s-failover.service`, which holds the
//! role.
//!
//! Pacemaker could use `systemd:two-node-ha-k8s-failover` instead. It would then reload systemd before each start and
//! each stop, for a drop-in of its own. A reload runs every generator of the system and reads every unit again,
//! kubelet's mounts included, and systemd answers nobody meanwhile: this delayed the voter after the mount of the
//! volume. Pacemaker would also know only that a unit has failed. With this agent `crm_mon` shows the reason.

mod action;
mod bus;
mod meta_data;
mod service;
mod systemctl;
mod unit;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

pub(super) use action::{Answer, Code};
use service::Service;
use two_node_ha_host::lock;
use two_node_ha_node::Paths;

/// The directory of this provider's resource agents.
const PROVIDER: &str = "resource.d/two-node-ha";
/// The variable in which Pacemaker passes the interval of an action, in milliseconds: 0 is a probe.
const INTERVAL: &str = "OCF_RESKEY_CRM_meta_interval";

/// The action, if this program was run as the resource agent of that name.
pub fn called(name: &str, mut args: impl Iterator<Item = OsString>) -> Option<Option<OsString>> {
    let program = args.next()?;
    let program = Path::new(&program);
    let is_agent = program.file_name()? == name && program.parent()?.ends_with(PROVIDER);
    is_agent.then(|| args.next())
}

/// Runs one action, as the OCF Resource Agent API 1.1 specifies.
pub fn run(action: Option<&OsString>) -> ExitCode {
    let answer = match action.and_then(|action| action.to_str()) {
        Some("meta-data") => return print(&meta_data::xml()),
        Some("usage" | "help") => return print(meta_data::USAGE),
        Some("start") => action::start(&Service::connect()),
        Some("stop") => {
            // At a shutdown the stop waits for the drain, which ends when it sees this lock.
            let paths = Paths::from_env();
            let _stopping = lock::take(&paths, &paths.role_stopping());
            action::stop(&Service::connect())
        }
        Some("monitor" | "status") => {
            let probe = std::env::var(INTERVAL).is_ok_and(|interval| interval == "0");
            action::monitor(&Service::connect(), probe)
        }
        // The agent has no parameters that could be wrong.
        Some("validate-all") => Answer::good(),
        _ => {
            err!("{}", meta_data::USAGE);
            Answer::bad(Code::Unimplemented, "there is no such action".into())
        }
    };
    report(&answer)
}

pub(super) fn report(answer: &Answer) -> ExitCode {
    if let Some(reason) = &answer.reason {
        // Pacemaker shows the last line with this prefix in crm_mon.
        errln!("ocf-exit-reason:{}", one_line(reason));
    }
    (answer.code as u8).into()
}

pub(super) fn print(text: &str) -> ExitCode {
    match std::io::stdout().write_all(text.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => (Code::Generic as u8).into(),
    }
}

/// Flattens and truncates an exit reason, so that it fits a CIB attribute and one line of crm_mon.
fn one_line(reason: &str) -> String {
    const MOST: usize = 400;
    let mut line: String = reason
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .take(MOST)
        .collect();
    if reason.chars().count() > MOST {
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(args: &[&str]) -> Option<Option<String>> {
        let action = called("voter", args.iter().map(OsString::from))?;
        Some(action.map(|action| action.into_string().unwrap()))
    }

    #[test]
    fn the_program_is_the_resource_agent_where_pacemaker_calls_it_and_nowhere_else() {
        let agent = "/usr/lib/ocf/resource.d/two-node-ha/voter";
        assert_eq!(asked(&[agent, "start"]), Some(Some("start".into())));
        assert_eq!(asked(&[agent]), Some(None));
        for other in [
            "/usr/bin/two-node-ha",
            "two-node-ha",
            "voter",
            "/usr/lib/ocf/resource.d/heartbeat/voter",
            "/usr/lib/ocf/resource.d/two-node-ha/other",
        ] {
            assert_eq!(asked(&[other, "start"]), None, "{other}");
        }
        assert_eq!(asked(&[]), None);
    }

    #[test]
    fn a_reason_is_one_line_without_control_characters_and_of_bounded_length() {
        assert_eq!(one_line("a\nb\u{1b}[31mc\0"), "a b [31mc ");
        assert_eq!(one_line(&"ä".repeat(400)), "ä".repeat(400));
        assert_eq!(one_line(&"ä".repeat(401)), "ä".repeat(400) + "…");
    }
}
