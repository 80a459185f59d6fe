//! Checks for additional mounts of the volume.

use two_node_ha_host::release::SecondMount;

use super::{Finding, Node};

/// Warns of a mount of the volume at another place than its mount point.
pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    let second = SecondMount::here(node.config, node.paths)?;
    let (found, remedy) = (second.outlook(), second.remedy());
    Some(Finding::warning("second mount", found, remedy))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};
    use two_node_ha_node::Paths;
    use two_node_ha_sample::FENCED;

    use super::super::Grade;
    use super::*;

    #[test]
    fn a_second_mount_of_the_volume_is_named_with_what_to_type_and_a_first_one_is_none() {
        let config = parse(FENCED, "sample", Host::Node("alpha")).unwrap();
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let examined = || {
            examine(&Node {
                config: &config,
                paths: &paths,
                runner: &Scripted::new(),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            })
        };
        assert_eq!(examined(), None);
        let point = config.volume.mount_point.display();
        let own = format!("40 21 147:0 / {point} rw - ext4 /dev/drbd0 rw\n");
        fs::create_dir_all(root.path().join("proc/self")).unwrap();
        let mounts = root.path().join("proc/self/mountinfo");
        fs::write(&mounts, &own).unwrap();
        assert_eq!(examined(), None);
        // The other mount is the older one: only the configuration says which one is right.
        let look = "39 21 147:0 / /srv/look rw - ext4 /dev/drbd0 rw\n";
        fs::write(&mounts, format!("{look}{own}")).unwrap();
        let found = examined().unwrap();
        assert_eq!(found.grade, Grade::Warning);
        assert!(found.found.contains("at /srv/look"), "{found:?}");
        let remedy = found.remedy.unwrap();
        assert!(remedy.starts_with("umount /srv/look"), "{remedy}");
    }
}
