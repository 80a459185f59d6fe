//! `two-node-ha refresh`: a newer revision of the snap on both nodes, one after the other.
//!
//! snapd stops the services that it refreshes, and k8s-dqlite hands the voter role over when it is stopped by SIGTERM,
//! to a disk that is not replicated. Only a spare is refreshed therefore: it has no role to hand over.

mod minors;
mod plan;

use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_command::{Call, succeed};

use super::pair;
use super::status::picture::PairStatus;
use super::status::picture_of;
use super::until_both::until_both;
use super::{Selection, confirmed, finished, r#move, site};
use crate::failure::Failure;
use crate::k8s::installed::Installed;
use crate::k8s::revision;
use crate::kube::upgrade;
use crate::login::Login;
use crate::site::Site;
use crate::wait;
use minors::Stage;
use plan::RefreshStep;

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
    #[arg(long, value_name = "TRACK/RISK")]
    channel: Option<String>,
    #[command(flatten)]
    options: pair::Options,
    /// Refresh this node alone, which must not be the voter
    #[arg(long, conflicts_with = "ssh")]
    here: bool,
    /// Stop waiting for a node after this long; the operation continues
    #[arg(long, value_name = "SECONDS", default_value_t = 1200)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

const QUICK: Duration = Duration::from_secs(60);
/// Timeout for `snap refresh`, including the download.
const DOWNLOAD: Duration = Duration::from_secs(3600);
/// Interval for polling which revision the services run.
const BETWEEN: Duration = Duration::from_secs(1);

pub fn run(args: &Args) -> ExitCode {
    finished(if args.here { here(args) } else { both(args) })
}

fn both(args: &Args) -> Result<(), Failure> {
    let site = site(&args.selection)?;
    let [voter, spare] = roles(&picture_of(&site))?;
    let address = site.peer.address.to_string();
    let login = Login::open(args.options.ssh.as_ref().unwrap_or(&address), &site.paths).map_err(|why| {
        format!(
            "{why}. Without it: `two-node-ha refresh --here` on {spare}, `two-node-ha move {spare}`, and the first \
             again on {voter}"
        )
    })?;
    let nodes = Nodes {
        site: &site,
        login: &login,
    };
    let (on_voter, on_spare) = (nodes.installed(&voter)?, nodes.installed(&spare)?);
    let (first, second) = ((voter.as_str(), &on_voter), (spare.as_str(), &on_spare));
    let channel = plan::channel(first, second, args.channel.as_deref())?;
    // `snap info` has no channels while the store cannot be reached.
    let info = nodes.output(&spare, &["snap", "info", &site.config.k8s.snap], QUICK);
    let distribution = site.config.k8s.distribution;
    let stages = minors::stages(
        distribution,
        first,
        second,
        channel,
        &info.unwrap_or_default(),
    )?;
    outln!("{}, {}", has(&voter, &on_voter), has(&spare, &on_spare));
    out!("{}", minors::describe(distribution, &stages));
    if stages.iter().all(|stage| stage.steps.is_empty()) {
        nodes.hold()?;
        outln!("there is nothing to refresh");
        return Ok(());
    }
    if args.options.dry_run {
        return Ok(());
    }
    confirmed(args.options.yes, "Go on?", "nothing was done")?;
    nodes.hold()?;
    for stage in &stages {
        nodes.go_through(stage, args.timeout).map_err(|why| {
            format!(
                "{why}. The same command resumes from here once `two-node-ha status` shows a healthy cluster; see \
                 two-node-ha-runbook(7), \"A newer k8s snap is to be installed\""
            )
        })?;
    }
    let (one, other) = (nodes.installed(&voter)?, nodes.installed(&spare)?);
    if one.revision != other.revision {
        return Err(format!(
            "{}, and {}: the channel has got another revision meanwhile. Run it once more",
            has(&voter, &one),
            has(&spare, &other)
        )
        .into());
    }
    outln!("both nodes run {} ({})", one.version, one.revision);
    Ok(())
}

fn has(node: &str, snap: &Installed) -> String {
    format!("{node} has {} ({})", snap.version, snap.revision)
}

/// The voter and the spare, if the spare can take over.
fn roles(picture: &PairStatus) -> Result<[String; 2], String> {
    let (_, words) = picture.outlook();
    match picture.voter() {
        Some(voter) if picture.is_well_but_for_versions() => {
            Ok([voter.name.clone(), picture.other(&voter.name).name.clone()])
        }
        _ => Err(format!(
            "nothing was done: {words} A refresh needs a healthy cluster; see `two-node-ha status`"
        )),
    }
}

/// Both nodes, with the rights of root on each.
struct Nodes<'a> {
    site: &'a Site,
    login: &'a Login,
}

impl Nodes<'_> {
    /// Runs a program on that node, and returns its output.
    fn output(&self, node: &str, words: &[&str], within: Duration) -> Result<String, String> {
        let call = match node == self.site.peer.name {
            true => self.login.call(words, within),
            false => Call::new(words[0], within).args(&words[1..]),
        };
        let output = succeed(&self.site.runner, &call).map_err(|why| format!("{node}: {why}"))?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn installed(&self, node: &str) -> Result<Installed, String> {
        let snap = &self.site.config.k8s.snap;
        let listed = self.output(node, &["snap", "list", snap], QUICK)?;
        Installed::of(&listed).ok_or_else(|| format!("`snap list {snap}` on {node} says: {listed}"))
    }

    fn go_through(&self, stage: &Stage, timeout: u64) -> Result<(), Failure> {
        let within = Duration::from_secs(timeout);
        if stage.begins.is_some() && self.site.config.k8s.distribution.manager.is_some() {
            self.wait_for_features(within)?;
        }
        for step in &stage.steps {
            outln!("{}", step.words());
            match step {
                RefreshStep::Refresh(node) => self.refresh(node, &stage.channel, timeout)?,
                RefreshStep::Move(node) => r#move::to(self.site, node, within)?,
            }
            until_both(self.site, within, PairStatus::is_well_but_for_versions)?;
        }
        Ok(())
    }

    /// After a refresh of both nodes, k8sd upgrades its features, such as the network. They may not skip a version either.
    fn wait_for_features(&self, within: Duration) -> Result<(), String> {
        let (api, mut printed) = (self.site.kube()?, wait::Printed::default());
        let ended = wait::until(wait::deadline(within), BETWEEN, || {
            let pending = upgrade::unfinished(&api).unwrap_or_else(|error| Some(error.to_string()));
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
        let config = &self.site.config;
        let hold = ["snap", "refresh", "--hold", &config.k8s.snap];
        let mut nodes = config.nodes.iter();
        nodes.try_for_each(|node| self.output(&node.name, &hold, QUICK).map(drop))
    }

    fn refresh(&self, node: &str, channel: &str, timeout: u64) -> Result<(), String> {
        let within = Duration::from_secs(timeout).saturating_add(DOWNLOAD + QUICK);
        let timeout = timeout.to_string();
        let words = ["two-node-ha", "refresh", "--here", "--yes"];
        let options = ["--channel", channel, "--timeout", &timeout];
        let said = self.output(node, &[&words[..], &options].concat(), within)?;
        out!("{said}");
        Ok(())
    }
}

/// Refreshes this node alone.
fn here(args: &Args) -> Result<(), Failure> {
    let site = site(&args.selection)?;
    let snap = site.config.k8s.snap.as_str();
    may_be_stopped(&picture_of(&site))?;
    let channel = args
        .channel
        .as_ref()
        .map(|channel| format!("--channel={channel}"));
    let mut refresh = vec!["refresh", snap];
    refresh.extend(channel.as_deref());
    if args.options.dry_run {
        outln!("snap {}", refresh.join(" "));
        return Ok(());
    }
    let question = "The snap of this node is refreshed, and its API server restarted. Continue?";
    confirmed(args.options.yes, question, "nothing was done")?;
    let call = Call::new("snap", DOWNLOAD).args(refresh);
    let said = when_snapd_is_free(QUICK, || succeed(&site.runner, &call));
    // Disable automatic refreshes even if this one failed: snapd might otherwise refresh from the new channel by
    // itself.
    let hold = Call::new("snap", QUICK).args(["refresh", "--hold", snap]);
    let held = succeed(&site.runner, &hold);
    out!("{}", String::from_utf8_lossy(&said?.stdout));
    held?;
    all_new(&site, Duration::from_secs(args.timeout))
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
fn all_new(site: &Site, within: Duration) -> Result<(), Failure> {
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
    mut command: impl FnMut() -> Result<T, String>,
) -> Result<T, String> {
    let mut refusal = String::new();
    let done = wait::until(wait::deadline(within), BETWEEN, || match command() {
        Err(why) if why.contains("change in progress") => {
            refusal = why;
            Ok(None)
        }
        result => result.map(Some),
    })?;
    done.ok_or(refusal)
}

#[cfg(test)]
mod tests {
    use super::super::status::situations::{healthy, on, resyncing};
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
            let mut answers = [Err(first.to_owned()), Ok(())].into_iter();
            when_snapd_is_free(within, || answers.next().unwrap())
        };
        assert_eq!(after(busy, QUICK), Ok(()));
        assert_eq!(after(busy, Duration::ZERO), Err(busy.into()));
        assert_eq!(after("no space", QUICK), Err("no space".into()));
    }
}
