//! `two-node-ha snapshots`: claims as they were, on the storage itself.

mod rollback;
mod session;
mod take;

use serde_json::json;
use two_node_ha_host::claim_snapshots::is_name;
use two_node_ha_node::clock;
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::table::{size, table};

use super::restore::parse_claim;
pub(super) use session::Session;
pub(super) use take::take_scheduled;

/// The version of the JSON.
const VERSION: u32 = 1;

#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Take a snapshot of PersistentVolumeClaims
    ///
    /// Their pods are frozen for a moment, and the named claims are cloned as of one instant. The snapshot is on the
    /// replicated storage, and stays until you delete it. It is no backup: see two-node-ha-storage(7).
    Take(TakeArgs),
    /// List the snapshots, with their room
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        selection: Selection,
    },
    /// Give claims the files of a snapshot, or make a new claim of them
    ///
    /// The files are cloned and compared while the application runs. Then its pods restart, and what the claims had
    /// becomes a snapshot of its own. If it is interrupted, run it again, or give up by `two-node-ha restore --cancel`.
    Rollback(RollbackArgs),
    /// Delete snapshots
    Delete {
        /// Their names
        #[arg(required = true, value_name = "SNAPSHOT", value_parser = parse_name)]
        names: Vec<String>,
        /// Do not ask
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        selection: Selection,
    },
}

#[derive(Debug, Clone, clap::Args)]
pub struct TakeArgs {
    /// The claims; the namespace of each is `default` unless one is given
    #[arg(required_unless_present = "all", value_name = "[NAMESPACE/]NAME", value_parser = parse_claim)]
    claims: Vec<String>,
    /// All claims that a backup has; only those of the same pods are of one instant
    #[arg(long, conflicts_with = "claims")]
    all: bool,
    /// Its name, in place of the time
    #[arg(long, value_name = "SNAPSHOT", value_parser = parse_name)]
    name: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, Clone, clap::Args)]
pub struct RollbackArgs {
    /// The snapshot
    #[arg(value_name = "SNAPSHOT", value_parser = parse_name)]
    name: String,
    /// Only this claim, which may be repeated; its namespace is `default` unless one is given
    #[arg(long, value_name = "[NAMESPACE/]NAME", value_parser = parse_claim)]
    claim: Vec<String>,
    /// Leave that claim as it is, and create this one with its files, in the same namespace unless one is given
    #[arg(long = "as", value_name = "[NAMESPACE/]NAME", requires = "claim", value_parser = |name: &str| parse_claim(name).map(|_| name.to_owned()))]
    new_name: Option<String>,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    /// How long the pods may take to end, and to run again
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

fn parse_name(typed: &str) -> Result<String, &'static str> {
    is_name(typed).then(|| typed.into()).ok_or("a snapshot's name has up to 63 letters, digits, `-`, `.` and `_`, and begins with a letter or a digit")
}

pub fn run(command: &Command) -> Result<(), Failure> {
    match command {
        Command::Take(args) => take::run(args, &Session::open(&site(&args.selection)?)?),
        Command::List { json, selection } => list(&Session::open(&site(selection)?)?, *json),
        Command::Rollback(args) => rollback::run(args, &Session::open(&site(&args.selection)?)?),
        Command::Delete {
            names,
            yes,
            selection,
        } => delete(&Session::open(&site(selection)?)?, names, *yes),
    }
}

fn list(session: &Session<'_>, as_json: bool) -> Result<(), Failure> {
    let mut listed = session.list()?;
    listed.all.sort_by_key(|one| one.number);
    let mut all = Vec::new();
    for one in listed.all {
        match session.cloner().read_manifest(&one.name) {
            Ok(manifest) => all.push((
                one,
                Vec::from_iter(manifest.claims.into_iter().map(|saved| saved.claim)),
            )),
            Err(_) => listed.damaged.push(one.name),
        }
    }
    if as_json {
        let all = all.iter().map(|(one, claims)| {
            json!({"name": one.name, "time": one.time, "scheduled": one.scheduled, "room": one.room, "claims": claims, "missing": one.missing})
        });
        out!(
            "{}",
            output::json(
                &json!({"format": VERSION, "snapshots": Vec::from_iter(all), "damaged": listed.damaged})
            )?
        );
        return Ok(());
    }
    let rows = all.iter().map(|(one, claims)| {
        let by = if one.scheduled { "schedule" } else { "hand" };
        [
            one.name.clone(),
            clock::text(one.time),
            by.into(),
            size(one.room),
            printable(&claims.join(",")).into(),
        ]
    });
    match all.is_empty() {
        true => outln!("the storage has no snapshot that can be used"),
        false => out!(
            "{}",
            table(["SNAPSHOT", "TIME", "BY", "ROOM", "CLAIMS"], rows)
        ),
    }
    for name in listed.damaged {
        errln!(
            "warning: the records of {name} cannot be read. `two-node-ha snapshots delete {name}` frees its room"
        );
    }
    Ok(())
}

fn delete(session: &Session<'_>, names: &[String], yes: bool) -> Result<(), Failure> {
    if let Some(name) = names
        .iter()
        .find(|name| !session.store().locate(name).exists())
    {
        return Err(format!(
            "nothing was done: there is no snapshot {name}. `two-node-ha snapshots list` has them"
        )
        .into());
    }
    confirmed(
        yes,
        &format!("Delete {} for good?", names.join(", ")),
        "nothing was done",
    )?;
    let _lock = session.lock()?;
    for name in names {
        session.order(ClaimsOrder::DeleteSnapshot(name.clone()))?;
        outln!("{name} is deleted");
    }
    Ok(())
}
