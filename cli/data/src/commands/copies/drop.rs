//! `two-node-ha copies drop`

use std::fmt::Write as _;

use two_node_ha_copies::{Copies, Error, holders};
use two_node_ha_health::picture_of;
use two_node_ha_host::store::Record as _;
use two_node_ha_planner::record::Resolution;
use two_node_ha_site::VolumeSite;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;

use super::{copies, loops};

/// Drops one copy, or all copies including the incomplete ones left by a crash.
pub fn run(site: &VolumeSite, name: Option<&str>, yes: bool) -> Result<String, Failure> {
    let copies = copies(site);
    let listing = copies.list().map_err(Failure::of)?;
    let names: Vec<String> = match name {
        Some(name) => {
            match copies.get(name) {
                // A damaged copy can be dropped.
                Ok(_) | Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(Failure::of(error)),
            }
            vec![name.to_owned()]
        }
        None => {
            let whole = listing.copies.iter().map(|copy| copy.name.clone());
            whole
                .chain(listing.damaged.iter().map(|(name, _)| name.clone()))
                .collect()
        }
    };
    for name in &names {
        in_use(site, &copies, name)?;
    }
    let resolving = Resolution::read(&site.paths.resolution()).map_err(Failure::of)?;
    if let Some(copy) = resolving
        .and_then(|noted| noted.copy)
        .filter(|copy| names.contains(&copy.name))
    {
        return Err(format!(
            "nothing was dropped: {} has the data that a split brain's resolution gives up, and that has not ended. See `{}`",
            copy.name, site.kind.command("split-brain show")).into());
    }
    let needed = listing.unfinished.and_then(|note| note.copy);
    let needed = needed.filter(|needed| names.contains(needed));
    if let Some(name) = needed.as_ref().filter(|_| yes) {
        let newest = picture_of(&site.pair).newest_of(site.kind);
        if !newest.may_be_on(0) && !newest.is_on(1) {
            return Err(format!(
                "nothing was dropped: {name} is from before a resync that has not finished, and may be the only whole data \
                 until a node serves {} from a whole copy. See `two-node-ha status`", site.kind
            ).into());
        }
    }
    if !yes {
        let warning = needed.map_or_else(String::new, |name| {
            format!("; {name} is from before a resync that is not known to have finished")
        });
        return Err(match names.as_slice() {
            [] => {
                "there is nothing to drop; with --yes, leftovers of a crash are removed".to_owned()
            }
            names => format!(
                "this would permanently drop: {}{warning}. Add --yes to proceed",
                names.join(", ")
            ),
        }
        .into());
    }
    let _waiting = waiting_for("the copies to be dropped");
    let mut text = String::new();
    for name in &names {
        copies.drop_copy(name).map_err(Failure::of)?;
        let _ = writeln!(text, "{name} dropped");
    }
    if name.is_none() {
        copies.drop_leftovers().map_err(Failure::of)?;
    }
    Ok(text)
}

/// Fails if the protected copy is mounted or open. LVM snapshots are skipped, because LVM does this check itself.
fn in_use(site: &VolumeSite, copies: &Copies, name: &str) -> Result<(), Failure> {
    let Ok(copy) = copies.get(name) else {
        return Ok(());
    };
    if copy.stored.is_none() {
        return Ok(());
    }
    if let Some(device) = loops(site, &copy.path)?.first() {
        return Err(format!(
            "{name} is in use by {}, most likely mounted; `findmnt {}` shows where, unmount it first",
            device.display(),
            device.display()
        )
        .into());
    }
    if let Some(holder) = holders(&[&copy.path]).first() {
        return Err(format!("{name} is open in {} (process {})", holder.name, holder.pid).into());
    }
    Ok(())
}
