//! `two-node-ha peer` and its commands.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use two_node_ha_command::System;
use two_node_ha_network::encryption::{Stage, read_stage};
use two_node_ha_network::peer_ports;
use two_node_ha_node::Paths;
use two_node_ha_peer::keys;
use two_node_ha_site::config_file::{Selection, Unusable, choose, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::output::finished;
use two_node_ha_site::{PeerAgent, Site};

use crate::units::returning;

/// What to do with the channel.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Exchange keys with the peer, once
    Setup(Setup),
    /// Ask the other node's agent, over the channel that the agents use
    Check(Selection),
    /// Allow this node's connections to the peer's databases again
    OpenPorts,
    /// Carry the peer's requests to the agent (the forced command of ssh)
    #[command(hide = true)]
    Serve,
    /// Wait at a boot until the peer has finished taking over (two-node-ha-return.service)
    #[command(hide = true)]
    AwaitTakeover(Selection),
    /// Let DRBD's ports pass only ESP, if the replication is encrypted (pacemaker.service)
    #[command(hide = true)]
    Protect(Selection),
}

/// Arguments of `peer setup`.
#[derive(Debug, Clone, clap::Args)]
pub struct Setup {
    #[command(flatten)]
    direction: Direction,
    #[command(flatten)]
    selection: Selection,
}

/// One of the two.
#[derive(Debug, Clone, clap::Args)]
#[group(multiple = false)]
pub struct Direction {
    /// Print what the peer must import; makes this node's key at the first call
    #[arg(long)]
    export: bool,
    /// Import what `peer setup --export` printed on the peer; `-` reads standard input
    #[arg(long, value_name = "FILE")]
    import: Option<PathBuf>,
}

pub fn run(command: &Command) -> ExitCode {
    let result = match command {
        Command::Setup(Setup {
            direction:
                Direction {
                    export: false,
                    import: None,
                },
            selection,
        }) => {
            let address = site(selection).map(|site| site.peer.address.to_string());
            err!("{}", both_ways(address.ok()));
            // clap's exit code for a missing argument.
            return ExitCode::from(2);
        }
        Command::Setup(setup) => self::setup(setup),
        Command::Check(selection) => check(selection),
        Command::OpenPorts => open_ports().map_err(Into::into),
        Command::Serve => serve().map_err(Into::into),
        Command::AwaitTakeover(selection) => site(selection).map(|site| returning::run(&site)),
        Command::Protect(selection) => protect(selection),
    };
    finished(result)
}

/// The command lines that exchange the keys of both nodes, to be typed on this one.
fn both_ways(address: Option<String>) -> String {
    let there = format!("ssh root@{}", address.as_deref().unwrap_or("OTHER-NODE"));
    let (export, import) = (
        "two-node-ha peer setup --export",
        "two-node-ha peer setup --import -",
    );
    format!(
        "error: specify --export or --import. For both directions, from this node:\n\n    {export} | {there} \
         {import}\n    {there} {export} | {import}\n\n\
         Before the first start `two-node-ha init` does it, along with the rest of the set-up\n"
    )
}

fn setup(setup: &Setup) -> Result<(), Failure> {
    let site = site(&setup.selection)?;
    let peer = &site.peer;
    match &setup.direction.import {
        None => {
            let bundle = keys::export(&site.paths, &site.me.name, &site.runner);
            out!("{}", output::json(&bundle.map_err(Failure::of)?)?);
        }
        Some(file) => {
            let text = if file.as_os_str() == "-" {
                read(io::stdin().lock(), "standard input")?
            } else {
                let name = file.display().to_string();
                let open = File::open(file).map_err(|error| format!("opening {name}: {error}"))?;
                read(open, &name)?
            };
            let from = keys::sources(&site.config, peer);
            keys::import(&site.paths, &peer.name, &from, &text).map_err(Failure::of)?;
            let from = match from.as_slice() {
                [] => "any address, as peer.ssh_options route its requests differently".to_owned(),
                from => {
                    let from: Vec<String> = from.iter().map(ToString::to_string).collect();
                    from.join(", ")
                }
            };
            errln!(
                "{} may now connect to this node, from {from}, and its host keys are pinned",
                peer.name
            );
        }
    }
    Ok(())
}

fn check(selection: &Selection) -> Result<(), Failure> {
    let site = site(selection)?;
    let peer = &site.peer;
    let began = Instant::now();
    let within = site.config.peer.connect_timeout.saturating_mul(2);
    let agent = PeerAgent::with_own_login(&site.config, peer, &site.paths);
    let report = agent.report(within).map_err(Failure::of)?;
    let took = began.elapsed().as_millis();
    if report.node != peer.name {
        return Err(format!(
            "at {} {} answers, and not {}: `two-node-ha peer setup` on both nodes",
            peer.address, report.node, peer.name
        )
        .into());
    }
    outln!("{} answers after {took} ms: {}", peer.name, report.state);
    Ok(())
}

/// Pacemaker does not start after an error, since it would start DRBD.
fn protect(selection: &Selection) -> Result<(), Failure> {
    let paths = Paths::from_env();
    if read_stage(&paths) == Stage::Clear {
        return Ok(());
    }
    let chosen = choose(selection, &paths).map_err(Unusable::for_standard_error)?;
    let site = Site::new(paths, chosen.config)?;
    match site.encryption().protect() {
        Err(error) if site.config.drbd.encrypt => Err(format!(
            "Pacemaker is not started, because DRBD would send clear text: {error}; see two-node-ha-runbook(7), \"The encrypted \
             replication does not work\""
        )
        .into()),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Reads what `peer setup --export` has printed, which is short.
fn read(from: impl Read, name: &str) -> Result<String, String> {
    let mut text = String::new();
    from.take(keys::LONGEST + 1)
        .read_to_string(&mut text)
        .map_err(|error| format!("reading {name}: {error}"))?;
    if text.len() as u64 > keys::LONGEST {
        return Err(format!(
            "{name} is longer than {} KiB, and not what `two-node-ha peer setup --export` prints",
            keys::LONGEST >> 10
        ));
    }
    Ok(text)
}

/// Removes the routing rules that block the peer's database ports. This must work without the configuration or the
/// agent: it runs whenever the agent has exited, and before the package is removed.
fn open_ports() -> Result<(), String> {
    let changed = peer_ports::open(&System::new()).map_err(|why| {
        format!(
            "{why}. The rules are those of `ip rule show` and `ip -6 rule show` with `proto {}`",
            peer_ports::PROTOCOL
        )
    })?;
    // Print nothing in the usual case that no rule existed.
    if changed.removed > 0 {
        errln!(
            "{} routing rules were removed; connections to the peer's databases are allowed again",
            changed.removed
        );
    }
    Ok(())
}

/// Relays bytes between stdin/stdout and the agent's socket without parsing them. It runs as the ssh forced command of
/// an account that may do nothing else.
fn serve() -> Result<(), String> {
    let path = Paths::from_env().peer_socket();
    let socket = UnixStream::connect(&path)
        .map_err(|error| format!("the agent does not listen on {}: {error}", path.display()))?;
    let mut requests = socket.try_clone().map_err(|error| error.to_string())?;
    std::thread::spawn(move || {
        let _ = pass_on(io::stdin().lock(), &mut requests);
        let _ = requests.shutdown(Shutdown::Write);
    });
    let answers = BufReader::with_capacity(128 << 10, socket);
    // `Stdout` would look for the ends of lines in an image.
    let out = io::stdout().as_fd().try_clone_to_owned();
    out.and_then(|out| pass_on(answers, &mut File::from(out)))
        .map_err(|error| error.to_string())
}

/// Not by `io::copy`: its splice(2) locks the pipe while it waits for the socket, and sshd could not read the last answer.
fn pass_on(mut from: impl BufRead, to: &mut impl Write) -> io::Result<()> {
    while let bytes @ [_, ..] = from.fill_buf()? {
        let count = bytes.len();
        to.write_all(bytes)?;
        from.consume(count);
    }
    Ok(())
}
