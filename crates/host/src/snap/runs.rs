//! The present run of a service of the snap, as systemd has it.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_planner::fitness::{Part, Service};

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Systemctl(String),
    #[error("{0} still runs after SIGKILL")]
    Survives(String),
}

/// A unit that systemd does not know is left out.
pub fn read(runner: &dyn Runner, units: &[(Part, String)]) -> Result<Vec<Service>, Error> {
    let call = Call::new("systemctl", TIMEOUT)
        .args([
            "show",
            "--property=Id,LoadState,ActiveState,SubState,InvocationID",
        ])
        .args(units.iter().map(|(_, unit)| unit));
    let said = succeed(runner, &call).map_err(Error::Systemctl)?.stdout;
    let said = String::from_utf8_lossy(&said);
    let find = |(part, unit): &(Part, String)| {
        let block = said.split("\n\n").find(|block| {
            block
                .lines()
                .any(|line| line.strip_prefix("Id=") == Some(unit))
        })?;
        let get = |key| {
            block
                .lines()
                .find_map(|line| line.strip_prefix(key))
                .unwrap_or_default()
        };
        let runs = !["inactive", "failed"].contains(&get("ActiveState="))
            && !get("SubState=").contains("auto-restart");
        (get("LoadState=") != "not-found").then(|| Service {
            part: *part,
            unit: unit.clone(),
            run: runs.then(|| get("InvocationID=").into()),
            is_stopping: get("ActiveState=") == "deactivating",
        })
    };
    Ok(units.iter().filter_map(find).collect())
}

/// Kills the kubelet, which so forgets its pods. systemd may start another, which reads them from the API.
pub fn end_kubelet(runner: &dyn Runner, unit: &str) -> Result<(), Error> {
    let find_run = || {
        Ok::<_, Error>(
            read(runner, &[(Part::Kubelet, unit.into())])?
                .pop()
                .and_then(|service| service.run),
        )
    };
    let Some(before) = find_run()? else {
        return Ok(());
    };
    // It fails if the process has ended meanwhile.
    let _ = runner.run(&Call::new("systemctl", TIMEOUT).args(["kill", "--signal=KILL", unit]));
    let has_ended = || Ok::<_, Error>((find_run()?.as_ref() != Some(&before)).then_some(()));
    crate::wait::until(
        crate::wait::deadline(TIMEOUT),
        Duration::from_millis(200),
        has_ended,
    )?
    .ok_or_else(|| Error::Survives(unit.into()))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn a_unit_that_waits_for_its_restart_does_not_run() {
        for (load, active, sub, expected) in [
            ("loaded", "active", "running", Some(Some("7"))),
            ("loaded", "activating", "start", Some(Some("7"))),
            ("loaded", "activating", "auto-restart", Some(None)),
            ("loaded", "failed", "failed", Some(None)),
            ("masked", "inactive", "dead", Some(None)),
            ("not-found", "inactive", "dead", None),
        ] {
            let said = format!(
                "Id=other\nActiveState=failed\n\nId=unit\nLoadState={load}\nActiveState={active}\nSubState={sub}\nInvocationID=7\n"
            );
            let all = read(
                &Scripted::new().answer("systemctl show", 0, said),
                &[(Part::Kubelet, "unit".into())],
            )
            .unwrap();
            assert_eq!(
                all.first().map(|one| one.run.as_deref()),
                expected,
                "{active} {sub}"
            );
        }
    }
}
