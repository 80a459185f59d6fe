//! Gives the cluster's daemons memory and processor time before all other work. A node whose Corosync ends or is late is
//! fenced, and Corosync locks so much memory that the kernel would kill it first.

use two_node_ha_config::Config;

use super::Origin;
use crate::tree::Tree;
use crate::unit::Unit;

/// The names sort before those of an administrator's drop-ins.
const NAME: &str = "10-two-node-ha-precedence.conf";

/// The unit, its `CPUWeight`, and the MiB that the kernel does not reclaim from it. Corosync and sbd lock theirs.
type Daemon = (&'static str, u32, u32);

/// Pacemaker's children are the resource agents. They end within seconds, and one that is killed or late moves the role.
/// The databases are no children: systemd starts them.
const ALWAYS: [Daemon; 2] = [("corosync", 10_000, 0), ("pacemaker", 1_000, 128)];
const WITH_WITNESS: [Daemon; 2] = [("sbd", 10_000, 0), ("corosync-qdevice", 10_000, 32)];
/// The MiB for the two services that clients wait for. Without them, the kernel takes the pages of their programs before
/// it kills a greedy process, and they answer nothing meanwhile.
const DATASTORE_MIB: u32 = 256;
const API_SERVER_MIB: u32 = 512;

pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) {
    let more = WITH_WITNESS.iter().filter(|_| config.witness.is_some());
    let mut sum = 0;
    for (name, weight, memory) in ALWAYS.iter().chain(more) {
        let mut unit = Unit::new(
            origin.source,
            "The node is fenced if this is killed or late, so other work gives way.",
        );
        unit.section("Service");
        unit.set("OOMScoreAdjust", "-1000");
        unit.set("CPUWeight", &weight.to_string());
        if *memory > 0 {
            unit.set("MemoryMin", &format!("{memory}M"));
        }
        tree.file(format!("{name}.service.d/{NAME}"), unit.finish());
        sum += memory;
    }
    let [datastore, api_server] = config.k8s.serving_units();
    for (name, memory) in [(datastore, DATASTORE_MIB), (api_server, API_SERVER_MIB)] {
        let mut unit = Unit::new(
            origin.source,
            "With the daemons exempt, this would be the largest process. It is still killed if it is the greedy one.",
        );
        unit.section("Service");
        unit.set("OOMScoreAdjust", "-500");
        unit.set("MemoryMin", &format!("{memory}M"));
        tree.file(format!("{name}.d/{NAME}"), unit.finish());
        sum += memory;
    }
    // What these services do not use of the slice's share goes to the page cache of all others, and the kernel kills a
    // process before it takes that. With MemoryLow= it takes all of it first, which can stall the machine for minutes.
    let share = origin.memory.map_or(sum, |memory| sum.min(memory / 4));
    let mut slice = Unit::new(
        origin.source,
        "A service's MemoryMin= holds only within that of its slice.",
    );
    slice.section("Slice");
    slice.set("MemoryMin", &format!("{share}M"));
    tree.file(format!("system.slice.d/{NAME}"), slice.finish());
}
