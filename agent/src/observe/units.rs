//! Observes the snap's services and the failover unit in systemd.

use std::collections::BTreeSet;

use two_node_ha_config::Config;
use two_node_ha_host::snap::{datastore_units, gated_units};
use two_node_ha_host::systemd::{UnitState, Units};
use two_node_ha_node::FORWARDER_UNIT;
use two_node_ha_planner::observation::{Services, Snap};

use super::node;

/// The state of the units.
#[derive(Debug, PartialEq, Eq)]
pub struct UnitStates {
    pub services: Services,
    /// The other services that should run together with the datastore, but are down.
    pub down: BTreeSet<String>,
    /// The state of the snap, by snapd.
    pub snap: Snap,
    /// Whether the failover unit is active, starting or stopping.
    pub failover: bool,
}

/// Observes the services and the failover unit. If systemd does not answer, the worst is assumed: some service may run,
/// and the role is held. With `forwards`, the forwarder counts as the datastore.
pub fn observe(systemd: &dyn Units, config: &Config, failover: &str, forwards: bool) -> UnitStates {
    let mut units = gated_units(config);
    units.extend(datastore_units(config));
    units.push(failover.to_owned());
    units.extend(forwards.then(|| FORWARDER_UNIT.to_owned()));
    match systemd.states(&units) {
        Ok(states) => {
            let unit = states.get(failover).copied();
            let mut down = node::down(config, &states);
            let unsteady = systemd.unsteady();
            let again = |service: &&String| unsteady.contains(&config.k8s.unit(service));
            down.extend(node::beside_the_datastore(config).filter(again).cloned());
            let services = match states.get(FORWARDER_UNIT) {
                Some(UnitState::Active) => Services::Running,
                _ => node::services(config, &states),
            };
            let some_down = services != Services::Running || !down.is_empty();
            UnitStates {
                services,
                snap: systemd.snap(config, some_down),
                down,
                failover: matches!(unit, Some(UnitState::Active | UnitState::Changing)),
            }
        }
        Err(error) => {
            tracing::error!(%error, "the services' states are unknown");
            UnitStates {
                services: Services::Partly,
                down: BTreeSet::new(),
                snap: Snap::default(),
                failover: true,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_host::scripted_systemd::ScriptedSystemd;
    use two_node_ha_planner::world::config;

    use super::*;

    const FAILOVER: &str = "failover.service";

    fn seen(systemd: &ScriptedSystemd) -> UnitStates {
        observe(systemd, &config(), FAILOVER, false)
    }

    /// Observes services that are all in one state, except for `others`.
    fn with(state: UnitState, others: &[(&str, UnitState)]) -> UnitStates {
        let (systemd, config) = (ScriptedSystemd::default(), config());
        {
            let mut states = systemd.states.borrow_mut();
            for unit in gated_units(&config) {
                states.insert(unit, state);
            }
            for (service, state) in others {
                states.insert(config.k8s.unit(service), *state);
            }
        }
        seen(&systemd)
    }

    #[test]
    fn services_of_which_systemd_says_nothing_are_not_taken_for_stopped_nor_the_role_for_free() {
        let systemd = ScriptedSystemd {
            silent: true,
            ..ScriptedSystemd::default()
        };
        let seen = seen(&systemd);
        assert_eq!((seen.services, seen.failover), (Services::Partly, true));
    }

    #[test]
    fn the_failover_unit_holds_the_role_from_its_start_to_its_end() {
        for (state, holds) in [
            (UnitState::NotThere, false),
            (UnitState::Stopped, false),
            (UnitState::Failed, false),
            (UnitState::Active, true),
            (UnitState::Changing, true),
        ] {
            let systemd = ScriptedSystemd::default();
            let units = &systemd.states;
            units.borrow_mut().insert(FAILOVER.to_owned(), state);
            let seen = seen(&systemd);
            assert_eq!((seen.services, seen.failover), (Services::Stopped, holds));
        }
    }

    #[test]
    fn the_datastore_runs_or_it_does_not_whatever_the_other_services_do() {
        use UnitState::{Active, Changing, Failed, NotThere, Stopped};
        for state in [NotThere, Stopped, Failed, Active, Changing] {
            for k8sd in [NotThere, Stopped, Failed, Active, Changing] {
                let of = |dqlite| with(state, &[("k8sd", k8sd), ("k8s-dqlite", dqlite)]).services;
                let up = |state| matches!(state, Active | Changing);
                assert_eq!(of(Active), Services::Running);
                assert_eq!(of(Changing), Services::Partly);
                for dqlite in [NotThere, Stopped, Failed] {
                    let expected = match (up(k8sd), up(state)) {
                        (true, _) => Services::Partly,
                        (false, true) => Services::Others,
                        (false, false) => Services::Stopped,
                    };
                    assert_eq!(of(dqlite), expected, "{state:?} {k8sd:?} {dqlite:?}");
                }
            }
        }
    }

    #[test]
    fn a_service_that_has_failed_is_down_and_k8sd_wherever_it_does_not_run() {
        use UnitState::{Active, Changing, Failed, NotThere, Stopped};
        let names = |seen: UnitStates| seen.down.into_iter().collect::<Vec<_>>();
        for (k8sd, down) in [
            (Active, false),
            (Changing, false),
            (Failed, true),
            (Stopped, true),
            // k8sd is masked, or not part of this version of the snap.
            (NotThere, true),
        ] {
            let seen = with(Active, &[("k8sd", k8sd)]);
            assert_eq!(names(seen) == ["k8sd"], down, "{k8sd:?}");
        }
        assert_eq!(names(with(Active, &[("kubelet", Failed)])), ["kubelet"]);
        // An administrator has stopped or masked it.
        for state in [Stopped, NotThere] {
            assert!(with(Active, &[("kubelet", state)]).down.is_empty());
        }
        // The datastore itself is never listed.
        assert!(with(Active, &[("k8s-dqlite", Failed)]).down.is_empty());
    }

    #[test]
    fn a_service_that_systemd_starts_again_and_again_is_down_though_it_is_found_running() {
        let mut systemd = ScriptedSystemd::default();
        let config = config();
        for service in ["k8s-dqlite", "k8sd", "kubelet"] {
            let unit = config.k8s.unit(service);
            systemd.states.borrow_mut().insert(unit, UnitState::Active);
        }
        assert!(seen(&systemd).down.is_empty());
        systemd.unsteady = ["k8s-dqlite", "k8sd"]
            .map(|name| config.k8s.unit(name))
            .to_vec();
        assert_eq!(
            seen(&systemd).down.into_iter().collect::<Vec<_>>(),
            ["k8sd"]
        );
    }
}
