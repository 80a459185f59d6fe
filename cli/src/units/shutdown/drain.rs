//! The first thing that a node does at its shutdown: it ends its pods with their grace, and the voter lets a spare that
//! is going too leave first. Each wait has a limit (I11).

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_config::{PodFailover, times};
use two_node_ha_host::{holder, lock, wait};
use two_node_ha_kube::{Api, ApiError, node, pod};
use two_node_ha_node::boot;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::workloads::Pod;
use two_node_ha_planner::workloads::shutdown::{list_kept, list_remaining, list_waves};
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::drain::list_claim_users;

use super::COMMAND;

/// The node attribute that says that a node is shutting down. Pacemaker forgets it when the node has left. It needs no
/// login, which a machine refuses while it shuts down.
const GOING: &str = "two-node-ha-shutdown";
/// How long the API may take for one request.
const SILENCE: Duration = Duration::from_secs(10);
/// A kubelet looks at the status of its node every 10 s.
const NODE_REPORT: Duration = Duration::from_secs(15);
const BETWEEN: Duration = Duration::from_millis(500);

pub(super) fn run(site: &Site) -> Result<(), Failure> {
    let announce =
        Call::new("attrd_updater", COMMAND).args(["--private", "--name", GOING, "--update", "yes"]);
    if let Err(why) = succeed(&site.runner, &announce) {
        outln!("{} is not told of this shutdown: {why}", site.peer.name);
    }
    if site.config.workloads.failover == PodFailover::Fenced && site.paths.token().exists() {
        let own = site.clone();
        let ended = give_up_if_silent(SILENCE, move |progress| {
            end_pods(&own, &*own.kube()?, progress)
        });
        if let Err(why) = ended {
            errln!("warning: not all pods have ended, and the others get SIGTERM later: {why}");
        }
    }
    if holder::is_held(&site.paths).unwrap_or(false) {
        wait_for_spare(site, times::SHUTDOWN_SPARE);
    }
    Ok(())
}

/// Does the work on a thread, and leaves that behind once it has shown no progress for this long.
pub(super) fn give_up_if_silent(
    silence: Duration,
    work: impl FnOnce(&dyn Fn()) -> Result<(), String> + Send + 'static,
) -> Result<(), String> {
    let (send, news) = channel();
    let thread = std::thread::Builder::new().spawn(move || {
        let result = work(&|| drop(send.send(None)));
        let _ = send.send(Some(result));
    });
    thread.map_err(|error| error.to_string())?;
    loop {
        match news.recv_timeout(silence) {
            Ok(None) => {}
            Ok(Some(result)) => return result,
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                return Err(format!(
                    "Kubernetes' API has not answered for {} s",
                    silence.as_secs()
                ));
            }
        }
    }
}

/// systemd holds the role's stop back until this command has ended, and Pacemaker would fence the node for that.
fn is_awaited(site: &Site) -> bool {
    lock::is_held(&site.paths.role_stopping()).unwrap_or(false)
}

pub(super) fn end_pods(site: &Site, api: &dyn Api, progress: &dyn Fn()) -> Result<(), String> {
    let Some(name) = cordon(site, api, progress)? else {
        return Ok(());
    };
    let claim_users = list_claim_users(api, site.config.storage.as_ref())?;
    progress();
    let pods = pod::list(api)?;
    keep_pods(site, api, list_kept(&pods, &name), progress)?;
    let [first, last] = list_waves(&pods, &name, &claim_users);
    if !first.is_empty() {
        let deadline = wait::deadline(times::SHUTDOWN_PODS);
        end_wave(site, api, &first, times::SHUTDOWN_PODS, progress)?;
        wait_for_volumes(site, api, wait::left(deadline).min(NODE_REPORT), progress)?;
    }
    if let Some(storage) = site.config.storage.as_ref().filter(|_| !last.is_empty()) {
        end_wave(site, api, &last, storage.stop_timeout, progress)?;
    }
    Ok(())
}

/// Waits for the kubelet's report that frees the attached volumes for the other node. A pod that stays may keep one.
fn wait_for_volumes(
    site: &Site,
    api: &dyn Api,
    limit: Duration,
    progress: &dyn Fn(),
) -> Result<(), ApiError> {
    wait::until(wait::deadline(limit), BETWEEN, || {
        progress();
        let uses = node::find(&node::list(api)?, &site.me).is_some_and(|own| own.uses_volumes());
        Ok((!uses || is_awaited(site)).then_some(()))
    })
    .map(drop)
}

/// Returns the name of this node, unless its kubelet would end no pod.
fn cordon(site: &Site, api: &dyn Api, progress: &dyn Fn()) -> Result<Option<String>, String> {
    let boot = boot::read_id(&site.paths).map_err(|error| error.to_string())?;
    let attempt = || {
        progress();
        let nodes = node::list(api)?;
        let Some(own) = node::find(&nodes, &site.me).filter(|own| own.view().ready) else {
            return Ok(None);
        };
        own.cordon_for_shutdown(api, &boot)?;
        Ok::<_, ApiError>(Some(own.name().to_owned()))
    };
    // The kubelet changes the Node, too.
    Ok(attempt().or_else(|_| attempt()).or_else(|_| attempt())?)
}

fn keep_pods<'a>(
    site: &Site,
    api: &dyn Api,
    pods: impl Iterator<Item = &'a Pod>,
    progress: &dyn Fn(),
) -> Result<(), ApiError> {
    let deadline = wait::deadline(SILENCE);
    for pod in pods {
        progress();
        if wait::left(deadline).is_zero() || is_awaited(site) {
            errln!("warning: {pod} has no controller, and may be deleted: no time is left");
            continue;
        }
        match pod::keep(api, pod) {
            Ok(()) => outln!("{pod} has no controller, and stays on this node"),
            Err(error) if error.status.is_none() => return Err(error),
            Err(error) => errln!("warning: {pod} has no controller, and may be deleted: {error}"),
        }
    }
    Ok(())
}

fn end_wave(
    site: &Site,
    api: &dyn Api,
    wave: &[Pod],
    limit: Duration,
    progress: &dyn Fn(),
) -> Result<(), ApiError> {
    outln!(
        "ending pods on {}, for up to {} s: {}",
        site.me.name,
        limit.as_secs(),
        wave.len()
    );
    let deadline = wait::deadline(limit);
    let mut ending = Vec::new();
    for pod in wave
        .iter()
        .take_while(|_| !wait::left(deadline).is_zero() && !is_awaited(site))
    {
        progress();
        match pod
            .terminating
            .map_or_else(|| pod::end(api, pod), |_| Ok(()))
        {
            Ok(()) => ending.push(pod.clone()),
            Err(error) if error.status.is_none() => return Err(error),
            Err(error) if error.is_outdated() => {}
            Err(error) => errln!("warning: {pod} is not ended: {error}"),
        }
    }
    let mut left = Vec::new();
    wait::until(deadline, BETWEEN, || {
        progress();
        left = list_remaining(&ending, &pod::list(api)?)
            .iter()
            .map(ToString::to_string)
            .collect();
        Ok((left.is_empty() || is_awaited(site)).then_some(()))
    })?;
    if !left.is_empty() {
        errln!(
            "warning: these pods are not waited for any longer: {}",
            left.join(", ")
        );
    }
    Ok(())
}

/// The spare needs this node's API for its own pods, and must not be given the role. If it leaves while this node is the
/// primary, DRBD records that this copy is the newest, and this node goes on after a boot without the others.
pub(super) fn wait_for_spare(site: &Site, limit: Duration) {
    let peer = &site.peer.name;
    let ask =
        Call::new("attrd_updater", COMMAND).args(["--name", GOING, "--query", "--node", peer]);
    let answer = succeed(&site.runner, &ask);
    if !answer.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains("value=\"yes\""))
    {
        return;
    }
    outln!(
        "{peer} is shutting down, too: it gets no role, and is waited for up to {} s",
        limit.as_secs()
    );
    let has_left = wait::until(wait::deadline(limit), BETWEEN, || {
        let status = query::status(&site.runner)?;
        Ok::<_, query::Error>(
            (is_awaited(site) || !status.node(peer).is_some_and(|node| node.online)).then_some(()),
        )
    });
    if !matches!(has_left, Ok(Some(()))) {
        errln!("warning: {peer} has not left. After a boot, this node may wait for it");
    }
}
