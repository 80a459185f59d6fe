//! Changes the configuration of a running cluster in one step.

use std::time::{Duration, SystemTime};

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::{Config, FloatingAddress};
use two_node_ha_host::wait;
use two_node_ha_pacemaker::{Change, Drift, query};

use super::cluster::{away, compared, load, patch};
use super::swap;
use crate::waiting::waiting_for;

/// How long a replaced resource may take to stop. The resource's own stop time-outs expire earlier, and cause fencing.
const STOP: Duration = Duration::from_secs(10 * 60);
/// Interval for polling a resource that is stopping.
const BETWEEN: Duration = Duration::from_secs(1);

/// Applies the change that the operator was shown. On an error, the cluster's configuration is left unchanged.
///
/// If the volume's or the voter's resource is being renamed, the old resource is first stopped on both nodes. Pacemaker
/// does not know that the new one replaces it, and would mount two file systems on one mount point.
///
/// An address is stopped before it is deleted, too. A deleted resource has lost its time-outs and its `on-fail`, so a
/// stop that took 20 s would have the voter fenced.
pub fn make(
    runner: &dyn Runner,
    config: &Config,
    wanted: &str,
    shown: &Change,
) -> Result<(), String> {
    let now = compared(runner, wanted)?;
    if now.drifts != shown.drifts {
        return Err(
            "somebody has changed the cluster's configuration meanwhile; nothing of it was changed here: run this again"
                .into(),
        );
    }
    let deleted = now.drifts.iter().filter(|drift| stops_address(drift));
    let addresses = deleted.filter_map(|drift| drift.owner.clone());
    let stops: Vec<String> = now.stops.iter().cloned().chain(addresses).collect();
    let apply = |change: &str| match &now.swaps[..] {
        [] => patch(runner, change),
        resources => swap::apply(runner, resources, change),
    };
    if stops.is_empty() {
        return apply(&now.patch);
    }
    let bans = Bans::new(config, &stops);
    load(runner, &bans.xml)?;
    let made = stopped(runner, &stops)
        .and_then(|()| compared(runner, wanted))
        .and_then(|change| apply(&bans.lifted(&change.patch)));
    if made.is_err() {
        // Lift the bans. If that fails too, they expire by themselves.
        let _ = patch(runner, &bans.lifted(NOTHING));
    }
    made
}

/// Whether this deletes a floating address.
pub fn stops_address(drift: &Drift) -> bool {
    let address = drift
        .owner
        .as_deref()
        .and_then(FloatingAddress::of_resource);
    drift.surplus && drift.is_whole() && address.is_some()
}

/// A patch without a change.
const NOTHING: &str = "<diff format=\"2\"></diff>";

/// Temporary constraints that ban resources from both nodes.
struct Bans {
    /// The constraints as XML for [`load`].
    xml: String,
    ids: Vec<String>,
}

impl Bans {
    fn new(config: &Config, resources: &[String]) -> Self {
        let until = SystemTime::now() + STOP;
        let each = resources.iter().flat_map(|resource| {
            let nodes = config.nodes.iter();
            nodes.map(move |node| away(resource, &node.name, until))
        });
        let (ids, elements): (Vec<_>, Vec<_>) = each.unzip();
        let xml = format!(
            "<configuration><constraints>{}</constraints></configuration>",
            elements.concat()
        );
        Self { xml, ids }
    }

    /// Adds operations to `patch` that delete these bans. Deleting a ban that is already gone is not an error.
    fn lifted(&self, patch: &str) -> String {
        let lift = |id: &String| {
            format!(
                "<change operation=\"delete\" path=\"/cib/configuration/constraints/rsc_location[@id='{id}']\"/>"
            )
        };
        let all: String = self.ids.iter().map(lift).collect();
        patch.replacen('>', &format!(">{all}"), 1)
    }
}

/// Waits until none of the resources is active on either node.
fn stopped(runner: &dyn Runner, resources: &[String]) -> Result<(), String> {
    let is = |name: &str| resources.iter().any(|resource| resource == name);
    let mut last = String::new();
    let _waiting = waiting_for(format!("Pacemaker to stop {}", resources.join(", ")));
    let stopped = wait::until(wait::deadline(STOP), BETWEEN, || {
        let status = query::status(runner).map_err(|error| describe_error(&error))?;
        let mut active = status.resources.iter().filter(|r| r.active);
        let active = active.find(|r| is(&r.id) || r.clone.as_deref().is_some_and(is));
        last = active.map_or_else(String::new, |active| active.id.clone());
        if active.is_some() && status.maintenance_mode {
            return Err(format!(
                "Pacemaker's resources were not changed: {last} has to stop first, and in maintenance nothing stops. \
                 `two-node-ha maintenance off`, and run this again"
            ));
        }
        if active.is_some_and(|active| active.failed && active.blocked) {
            return Err(format!(
                "{last} has failed to stop, and stays in the cluster: `crm_mon -1rf` says why. Then `crm_resource --cleanup \
                 --resource {last}`, and run this again"
            ));
        }
        Ok(active.is_none().then_some(()))
    })?;
    stopped.ok_or_else(|| {
        format!(
            "{last} did not stop, and keeps running under its old name: `crm_mon -1rf` says why"
        )
    })
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};
    use two_node_ha_pacemaker::change;
    use two_node_ha_planner::world;

    use super::super::cluster;
    use super::*;

    fn says(exit: i32, out: &str, err: &str) -> Output {
        Output {
            exit: Exit::Code(exit),
            stdout: out.into(),
            stderr: err.into(),
        }
    }

    /// What `crm_mon` says of one file system.
    fn seen(id: &str, active: bool) -> String {
        format!(
            "<pacemaker-result api-version=\"2.30\" request=\"crm_mon\"><summary/><nodes/><resources>\
             <resource id=\"{id}\" resource_agent=\"ocf:heartbeat:Filesystem\" role=\"Started\" active=\"{active}\"/>\
             </resources><status code=\"0\" message=\"OK\"/></pacemaker-result>"
        )
    }

    #[test]
    fn a_renamed_file_system_is_replaced_once_the_old_one_has_stopped_in_one_change() {
        let config = world::config();
        let wanted = cluster::wanted(&config);
        let name = config.pacemaker.fs_resource.as_str();
        let before = wanted.replace(name, "before");
        let shown = change(&before, &wanted).unwrap();
        assert_eq!(shown.stops, ["before"]);
        let done = Arc::new(Mutex::new(Vec::new()));
        let (mons, calls) = (Arc::clone(&done), Arc::clone(&done));
        let runner = Scripted::new()
            .answer_with("crm_mon", move |_| {
                let mut done = mons.lock().unwrap();
                let looks = done.iter().filter(|what| **what == "look").count();
                done.push("look");
                Ok(says(0, &seen("before", looks == 0), ""))
            })
            .answer_with("cibadmin", move |call| {
                let words = call.to_string();
                let what = ["--query", "--modify", "--patch"];
                let what = what.into_iter().find(|what| words.contains(what)).unwrap();
                calls.lock().unwrap().push(what);
                Ok(says(0, &before, ""))
            });
        make(&runner, &config, &wanted, &shown).unwrap();
        assert_eq!(
            *done.lock().unwrap(),
            ["--query", "--modify", "look", "look", "--query", "--patch"]
        );
    }

    #[test]
    fn an_address_is_deleted_only_once_it_has_stopped() {
        let mut config = world::config();
        let wanted = cluster::wanted(&config);
        config.addresses.push(FloatingAddress {
            ip: [192, 0, 2, 9].into(),
            prefix: 24,
            nic: None,
        });
        let before = cluster::wanted(&config);
        let shown = change(&before, &wanted).unwrap();
        let deletes = |status: String| {
            let runner =
                Scripted::new()
                    .answer("crm_mon", 0, status)
                    .answer("cibadmin", 0, before.clone());
            make(&runner, &config, &wanted, &shown)
        };
        let [off, on] = [false, true].map(|active| seen("address_192.0.2.9", active));
        deletes(off).unwrap();
        let stuck = on.replace("role=", "failed=\"true\" blocked=\"true\" role=");
        assert!(
            deletes(stuck.clone())
                .unwrap_err()
                .contains("has failed to stop")
        );
        let maintenance = "<summary><cluster_options maintenance-mode=\"true\"/></summary>";
        let why = deletes(stuck.replace("<summary/>", maintenance)).unwrap_err();
        assert!(why.contains("maintenance off"), "{why}");
    }

    #[test]
    fn a_cib_changed_since_the_preview_is_refused_and_errors_hide_passwords() {
        let config = world::config();
        let wanted = cluster::wanted(&config);
        let older = wanted.replace("value=\"stop\"", "value=\"ignore\"");
        let shown = change(&older, &wanted).unwrap();
        let with = |cib: String| {
            Scripted::new().answer_with("cibadmin", move |call| {
                Ok(match call.to_string().contains("--query") {
                    true => says(0, &cib, ""),
                    false => says(
                        78,
                        "",
                        "1 <cib secret>\nCall failed: Update does not conform\n",
                    ),
                })
            })
        };
        let why = make(&with(wanted.clone()), &config, &wanted, &shown).unwrap_err();
        assert!(why.contains("run this again"), "{why}");
        let why = make(&with(older), &config, &wanted, &shown).unwrap_err();
        assert!(
            why.ends_with("Call failed: Update does not conform"),
            "{why}"
        );
        assert!(!why.contains("secret"), "{why}");
    }
}
