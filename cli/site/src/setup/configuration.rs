//! The configuration that `init` puts on both nodes: the administrator's file, with the distribution or the datastore
//! filled in.

use std::os::unix::fs::MetadataExt;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use two_node_ha_config::{
    Config, Distribution, Host, PATH, add_setting, decode, parse, without_addresses,
};
use two_node_ha_disk::{atomic, effects};
use two_node_ha_node::Paths;

use crate::setup::found;

/// A node's own configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Configuration {
    /// The file equals the one of the command.
    Same,
    /// The node has no configuration file.
    Missing,
    /// The file differs from the one of the command.
    Other,
}

/// Adds the key that chooses etcd or MicroK8s, if this node runs that and the configuration does not say otherwise.
pub fn completed(paths: &Paths, toml: String, config: Config) -> Result<(String, Config), String> {
    let Some(found) = found::unnamed(paths, &config) else {
        return Ok((toml, config));
    };
    let (what, line) = found.setting();
    let toml = add_setting(&toml, found).ok_or_else(|| {
        format!(
            "nothing was changed: this cluster runs {what}, and {PATH} does not fit that. Add `{line}` to its table \
             [k8s]; `two-node-ha check` then shows what else has to change"
        )
    })?;
    let host = config
        .this_node()
        .map_or(Host::Any, |node| Host::Node(&node.name));
    let config = decode(toml.as_bytes(), PATH)
        .and_then(|text| parse(text, PATH, host))
        .map_err(|errors| errors.to_string())?;
    Ok((toml, config))
}

/// Compares this node's configuration file with `toml`. If it differs only in lacking that key, it is reported
/// as `Missing` so that `install` overwrites it.
pub fn compare(paths: &Paths, toml: &str) -> Result<Configuration, String> {
    let lacks_the_key = |text: &str| {
        let mut all = Distribution::ALL.iter();
        all.any(|one| add_setting(text, one).as_deref() == Some(toml))
    };
    match fs::read(paths.config()) {
        Ok(bytes) if bytes == toml.as_bytes() => Ok(Configuration::Same),
        Ok(bytes) if std::str::from_utf8(&bytes).is_ok_and(lacks_the_key) => {
            Ok(Configuration::Missing)
        }
        Ok(_) => Ok(Configuration::Other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Configuration::Missing),
        Err(error) => Err(format!("reading {}: {error}", paths.config().display())),
    }
}

/// Whether this node's configuration file is `toml`, except for addresses of the nodes.
pub fn differs_at_most_in_addresses(paths: &Paths, toml: &str) -> bool {
    fs::read_to_string(paths.config())
        .is_ok_and(|own| without_addresses(&own) == without_addresses(toml))
}

/// Writes the file if it is missing, and makes it private: it may hold the passwords of fence devices.
pub fn install(paths: &Paths, toml: &str) -> Result<(), String> {
    let file = paths.config();
    let failed = |error: io::Error| format!("writing {}: {error}", file.display());
    if compare(paths, toml)? == Configuration::Missing {
        // If the file is a symlink, write to its target and keep the link.
        let target = file.canonicalize().unwrap_or_else(|_| file.clone());
        return atomic::replace(&target, toml.as_bytes()).map_err(failed);
    }
    let mode = fs::metadata(&file).map_err(failed)?.mode();
    if mode & 0o077 != 0 {
        effects::set_mode(&file, mode & 0o700).map_err(failed)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use two_node_ha_config::Database;
    use two_node_ha_datastore::etcd;
    use two_node_ha_planner::world::{TOML, config};

    use super::*;

    #[test]
    fn microk8s_is_found_only_where_it_is_the_only_snap_and_the_file_names_none() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(dir.path().into());
        let found = |toml: &str| {
            let config = parse(toml, PATH, Host::Any).unwrap();
            completed(&paths, toml.into(), config)
                .unwrap()
                .1
                .k8s
                .distribution
                .snap
        };
        fs::create_dir_all(dir.path().join("snap/microk8s/current")).unwrap();
        assert_eq!(found(TOML), "microk8s");
        assert_eq!(found(&format!("k8s.distribution = \"k8s\"\n{TOML}")), "k8s");
        fs::create_dir_all(dir.path().join("snap/k8s/current")).unwrap();
        assert_eq!(found(TOML), "k8s");
    }

    #[test]
    fn etcd_is_found_and_added_only_to_the_file_that_init_has_read() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(dir.path().into());
        assert_eq!(completed(&paths, TOML.into(), config()).unwrap().0, TOML);
        let arguments = etcd::snap::arguments_file(&paths, &config());
        for file in [&arguments, &paths.config()] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
        }
        fs::write(arguments, "--data-dir=/data\n").unwrap();
        let (toml, found) = completed(&paths, TOML.into(), config()).unwrap();
        assert_eq!(
            (found.k8s.datastore(), found.this),
            (Database::Etcd, Some(0))
        );
        let other = format!("{TOML}# another file\n");
        for (before, after) in [(TOML, &toml), (&other, &other)] {
            fs::write(paths.config(), before).unwrap();
            install(&paths, &toml).unwrap();
            assert_eq!(fs::read_to_string(paths.config()).unwrap(), *after);
        }
    }
}
