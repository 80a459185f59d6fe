//! `two-node-ha restore`: lists the backups, or puts one into service.

mod anew;
mod args;
mod cancel;
pub(super) mod claims;
mod cluster;
pub mod datastore;
mod latest;
mod list;
mod namespace;
pub mod order;
mod repository;
mod target;
mod way;
mod work;

use two_node_ha_procedures::procedure;
use two_node_ha_repository::catalog::is_name;
use two_node_ha_site::failure::Failure;

pub use args::Args;
use args::Part;
pub(super) use args::parse_claim;
use latest::LATEST;
use work::Source;
pub(super) use work::wait_for_datastore;

pub fn run(args: &Args) -> Result<(), Failure> {
    let this = &procedure::this_node()?;
    if args.cancel {
        return cancel::run(args, &this.site);
    }
    let Some(backup) = &args.backup else {
        return list::run(&this.site, args.json);
    };
    let refuse = |why| format!("nothing was done: {why}");
    let has_repository = this.site.config.backup.repository.is_some();
    let file = match backup.to_str().filter(|_| !backup.is_file()) {
        Some(name) if is_name(name) || name == LATEST && has_repository => {
            return repository::run(args, this, name);
        }
        Some(LATEST) => latest::find_file(&this.site).map_err(refuse)?,
        _ => backup.clone(),
    };
    if !args.claim.is_empty() || args.size.is_some() || args.only == Some(Part::Claims) {
        let why = match file.exists() {
            true => "is a file, and only a backup in the repository has claims",
            false => "is the name of no backup",
        };
        return Err(refuse(format!(
            "{} {why}. `two-node-ha restore` lists the backups",
            file.display()
        ))
        .into());
    }
    let source = Source::open(&this.site, &file).map_err(refuse)?;
    match &args.namespace {
        Some(name) => namespace::run(args, &this.site, (name, &source), None),
        None => datastore::run(args, this, source, None).map(drop),
    }
}
