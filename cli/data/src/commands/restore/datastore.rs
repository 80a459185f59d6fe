//! Makes the datastore equal to a backup.

use std::time::Duration;

use two_node_ha_backup::{Contents, Plan};
use two_node_ha_config::{Config, PATH};
use two_node_ha_health::picture_of;
use two_node_ha_host::snap::installed::{Installed, minor};
use two_node_ha_host::snap::revision::restarts_network;
use two_node_ha_host::store::hold;
use two_node_ha_planner::printable::printable;
use two_node_ha_procedures::pair::ThisNode;
use two_node_ha_procedures::serving;
use two_node_ha_procedures::tasks::{Configuration, HERE, NodeState, Nodes, THERE, Task};
use two_node_ha_site::Site;
use two_node_ha_site::backup::file::describe;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::token_keys;
use two_node_ha_site::workloads::drain;

use super::args::Args;
use super::order::Data as _;
use super::way::Way;
use super::work::{First, Source, Work};
use super::{anew, cluster, order, target, way};

/// How long systemd may take to restart k8sd.
const RESTART: Duration = Duration::from_secs(300);

/// `first` is given if claims are restored, too. Returns whether the person has been asked.
pub fn run(
    args: &Args,
    this: &ThisNode,
    source: Source<'_>,
    first: Option<First<'_>>,
) -> Result<bool, Failure> {
    let site = &this.site;
    let refused = |why| format!("nothing was done: {why}");
    let backup = source
        .read(|file| two_node_ha_backup::read(file, |_| Ok(()))?.require_keys())
        .map_err(refused)?;
    outln!("{}: {}", source.name.display(), describe(&backup));
    let snap = Installed::here(&site.runner, &site.config);
    let then = backup.manifest.origin.kubernetes.as_deref();
    let now = snap.as_ref().map(|snap| snap.version.as_str());
    if let Some(warning) = versions(then, now, &site.config)? {
        errln!("warning: {warning}");
    }
    if hold::mark(&site.paths)?.is_some_and(|text| text.ends_with(order::EMPTIED))
        && !args.options.dry_run
    {
        let _lock = two_node_ha_procedures::pair::lock_and_ask_peer(site)?;
        anew::allow_start(site)?;
    }
    let work = show_plan(args, site, source, &backup, first).map_err(refused)?;
    if args.options.dry_run {
        return Ok(false);
    }
    let Some(work) = work else {
        return renew_tokens(site, &backup).map(|()| false);
    };
    let kept = put_into_service(args, this, &work)?;
    two_node_ha_site::backup::repository::date_back(site, backup.manifest.origin.time);
    outln!(
        "the {} is restored, and was compared again. The data from before is in {kept}",
        if first.is_some() {
            "datastore"
        } else {
            "backup"
        }
    );
    if work.leaves_watchers_behind() {
        errln!(
            "warning: if the cluster has workers, reboot them: their programs may see no change of the API until then"
        );
    }
    serving::until_serving(site, &site.me.name)?;
    // The backup may be from a time when a node was marked as off. Both run now.
    if !args.here {
        let pair = picture_of(site);
        drain::clean_both(site, |node| {
            pair.voter().map(|voter| voter.name == node.name)
        });
    }
    renew_tokens(site, &backup)?;
    if !args.here {
        // The claims may have yet to be restored.
        if let Err(why) = serving::until_serving(site, &site.peer.name) {
            errln!("warning: {why}");
        }
    }
    Ok(true)
}

/// Prints what would be done. Fails for whatever is known to make that fail.
fn show_plan<'a>(
    args: &Args,
    site: &'a Site,
    source: Source<'a>,
    backup: &'a Contents,
    first: Option<First<'a>>,
) -> Result<Option<Work<'a>>, String> {
    let (config, mark) = (&site.config, hold::mark(&site.paths)?);
    let was_emptied = mark
        .as_ref()
        .is_some_and(|text| text.ends_with(order::EMPTIED));
    let (target, its_keys) = (
        target::look(site, args.replace)?,
        &backup.manifest.origin.token_keys[..],
    );
    if args.new_tokens {
        target.cluster.require_untrusted(its_keys, config)?;
    }
    let is_other = target.cluster.is_other_than(&backup.summary, its_keys);
    let token_keys = if is_other && !args.new_tokens {
        its_keys
    } else {
        &[]
    };
    if is_other {
        outln!(
            "{}",
            cluster::describe_other(backup, !token_keys.is_empty())
        );
    }
    target.cluster.check(&backup.summary, is_other, config)?;
    let plan = match target
        .answers
        .then(|| source.compare(site, &[]))
        .transpose()
    {
        Err(why) if !args.replace => {
            return Err(format!(
                "{why}\nIf that lasts, --replace does without a backup of what it has now"
            ));
        }
        plan => plan.unwrap_or_default(),
    };
    out!("{}", plan.as_ref().map(table).unwrap_or_default());
    let differences = match (&plan, target.sickness) {
        (Some(plan), None) if plan.kinds.is_empty() && mark.is_none() => {
            outln!("there is nothing to restore: the datastore has what the backup has");
            return Ok(None);
        }
        (Some(plan), None) => Ok(&plan.weight),
        (_, sickness) => Err(sickness.unwrap_or("not all of it can be read".into())),
    };
    let way = way::choose(&backup.summary.weight, differences, &target.limits, config)?;
    if let Way::Anew(why) = &way {
        anew::check_pair(&target.pair)?;
        outln!(
            "THE DATASTORE IS REPLACED by an empty one, because {}.\nWhat was written since the backup goes out of service. \
             The files are kept in /var/lib/two-node-ha/quarantine. If one node's disk is at fault, the other copy may be \
             sound: see two-node-ha-runbook(7), \"A database is damaged\".",
            printable(why)
        );
        if let Some(left) = anew::afterwards(config) {
            outln!("{left}");
        }
    }
    outln!(
        "Kubernetes' API is off meanwhile, on both nodes. Afterwards pods start and stop as the backup has them{}. \
         Newer pods that have the name of one of those, or use the storage, are ended first; a worker's are not.",
        if first.is_some() {
            ""
        } else {
            "; the contents of their volumes are not restored"
        }
    );
    if config.k8s.distribution.manager.is_some() {
        outln!(
            "The settings of `k8s set` stay as they are now. k8sd restarts on both nodes{}.",
            if restarts_network(&site.paths, config) {
                ", which restarts Cilium"
            } else {
                ""
            }
        );
    }
    if plan.is_some() {
        outln!(
            "What the datastore has now is kept in {}.",
            config.backup.directory.display()
        );
    }
    let anew = (way != Way::InPlace).then_some(backup.manifest.revision);
    Ok(Some(Work {
        site,
        source,
        is_readable: plan.is_some(),
        was_silent: !target.answers,
        was_emptied,
        is_alone: args.here,
        first: first.filter(|_| mark.is_none() && anew.is_none()),
        anew,
        token_keys,
        pods: &backup.summary.pods,
        directories: Default::default(),
    }))
}

fn renew_tokens(site: &Site, backup: &Contents) -> Result<(), Failure> {
    if backup.summary.token_secrets == 0 && !backup.summary.encrypted {
        return Ok(());
    }
    let keys = token_keys::read(&site.paths, &site.config).unwrap_or_else(|why| {
        errln!("warning: the tokens in Secrets are not checked: {why}");
        Vec::new()
    });
    site.kube().and_then(|api| cluster::renew_dead_tokens(&*api, &keys)).map_err(|why| {
        format!("the backup is restored, but Secrets may have tokens that are not valid: {why}; see two-node-ha-runbook(7), \"Both nodes are lost\"").into()
    })
}

/// Returns where the data from before is kept.
pub fn put_into_service(
    args: &Args,
    this: &ThisNode,
    data: &dyn order::Data,
) -> Result<String, Failure> {
    let site = &this.site;
    let pair = match args.here {
        true => this.alone()?,
        false => this.log_in(args.options.ssh.as_deref())?,
    };
    args.confirm(&site.config)?;
    let nodes = pair.nodes();
    let seen = nodes.look()?;
    check_nodes(site, &seen, args.here).map_err(|why| format!("nothing was done: {why}"))?;
    if args.here {
        // Only the other node's mark could show that nothing was written since this one's.
        outln!(
            "what the datastore has now, which may be half a restore, is kept in {}",
            data.keep()?
        );
    }
    let kept = order::restore(&nodes, seen.map(|node| node.restoring), data)?;
    // Only now: one of them may carry the administrator's connection.
    for node in [HERE, THERE]
        .into_iter()
        .filter(|node| data.leaves_watchers_behind() && (!args.here || *node == HERE))
    {
        outln!(
            "restarting the containers that may watch the API on {}",
            nodes.names[node]
        );
        if let Err(why) = nodes.ask(node, &Task::EndWatchers) {
            errln!(
                "warning: {why}. They may see no change until you reboot {}",
                nodes.names[node]
            );
        }
    }
    restart_manager(site, &nodes, args.here);
    Ok(kept)
}

/// k8sd's controllers have ended for good while the API was off. At its start k8sd also compares the restored objects of its
/// features, such as the network and DNS, with its settings.
fn restart_manager(site: &Site, nodes: &Nodes<'_>, is_alone: bool) {
    let Some(manager) = &site.config.k8s.distribution.manager else {
        return;
    };
    let unit = site.config.k8s.unit(manager.service);
    for node in [HERE, THERE]
        .into_iter()
        .filter(|node| !is_alone || *node == HERE)
    {
        outln!("restarting {} on {}", manager.service, nodes.names[node]);
        if let Err(why) = nodes.run(node, &["systemctl", "try-restart", &unit], RESTART) {
            errln!("warning: {why}. Type there: systemctl restart {unit}");
        }
    }
}

/// Fails if a control plane could run through the restore (I14).
fn check_nodes(site: &Site, seen: &[NodeState; 2], is_alone: bool) -> Result<(), String> {
    let peer = &site.peer.name;
    seen[HERE].require_two_members(&site.config)?;
    if seen[THERE].configuration != Configuration::Same {
        return Err(format!(
            "{peer} has another {PATH}: make it the same on both nodes"
        ));
    }
    if !is_alone {
        return Ok(());
    }
    // The mark gets its text only after the other node has got one, which keeps its API off if it comes back.
    if seen[HERE].restoring.as_ref().is_none_or(String::is_empty) {
        return Err(
            "--here only finishes a restore that has begun to write. A new one needs both nodes"
                .into(),
        );
    }
    let picture = picture_of(site);
    let is_online = picture
        .cluster
        .as_ref()
        .map_err(ToString::to_string)?
        .node(peer)
        .is_some_and(|node| node.online);
    if is_online || picture.peer().state().is_some() || !picture.is_voter_here() {
        return Err(format!(
            "--here is for a voter whose peer is gone. {} While {peer} runs, leave --here out",
            picture.outlook().1
        ));
    }
    Ok(())
}

/// An API server may not understand the objects of a newer one, or of a much older one.
pub fn versions(
    then: Option<&str>,
    now: Option<&str>,
    config: &Config,
) -> Result<Option<String>, String> {
    if then.is_some() && now.is_none() {
        return Err(format!(
            "nothing was done: snapd does not say which Kubernetes this node has, and it may be too old for the backup. \
             Run this again once `snap list {}` works",
            config.k8s.snap
        ));
    }
    let Some((then, now)) = then.and_then(minor).zip(now.and_then(minor)) else {
        return Ok(Some("the versions of Kubernetes cannot be compared".into()));
    };
    if then > now {
        return Err(format!(
            "nothing was done: the backup is from Kubernetes 1.{then}, and this cluster has 1.{now}. First: \
             two-node-ha refresh --channel {}",
            config.k8s.distribution.channel(then)
        ));
    }
    Ok((now > then + 1).then(|| {
        format!("the backup is from Kubernetes 1.{then}: 1.{now} cannot read objects in a version that was removed since")
    }))
}

fn table(plan: &Plan) -> String {
    let mut text = String::new();
    for (kind, counts) in &plan.kinds {
        if text.is_empty() {
            text += "     add  change  delete\n";
        }
        let (add, change, delete) = (counts.add, counts.change, counts.delete);
        text += &format!("{add:>8}{change:>8}{delete:>8}  {}\n", printable(kind));
    }
    text
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world::config;

    use super::*;

    #[test]
    fn a_silent_snapd_does_not_waive_the_comparison_of_versions() {
        let why = versions(Some("v1.35.0"), None, &config()).unwrap_err();
        assert!(why.contains("`snap list k8s`"), "{why}");
    }

    #[test]
    fn the_advised_channel_is_one_that_microk8s_has() {
        let mut config = config();
        config.k8s.distribution = two_node_ha_config::Distribution::MICROK8S;
        let why = versions(Some("v1.35.0"), Some("v1.34.2"), &config).unwrap_err();
        assert!(why.ends_with("--channel 1.35/stable"), "{why}");
    }

    #[test]
    fn a_backup_of_a_newer_kubernetes_is_refused_and_a_much_older_one_is_warned_of() {
        let onto_34 = |then| versions(then, Some("v1.34.2"), &config());
        let why = onto_34(Some("v1.35.0")).unwrap_err();
        assert!(why.ends_with("--channel 1.35-classic/stable"), "{why}");
        for fits in ["v1.34.9", "v1.33.0"] {
            assert_eq!(onto_34(Some(fits)), Ok(None));
        }
        assert!(onto_34(Some("v1.32.0")).unwrap().is_some());
        assert!(onto_34(None).unwrap().is_some());
    }
}
