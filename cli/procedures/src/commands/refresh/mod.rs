//! `two-node-ha refresh`: a newer revision of the snap on both nodes, one after the other.
//!
//! snapd stops the services that it refreshes, and k8s-dqlite hands the voter role over when it is stopped by SIGTERM,
//! to a disk that is not replicated. Only a spare is refreshed therefore: it has no role to hand over.

mod here;
mod minors;
mod plan;
mod snap;

use std::time::Duration;

use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::snap::installed::Installed;
use two_node_ha_host::wait;
use two_node_ha_kube::{node, upgrade};
use two_node_ha_site::Site;
use two_node_ha_site::config_file::Selection;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::followers::Followers;
use two_node_ha_site::workloads::workers::Workers;

use super::r#move;
use crate::pair::ThisNode;
use crate::procedure;
use crate::snap_file::{SnapFile, Source};
use crate::tasks::{HERE, Nodes, THERE};
use crate::until_both::until_both;
use minors::Stage;
use plan::RefreshStep;
use snap::Snap;

/// Refresh the k8s or microk8s snap on both nodes, interrupted only by one planned move
///
/// The spare first; then the voter's role is moved there, and the other node is refreshed. It logs in to the other
/// node by ssh, shows what there is to do, and asks. A channel that is several minor versions ahead is reached through
/// each of them, with one move for each. If it is interrupted, run it again to resume. Automatic refreshes stay held
/// before and after.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The channel to follow from now on, such as 1.35-classic/stable (MicroK8s: 1.35/stable); by default the one that
    /// is followed
    #[arg(long, value_name = "TRACK/RISK", conflicts_with = "file")]
    channel: Option<String>,
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    options: procedure::Options,
    /// Refresh this node alone, which must not be the voter
    #[arg(long, conflicts_with = "ssh")]
    here: bool,
    /// Stop waiting for a node after this long; the operation continues
    #[arg(long, value_name = "SECONDS", default_value_t = 1200)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

/// Interval for polling.
const BETWEEN: Duration = Duration::from_secs(1);

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &procedure::selected_node(&args.selection)?)
}

pub fn go(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    if args.here {
        here::refresh(args, this)
    } else {
        both(args, this)
    }
}

fn both(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let site = &this.site;
    let [voter, spare] = roles(&picture_of(site))?;
    let pair = this.log_in(args.options.ssh.as_deref()).map_err(|why| {
        format!(
            "{why}\nWithout a login: `two-node-ha refresh --here` on {spare}, `two-node-ha move {spare}`, and the first \
             again on {voter}"
        )
    })?;
    let nodes = Work {
        site,
        nodes: pair.nodes(),
    };
    let (on_voter, on_spare) = (
        nodes.snap(&voter).installed()?,
        nodes.snap(&spare).installed()?,
    );
    let (first, second) = ((voter.as_str(), &on_voter), (spare.as_str(), &on_spare));
    let distribution = site.config.k8s.distribution;
    let file = args.source.read(&nodes.nodes, &site.config.k8s.snap)?;
    let stages = match &file {
        Some(file) => vec![minors::plan_file(distribution, first, second, file)?],
        None => {
            let channel = plan::channel(first, second, args.channel.as_deref())?;
            minors::stages(
                distribution,
                first,
                second,
                channel,
                &nodes.snap(&spare).info(),
            )?
        }
    };
    let source = match &file {
        Some(file) => format!(
            "snap ack {} && {}",
            file.assertions,
            file.list_install_words(&site.config.k8s.snap).join(" ")
        ),
        None => format!(
            "snap refresh {} --channel={}",
            site.config.k8s.snap,
            stages.last().map_or("", |last| &last.channel)
        ),
    };
    outln!("{}, {}", has(&voter, &on_voter), has(&spare, &on_spare));
    out!("{}", minors::describe(distribution, &stages));
    // A refresh may be what mends an API server.
    let objects = site.kube().and_then(|api| Ok(node::list(&*api)?));
    let objects = objects
        .inspect_err(|why| errln!("warning: whether there are workers is not known: {why}"))
        .unwrap_or_default();
    let workers = Workers::among(&objects, &site.config);
    let advise = |snap: &Installed| {
        if let Some(left) =
            workers.describe_refresh(&source, &format!("{} ({})", snap.version, snap.revision))
        {
            outln!("{left}");
        }
    };
    if stages.iter().all(|stage| stage.steps.is_empty()) {
        if !args.options.dry_run {
            nodes.hold()?;
        }
        outln!("there is nothing to refresh");
        advise(&on_voter);
        return Ok(());
    }
    check_workers(site, &workers, &stages).map_err(|why| format!("nothing was done: {why}"))?;
    if stages
        .iter()
        .flat_map(|stage| &stage.steps)
        .any(|step| matches!(step, RefreshStep::Move(_)))
    {
        Followers::check(site, site.node(&spare)?)
            .map_err(|why| format!("nothing was done: {why}"))?;
    }
    if args.options.dry_run {
        return Ok(());
    }
    confirmed(args.options.yes, "Go on?", "nothing was done")?;
    nodes.hold()?;
    let go_through = |files: Option<[&SnapFile; 2]>| {
        stages.iter().try_for_each(|stage| {
            nodes.go_through(stage, files, args.timeout).map_err(|why| {
                format!(
                    "{why}. The same command resumes from here once `two-node-ha status` shows a healthy cluster; see \
                     two-node-ha-runbook(7), \"A newer k8s snap is to be installed\""
                )
            })
        })
    };
    match &file {
        None => go_through(None)?,
        Some(own) => {
            own.acknowledge(&nodes.nodes, HERE)?;
            own.lend_to_peer(&pair, |theirs| go_through(Some([own, theirs])))?;
        }
    }
    let (one, other) = (
        nodes.snap(&voter).installed()?,
        nodes.snap(&spare).installed()?,
    );
    if one.revision != other.revision {
        return Err(format!(
            "{}, and {}: the channel has got another revision meanwhile. Run it once more",
            has(&voter, &one),
            has(&spare, &other)
        )
        .into());
    }
    outln!("both nodes run {} ({})", one.version, one.revision);
    advise(&one);
    Ok(())
}

/// Fails if a stage would wait for workers that only a person refreshes.
fn check_workers(site: &Site, workers: &Workers<'_>, stages: &[Stage]) -> Result<(), String> {
    let Some(all) = workers.describe(|_| true) else {
        return Ok(());
    };
    outln!("afterwards, refresh the workers: {all}");
    let Some(to) = stages.iter().filter_map(|stage| stage.begins).max() else {
        return Ok(());
    };
    workers.check_refresh(to).map_err(|why| why.to_string())?;
    upgrade::in_progress(&*site.kube()?)?.map_or(Ok(()), |upgrade| {
        Err(format!("the upgrade {upgrade}, and ends only once each worker has the revision of `snap list k8s` here. Refresh those first"))
    })
}

fn has(node: &str, snap: &Installed) -> String {
    format!("{node} has {} ({})", snap.version, snap.revision)
}

/// The voter and the spare, if the spare can take over.
fn roles(picture: &PairStatus) -> Result<[String; 2], String> {
    let (_, words) = picture.outlook();
    match picture.voter() {
        Some(voter) if picture.has_spare_but_for_versions() => {
            Ok([voter.name.clone(), picture.other(&voter.name).name.clone()])
        }
        _ => Err(format!(
            "nothing was done: {words} A refresh needs a healthy cluster; see `two-node-ha status`"
        )),
    }
}

struct Work<'a> {
    site: &'a Site,
    nodes: Nodes<'a>,
}

impl Work<'_> {
    fn index(&self, node: &str) -> usize {
        if node == self.site.me.name {
            HERE
        } else {
            THERE
        }
    }

    fn snap(&self, node: &str) -> Snap<'_> {
        Snap {
            nodes: &self.nodes,
            which: self.index(node),
            name: &self.site.config.k8s.snap,
        }
    }

    /// `files` are those of this node and of the other one.
    fn go_through(
        &self,
        stage: &Stage,
        files: Option<[&SnapFile; 2]>,
        timeout: u64,
    ) -> Result<(), Failure> {
        let within = Duration::from_secs(timeout);
        if stage.begins.is_some() && self.site.config.k8s.distribution.manager.is_some() {
            self.wait_for_features(within)?;
        }
        for step in &stage.steps {
            outln!("{}", step.words());
            match step {
                RefreshStep::Refresh(node) => {
                    let source: &[&str] = match files.map(|files| files[self.index(node)]) {
                        Some(file) => &["--file", &file.snap, "--assert", &file.assertions],
                        None => &["--channel", &stage.channel],
                    };
                    self.refresh(node, source, timeout)?
                }
                RefreshStep::Move(node) => r#move::to(self.site, node, within)?,
            }
            until_both(self.site, within, PairStatus::has_spare_but_for_versions)?;
            let (RefreshStep::Refresh(node) | RefreshStep::Move(node)) = step;
            crate::serving::until_serving(self.site, node)?;
        }
        Ok(())
    }

    /// After a refresh of both nodes, k8sd upgrades its features, such as the network. They may not skip a version either.
    fn wait_for_features(&self, within: Duration) -> Result<(), String> {
        let (api, mut printed) = (self.site.kube()?, wait::Printed::default());
        let ended = wait::until(wait::deadline(within), BETWEEN, || {
            let pending =
                upgrade::unfinished(&*api).unwrap_or_else(|error| Some(error.to_string()));
            if let Some(what) = pending.as_ref().filter(|what| printed.is_new(what)) {
                outln!("  waiting for the last upgrade: {what}");
            }
            Ok::<_, String>(pending.is_none().then_some(()))
        })?;
        ended.ok_or_else(|| {
            format!(
                "{}: `k8s kubectl get upgrades` and `k8s status` say more",
                printed.last()
            )
        })
    }

    /// Keeps snapd from refreshing the snap by itself on either node.
    fn hold(&self) -> Result<(), String> {
        self.nodes
            .names
            .iter()
            .try_for_each(|node| self.snap(node).hold())
    }

    fn refresh(&self, node: &str, source: &[&str], timeout: u64) -> Result<(), String> {
        let words = [
            "refresh",
            "--here",
            "--yes",
            "--timeout",
            &timeout.to_string(),
        ];
        self.nodes
            .command(self.index(node), &[&words, source].concat())
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, resyncing};

    use super::*;

    #[test]
    fn a_refresh_begins_only_while_the_other_node_can_take_over() {
        assert_eq!(roles(&healthy()), Ok(["haone".into(), "hatwo".into()]));
        let why = roles(&resyncing()).unwrap_err();
        assert!(
            why.starts_with("nothing was done: haone is the voter. hatwo CANNOT"),
            "{why}"
        );
    }
}
