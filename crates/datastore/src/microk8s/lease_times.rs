//! How long kubelite lives without its datastore.
//!
//! A controller manager or scheduler that cannot renew its lease ends, and in MicroK8s the API server and the kubelet end
//! with it. The snap's 30 s are less than a takeover with a slow fence device. Values that somebody has chosen are left
//! alone.

use std::path::Path;
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_disk::atomic;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::Paths;

use super::revisions;

pub const LEADERS: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];
pub const DEADLINE: &str = "leader-elect-renew-deadline";
pub const DURATION: &str = "leader-elect-lease-duration";

/// A deadline, and the duration of the lease, which has to be longer.
type Times = [&'static str; 2];
const OF_THE_SNAP: Times = ["30s", "60s"];
pub const RAISED: Times = ["120s", "130s"];

/// Raises the snap's values in the current revision. Returns whether kubelite has to be restarted for that.
pub fn raise(paths: &Paths, config: &Config) -> Result<bool, String> {
    let mut changed = false;
    for leader in LEADERS {
        changed |= exchange(
            &paths.at(&config.k8s.arguments_file(leader)),
            OF_THE_SNAP,
            RAISED,
        )?;
    }
    Ok(changed)
}

/// Gives every revision the snap's values back.
pub fn restore(paths: &Paths, config: &Config) -> Result<(), String> {
    for leader in LEADERS {
        for file in revisions::in_each(paths, config, &paths.at(&config.k8s.arguments_file(leader)))
        {
            exchange(&file, RAISED, OF_THE_SNAP)?;
        }
    }
    Ok(())
}

/// The deadline in a file of arguments. Without one, that of Kubernetes holds.
pub fn deadline(arguments: &Arguments) -> Option<Duration> {
    humantime::parse_duration(arguments.get(DEADLINE).unwrap_or("10s")).ok()
}

fn exchange(file: &Path, from: Times, to: Times) -> Result<bool, String> {
    let mut arguments = Arguments::read(file)?;
    if [DEADLINE, DURATION].map(|name| arguments.get(name)) != from.map(Some) {
        return Ok(false);
    }
    // kubelite splits these files itself, so the values stay without quotes.
    for (name, value) in [DEADLINE, DURATION].into_iter().zip(to) {
        arguments.set_plain(name, value);
    }
    let write = || {
        use std::os::unix::fs::{MetadataExt as _, chown};
        let before = file.metadata()?;
        atomic::replace_with_mode(file, arguments.0.as_bytes(), before.mode() & 0o777)?;
        // The group microk8s enables addons by these files.
        chown(file, None, Some(before.gid()))
    };
    write().map_err(|error| format!("writing {}: {error}", file.display()))?;
    Ok(true)
}
