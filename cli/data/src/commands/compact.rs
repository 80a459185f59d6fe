//! `two-node-ha compact`: gives an etcd at its quota room again.

use std::time::Duration;

use two_node_ha_config::{Database, rounded_size};
use two_node_ha_datastore::etcd::client::{EtcdClient, Membership as _};
use two_node_ha_datastore::etcd::{alarms, snap};
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_datastore::room;
use two_node_ha_health::picture_of;
use two_node_ha_host::lock;
use two_node_ha_node::clock;
use two_node_ha_procedures::pair;
use two_node_ha_site::Site;
use two_node_ha_site::backup::names;
use two_node_ha_site::backup::whole::{own_directory, whole};
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;

/// Give etcd room again: back it up, compact, defragment, and end its alarm
///
/// Run it on the voter. Every object stays; only earlier versions are discarded. Kubernetes' API waits during the
/// defragmentation, which needs room on the volume for a second copy of the data.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    #[command(flatten)]
    selection: Selection,
}

/// The time for each step.
const STEP: Duration = Duration::from_secs(15 * 60);

pub fn run(args: &Args) -> Result<(), Failure> {
    go(&site(&args.selection)?)
}

fn go(site: &Site) -> Result<(), Failure> {
    let (paths, config) = (&site.paths, &site.config);
    if config.k8s.datastore() != Database::Etcd {
        return Err("nothing was done: k8s-dqlite has no quota, and compacts itself. For more room see two-node-ha-runbook(7), \
                    \"The volume has little room\"".into());
    }
    let _lock = pair::lock_and_ask_peer(site)?;
    let picture = picture_of(site);
    if !picture.is_voter_here() {
        return Err(format!(
            "nothing was done: run this on the voter. {}",
            picture.outlook().1
        )
        .into());
    }
    let etcd = EtcdClient::new(paths, config, &site.me, STEP);
    let before = etcd.status()?.database_size.unsigned_abs();
    let file = names::before_compaction(site, clock::now());
    let mut made =
        whole(site, &own_directory(site)?).map_err(|why| format!("nothing was done: {why}"))?;
    made.keep_as(&file)?;
    outln!(
        "the backup is {}\ndiscarding earlier versions",
        file.display()
    );
    etcd.compact(made.contents.manifest.revision)?;
    defragment(site, &etcd, made.contents.summary.weight.stored)?;
    etcd.disarm()?;
    let keys = Keys::new(paths, config);
    let written = keys
        .try_write(0)
        .and_then(|revision| keys.try_write(revision));
    let status = etcd.status()?;
    let (size, quota) = (
        status.database_size.unsigned_abs(),
        status.quota_or(snap::quota(paths, config)),
    );
    outln!(
        "etcd's database had {}, and has {}; its quota is {}",
        rounded_size(before),
        rounded_size(size),
        rounded_size(quota)
    );
    if alarms::check_quota(&status, quota).is_some() {
        let raise = snap::how_to_raise(config, "quota-backend-bytes", 2 * size);
        return Err(format!("the objects themselves fill etcd. Delete some, or raise the quota: {raise}. Then run this again").into());
    }
    written.map_err(|why| format!("etcd still takes no write: {why}. See `two-node-ha status`"))?;
    outln!("etcd takes writes");
    Ok(())
}

/// `needed` is what the keys take. etcd's own figure lags behind a compaction.
fn defragment(site: &Site, etcd: &EtcdClient, needed: u64) -> Result<(), String> {
    let (paths, config) = (&site.paths, &site.config);
    let room = room::measure(paths, config).ok_or("the volume's free room cannot be read")?;
    if room.free < needed + needed / 8 {
        return Err(format!(
            "etcd is compacted, but a defragmentation needs over {} on the volume, and {} is free: {}. Then run this again",
            rounded_size(needed),
            rounded_size(room.free),
            room::how_to_gain(&room, needed + room::for_log(Database::Etcd), config)
        ));
    }
    outln!("defragmenting; Kubernetes' API waits meanwhile");
    // Without it, the agent would have the silent etcd killed.
    let file = paths.defragmenting();
    let excuse =
        lock::take(paths, &file).map_err(|error| format!("locking {}: {error}", file.display()))?;
    let _excuse = excuse.map_err(|other| format!("{other} defragments already"))?;
    etcd.defragment()
}
