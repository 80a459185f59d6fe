//! Bringing an instance up.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::image::{self, Parts};
use crate::places::Places;
use crate::release::Release;
use crate::snap::{ApiServer, Datastore, Setup, Snap, Snapd};
use crate::supervisor::protocol::Spec;
use crate::supervisor::try_lock;
use crate::wait::{self, Seen};
use crate::{artefacts, form, host, progress, server, witness};
use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A boot takes 15 s on an idle machine of two cores; this is for the real snapd's first one, on a busy machine.
pub const BOOT_LIMIT: Duration = Duration::from_secs(480);

/// What an instance is to be made of.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// Debian of both nodes.
    pub suite: image::Suite,
    /// Their k8s snap.
    pub snap: Snap,
    /// Memory of each node, in MiB.
    pub memory: u32,
    /// The project's package; none for bare nodes.
    pub package: Option<PathBuf>,
    /// Whether bare nodes get a package once they are a cluster. Standard input names it.
    pub package_follows: bool,
    /// The version that sets the cluster up, in a campaign's round that begins with an upgrade.
    pub from: Option<Release>,
    /// Room for the databases.
    pub room: form::Room,
    /// Corosync's token.
    pub token: form::Token,
}

impl Plan {
    /// Makes room for a datastore of so many MB, where it is more than a little one.
    pub fn hold(&mut self, mb: u32) {
        if mb <= 1 {
            return;
        }
        // On the volume: two snapshots, the log behind them, the same again in the copy from before a takeover, and
        // room to spare.
        let usual = form::Room::usual(self.snap.datastore);
        self.room = form::Room {
            volume: usual.volume + 10 * mb,
            // Beside the volume itself: the spare directories of the databases, and the replaced ones.
            beyond: usual.beyond + 10 * mb + 12 * mb,
        };
        // dqlite keeps the database and the log behind the last snapshot in memory, and a snapshot while
        // it is written.
        self.memory += 6 * mb;
    }
}

/// Makes or finds the images.
///
/// # Errors
/// When one cannot be made.
pub fn images(places: &Places, plan: &Plan) -> Result<(image::Kernel, PathBuf)> {
    let parts = parts(places, plan)?;
    let system = image::system(places, &parts)?;
    Ok((parts.kernel, system))
}

/// Makes or finds what goes into the nodes' image.
pub fn parts(places: &Places, plan: &Plan) -> Result<Parts> {
    // Side by side: the one is waiting for a mirror, the other compiles.
    std::thread::scope(|scope| {
        let compiled = scope.spawn(|| {
            let standins = image::standins(places)?;
            let etcd = (plan.snap.datastore == Datastore::Etcd).then(|| image::etcd(places));
            anyhow::Ok((Some(standins), etcd.transpose()?))
        });
        let fetched = fetch_parts(places, plan);
        let compiled = compiled
            .join()
            .unwrap_or_else(|_| bail!("the making of the stand-ins panicked"));
        let (fetched, (standins, etcd)) = (fetched?, compiled?);
        Ok(Parts {
            standins,
            etcd,
            ..fetched
        })
    })
}

/// The parts that are not compiled.
fn fetch_parts(places: &Places, plan: &Plan) -> Result<Parts> {
    let (kernel, base) = (
        image::kernel(places, plan.snap.network)?,
        image::base(places, plan.suite)?,
    );
    let kubernetes = (plan.snap.api_server == ApiServer::Real).then(|| image::kubernetes(places));
    let debs = |wanted: bool, names: &[&str]| {
        wanted
            .then(|| image::debs(places, &base, names))
            .transpose()
    };
    Ok(Parts {
        snap: plan.snap.datastore.snap(),
        standins: None,
        etcd: None,
        kubernetes: kubernetes.transpose()?,
        containers: debs(
            plan.snap.workloads,
            &["containerd", "runc", "busybox-static", "postgresql"]
                [..3 + usize::from(plan.snap.storage)],
        )?,
        network: plan
            .snap
            .network
            .then(|| image::network(places))
            .transpose()?,
        cni: debs(
            plan.snap.network,
            &["iptables", "containernetworking-plugins"],
        )?,
        snapd: debs(plan.snap.snapd == Snapd::Real, &["snapd"])?,
        xfs: debs(plan.snap.storage, &["xfsprogs", "rsync", "restic"])?,
        server: debs(
            plan.snap.is_server(),
            &server::list_packages(plan.snap.userland),
        )?,
        updates: debs(plan.snap.is_server(), &server::UPDATED)?,
        modules: places.modules.clone(),
        base,
        package: plan.package.clone(),
        kernel,
    })
}

/// The kernel and both disks, made where they are not cached.
///
/// # Errors
/// When one cannot be made.
pub fn prepare(places: &Places, plan: &Plan) -> Result<(image::Kernel, [PathBuf; 2])> {
    let (kernel, system) = images(places, plan)?;
    let disks = match plan.package {
        Some(_) if plan.snap.setup == Setup::Cached => form::disks(places, plan, &kernel, &system)?,
        Some(_) | None => [system.clone(), system],
    };
    Ok((kernel, disks))
}

/// The whole of it: images, disks, supervisor, both nodes booted.
///
/// # Errors
/// When any of it fails; nothing is left running then.
pub fn bring(places: &Places, plan: &Plan) -> Result<Lab> {
    let (kernel, disks) = prepare(places, plan)?;
    let lab = lay_out(places, plan, &kernel, [&disks[0], &disks[1]])?;
    let ready = if plan.snap.setup == Setup::Cached {
        boot(&lab, &NODES).and_then(|()| match plan.snap.witness {
            true => witness::prepare(&lab, plan),
            false => Ok(()),
        })
    } else {
        form::new_machines::prepare(&lab, plan)
    };
    ready.inspect_err(|_| artefacts::collect(&lab, &places.name))?;
    Ok(lab)
}

/// Starts the supervisor and lays out the nodes with these disks; boots nothing yet.
///
/// # Errors
/// When the instance is up already or cannot be set up.
pub fn lay_out(
    places: &Places,
    plan: &Plan,
    kernel: &image::Kernel,
    disks: [&Path; 2],
) -> Result<Lab> {
    if Lab::is_up(places) {
        bail!(
            "the lab {:?} is up already; `two-node-ha-lab down` ends it",
            places.name
        );
    }
    fs::create_dir_all(&places.instance)
        .with_context(|| format!("make {}", places.instance.display()))?;
    if try_lock(&places.instance)?.is_none() {
        bail!(
            "the lab {:?} is just being started or ended by another process",
            places.name
        );
    }
    // Everything else of a crashed run died with its supervisor; the directory is what may be left.
    fs::remove_dir_all(&places.instance)
        .with_context(|| format!("remove {}", places.instance.display()))?;
    for (node, disk) in NODES.into_iter().zip(disks) {
        let bin = places.host_dir(node.name()).join("bin");
        fs::create_dir_all(&bin).with_context(|| format!("make {}", bin.display()))?;
        install_hands(&bin.join("lab"))?;
        copy_disk(disk, &places.node(node.name()).join("disk.img"))?;
    }
    let spec = Spec {
        kernel: kernel.program(),
        preload: kernel.preload(),
        libraries: kernel.libraries(),
        memory: plan.memory,
        snap: plan.snap,
        instance: places.name.clone(),
        dir: places.instance.clone(),
        socket: places.socket.clone(),
    };
    Lab::start(places, &spec)
}

/// Copies an image, sparse, sharing blocks where the file system can.
///
/// # Errors
/// When the copy fails.
pub fn copy_disk(from: &Path, to: &Path) -> Result<()> {
    host::run(
        "cp",
        &[
            "--sparse=always".as_ref(),
            "--reflink=auto".as_ref(),
            from.as_os_str(),
            to.as_os_str(),
        ],
    )
    .with_context(|| format!("copy {}", from.display()))
    .map(drop)
}

/// This program, where the nodes find it: it is their hands and their fence agent, too.
pub fn install_hands(to: &Path) -> Result<()> {
    let own = host::own_path();
    // Smaller is faster: the nodes read it page by page through hostfs.
    if host::find("strip").is_none()
        || host::run("strip", &["-o".as_ref(), to.as_os_str(), own.as_os_str()]).is_err()
    {
        fs::copy(&own, to).with_context(|| format!("copy {}", own.display()))?;
    }
    Ok(())
}

/// Boots these nodes and waits until they have started everything.
///
/// # Errors
/// When one does not come up.
pub fn boot(lab: &Lab, nodes: &[Node]) -> Result<()> {
    boot_with(lab, nodes, &[])
}

/// As [`boot`], with more words on the kernels' command lines.
///
/// # Errors
/// As [`boot`].
pub fn boot_with(lab: &Lab, nodes: &[Node], words: &[&str]) -> Result<()> {
    let names: Vec<&str> = nodes.iter().map(|n| n.name()).collect();
    progress::step(&format!("booting {}", names.join(" and ")), || {
        for node in nodes {
            lab.boot(*node, words)?;
        }
        for node in nodes {
            hands(lab, *node)?;
        }
        for node in nodes {
            settled(lab, *node)?;
        }
        Ok(())
    })
}

/// Waits until the node's hands answer.
///
/// # Errors
/// When the node goes down again or takes too long.
pub fn hands(lab: &Lab, node: Node) -> Result<()> {
    wait::quietly(&format!("{node} to start"), BOOT_LIMIT, || {
        let status = lab.status()?;
        let status = status.node(node);
        if let Some(why) = &status.off_because {
            bail!("{node} went down while it started: {why}");
        }
        Ok(match &status.boot_id {
            Some(_) => Seen::Ready(()),
            None => Seen::NotYet("its hands have not reported yet".to_owned()),
        })
    })
}

/// Waits until the node has no start jobs left.
///
/// # Errors
/// When it takes too long; says which jobs are left.
pub fn settled(lab: &Lab, node: Node) -> Result<()> {
    let asked = ["systemctl", "is-system-running", "--wait"];
    wait::quietly(
        &format!("{node} to finish its start"),
        BOOT_LIMIT,
        || match lab.try_run(node, &asked, BOOT_LIMIT) {
            Ok(output) if ["running", "degraded"].contains(&output.out.trim()) => {
                Ok(Seen::Ready(()))
            }
            // It has ended without a word at the very moment when the start was finished: ask again.
            Ok(output) => Ok(Seen::NotYet(format!(
                "exit {}: {}{}",
                output.code, output.out, output.err
            ))),
            Err(error) => Err(error),
        },
    )
    .or_else(|error| {
        let jobs = lab.try_run(
            node,
            &["systemctl", "list-jobs", "--no-pager"],
            Duration::from_secs(20),
        );
        let jobs = jobs.map_or_else(|e| format!("{e:#}"), |o| o.out);
        bail!("{error:#}\njobs under way:\n{jobs}")
    })
}
