//! The present run of a service of the snap, as systemd has it.

use std::time::Duration;

use crate::systemctl;
use two_node_ha_command::Runner;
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
    let properties = "Id,LoadState,ActiveState,SubState,InvocationID,Result,NRestarts";
    let names = units.iter().map(|(_, unit)| unit.as_str());
    let shown = systemctl::show(runner, properties, names, TIMEOUT)
        .map_err(|error| Error::Systemctl(error.into()))?;
    let find = |(part, unit): &(Part, String)| {
        let found = shown.iter().find(|one| one.has("Id", unit))?;
        let get = |property| found.get(property).unwrap_or_default();
        let runs = !["inactive", "failed"].contains(&get("ActiveState"))
            && !get("SubState").contains("auto-restart");
        (get("LoadState") != "not-found").then(|| Service {
            part: *part,
            unit: unit.clone(),
            run: runs.then(|| get("InvocationID").into()),
            is_stopping: get("ActiveState") == "deactivating",
            // A stop that somebody has asked for leaves the unit failed if it takes too long.
            has_failed: get("ActiveState") == "failed" && get("Result") != "timeout",
            crashes: get("NRestarts").parse().unwrap_or_default(),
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
    let _ = systemctl::run(runner, ["kill", "--signal=KILL", unit], TIMEOUT);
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
    fn a_unit_has_failed_only_if_no_stop_has_ended_it() {
        for (active, result, has_failed) in [
            ("inactive", "success", false),
            ("failed", "timeout", false),
            ("failed", "exit-code", true),
        ] {
            let said = format!("Id=unit\nActiveState={active}\nResult={result}\nNRestarts=4\n");
            let runner = Scripted::new().answer("systemctl show", 0, said);
            let all = read(&runner, &[(Part::Kubelet, "unit".into())]).unwrap();
            assert_eq!(
                (all[0].has_failed, all[0].crashes),
                (has_failed, 4),
                "{result}"
            );
        }
    }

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
