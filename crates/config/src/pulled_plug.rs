//! What follows when a node loses its power. The other one goes on only with a witness, or once a fence device confirms
//! that. A device can do so only if it has a power supply of its own.

use crate::rules::devices::OF_ONE_MACHINE;
use crate::schema::{Config, FenceDevice, Fencing, FencingMode};

/// Fence agents that do not depend on the node's power: those of switched outlets, and SBD, which waits for a time-out.
const POWERED_APART: [&str; 12] = [
    "fence_apc",
    "fence_apc_snmp",
    "fence_cyberpower_ssh",
    "fence_eaton_snmp",
    "fence_emerson",
    "fence_eps",
    "fence_netio",
    "fence_raritan",
    "fence_raritan_px3",
    "fence_sbd",
    "fence_tripplite_snmp",
    "fence_wti",
];

/// What the other node does. The best sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PulledPlug {
    /// It goes on by itself.
    GoesOn,
    /// That depends on a fence device of a kind that is not known here.
    Depends,
    /// Nothing is written until a person comes: each level needs the node's own management controller.
    Stops,
    /// There is no fence device, and it takes over only after a person has come.
    Waits,
}

impl PulledPlug {
    fn describe(self) -> &'static str {
        match self {
            Self::GoesOn => "the other node goes on by itself",
            Self::Depends => "the other node goes on if the fence device still answers then",
            Self::Stops => {
                "ALL WRITES STOP until somebody types `two-node-ha alone`, since its controller has no power either"
            }
            Self::Waits => "the other node takes over only after `two-node-ha alone`",
        }
    }
}

impl Fencing {
    fn pulled_plug(&self, node: &str) -> PulledPlug {
        if self.mode != FencingMode::Stonith {
            return if self.promote_without_fencing {
                PulledPlug::GoesOn
            } else {
                PulledPlug::Waits
            };
        }
        let devices = || self.devices.iter().filter(|device| device.node == node);
        // A level is as bad as its worst device, and the best level counts.
        let level = |number| devices().filter(|one| one.level == number).map(judge).max();
        let best = devices().filter_map(|device| level(device.level)).min();
        best.unwrap_or(PulledPlug::Waits)
    }
}

impl Config {
    /// What follows when this node loses its power, by a pulled plug, a dead power supply or a dead board.
    #[must_use]
    pub fn pulled_plug(&self, node: &str) -> PulledPlug {
        match self.witness {
            Some(_) => PulledPlug::GoesOn,
            None => self.fencing.pulled_plug(node),
        }
    }

    /// One sentence on what follows when a node loses its power, or two if the nodes differ, and one for the witness.
    #[must_use]
    pub fn describe_pulled_plugs(&self) -> Vec<String> {
        let [one, other] = self
            .nodes
            .each_ref()
            .map(|node| (node.name.as_str(), self.pulled_plug(&node.name)));
        let all = if one.1 == other.1 {
            vec![("a node", one.1)]
        } else {
            vec![one, other]
        };
        let words = |(who, then): (&str, PulledPlug)| {
            format!("if {who} loses its power, {}", then.describe())
        };
        let witness = self.witness.as_ref().map(|_| {
            "if the witness fails, nothing happens; but if a node fails meanwhile, the other one is reset".to_owned()
        });
        all.into_iter().map(words).chain(witness).collect()
    }
}

fn judge(device: &FenceDevice) -> PulledPlug {
    match device.agent.as_str() {
        agent if POWERED_APART.contains(&agent) => PulledPlug::GoesOn,
        agent if OF_ONE_MACHINE.contains(&agent) => PulledPlug::Stops,
        _ => PulledPlug::Depends,
    }
}

#[cfg(test)]
mod tests {
    use super::PulledPlug::{Depends, GoesOn, Stops, Waits};
    use super::*;

    fn fencing(devices: &[(&str, u32)]) -> Fencing {
        let device = |&(agent, level): &(&str, u32)| FenceDevice {
            name: String::new(),
            agent: format!("fence_{agent}"),
            node: "haone".into(),
            params: [].into(),
            level,
            delay: std::time::Duration::ZERO,
        };
        let text = r#"
            node = [{ name = "haone", address = "192.0.2.1" }, { name = "hatwo", address = "192.0.2.2" }]
            volume.backing_file = "/opt/drbd0-backstore"
            fencing.mode = "constraint"
        "#;
        Fencing {
            mode: FencingMode::Stonith,
            devices: devices.iter().map(device).collect(),
            ..crate::parse(text, "t", crate::Host::Any).unwrap().fencing
        }
    }

    #[test]
    fn a_pair_goes_on_only_with_a_level_that_needs_no_controller() {
        for (devices, expected) in [
            (&[("ipmilan", 1)][..], Stops),
            (&[("ipmilan", 1), ("redfish", 2)], Stops),
            (&[("ipmilan", 1), ("apc_snmp", 1)], Stops),
            (&[("ipmilan", 1), ("apc_snmp", 2)], GoesOn),
            (&[("apc_snmp", 1), ("apc_snmp", 1)], GoesOn),
            (&[("ipmilan", 1), ("virsh", 2)], Depends),
        ] {
            assert_eq!(
                fencing(devices).pulled_plug("haone"),
                expected,
                "{devices:?}"
            );
        }
    }

    #[test]
    fn without_fencing_the_devices_do_not_count() {
        let mut fencing = fencing(&[("apc_snmp", 1)]);
        fencing.mode = FencingMode::Constraint;
        assert_eq!(fencing.pulled_plug("haone"), Waits);
        fencing.promote_without_fencing = true;
        assert_eq!(fencing.pulled_plug("haone"), GoesOn);
    }
}
