//! Checks that the file systems which a takeover writes to accept writes.

use two_node_ha_host::disk_health::find_troubles;
use two_node_ha_planner::observation::Mount;

use super::{Finding, Node};

const REMEDY: &str = "see two-node-ha-runbook(7), \"A file system is full\"";

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    // A look at a suspended volume may hang.
    let status = node.agent.as_ref();
    let has_volume = status
        .is_ok_and(|status| status.mount == Mount::ReadWrite && status.drbd.suspended.is_none());
    let all = find_troubles(node.paths, node.config, has_volume);
    all.iter()
        .map(|trouble| Finding::bad("disk space", trouble.to_string(), REMEDY))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_disk::power::{self, Loss};
    use two_node_ha_disk::space::Fault;
    use two_node_ha_node::Paths;

    use super::super::tests::of;
    use super::super::{Grade, examine};
    use super::*;

    #[test]
    fn a_full_disk_is_a_fault_before_any_step_has_failed() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.state()).unwrap();
        std::fs::write(paths.accepted(), "").unwrap();
        let (all, _) =
            power::cut_before(u64::MAX, Loss::Nothing, &root.path().join("undo"), || {
                power::report_space(Some(Rc::new(|_, _| (0, Some(Fault::Full)))));
                examine(&Node {
                    config: &two_node_ha_planner::world::config(),
                    paths: &paths,
                    runner: &Scripted::new().absent(""),
                    unsafe_choices: &[],
                    agent: &Err(String::new()),
                    peer: &Err(String::new()),
                })
            });
        assert_eq!(of(&all, "disk space"), (Grade::Bad, REMEDY.into()));
    }
}
