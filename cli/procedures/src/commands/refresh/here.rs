//! `two-node-ha refresh --here`: the snap of this node alone.

use std::time::Duration;

use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::snap::installed::Offered;
use two_node_ha_host::snap::revision;
use two_node_ha_host::wait;
use two_node_ha_site::Site;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;

use super::snap::{QUICK, RefreshError, Snap};
use super::{Args, BETWEEN, plan};
use crate::pair::ThisNode;
use crate::tasks::HERE;

/// Timeout for `snap refresh`, including the download.
const DOWNLOAD: Duration = Duration::from_secs(3600);

pub(super) fn refresh(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let (site, pair) = (&this.site, this.alone()?);
    let (nodes, k8s) = (&pair.nodes(), &site.config.k8s);
    let snap = Snap {
        nodes,
        which: HERE,
        name: &k8s.snap,
    };
    may_be_stopped(&picture_of(site))?;
    let installed = snap.installed()?;
    let file = args.source.read(nodes, snap.name)?;
    let option = (args.channel.as_ref()).map(|channel| format!("--channel={channel}"));
    let mut refresh = vec!["snap", "refresh", snap.name];
    if let Some(file) = &file {
        plan::check_file(
            k8s.distribution,
            &[(&site.me.name, &installed)],
            &file.offered,
        )?;
        if file.offered.revision == installed.revision {
            outln!("there is nothing to refresh");
            return Ok(());
        }
        refresh = file.list_install_words(snap.name).into();
    } else {
        let channel = args.channel.as_ref().unwrap_or(&installed.channel);
        let offered = Offered::of(&snap.info(), channel);
        let to = plan::target(k8s.distribution, channel, offered.as_ref())?;
        plan::allowed(k8s.distribution, &site.me.name, &installed, to)?;
        refresh.extend(option.as_deref());
    }
    if args.options.dry_run {
        outln!("{}", refresh.join(" "));
        return Ok(());
    }
    let question = "The snap of this node is refreshed, and its API server restarted. Continue?";
    confirmed(args.options.yes, question, "nothing was done")?;
    if let Some(file) = &file {
        file.acknowledge(nodes, HERE)?;
    }
    let said = when_snapd_is_free(QUICK, || {
        may_be_stopped(&picture_of(site)).map_err(RefreshError::Other)?;
        nodes
            .run(HERE, &refresh, DOWNLOAD)
            .map_err(RefreshError::read)
    });
    // Disable automatic refreshes even if this one failed: snapd might otherwise refresh from the new channel by
    // itself.
    let held = snap.hold();
    out!("{}", said?);
    held?;
    wait_for_new_revision(site, Duration::from_secs(args.timeout))
}

/// Refuses on the voter: snapd stops every service of the snap that it refreshes.
fn may_be_stopped(picture: &PairStatus) -> Result<(), String> {
    let other = &picture.peer().name;
    match picture.voter() {
        Some(voter) if !voter.here => Ok(()),
        Some(_) => Err(format!(
            "this node is the voter, and snapd would stop it: nothing was done. First: two-node-ha move {other}"
        )),
        None => Err(format!(
            "nothing was done: {} See `two-node-ha status`",
            picture.outlook().1
        )),
    }
}

/// Waits until the agent has restarted every service that the refresh has left on the old revision.
fn wait_for_new_revision(site: &Site, within: Duration) -> Result<(), Failure> {
    let Site { paths, config, .. } = site;
    let mut old: Vec<String> = Vec::new();
    let revision = wait::until(wait::deadline(within), BETWEEN, || {
        old = revision::outdated(paths, config).into_iter().collect();
        let installed = revision::installed(paths, config);
        Ok::<_, Failure>(installed.filter(|_| old.is_empty()))
    })?;
    let revision = revision.ok_or_else(|| {
        format!(
            "still running from an old revision of the snap: {}; see two-node-ha-runbook(7), \"A service runs \
             from an old revision\"",
            old.join(", ")
        )
    })?;
    outln!("every service that runs here is of revision {revision}");
    Ok(())
}

/// Repeats a command that snapd refuses because it is busy with the snap. On a node that has just become the spare,
/// k8sd is still starting the services through snapd.
fn when_snapd_is_free<T>(
    within: Duration,
    mut command: impl FnMut() -> Result<T, RefreshError>,
) -> Result<T, String> {
    let mut refusal = String::new();
    let done = wait::until(wait::deadline(within), BETWEEN, || match command() {
        Err(RefreshError::Conflict(why)) => {
            refusal = why;
            Ok(None)
        }
        Err(RefreshError::Other(why)) => Err(why),
        Ok(said) => Ok(Some(said)),
    })?;
    done.ok_or(refusal)
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, on};

    use super::*;

    #[test]
    fn a_voter_is_never_refreshed_and_says_what_comes_first() {
        assert_eq!(may_be_stopped(&on("hatwo", healthy())), Ok(()));
        let why = may_be_stopped(&on("haone", healthy())).unwrap_err();
        assert!(why.ends_with("First: two-node-ha move hatwo"), "{why}");
        let mut nobody = on("hatwo", healthy());
        nobody
            .nodes
            .iter_mut()
            .for_each(|node| node.status = Err("silent".into()));
        assert!(may_be_stopped(&nobody).is_err());
    }

    #[test]
    fn only_a_refresh_that_snapd_is_too_busy_for_is_repeated() {
        let busy = r#"error: snap "k8s" has "service-control" change in progress"#;
        let after = |first: &str, within| {
            let mut answers = [Err(RefreshError::read(first.into())), Ok(())].into_iter();
            when_snapd_is_free(within, || answers.next().unwrap())
        };
        assert_eq!(after(busy, QUICK), Ok(()));
        assert_eq!(
            after("error: snap \"k8s\" has changes in\n    progress", QUICK),
            Ok(())
        );
        assert_eq!(after(busy, Duration::ZERO), Err(busy.into()));
        assert_eq!(after("no space", QUICK), Err("no space".into()));
    }
}
