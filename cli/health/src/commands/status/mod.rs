//! `two-node-ha status`.

mod causes;
mod here;
mod json;
mod screen;

use std::io::{IsTerminal as _, stdout};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use two_node_ha_node::Paths;
use two_node_ha_site::config_file::{Selection, choose, warn_beside};
use two_node_ha_site::exit;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::output::failed;
use two_node_ha_site::{Site, changes};

use crate::conditions::INIT;
use crate::picture::PairStatus;
use crate::{Outlook, gather};
use screen::{Look, patience, screen};

/// Show the state of both nodes, and what to type if something is wrong
///
/// It asks both agents, Pacemaker and DRBD, and shows the answers that arrive within three seconds. A node that does
/// not answer, but is in the cluster and connected to DRBD, counts as busy. If only a late answer can say whether the
/// spare can take over, it asks again, for up to 15 seconds.
///
/// Exits with 0 when one node is the voter and the other can take over, 3 when a person has to do something, 4 when
/// the cluster is still settling or would not survive another failure, 1 when the agent here does not answer.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Show only the local agent's status, without other queries
    #[arg(long)]
    here: bool,
    /// Print JSON, one object a line
    #[arg(long)]
    json: bool,
    /// Keep running, and show each change
    #[arg(long)]
    watch: bool,
    /// How long an answer may take; raise it if the link to the other node is slow. With it nothing is asked again
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=600))]
    within: Option<u64>,
    #[command(flatten)]
    selection: Selection,
}

impl Args {
    fn gather(&self, site: &Site) -> PairStatus {
        // Half a second is for the command's own start-up and output.
        let patience = |seconds| Duration::from_secs(seconds) - Duration::from_millis(500);
        match self.within {
            Some(seconds) => gather::picture(site, patience(seconds)),
            None => gather::conclusive_picture(site, patience(3)),
        }
    }
}

/// The width without a terminal.
const WIDTH: usize = 100;

pub fn run(args: &Args) -> ExitCode {
    let paths = Paths::from_env();
    let shown = match args {
        Args { here: true, .. } => here::show(args.json, args.watch, &paths),
        _ => both(args, &paths),
    };
    shown.unwrap_or_else(failed)
}

fn both(args: &Args, paths: &Paths) -> Result<ExitCode, Failure> {
    let chosen = choose(&args.selection, paths).map_err(|unusable| {
        let failure = Failure::from(unusable);
        match gather::never_set_up(paths) {
            true => failure.with_help(&format!(
                "nothing has been set up here yet; with a configuration: {INIT}"
            )),
            false => failure,
        }
    })?;
    let site = Site::new(paths.clone(), chosen.config)?;
    let mut picture = args.gather(&site);
    let said = picture.me().status.as_ref().ok();
    warn_beside(paths, said.map_or(&[], |status| &status.warnings));
    if args.watch {
        picture = watch(args, &site, picture)?;
    } else {
        out!("{}", text(args.json, &picture)?);
    }
    Ok(match picture.outlook().0 {
        Outlook::Well => ExitCode::SUCCESS,
        Outlook::Unsettled => exit::UNSETTLED.into(),
        Outlook::Blocked => exit::BLOCKED.into(),
        Outlook::NoAgent => exit::FAILURE.into(),
    })
}

pub fn text(as_json: bool, picture: &PairStatus) -> Result<String, Failure> {
    match as_json {
        true => output::json(&json::of(picture)),
        false => Ok(screen(picture, look(), SystemTime::now())),
    }
}

/// Implements `--watch`. A terminal is redrawn after each poll; a file or a pipe gets output only when it has changed.
fn watch(args: &Args, site: &Site, mut picture: PairStatus) -> Result<PairStatus, Failure> {
    const CLEAR: &str = "\x1b[H\x1b[J";
    let changes = changes(&site.paths);
    let live = !args.json && stdout().is_terminal();
    let (mut shown, mut rest) = (String::new(), Duration::ZERO);
    loop {
        let text = text(args.json, &picture)?;
        let told = if live {
            output::out(format_args!("{CLEAR}{text}"))
        } else if text == shown {
            true
        } else {
            output::out(format_args!("{text}"))
        };
        if !told {
            return Ok(picture);
        }
        shown = text;
        std::thread::sleep(rest);
        // Coalesce a burst of changes into one poll.
        let _ = changes.recv_timeout(patience(&picture));
        while changes.try_recv().is_ok() {}
        let began = Instant::now();
        picture = args.gather(site);
        rest = gather::choose_rest(&picture, began.elapsed());
    }
}

/// The width and the colours of the terminal (no-color.org).
fn look() -> Look {
    let width = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
    let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    Look {
        width: width.map_or(WIDTH, |width| width.max(40)),
        colour: stdout().is_terminal() && !plain,
    }
}
