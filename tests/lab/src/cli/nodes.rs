//! The options that say what the nodes are made of.

use crate::places::Places;
use crate::snap::{ApiServer, Datastore, Setup, Snap, Snapd, Userland};
use crate::{form, host, image, readme, skip, up};
use anyhow::{Result, ensure};
use clap::Args;
use std::path::PathBuf;

#[derive(Args)]
pub struct UpArgs {
    /// The project's package to install; by default the newest in target/deb
    #[arg(long, value_name = "FILE", conflicts_with = "bare")]
    pub package: Option<PathBuf>,
    /// Install no package: nodes as they are before two-node-ha
    #[arg(long)]
    pub bare: bool,
    /// Debian of the nodes
    #[arg(long, value_enum, default_value_t, value_name = "NAME")]
    pub suite: image::Suite,
    /// How that is set up
    #[arg(long, value_enum, default_value_t, value_name = "KIND")]
    pub userland: Userland,
    /// The datastore of Kubernetes
    #[arg(long, value_enum, default_value_t, value_name = "NAME")]
    pub datastore: Datastore,
    /// kube-apiserver and kubectl [default: real with workloads and in `bench datastores`, else stand-in]
    #[arg(long, value_enum, value_name = "KIND")]
    pub api_server: Option<ApiServer>,
    /// snapd and its command
    #[arg(long, value_enum, default_value_t, value_name = "KIND")]
    pub snapd: Snapd,
    /// The real control plane, and an application in containers on an address that follows [default: in `bench
    /// workloads`, and in the demo on etcd without --api-server]
    #[arg(long, conflicts_with = "api_server")]
    pub workloads: bool,
    /// The same with the storage, and PostgreSQL on a claim [default: in `bench storage`, and in that demo]
    #[arg(long, conflicts_with_all = ["api_server", "bare"])]
    pub storage: bool,
    /// Workloads with a pod network: kube-proxy, CNI plugins and CoreDNS, on a slower kernel
    #[arg(long, conflicts_with_all = ["api_server", "userland"])]
    pub network: bool,
    /// A third machine as the witness, and no fence device
    #[arg(long, conflicts_with = "bare")]
    pub witness: bool,
    /// How the pair comes to its first start [default: new in the demo, else cached]
    #[arg(long, value_enum, value_name = "HOW", conflicts_with = "bare")]
    pub setup: Option<Setup>,
    /// Memory of each node in MiB [default: 768, with a real API server 1536]
    #[arg(long, value_name = "MIB")]
    pub memory: Option<u32>,
    /// Size of the volume in MiB [default: 192, on etcd 640]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(192..=65536))]
    pub volume: Option<u32>,
    /// Corosync's token [default: product in the demo and in `bench datastores`, else lab]
    #[arg(long, value_enum, value_name = "WHOSE", conflicts_with = "bare")]
    pub token: Option<form::Token>,
}

pub fn plan(places: &Places, args: &UpArgs) -> Result<up::Plan> {
    host::check_requirements()?;
    let package = if args.bare {
        None
    } else {
        Some(package(places, args)?)
    };
    let snap = snap(places, args)?;
    let usual = match snap.setup {
        Setup::Readme => form::Room::around(readme::VOLUME),
        Setup::Cached | Setup::New | Setup::Ansible => form::Room::usual(snap.datastore),
    };
    Ok(up::Plan {
        snap,
        suite: args.suite,
        memory: args.memory.unwrap_or(match snap.api_server {
            ApiServer::StandIn => 768,
            ApiServer::Real => 1536,
        }),
        package,
        package_follows: false,
        from: None,
        room: args
            .volume
            .map_or(usual, form::Room::around)
            .beside(if snap.storage { 4096 } else { 0 }),
        token: args.token.unwrap_or_default(),
    })
}

/// The snap that was asked for, with the stand-in if the real API server cannot be installed and no workloads need it.
pub fn snap(places: &Places, args: &UpArgs) -> Result<Snap> {
    let datastore = args.datastore;
    let mut api_server = args.api_server.unwrap_or_default();
    ensure!(
        !args.network || datastore != Datastore::Microk8s,
        "the stand-in for kubelite has no kube-proxy: leave --network out"
    );
    let workloads = args.workloads || args.storage || args.network;
    if workloads {
        api_server = ApiServer::Real;
    } else if api_server == ApiServer::Real {
        if let Err(why) = image::kubernetes(places) {
            skip::report(
                places,
                "the real kube-apiserver",
                &format!("{why:#}; the nodes get its stand-in"),
            )?;
            api_server = ApiServer::StandIn;
        }
    }
    let setup = args.setup.unwrap_or_default();
    ensure!(
        setup != Setup::Readme || (args.volume.is_none() && args.token.is_none()),
        "--setup readme takes the README's configuration as it stands: leave --volume and --token out"
    );
    Ok(Snap {
        setup,
        userland: args.userland,
        datastore,
        api_server,
        snapd: args.snapd,
        workloads,
        network: args.network,
        storage: args.storage,
        witness: args.witness || matches!(setup, Setup::Readme | Setup::Ansible),
    })
}

/// The package asked for, or the newest one built.
fn package(places: &Places, args: &UpArgs) -> Result<PathBuf> {
    if let Some(package) = &args.package {
        return Ok(package.clone());
    }
    places.newest_package()
}
