//! Checks that the agent can tell when a volume's disk hangs or is very slow.

use two_node_ha_config::Volume;
use two_node_ha_host::disk_counters::{self, find_switch_that_is_off, has_own_disk};
use two_node_ha_node::Paths;

use super::{Finding, Node};

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let volumes = node.config.volumes();
    volumes
        .filter_map(|volume| check_counters(node.paths, volume))
        .collect()
}

fn check_counters(paths: &Paths, volume: &Volume) -> Option<Finding> {
    if !has_own_disk(paths, volume) || disk_counters::read(paths, volume)?.is_counting {
        return None;
    }
    let found = format!(
        "the kernel counts no writes to {}, so the agent does not notice if that disk hangs or is very slow",
        volume.backing.device().display()
    );
    let remedy = match find_switch_that_is_off(paths, volume) {
        Some(switch) => format!("echo 1 >{}, and the same at each boot", switch.display()),
        None => {
            "if that lasts while DRBD writes, use a device whose line in /proc/diskstats changes"
                .into()
        }
    };
    Some(Finding::warning("disk counters", found, remedy))
}

#[cfg(test)]
mod tests {
    use two_node_ha_config::Backing;
    use two_node_ha_planner::world;
    use two_node_ha_site::testing::watchdog::write;

    use super::*;

    #[test]
    fn a_disk_without_counters_is_called_unwatched_with_the_line_that_mends_it() {
        let (root, mut volume) = (tempfile::tempdir().unwrap(), world::config().volume);
        let (root, paths) = (root.path(), Paths::rooted(root.path().into()));
        volume.backing = Backing::Device("/disk".into());
        write(root, "disk", "");
        write(
            root,
            "sys/dev/block/0:0/stat",
            "9 0 72 4 31 0 248 90 0 80 94",
        );
        write(root, "sys/dev/block/0:0/inflight", "0 0");
        assert!(check_counters(&paths, &volume).is_none());
        write(root, "sys/dev/block/0:0/queue/iostats", "0\n");
        let remedy = check_counters(&paths, &volume).unwrap().remedy.unwrap();
        assert!(
            remedy.starts_with("echo 1 >/sys/dev/block/0:0/queue/iostats"),
            "{remedy}"
        );
    }
}
