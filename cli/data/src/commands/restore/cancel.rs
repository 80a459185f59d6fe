//! `two-node-ha restore --cancel`

use std::time::Duration;

use two_node_ha_procedures::pair::lock_and_ask_peer;
use two_node_ha_site::Site;
use two_node_ha_site::backup::repository::is_mounted;
use two_node_ha_site::backup::whole::lock_backups;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::claim_pods::ClaimPods;

use super::args::Args;
use super::claims::{Cancel, Error};

pub fn run(args: &Args, site: &Site) -> Result<(), Failure> {
    let storage = site
        .config
        .storage
        .as_ref()
        .filter(|own| is_mounted(site, &own.volume));
    let storage = storage.ok_or("nothing was done: --cancel is for the claims, and needs [storage], mounted here. Run it on the voter")?;
    let (_no_restore, _lock) = (lock_backups(site)?, lock_and_ask_peer(site)?);
    let cancel = Cancel {
        storage,
        pods: ClaimPods {
            api: &*site.kube()?,
            within: Duration::from_secs(args.timeout),
        },
        order: &|order| {
            let entries = site.agent().list_claims(order);
            entries.map_err(|why| Error::Refused(why.to_string()))
        },
    };
    let plan = || {
        cancel
            .plan(&args.claim)
            .map_err(|why| format!("nothing was done: {why}"))
    };
    plan()?.iter().for_each(|one| outln!("{}", one.describe()));
    if args.options.dry_run {
        return Ok(());
    }
    confirmed(args.options.yes, "Do this?", "nothing was done")?;
    let all = plan()?;
    cancel
        .carry_out(&all)
        .map_err(|why| format!("{why}\nNo data is lost: run the same command again"))?;
    cancel
        .start(&all)
        .map_err(|why| format!("the restore is given up. {why}"))?;
    outln!(
        "the restore is given up for {}. A claim that it had finished keeps the backup's files",
        Vec::from_iter(all.iter().map(|one| &*one.name)).join(", ")
    );
    Ok(())
}
