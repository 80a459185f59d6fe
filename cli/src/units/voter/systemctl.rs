//! Controls the failover unit through systemctl(1), which reaches systemd without the bus.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, System, succeed};
use two_node_ha_host::systemd::JOB;
use two_node_ha_node::FAILOVER_UNIT;

use super::unit::{Ended, State};

/// Timeout of a query.
const LOOK: Duration = Duration::from_secs(25);

/// Queries the unit's state.
pub fn state() -> Result<State, String> {
    let shown = ask(&["show", "--property=LoadState,ActiveState"])?;
    let value = |name: &str| {
        shown
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .map(str::to_owned)
            .ok_or_else(|| format!("systemctl show reports no {name} of {FAILOVER_UNIT}"))
    };
    Ok(State::read(&value("LoadState")?, &value("ActiveState")?))
}

/// The failover unit's `STATUS=`.
pub fn status() -> Result<String, String> {
    let shown = ask(&["show", "--property=StatusText", "--value"])?;
    Ok(shown.trim_end().to_owned())
}

/// Asks for a job, and waits for its end. Pacemaker ends the action, and this process, at its own time-out.
pub fn job(action: &'static str) -> Result<Ended, String> {
    let call = call(JOB, &["--no-ask-password", "--quiet", action]);
    let output = System::new()
        .run(&call)
        .map_err(|error| error.to_string())?;
    Ok(if output.success() {
        Ended::Done
    } else {
        Ended::Otherwise(output.first_error_line())
    })
}

fn ask(args: &[&str]) -> Result<String, String> {
    let output = succeed(&System::new(), &call(LOOK, args))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn call(deadline: Duration, args: &[&str]) -> Call {
    two_node_ha_host::systemctl::prepare(args, deadline).args([FAILOVER_UNIT])
}
