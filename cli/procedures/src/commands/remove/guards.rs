//! Whether this node may be taken out. Asked at every start, and again before the snap runs by itself.

use std::net::SocketAddr;
use std::thread;

use two_node_ha_command::Runner as _;
use two_node_ha_datastore::{PATIENCE, directories};
use two_node_ha_drbd::{Resource, query};
use two_node_ha_health::copy;
use two_node_ha_health::copy::Freshness;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::store::{hold, journal_or_new};
use two_node_ha_planner::State;
use two_node_ha_planner::newest::{Disk, Newest, Service, Side, locate};
use two_node_ha_planner::observation::original_voter;
use two_node_ha_planner::record::Journal;
use two_node_ha_site::Site;

use super::part::{self, Part};
use super::{databases, etcd};

/// Which databases this node has to keep. `said_voter` is `--voter`.
pub(super) fn decide(site: &Site, said_voter: bool) -> Result<Part, String> {
    let Site { paths, config, .. } = site;
    if hold::mark(paths)?.is_some() {
        return Err(hold::WARNING.into());
    }
    let (picture, journal) = (picture_of(site), journal(site)?);
    let is_plain = databases::are_plain(paths, config);
    // Before the first start, every node whose snap runs has that state.
    let was_spare = !is_plain && picture.me().state() == Some(State::SecondaryRunning)
        || journal
            .spare_epoch
            .values()
            .any(|epoch| *epoch >= journal.highest_epoch);
    let began_as_voter = part::begun(paths)? == Some(Part::Voter) && !was_spare;
    if is_plain && !began_as_voter && !was_spare {
        check_unmoved(site, &picture, &journal, said_voter)?;
        Ok(Part::Unmoved)
    } else if picture.is_voter_here() || began_as_voter || said_voter && !was_spare {
        check_voter(site, &picture, said_voter)?;
        Ok(Part::Voter)
    } else if was_spare && said_voter {
        Err(format!(
            "this node was the spare last, not the voter. If {} is gone: two-node-ha alone. Otherwise leave --voter out",
            site.peer.name
        ))
    } else if was_spare && !databases::are_on_the_volume(paths, config) {
        check_spare(site, &picture)?;
        Ok(Part::Spare)
    } else {
        Err(format!(
            "this node is neither the voter nor the spare now. {} See `two-node-ha status`; if this node was the last \
             voter and the cluster no longer starts, pass --voter",
            picture.outlook().1
        ))
    }
}

pub(super) fn journal(site: &Site) -> Result<Journal, String> {
    journal_or_new(&site.paths.journal(), &site.me.name).map_err(|error| error.to_string())
}

/// DRBD's resource, if it is up.
pub(super) fn drbd(site: &Site) -> Result<Option<Resource>, String> {
    let state =
        query::now(&site.runner).map_err(|error| format!("DRBD does not answer: {error}"))?;
    Ok(state.resource(&site.config.volume.resource).cloned())
}

/// A first start that was interrupted may have copied the databases, and the peer may have gone on with them.
fn check_unmoved(
    site: &Site,
    picture: &PairStatus,
    journal: &Journal,
    said_voter: bool,
) -> Result<(), String> {
    let look = |database| directories(&site.paths, &site.config, database, false);
    let found: Vec<_> = site.config.k8s.databases().map(look).collect();
    let is_copied = etcd::is_only_member(site)
        || original_voter(&found) == Some(true) && journal.highest_epoch > 0;
    let has_voter = picture.voter().is_some();
    let is_overtaken = has_voter && original_voter(&found) == Some(true);
    if is_overtaken || is_copied && (!said_voter || site.read_datastore(&site.peer).is_ok()) {
        return Err(format!(
            "the first start was interrupted here, and {0} may have taken the databases over. Start both nodes, and wait \
             until `two-node-ha status` shows a voter and a spare. If {0} has never been the voter, add --voter",
            site.peer.name
        ));
    }
    if has_voter || journal.highest_epoch > 0 && !is_copied {
        check_spare(site, picture)?;
    }
    Ok(())
}

/// The spare gives its copy of the volume up.
pub(super) fn check_spare(site: &Site, picture: &PairStatus) -> Result<(), String> {
    if site.paths.readdressing().exists() {
        return Err(
            "a change of addresses has not finished: run `two-node-ha readdress` again first"
                .into(),
        );
    }
    picture.require_safe_to_leave(&site.me.name)?;
    if picture
        .me()
        .storage()
        .is_some_and(|own| own.drbd.up_to_date)
        && picture.peer().storage().is_some()
    {
        picture.require_storage_beside(&site.me.name)?;
    }
    let is_connected = drbd(site)?.is_some_and(|resource| resource.peer_connected());
    let [here, mut there] = picture.sides();
    // The voter was taken out while this node was off.
    if picture.peer().state().is_none()
        && !is_connected
        && !drbd_listens(site)
        && site.read_datastore(&site.peer).is_ok()
    {
        there.service = Service::Plain;
    }
    if here.service == Service::Other && locate([here, there], is_connected).can_do_without(0) {
        return Ok(());
    }
    Err(format!(
        "this node may have the only current copy of the volume: {0} is not known to be a working voter with every write \
         on its own disk. {1} See `two-node-ha status`; if {0} is gone for good, first: two-node-ha alone",
        site.peer.name,
        picture.outlook().1
    ))
}

/// The voter's copy becomes the data, and nobody else may go on with another.
fn check_voter(site: &Site, picture: &PairStatus, said_voter: bool) -> Result<(), String> {
    require_peer_out(site, picture, !picture.is_voter_here())?;
    let [mut here, there] = picture.sides();
    if !picture.is_voter_here() {
        let copy = copy::look(&site.runner, &site.config.volume.resource)?;
        here.disk = match copy.map(|copy| copy.worth) {
            Some(Freshness::Newest) if drbd(site)?.is_none() => Disk::Ahead,
            Some(Freshness::Newest | Freshness::Whole) => Disk::Current,
            Some(Freshness::Older | Freshness::Partial | Freshness::None) => Disk::Stale,
            // An interrupted run has copied the databases, and taken DRBD's file away. The epoch is still compared.
            None if databases::are_plain(&site.paths, &site.config) => return Ok(()),
            None => Disk::Unknown,
        };
    }
    let (newest, peer) = (locate([here, there], false), &site.peer.name);
    if !newest.may_be_on(0) {
        return Err(format!(
            "this node's copy of the volume is not up to date, or `drbdadm get-gi {}` cannot read it. Start {peer}; if it \
             is gone for good: two-node-ha alone",
            site.config.volume.resource
        ));
    }
    let is_unanswered = picture.is_voter_here() && picture.cluster.is_err();
    if said_voter || newest.is_on(0) && !is_unanswered {
        return Ok(());
    }
    Err(format!(
        "it is not known that {peer} is out of the cluster, and has not gone on alone. See `two-node-ha status`; if you \
         know that, pass --voter"
    ))
}

/// Fails at any sign that the peer is the voter, or could become it. Its datastore is such a sign only while the one
/// here `is_stopped`.
pub(super) fn require_peer_out(
    site: &Site,
    picture: &PairStatus,
    is_stopped: bool,
) -> Result<(), String> {
    let peer = &site.peer.name;
    let (listens, serves) = thread::scope(|scope| {
        let serves = scope.spawn(|| is_stopped && site.read_datastore(&site.peer).is_ok());
        (drbd_listens(site), serves.join().unwrap_or(true))
    });
    let member = picture
        .cluster
        .as_ref()
        .ok()
        .and_then(|cluster| cluster.node(peer));
    let signs = [
        (member.is_some_and(|member| member.online), "Pacemaker"),
        (picture.peer().state().is_some(), "agent"),
        (
            listens || drbd(site)?.is_some_and(|resource| resource.peer_connected()),
            "DRBD",
        ),
        (serves, "datastore"),
    ];
    let Some((_, what)) = signs.iter().find(|(is, _)| *is) else {
        return Ok(());
    };
    Err(format!(
        "{peer}'s {what} answers, so {peer} would take over or has done so. First, on {peer}: two-node-ha remove. If no node \
         can be the voter any more, switch {peer} off instead"
    ))
}

fn drbd_listens(site: &Site) -> bool {
    let port = SocketAddr::new(site.peer.drbd_address, site.config.drbd.port);
    site.runner.connect(None, port, PATIENCE).is_ok()
}

/// Fails unless the newest data is in the snap's own directories, so that the volume can go.
pub fn require_plain_service(site: &Site) -> Result<(), String> {
    let answer = site.read_datastore(&site.me);
    let mut here = Side::SILENT;
    if answer.is_ok() && databases::are_plain(&site.paths, &site.config) {
        here.service = Service::Plain;
    }
    if locate([here, Side::SILENT], false) == Newest::StateDirectories {
        return Ok(());
    }
    Err(format!(
        "the volume may have the only data, because the snap's own datastore does not work ({}). See `{} status`",
        answer
            .err()
            .as_deref()
            .unwrap_or("a state directory is a link"),
        site.config.k8s.distribution.snap
    ))
}
