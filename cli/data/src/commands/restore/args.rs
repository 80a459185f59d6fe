//! The command line of `restore`.

use std::path::PathBuf;

use two_node_ha_config::Config;
use two_node_ha_procedures::procedure;
use two_node_ha_repository::manifest::is_claim_name;
use two_node_ha_site::confirm::typed;

/// List the backups, or restore a backup: all of it, one namespace, or single PersistentVolumeClaims
///
/// The command checks the backup, shows what would be added, changed and deleted, and asks. Kubernetes' API is off on both nodes
/// meanwhile, and what the datastore has now is kept as another backup. It logs in to the other node by ssh. If it is
/// interrupted, run it again. The backup may be from another cluster, or from the other kind of datastore. A
/// datastore that is damaged, missing or full is replaced by an empty one, and its files are kept.
///
/// A backup in the repository also has the claims, and is restored on the voter. Their files are fetched and compared
/// first; then their pods restart, and the data from before is kept. With --claim nothing else is touched.
///
/// With --namespace the API stays on, and only what that namespace lacks is added. See two-node-ha-backup(7).
#[derive(Debug, Clone, clap::Args)]
// A script whose variable is empty must not take the list for a restore.
#[command(
    group = clap::ArgGroup::new("what").multiple(true).args(["backup", "cancel"]),
    group = clap::ArgGroup::new("work").multiple(true).requires("what").args(["claim", "namespace", "only", "size", "yes", "dry_run", "ssh", "here", "new_tokens", "replace"])
)]
pub struct Args {
    /// A file of `two-node-ha backup` or of `etcdctl snapshot save`, the name of a backup in the repository, or `latest`
    pub backup: Option<PathBuf>,
    /// Restore only this claim, which may be repeated; its namespace is `default` unless one is given
    #[arg(long, value_name = "[NAMESPACE/]NAME", value_parser = parse_claim, conflicts_with_all = ["only", "here", "new_tokens", "replace", "ssh"])]
    pub claim: Vec<String>,
    /// Restore only what this namespace lacks, with its claims, while the API and all other namespaces go on
    #[arg(long, value_name = "NAME", conflicts_with_all = ["claim", "only", "here", "new_tokens", "replace", "ssh", "cancel"])]
    pub namespace: Option<String>,
    /// Leave that claim as it is, and create this one with its files, in the same namespace unless one is given
    #[arg(long = "as", value_name = "[NAMESPACE/]NAME", requires = "claim", value_parser = |name: &str| parse_claim(name).map(|_| name.to_owned()))]
    pub new_name: Option<String>,
    /// Restore only this part of a backup in the repository
    #[arg(long, value_name = "PART")]
    pub only: Option<Part>,
    /// Give each claim at least this much room while its files are fetched, such as 20GiB
    #[arg(long, value_name = "SIZE", value_parser = two_node_ha_config::parse_size)]
    pub size: Option<u64>,
    /// Give up an unfinished restore, of all claims or of those named by --claim: they get their earlier data back
    #[arg(long, conflicts_with_all = ["new_name", "only", "size", "json", "here", "new_tokens", "replace", "ssh"])]
    pub cancel: bool,
    /// How long the pods of a claim may take to end, and to run again
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub timeout: u64,
    /// Print the list of backups as JSON
    #[arg(long, conflicts_with = "backup")]
    pub json: bool,
    #[command(flatten)]
    pub options: procedure::Options,
    /// Finish an interrupted restore without the other node, which is gone
    #[arg(long, conflicts_with = "ssh")]
    pub here: bool,
    /// With a backup of another cluster: do not accept the tokens of its service accounts, but make new ones
    #[arg(long)]
    pub new_tokens: bool,
    /// Also replace a datastore that does not start without known damage, or of which only a part can be read
    #[arg(long, conflicts_with = "here")]
    pub replace: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    Datastore,
    Claims,
}

pub fn parse_claim(typed: &str) -> Result<String, &'static str> {
    let name = if typed.contains('/') {
        typed.into()
    } else {
        format!("default/{typed}")
    };
    is_claim_name(&name)
        .then_some(name)
        .ok_or("no claim can have this name")
}

impl Args {
    pub(super) fn confirm(&self, config: &Config) -> Result<(), String> {
        let name = &config.cluster.name;
        if self.options.yes {
            Ok(())
        } else {
            typed(
                &format!("Type the cluster's name, {name}, to restore it: "),
                name,
            )
        }
    }
}
