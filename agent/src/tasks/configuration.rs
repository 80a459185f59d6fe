//! The configuration that `init` puts on both nodes: the administrator's file, with `k8s.datastore` filled in.

use std::os::unix::fs::MetadataExt;
use std::{fs, io};

use two_node_ha_config::{
    Config, Database, Host, PATH, add_datastore, decode, parse, without_addresses,
};
use two_node_ha_disk::{atomic, effects};
use two_node_ha_node::Paths;

use super::Configuration;
use crate::datastore::etcd;

/// Adds `k8s.datastore` to a configuration that names none, if this node's cluster runs etcd.
pub fn with_datastore(
    paths: &Paths,
    toml: String,
    config: Config,
) -> Result<(String, Config), String> {
    if config.k8s.datastore_given || !etcd::snap::is_set_up(paths, &config) {
        return Ok((toml, config));
    }
    let toml = add_datastore(&toml, Database::Etcd).ok_or_else(|| format!(
        "nothing was changed: this cluster runs etcd, and {PATH} does not fit that. Add `datastore = \"etcd\"` to its \
         table [k8s]; `two-node-ha check` then shows what else has to change"))?;
    let host = config
        .this_node()
        .map_or(Host::Any, |node| Host::Node(&node.name));
    let config = decode(toml.as_bytes(), PATH)
        .and_then(|text| parse(text, PATH, host))
        .map_err(|errors| errors.to_string())?;
    Ok((toml, config))
}

/// Compares this node's configuration file with `toml`. If it differs only in lacking `k8s.datastore`, it is reported
/// as `Missing` so that `install` overwrites it.
pub(super) fn compare(paths: &Paths, toml: &str) -> Result<Configuration, String> {
    let completed = |bytes: &[u8]| add_datastore(std::str::from_utf8(bytes).ok()?, Database::Etcd);
    match fs::read(paths.config()) {
        Ok(bytes) if bytes == toml.as_bytes() => Ok(Configuration::Same),
        Ok(bytes) if completed(&bytes).as_deref() == Some(toml) => Ok(Configuration::Missing),
        Ok(_) => Ok(Configuration::Other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Configuration::Missing),
        Err(error) => Err(format!("reading {}: {error}", paths.config().display())),
    }
}

/// Whether this node's configuration file is `toml`, except for addresses of the nodes.
pub(super) fn differs_at_most_in_addresses(paths: &Paths, toml: &str) -> bool {
    fs::read_to_string(paths.config())
        .is_ok_and(|own| without_addresses(&own) == without_addresses(toml))
}

/// Writes the file if it is missing, and makes it private: it may hold the passwords of fence devices.
pub(super) fn install(paths: &Paths, toml: &str) -> Result<(), String> {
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
    use two_node_ha_planner::world::{TOML, config};

    use super::*;

    #[test]
    fn etcd_is_found_and_added_only_to_the_file_that_init_has_read() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(dir.path().into());
        assert_eq!(
            with_datastore(&paths, TOML.into(), config()).unwrap().0,
            TOML
        );
        let arguments = etcd::snap::arguments_file(&paths, &config());
        for file in [&arguments, &paths.config()] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
        }
        fs::write(arguments, "--data-dir=/data\n").unwrap();
        let (toml, found) = with_datastore(&paths, TOML.into(), config()).unwrap();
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
