//! Machines that have only their packages become what the README begins with: a working cluster, and a configuration.

use super::{grow, join, kubernetes, own_configuration, with_address};
use crate::application::shop;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::snap::{Datastore, Setup};
use crate::{both, progress, readme, released, snapd, up, witness};
use anyhow::{Context, Result};
use std::fs;
use std::io::{self, BufRead};

/// Takes nodes that have never booted that far, with the configuration that the plan asks for.
pub fn prepare(lab: &Lab, plan: &up::Plan) -> Result<()> {
    let places = lab.places();
    for node in NODES {
        grow(&places.node(node.name()).join("disk.img"), plan.room.beyond)?;
    }
    if plan.snap.setup == Setup::Ansible {
        return crate::ansible::prepare(lab, plan);
    }
    let mut toml = match (plan.snap.setup, plan.snap.witness) {
        (Setup::Readme, _) => readme::configuration()?,
        (_, true) => witness::with_fencing(&own_configuration(places, plan)?, &witness::table())?,
        (_, false) => own_configuration(places, plan)?,
    };
    // A released version adds the storage only to a pair that runs.
    if plan.snap.storage && plan.from.is_none() {
        toml = format!("{toml}\n{}\n", shop::TABLE);
    }
    boot_and_configure(lab, plan, &with_address(toml, plan))
}

/// Boots the nodes, makes them a cluster that runs, and gives the first one this configuration.
pub fn boot_and_configure(lab: &Lab, plan: &up::Plan, toml: &str) -> Result<()> {
    up::boot(lab, &NODES)?;
    configure(lab, plan, toml)
}

/// The same for nodes that are on.
pub fn configure(lab: &Lab, plan: &up::Plan, toml: &str) -> Result<()> {
    if plan.snap.witness {
        witness::install(lab, plan)?;
    }
    if lab.datastore() == Datastore::Microk8s {
        kubernetes(lab)?;
        both(|node| snapd::change(lab, node, "snap start microk8s"))?;
    } else {
        join(lab)?;
    }
    if plan.package_follows {
        let package = progress::step("waiting for the compiler to finish two-node-ha", || {
            read_named_package(io::stdin().lock())
        })?;
        progress::step("installing two-node-ha on both nodes", || {
            both(|node| released::install_package(lab, node, &package))
        })?;
    }
    lab.write(Node::One, witness::TOML, toml.as_bytes())
}

/// The file that the first line names. A build that has failed names none.
fn read_named_package(from_build: impl BufRead) -> Result<Vec<u8>> {
    let path = from_build
        .lines()
        .next()
        .context("the package was not built. The cause is further up, before the nodes' journals: mend it, and run `make demo` again")?
        .context("read the package's path from standard input")?;
    fs::read(&path).with_context(|| format!("read the package {path:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_that_follows_is_the_named_file_and_a_failed_build_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "package").unwrap();
        let line = format!("{}\n", file.path().display());
        assert_eq!(read_named_package(line.as_bytes()).unwrap(), b"package");

        let error = read_named_package(io::empty()).unwrap_err().to_string();
        assert!(error.starts_with("the package was not built"), "{error}");
    }
}
