//! Command line: what a person can ask of the lab.

mod nodes;
#[cfg(test)]
mod tiers;

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::places::Places;
use crate::release::Release;
use crate::scenario::Length;
use crate::snap::{ApiServer, Datastore, Setup, Userland};
use crate::supervisor::protocol::Event;
use crate::{
    agent, application, artefacts, bench, campaign, control, copies, demo, ending, form, image,
    interrupt, lanes, launch, logs, progress, released, scenario, shell, skip, soak, supervisor,
    trouble, up,
};
use anyhow::{Context, Result, ensure};
use clap::{Args, Parser, Subcommand};
use nodes::{UpArgs, plan, snap};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Two real nodes of a two-node-ha cluster in User Mode Linux.
///
/// Real systemd, udev, DRBD, Corosync, Pacemaker, OpenSSH, etcd and dqlite, with the project's package
/// installed. Needs root (it asks sudo) and x86-64, but neither KVM nor any network but the one to
/// Debian's packages and Go's modules at the first run. Images are cached in $TWO_NODE_HA_LAB_CACHE,
/// by default .lab/cache in the repository. `smoke` and `campaign` work on two labs
/// side by side.
///
/// With $TWO_NODE_HA_LAB_MODULES, a directory like /lib/modules, the nodes load what is in it in
/// place of their kernel's own modules: DRBD 9, say, as VERSION/updates/drbd.ko.
#[derive(Parser)]
#[command(name = "two-node-ha-lab", version, disable_help_subcommand = true)]
struct Cli {
    /// Name of the instance; several may run side by side [default: default, or the name of what is run]
    #[arg(long, global = true, value_name = "NAME")]
    instance: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Build what is not cached, boot both nodes, wait until they are usable
    Up(UpArgs),
    /// Build the parts of the nodes that need no package, if they are not cached
    Images {
        #[command(flatten)]
        up: UpArgs,
        /// Also run gofmt, go vet and the tests of the stand-ins
        #[arg(long)]
        vet: bool,
    },
    /// End the lab: power off both nodes and remove everything of it but the cache
    Down,
    /// Run a program in a node: its output and exit code become ours
    Run {
        /// haone or hatwo
        node: String,
        /// Seconds until the program is killed
        #[arg(long, default_value_t = 600)]
        limit: u64,
        /// Program and arguments
        #[arg(
            required = true,
            trailing_var_arg = true,
            allow_hyphen_values = true,
            value_name = "CMD"
        )]
        argv: Vec<String>,
    },
    /// A shell in a node
    Shell {
        /// haone or hatwo
        node: String,
    },
    /// The journals of this boot, merged by time; of a node that is off, from its disk
    Logs {
        /// haone or hatwo; both without it
        node: Option<String>,
        /// Go on printing what comes; of one node
        #[arg(long, short, requires = "node")]
        follow: bool,
    },
    /// Bring up a lab, cut the power of the primary under a stream of writes, show what survived
    #[command(mut_arg("datastore", |arg| arg.default_value(Datastore::OF_DEMO.name())))]
    Demo {
        #[command(flatten)]
        up: UpArgs,
        /// Boot the nodes while the package is being built, and then read its path from standard input
        #[arg(long, conflicts_with_all = ["package", "bare", "setup", "userland", "witness"])]
        package_follows: bool,
    },
    /// Run all scenarios, or those that are named
    Smoke(ScenarioArgs),
    /// Random faults at random moments under writes, round after round, and what came of each
    Campaign {
        #[command(flatten)]
        up: UpArgs,
        #[command(flatten)]
        wish: campaign::Wish,
    },
    /// Hours of service with a power cut each, and what the agents need of memory, files, threads, disk and journal:
    /// none of it may grow
    Soak {
        #[command(flatten)]
        up: UpArgs,
        #[command(flatten)]
        wish: soak::Wish,
    },
    /// Measure what takes time on a running cluster: our fence handlers against drbd-utils', a resync, and takeovers
    Bench {
        #[command(flatten)]
        up: UpArgs,
        #[command(flatten)]
        order: bench::Order,
    },
    /// Upgrade a cluster of a released package to this one, a node at a time, under writes
    Upgrade {
        #[command(flatten)]
        up: UpArgs,
        /// The released version
        #[arg(long, value_enum, value_name = "VERSION")]
        from: Release,
        /// An apt repository with a newer one
        #[arg(long, value_name = "DIRECTORY")]
        repository: PathBuf,
    },
    /// Cut the power of a node: SIGKILL to its kernel
    Cut {
        /// haone or hatwo
        node: String,
    },
    /// Switch a node on that is off
    Boot {
        /// haone or hatwo
        node: String,
    },
    /// Whether a node that was fenced or reboots is started again: on or off (the default)
    AutoBoot {
        /// on or off
        #[arg(value_parser = ["on", "off"])]
        state: String,
    },
    /// Pull the cables of a node, or cut the two from each other
    Partition {
        /// haone or hatwo; without it both stay reachable from outside, but not from each other
        node: Option<String>,
    },
    /// Plug all cables in again
    Heal,
    /// Delay or throttle what a node sends; without options it is as fast as ever again
    Slow {
        /// haone or hatwo
        node: String,
        /// Such as 50ms
        #[arg(long, value_name = "TIME")]
        delay: Option<String>,
        /// Such as 1mbit
        #[arg(long, value_name = "RATE")]
        rate: Option<String>,
    },
    /// Fill a file system of a node to the last block
    Fill {
        /// haone or hatwo
        node: String,
        /// A directory on the file system
        path: String,
    },
    /// Remove what `fill` wrote
    Unfill {
        /// haone or hatwo
        node: String,
        /// The directory given to `fill`
        path: String,
    },
    /// What is running
    Status {
        /// As JSON
        #[arg(long)]
        json: bool,
    },
    /// Build what is not cached of the program that starts real dqlite for the tests of
    /// crates/dqlite, and print its directory: `make` is the program, `generation` its dqlite
    Dqlite {
        /// Debian suite that the dqlite is of
        #[arg(value_parser = ["trixie", "bookworm"])]
        suite: String,
    },
    /// Download the package of restic for tests/against-restic, unless it is cached, and print its directory
    Restic {
        /// Debian suite that it is of
        suite: crate::image::Suite,
    },
    #[command(hide = true)]
    InternalLane {
        plan: String,
        #[arg(long)]
        whole: bool,
        #[arg(long)]
        keep: bool,
    },
    #[command(hide = true)]
    InternalSupervisor { dir: PathBuf },
    #[command(hide = true)]
    InternalKeeper {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    #[command(hide = true)]
    InternalInit {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    #[command(hide = true)]
    InternalGuest { tty: PathBuf },
    #[command(hide = true)]
    InternalSums {
        device: PathBuf,
        from: usize,
        to: usize,
        piece: usize,
    },
}

#[derive(Args)]
struct ScenarioArgs {
    #[command(flatten)]
    up: UpArgs,
    /// Only these scenarios, in the order of the list
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    /// Print the scenarios and what each proves
    #[arg(long)]
    list: bool,
    /// Leave the lab as it is after the first failure
    #[arg(long)]
    keep: bool,
    /// With all repetitions
    #[arg(long)]
    whole: bool,
    /// Labs side by side, called INSTANCE-1 and so on; each takes the next scenario that waits
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    lanes: u8,
}

/// Does what the command line says; returns the exit code.
///
/// # Errors
/// When it cannot be done.
pub fn main() -> Result<i32> {
    let mut args = std::env::args();
    let own_name = args.next().unwrap_or_default();
    if Path::new(&own_name)
        .file_name()
        .is_some_and(|n| n == "fence_lab")
    {
        return control::fence::main(&args.collect::<Vec<_>>());
    }
    let cli = Cli::parse();
    match &cli.command {
        Command::InternalSupervisor { dir } => return supervisor::main(dir).map(|()| 0),
        Command::InternalKeeper { args } => return launch::keeper(args),
        Command::InternalInit { args } => return launch::init(args),
        Command::InternalGuest { tty } => return control::guest::serve(tty).map(|()| 0),
        Command::InternalSums {
            device,
            from,
            to,
            piece,
        } => return copies::print_sums(device, *from..*to, *piece).map(|()| 0),
        _ => {}
    }
    let usual = match cli.command {
        Command::Demo { .. } => "demo",
        Command::Smoke(_) => "smoke",
        Command::Bench { .. } => "bench",
        Command::Campaign { .. } => "campaign",
        Command::Soak { .. } => "soak",
        Command::Upgrade { .. } => "upgrade",
        _ => "default",
    };
    let places = Places::new(cli.instance.as_deref().unwrap_or(usual))?;
    if !nix::unistd::geteuid().is_root() {
        return as_root(&places);
    }
    interrupt::listen()?;
    let connect = || Lab::connect(&places);
    match cli.command {
        Command::Up(args) => command_up(&places, &args),
        Command::Images { up: mut args, vet } => {
            args.bare = true;
            let plan = plan(&places, &args)?;
            up::parts(&places, &plan)?;
            if plan.snap.witness {
                crate::witness::download(&places, &plan)?;
            }
            if vet {
                image::vet_standins(&places)?;
            }
            Ok(0)
        }
        Command::Down => ending::end(&places).map(|()| 0),
        Command::Run { node, limit, argv } => command_run(&places, &node, limit, &argv),
        Command::Shell { node } => shell::open(&connect()?, Node::parse(&node)?),
        Command::Logs { node, follow } => {
            command_logs(&connect()?, node.as_deref(), follow).map(|()| 0)
        }
        Command::Demo {
            up,
            package_follows,
        } => command_demo(&places, up, package_follows),
        Command::Smoke(args) => command_scenarios(&places, &args),
        Command::Campaign { up: args, wish } if wish.is_a_question() => campaign::answer(
            &places,
            &wish,
            campaign::Kind::of(args.suite, snap(&places, &args)?),
        ),
        Command::Campaign { up: mut args, wish } => {
            let asked = campaign::Kind::of(args.suite, snap(&places, &args)?);
            campaign::run(&places, asked, &wish, &mut |kind| {
                (args.datastore, args.suite, args.workloads) =
                    (kind.datastore, kind.suite, kind.workloads);
                (args.witness, args.storage) = (kind.witness, kind.storage);
                if kind.server == (args.userland == Userland::Plain) {
                    args.userland = if kind.server {
                        Userland::Ubuntu
                    } else {
                        Userland::Plain
                    };
                }
                let mut plan = plan(&places, &args)?;
                plan.hold(wish.size);
                plan.from = kind.from;
                Ok(plan)
            })
        }
        Command::InternalLane { plan, whole, keep } => {
            let length = if whole { Length::Whole } else { Length::Smoke };
            let plan = serde_json::from_str(&plan).context("understand what a lab is made of")?;
            lanes::main(&places, &plan, length, keep)
        }
        Command::Soak { up: args, wish } => soak::run(&places, &plan(&places, &args)?, &wish),
        Command::Bench {
            up: mut args,
            order,
        } => {
            if order.compares_releases() || order.needs_storage() {
                args.datastore = Datastore::Etcd;
            }
            if order.compares_datastores() || (order.compares_releases() || order.needs_storage()) {
                args.api_server.get_or_insert(ApiServer::Real);
                args.token.get_or_insert(form::Token::Product);
            }
            if order.needs_witness() {
                (args.witness, args.setup) = (true, Some(Setup::New));
            }
            args.workloads |= order.moves_pods();
            args.storage |= order.needs_storage();
            bench::run(&places, plan(&places, &args)?, &order).map(|()| 0)
        }
        Command::Upgrade {
            up: args,
            from,
            repository,
        } => released::run(&places, &plan(&places, &args)?, from, &repository),
        Command::Slow { node, delay, rate } => trouble::slow(
            &connect()?,
            Node::parse(&node)?,
            delay.as_deref(),
            rate.as_deref(),
        )
        .map(|()| 0),
        Command::Fill { node, path } => {
            trouble::fill(&connect()?, Node::parse(&node)?, &path).map(|()| 0)
        }
        Command::Unfill { node, path } => {
            trouble::unfill(&connect()?, Node::parse(&node)?, &path).map(|()| 0)
        }
        Command::Cut { node } => connect()?.cut(Node::parse(&node)?).map(|_| 0),
        Command::Boot { node } => match Node::parse(&node)? {
            Node::Witness => crate::witness::switch_on(&connect()?).map(|()| 0),
            node => up::boot(&connect()?, &[node]).map(|()| 0),
        },
        Command::AutoBoot { state } => connect()?.auto_boot(state == "on").map(|()| 0),
        Command::Partition { node } => {
            let node = node.as_deref().map(Node::parse).transpose()?;
            connect()?.partition(node).map(|()| 0)
        }
        Command::Heal => connect()?.heal().map(|()| 0),
        Command::Status { json } => command_status(&places, json),
        Command::Dqlite { suite } => {
            println!("{}", image::real_dqlite(&places, &suite)?.display());
            Ok(0)
        }
        Command::Restic { suite } => {
            let base = image::base(&places, suite)?;
            println!("{}", image::debs(&places, &base, &["restic"])?.display());
            Ok(0)
        }
        Command::InternalSupervisor { .. }
        | Command::InternalKeeper { .. }
        | Command::InternalInit { .. }
        | Command::InternalSums { .. }
        | Command::InternalGuest { .. } => Ok(0),
    }
}

/// Namespaces, taps and mounts need root: the same command again, through sudo.
fn as_root(places: &Places) -> Result<i32> {
    use std::os::unix::process::CommandExt as _;
    let error = std::process::Command::new(places.repo.join("tests/as-root"))
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .exec();
    Err(error).context("the lab needs root, and tests/as-root cannot be started")
}

fn command_up(places: &Places, args: &UpArgs) -> Result<i32> {
    if Lab::is_up(places) {
        eprintln!("the lab is up already");
        return Ok(0);
    }
    let lab = up::bring(places, &plan(places, args)?)?;
    if !args.bare {
        serving(&lab, application::settle)?;
    }
    lab.detach()?;
    Ok(0)
}

/// Loads the resources, and waits until voter and spare are what they are to be. Then `settle` starts the application.
fn serving(lab: &Lab, settle: fn(&Lab) -> Result<()>) -> Result<()> {
    let start = || {
        form::first_start(lab)?;
        let voter = agent::voter(lab, scenario::SETTLE)?;
        agent::wait_for(
            lab,
            voter.peer(),
            "the spare",
            scenario::SETTLE,
            agent::Status::is_spare,
        )
    };
    progress::step("first start", start)
        .and_then(|_| settle(lab))
        .inspect_err(|_| artefacts::collect(lab, "first-start"))
}

fn command_demo(places: &Places, mut args: UpArgs, package_follows: bool) -> Result<i32> {
    if *args.setup.get_or_insert(Setup::New) != Setup::Readme {
        args.token.get_or_insert(form::Token::Product);
    }
    if args.datastore == Datastore::Etcd && args.api_server.is_none() {
        match image::kubernetes(places) {
            Ok(_) => args.storage = true,
            Err(why) => skip::report(
                places,
                "the demo's containers and PostgreSQL",
                &format!("{why:#}; Kubernetes is a stand-in"),
            )?,
        }
    }
    args.bare |= package_follows;
    let plan = up::Plan {
        package_follows,
        ..plan(places, &args)?
    };
    let lab = up::bring(places, &plan)?;
    serving(&lab, application::settle_on_voter)?;
    let code = demo::fail_over(&lab).and_then(|outcome| demo::report(&lab, &outcome));
    if !matches!(code, Ok(0)) {
        artefacts::collect(&lab, "demo");
    }
    code
}

fn command_scenarios(places: &Places, args: &ScenarioArgs) -> Result<i32> {
    let length = match args.whole {
        true => Length::Whole,
        false => Length::Smoke,
    };
    let snap = snap(places, &args.up)?;
    let (mut scenarios, mut unfit) = (Vec::new(), Vec::new());
    for scenario in scenario::choose(&args.only)? {
        match scenario.hindrance(snap) {
            None => scenarios.push(scenario),
            Some(why) => unfit.push((scenario.name, why)),
        }
    }
    let list_unfit = || {
        for (name, why) in &unfit {
            eprintln!("{name:<16} does not fit this lab: {why}");
        }
    };
    if args.list {
        list_unfit();
        for scenario in scenarios {
            println!("{:<16} {}", scenario.name, scenario.proves);
        }
        return Ok(0);
    }
    if !args.only.is_empty() {
        for (name, why) in &unfit {
            skip::report(places, &format!("scenario {name}"), why)?;
        }
    }
    ensure!(
        !scenarios.is_empty(),
        "no scenario that was named fits this lab"
    );
    let order = lanes::Order {
        tasks: scenarios
            .into_iter()
            .map(scenario::Scenario::task)
            .collect(),
        length,
        lanes: usize::from(args.lanes),
        keep: args.keep,
        first_only: false,
        until: None,
    };
    lanes::run(places, &plan(places, &args.up)?, &order).inspect(|_| list_unfit())
}

fn command_logs(lab: &Lab, node: Option<&str>, follow: bool) -> Result<()> {
    let nodes = node.map_or_else(
        || Ok(NODES.to_vec()),
        |name| Node::parse(name).map(|n| vec![n]),
    )?;
    if follow {
        logs::follow(lab, nodes[0])
    } else {
        logs::print(lab, &nodes)
    }
}

fn command_run(places: &Places, node: &str, limit: u64, argv: &[String]) -> Result<i32> {
    let lab = Lab::connect(places)?;
    let argv: Vec<&str> = argv.iter().map(String::as_str).collect();
    let feed = |mut input: crate::client::Feeder| {
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(n) = std::io::stdin().read(&mut buffer) {
                if n == 0 || !input.write(&buffer[..n]) {
                    break;
                }
            }
            input.close();
        });
    };
    lab.stream(
        Node::parse(node)?,
        &argv,
        Duration::from_secs(limit),
        feed,
        |event| match event {
            // Whoever closed the pipe has seen enough.
            Event::Out(data) => std::io::stdout()
                .write_all(&data)
                .and_then(|()| std::io::stdout().flush())
                .is_ok(),
            Event::Err(data) => std::io::stderr().write_all(&data).is_ok(),
            Event::Exit(_) | Event::Lost(_) => true,
        },
    )
}

fn command_status(places: &Places, json: bool) -> Result<i32> {
    let status = Lab::connect(places)?.status()?;
    if json {
        println!("{}", serde_json::to_string_pretty(&status)?);
        return Ok(0);
    }
    for node in &status.nodes {
        let state = match (&node.off_because, &node.boot_id) {
            (Some(why), _) => format!("off: {why}"),
            (None, None) => "starting".to_owned(),
            (None, Some(_)) => "up".to_owned(),
        };
        println!("{:8} {state}, started {} times", node.name, node.boots);
    }
    println!(
        "network  {}",
        status.partition.as_deref().unwrap_or("whole")
    );
    for fencing in &status.fencings {
        println!(
            "fenced   {} by {} ({}), dead after {:.3} s",
            fencing.target, fencing.by, fencing.action, fencing.took
        );
    }
    Ok(0)
}
