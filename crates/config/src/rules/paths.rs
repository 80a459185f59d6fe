//! Rules for paths, which must not be inside each other.

use std::path::Path;

use crate::names::within;
use crate::places::{COPIES, PEER_HOME, STATE};
use crate::reader::{Fault, Reader};
use crate::schema::{Backing, Config};

/// The agent's own directories.
const OURS: [&str; 2] = [STATE, PEER_HOME];

fn text(path: &Path) -> &str {
    // Every path was a string before, so this does not fail.
    path.to_str().unwrap_or_default()
}

pub(crate) fn check(r: &mut Reader<'_>, c: &Config) {
    let mount = ("volume.mount_point", text(&c.volume.mount_point));
    let stores = c.k8s.distribution.stores().rev();
    let states: Vec<_> = stores
        .map(|store| (store.directory_key, text(c.k8s.directory(store.database))))
        .collect();
    let mut all = states.clone();
    all.push(mount);
    if let Backing::File { path, symlink, .. } = &c.volume.backing {
        all.push(("volume.backing_file", text(path)));
        if symlink == &c.volume.device {
            r.error_at(
                "volume.loop_symlink",
                0,
                "`loop_symlink` is the DRBD device itself",
            );
        }
    }
    if let Some(storage) = &c.storage {
        all.push(("storage.mount_point", text(&storage.volume.mount_point)));
        if let Backing::File { path, .. } = &storage.volume.backing {
            all.push(("storage.backing_file", text(path)));
        }
        for (key, path) in [
            ("backup.directory", &c.backup.directory),
            ("hooks.copy_dir", &c.hooks.copy_dir),
        ] {
            if path.starts_with(&storage.volume.mount_point)
                && r.usable(&[key, "storage.mount_point"])
            {
                r.error_at(
                    key,
                    0,
                    format!("`{key}` would be on the storage, which is not always mounted"),
                );
            }
        }
    }
    for (i, (path, value)) in all.iter().enumerate() {
        for (other, dir) in &all[..i] {
            if (within(value, dir) || within(dir, value)) && r.usable(&[path, other]) {
                let at = if r.given(path, 0) { path } else { other };
                let fault =
                    Fault::from(format!("`{path}` ({value}) and `{other}` ({dir}) overlap"));
                r.error_at(at, 0, fault);
            }
        }
        for ours in OURS {
            if (within(value, ours) || within(ours, value)) && r.usable(&[path]) {
                let fault = Fault::from(format!(
                    "`{path}` ({value}) and the agent's own {ours} overlap"
                ));
                r.error_at(path, 0, fault);
            }
        }
    }
    // It has to exist while nothing is mounted.
    lies_on_volume(r, mount.1, "k8s.kubeconfig", &c.k8s.kubeconfig);
    if let Some(value) = &c.drbd.shared_secret_file {
        lies_on_volume(r, mount.1, "drbd.shared_secret_file", value);
    }
    if let Some(value) = &c.hooks.alert_command {
        lies_on_volume(r, mount.1, "hooks.alert_command", value);
    }
    if let Some(value) = &c.metrics.textfile {
        lies_on_volume(r, mount.1, "metrics.textfile", value);
    }
    if r.given("backup.directory", 0) {
        lies_on_volume(r, mount.1, "backup.directory", &c.backup.directory);
    }
    copies(r, c, &states);
    check_repository(r, c);
}

/// What is on a replicated volume is lost with it.
fn check_repository(r: &mut Reader<'_>, c: &Config) {
    let Some(own) = &c.backup.repository else {
        return;
    };
    for (key, path) in [
        ("backup.repository", own.directory()),
        ("backup.password_file", Some(&*own.password_file)),
        ("backup.environment_file", own.environment_file.as_deref()),
    ] {
        if path.is_some_and(|path| {
            c.volumes()
                .any(|volume| path.starts_with(&volume.mount_point))
        }) && r.usable(&["volume.mount_point", "storage.mount_point"])
        {
            r.error_at(
                key,
                0,
                "it would be on a replicated volume, and be lost with that",
            );
        }
    }
}

/// Checks that `hooks.copy_dir` is separate from the volume, the backing file, the databases and the agent's state.
fn copies(r: &mut Reader<'_>, c: &Config, databases: &[(&'static str, &str)]) {
    const KEY: &str = "hooks.copy_dir";
    if !r.given(KEY, 0) || !r.usable(&[KEY]) {
        return;
    }
    let dir = text(&c.hooks.copy_dir);
    lies_on_volume(r, text(&c.volume.mount_point), KEY, &c.hooks.copy_dir);
    for (path, other) in databases {
        if (within(dir, other) || within(other, dir)) && r.usable(&[path]) {
            let fault = Fault::from(format!("`{KEY}` ({dir}) and `{path}` ({other}) overlap"));
            r.error_at(KEY, 0, fault);
        }
    }
    if let Backing::File { path, .. } = &c.volume.backing {
        if within(text(path), dir) && r.usable(&["volume.backing_file"]) {
            let fault = Fault::from(format!("the backing file is in `{KEY}` ({dir})"))
                .help("name a directory of its own, which only root may enter");
            r.error_at(KEY, 0, fault);
        }
    }
    for ours in OURS {
        if (within(dir, ours) || within(ours, dir)) && !within(dir, COPIES) {
            let fault = Fault::from(format!(
                "`{KEY}` ({dir}) and the agent's own {ours} overlap"
            ))
            .help(format!("{COPIES} is made for them"));
            r.error_at(KEY, 0, fault);
        }
    }
}

fn lies_on_volume(r: &mut Reader<'_>, mount: &str, path: &'static str, value: &Path) {
    if within(text(value), mount) && r.usable(&[path, "volume.mount_point"]) {
        let at = if r.given(path, 0) {
            path
        } else {
            "volume.mount_point"
        };
        let shown = match crate::keys::key(path) {
            Some(key) if key.is_public() => text(value),
            _ => "…",
        };
        let fault = Fault::from(format!(
            "`{path}` ({shown}) would be on the volume, which is not always mounted"
        ))
        .public("it would be on the volume, which is not always mounted");
        r.error_at(at, 0, fault);
    }
}
