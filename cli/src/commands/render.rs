//! `two-node-ha render COMPONENT`: generates another program's configuration from `two-node-ha.toml`.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::ValueEnum;
use two_node_ha_config::Host;
use two_node_ha_node::Paths;
use two_node_ha_render::drbd::Generation;
use two_node_ha_render::pacemaker;
use two_node_ha_render::{corosync, multipath};
use two_node_ha_site::config_file::{located, read};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output::failed;
use two_node_ha_site::setup::rendered;
use two_node_ha_site::setup::rendered::secret;

/// Print what DRBD, Corosync, Pacemaker or multipathd needs, from the configuration.
///
/// Nothing is changed; the first lines of the output say where it belongs.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    component: Component,
    /// The configuration.
    #[arg(long, value_name = "FILE", global = true, default_value = two_node_ha_config::PATH)]
    config: PathBuf,
    /// The node to render for. What is printed is the same on both.
    #[arg(long, value_name = "NAME", global = true, env = "TWO_NODE_HA_NODE")]
    node: Option<String>,
    /// Put HIDDEN in the place of DRBD's shared secret and of the fence devices' parameters: for a report.
    #[arg(long, global = true)]
    without_secrets: bool,
}

/// The replacement for a secret.
const HIDDEN: &str = "HIDDEN";

/// The program that the output is for.
#[derive(Debug, clap::Subcommand)]
enum Component {
    /// Print the resource file for /etc/drbd.d.
    Drbd {
        /// For which DRBD. `auto` asks the running kernel, and takes 8.4, which every mainline kernel
        /// has, if it does not know.
        #[arg(long, value_enum, default_value_t = Drbd::Auto)]
        drbd: Drbd,
        /// The resource of the storage for applications.
        #[arg(long)]
        storage: bool,
    },
    /// Print /etc/corosync/corosync.conf.
    Corosync,
    /// Print the cluster's resources and constraints.
    Pacemaker {
        /// How to write them.
        #[arg(long, value_enum, default_value_t = Format::CibXml)]
        format: Format,
        /// Has no effect: the resources fit every version of resource-agents.
        #[arg(long, hide = true, value_parser = ["auto", "4.12", "4.13"])]
        resource_agents: Option<String>,
    },
    /// Print a file for /etc/multipath/conf.d.
    Multipath,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Drbd {
    Auto,
    #[value(name = "8.4")]
    V84,
    #[value(name = "9")]
    V9,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// For `cibadmin -M -c -o configuration -p`.
    CibXml,
    /// For `crm configure load update FILE`.
    Crm,
    /// Commands of pcs.
    Pcs,
}

pub fn run(args: &Args) -> ExitCode {
    match rendered(args) {
        Ok(text) => {
            out!("{text}");
            ExitCode::SUCCESS
        }
        Err(failure) => failed(failure),
    }
}

fn rendered(args: &Args) -> Result<String, Failure> {
    let paths = Paths::from_env();
    let host = args.node.as_deref().map_or(Host::Any, Host::Node);
    let mut c = read(&located(&args.config, &paths), host)?.config;
    if args.without_secrets {
        let params = c.fencing.devices.iter_mut().map(|d| &mut d.params);
        for value in params.flat_map(|params| params.values_mut()) {
            HIDDEN.clone_into(value);
        }
    }
    let (text, holds) = match args.component {
        Component::Drbd {
            drbd: which,
            storage,
        } => {
            if storage {
                c = c
                    .for_storage()
                    .ok_or("the configuration has no [storage]")?;
            }
            let generation = match which {
                Drbd::V84 => Some(Generation::V84),
                Drbd::V9 => Some(Generation::V9),
                Drbd::Auto => None,
            };
            let there = c.drbd.shared_secret_file.is_some() || paths.at(secret::path(&c)).exists();
            let secret = match there {
                true if args.without_secrets => Some(HIDDEN.to_owned()),
                _ => secret::wanted(&c, &paths)?,
            };
            let text = rendered::drbd(&c, generation, secret.as_deref());
            (text, secret.map(|_| "DRBD's shared secret"))
        }
        Component::Corosync => (corosync::render(&c), None),
        Component::Pacemaker { format, .. } => {
            let model = pacemaker::model(&c);
            let text = match format {
                Format::CibXml => pacemaker::cib::render(&model),
                Format::Crm => pacemaker::crm::render(&model)?,
                Format::Pcs => pacemaker::pcs::render(&model),
            };
            let told = secret::is_told_to_devices(&c);
            (text, told.then_some("the fence devices' passwords"))
        }
        Component::Multipath => (multipath::render(), None),
    };
    if let Some(what) = holds.filter(|_| !args.without_secrets) {
        if let Some(warning) = exposed(io::stdout(), what) {
            errln!("warning: {warning}");
        }
    }
    Ok(text)
}

/// Returns a warning if `out` is a file that other users can access, as after `> FILE` with a typical umask. `what`
/// names the secret in the output.
fn exposed(out: impl AsFd, what: &str) -> Option<String> {
    let file = File::from(out.as_fd().try_clone_to_owned().ok()?);
    let meta = file.metadata().ok()?;
    let mode = meta.mode() & 0o7777;
    if !meta.is_file() || mode & 0o077 == 0 {
        return None;
    }
    let name = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))
        .map_or_else(|_| "FILE".to_owned(), |path| path.display().to_string());
    Some(format!(
        "{name} holds {what} now, and users other than its owner can use it (mode {mode:04o}); run: chmod 0600 \
         {name}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_that_goes_to_a_file_others_can_use_is_warned_of_with_what_to_type() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("r0.res");
        let file = File::create(&path).unwrap();
        for (mode, warned) in [
            (0o644, true),
            (0o640, true),
            (0o602, true),
            (0o600, false),
            (0o400, false),
        ] {
            file.set_permissions(fs::Permissions::from_mode(mode))
                .unwrap();
            let said = exposed(&file, "a secret");
            assert_eq!(said.is_some(), warned, "{mode:o}: {said:?}");
            let what = format!("chmod 0600 {}", path.display());
            assert!(said.is_none_or(|said| said.contains(&what)));
        }
        // Neither a device nor a socket keeps what goes through it.
        assert_eq!(exposed(File::open("/dev/null").unwrap(), "x"), None);
        let (write, _read) = std::os::unix::net::UnixStream::pair().unwrap();
        assert_eq!(exposed(write, "x"), None);
    }
}
