//! `two-node-ha purge`: deletes the files that `remove` has kept.

use std::path::{Path, PathBuf};

use two_node_ha_config::{ACCEPTED_NODE, Backing, Identity};
use two_node_ha_disk::{remove_file_if_there, tree};
use two_node_ha_node::Paths;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{hostname, read};
use two_node_ha_site::confirm::typed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::{dated, saved_cib};

use super::{apart, databases, guards, systemctl};
use crate::pair;

/// Delete what `remove` has kept on this node: the volume, older databases and the configuration
///
/// Only after this node has been taken out, and its databases work in their own places again. A volume on a block
/// device stays as it is.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &former_site(Paths::from_env())?)
}

/// The state of the node and the secrets that `remove` has put aside.
fn remembered(paths: &Paths) -> Result<Vec<PathBuf>, String> {
    let mut all = dated::kept(&paths.state())?;
    all.extend(saved_cib::put_aside_before(paths)?);
    all.extend(dated::kept(&apart::secret(paths))?);
    Ok(all)
}

/// This node with the configuration that `remove` has kept.
pub fn former_site(paths: Paths) -> Result<Site, Failure> {
    if !paths.accepted().exists() && dated::kept(&paths.config())?.is_empty() {
        return Err(format!(
            "nothing was deleted: two-node-ha has never run on this node, and nothing is kept. To delete a \
             configuration: rm {}",
            paths.config().display()
        )
        .into());
    }
    if paths.config().exists() || paths.accepted().exists() {
        return Err("nothing was deleted: this node is set up. First: two-node-ha remove".into());
    }
    let configurations = dated::kept(&paths.config())?;
    let newest = configurations
        .last()
        .ok_or("nothing is kept on this node")?;
    // The host may have another name by now.
    let state = dated::kept(&paths.state())?
        .pop()
        .unwrap_or_else(|| paths.state());
    let former = state.join(Path::new(ACCEPTED_NODE).file_name().unwrap_or_default());
    let identity = Identity::new(
        &hostname(&paths).map_err(Failure::of)?,
        &two_node_ha_config::read(&former, ACCEPTED_NODE),
    );
    let config = read(newest, identity.host())?.config;
    Ok(Site::new(paths, config)?)
}

pub fn go(args: &Args, site: &Site) -> Result<(), Failure> {
    let Site { paths, config, .. } = site;
    let _lock = pair::lock(paths)?;
    let configurations = dated::kept(&paths.config())?;
    let mut remembered = remembered(paths)?;
    remembered.extend(databases::first_days(paths, config)?);
    let volume = match &config.volume.backing {
        Backing::File { path, .. } => Some(paths.at(path)).filter(|path| path.exists()),
        Backing::Device(_) => None,
    };
    let files: Vec<&PathBuf> = volume.iter().chain(&configurations).collect();
    let check = || {
        guards::require_plain_service(site).map_err(|why| {
            format!("nothing was deleted: {why}. If the cluster's data is not wanted any more, delete by hand what `remove` has listed")
        })
    };
    check()?;
    for path in files.iter().copied().chain(&remembered) {
        outln!("  {}", path.display());
    }
    if !args.yes {
        let name = files[0].display().to_string();
        typed(
            "All of these will be deleted. Type the first one to confirm: ",
            &name,
        )?;
        check()?;
    }
    if volume.is_some() {
        systemctl(site, &["stop", "two-node-ha-loop@*.service"])?;
    }
    let of = |path: &Path, error: std::io::Error| format!("deleting {}: {error}", path.display());
    // Delete the configurations last: after an interruption, the next `purge` needs them to find the other files.
    for path in &remembered {
        match path.is_dir() {
            true => tree::remove_if_there(path),
            false => remove_file_if_there(path),
        }
        .map_err(|error| of(path, error))?;
    }
    for path in files {
        remove_file_if_there(path).map_err(|error| of(path, error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_was_renamed_after_its_removal_is_still_the_node() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        for (file, text) in [
            (ACCEPTED_NODE, "hatwo"),
            (two_node_ha_config::PATH, two_node_ha_planner::world::TOML),
            ("/proc/sys/kernel/hostname", "other"),
        ] {
            let file = paths.at(file.as_ref());
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        }
        apart::put(&paths).unwrap();
        assert_eq!(former_site(paths).unwrap().me.name, "hatwo");
    }

    #[test]
    fn every_file_with_a_password_that_remove_has_put_aside_is_found() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let cib = root.path().join("var/lib/pacemaker/cib/cib.xml");
        for file in [
            &cib,
            &paths.accepted(),
            &apart::secret(&paths),
            &paths.config(),
        ] {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "hunter2").unwrap();
        }
        let mut kept = apart::put(&paths).unwrap();
        let mut found = remembered(&paths).unwrap();
        found.extend(dated::kept(&paths.config()).unwrap());
        kept.sort();
        found.sort();
        assert_eq!((kept.len(), kept), (4, found));
    }
}
