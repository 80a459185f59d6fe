//! `two-node-ha restore`: lists the backups, or puts one into service.

mod anew;
mod args;
mod cancel;
mod claims;
mod cluster;
pub(super) mod datastore;
mod list;
pub(super) mod order;
mod repository;
mod target;
mod way;
mod work;

use two_node_ha_repository::catalog::is_name;

use super::pair;
use crate::failure::Failure;
pub use args::Args;
use args::Part;
use work::Source;
pub(super) use work::wait_for_datastore;

pub fn run(args: &Args) -> Result<(), Failure> {
    let this = &pair::this_node()?;
    if args.cancel {
        return cancel::run(args, &this.site);
    }
    let Some(backup) = &args.backup else {
        return list::run(&this.site, args.json);
    };
    match backup.to_str() {
        Some(name) if is_name(name) && !backup.is_file() => repository::run(args, this, name),
        _ if !args.claim.is_empty() || args.size.is_some() || args.only == Some(Part::Claims) => Err("nothing was done: only a backup in the repository has claims. `two-node-ha restore` lists their names".into()),
        _ => {
            let source = Source::open(&this.site, backup).map_err(|why| format!("nothing was done: {why}"))?;
            datastore::run(args, this, source, None).map(drop)
        }
    }
}
