//! `two-node-ha check [FILE]`: whether a configuration is valid, and what it means.

mod summary;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use two_node_ha_config::{
    Config, Diagnostics, FileContent, Host, Parsed, readable_passwords, without_secrets,
};
use two_node_ha_node::Paths;
use two_node_ha_site::config_file::{Refused, Selection, hostname, identity, load, located, read};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::output::failed;
use two_node_ha_site::setup::found;
use two_node_ha_site::setup::rendered::secret;

use crate::doctor::is_begun;

/// Check a configuration file, and say what it means.
///
/// Errors and warnings go to standard error, each with its line; exits with 0 if there is no error,
/// else with 1.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The file to check.
    #[arg(default_value = two_node_ha_config::PATH)]
    file: PathBuf,
    /// The file to check, given as for other commands.
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
    /// The node to check it as, if it is not this host.
    #[arg(long, value_name = "NAME", env = "TWO_NODE_HA_NODE")]
    node: Option<String>,
    /// Print one JSON object to standard output instead.
    #[arg(long)]
    json: bool,
    /// Print the file as well, without its secrets and comments: for a report.
    #[arg(long, conflicts_with = "json")]
    show: bool,
    /// Whether an agent would start here: with the installed file, or the one that was accepted last.
    #[arg(long, conflicts_with_all = ["file", "config", "json", "show"])]
    agent: bool,
}

/// The JSON of `--json`.
#[derive(serde::Serialize)]
struct Report<'a> {
    /// Whether the file has no error.
    ok: bool,
    file: &'a str,
    /// The node that this host is, if it is one of the two.
    this: Option<&'a str>,
    /// The summary as printed on a terminal. For an invalid file, the number of errors.
    summary: String,
    /// Errors and warnings in the order of the file.
    diagnostics: &'a [two_node_ha_config::Diagnostic],
    /// The files that this node lacks, and that a valid configuration needs.
    lacking: &'a [String],
}

pub fn run(args: &Args) -> ExitCode {
    let paths = Paths::from_env();
    if args.agent {
        return as_the_agent(args, &paths);
    }
    let asked = args.config.as_ref().unwrap_or(&args.file);
    let file = located(asked, &paths);
    let hostname = hostname(&paths).ok();
    let identity = identity(&paths).ok();
    // The installed file must name this host. Any other may be meant for other machines.
    let installed = asked == Path::new(two_node_ha_config::PATH);
    let host = match (&args.node, &identity) {
        (Some(node), _) => Host::Node(node),
        (None, Some(identity)) if installed => identity.host(),
        (None, _) => Host::Any,
    };
    let result = read(&file, host).map(|mut parsed| {
        let c = &mut parsed.config;
        let here = |n: &two_node_ha_config::Node| Some(&n.hostname) == hostname.as_ref();
        c.this = c.this.or_else(|| c.nodes.iter().position(here));
        parsed
    });
    let result = result.and_then(|parsed| judge_strictly(parsed, &file));
    let (found, config) = match &result {
        Ok(parsed) => (Some(&parsed.warnings), Some(&parsed.config)),
        Err(Refused::Invalid(d)) => (Some(d), None),
        Err(Refused::Unreadable { .. }) => (None, None),
    };
    let summary = match (&result, found) {
        (Ok(parsed), _) => {
            let unnamed = found::unnamed(&paths, &parsed.config).filter(|_| installed);
            summary::describe(&parsed.config, hostname.as_deref())
                + &summary::kubernetes(&parsed.config, unnamed)
        }
        (Err(Refused::Unreadable { why, .. }), _) => why.clone(),
        (Err(Refused::Invalid(d)), _) => count(d),
    };
    let mut lacking = match config {
        Some(config) if args.node.is_none() => lacking(config, &paths),
        Some(_) | None => Vec::new(),
    };
    lacking.extend(
        config
            .and_then(|config| two_node_ha_site::setup::aliases::find(config, &paths))
            .map(|same| format!("on this host, {same}")),
    );
    // The agent rejects even a valid file if it selects a different datastore than the last accepted configuration.
    if installed && result.is_ok() {
        let selection = two_node_ha_site::config_file::Selection {
            config: None,
            node: args.node.clone(),
        };
        let fallback = two_node_ha_site::config_file::choose(&selection, &paths)
            .ok()
            .and_then(|chosen| chosen.fallback);
        lacking.extend(fallback.map(|fallback| fallback.broken.brief()));
    }

    if args.json {
        let report = Report {
            ok: result.is_ok(),
            file: &file.to_string_lossy(),
            this: config.and_then(Config::this_node).map(|n| n.name.as_str()),
            summary,
            diagnostics: found.map_or(&[], |d| d.items()),
            lacking: &lacking,
        };
        match output::json(&report) {
            Ok(json) => out!("{json}"),
            Err(error) => errln!("error: {error}"),
        }
    } else {
        match (&result, found) {
            (Ok(_), Some(warnings)) if warnings.is_empty() => {}
            (_, Some(found)) => errln!("{found}"),
            (_, None) => {}
        }
        for lacking in &lacking {
            errln!("warning: {lacking}");
        }
        match &result {
            Ok(_) => outln!("{summary}"),
            Err(Refused::Unreadable { denied: true, .. }) => {
                return failed(Failure::denied(summary));
            }
            Err(_) => errln!("error: {summary}"),
        }
        if args.show {
            let content = two_node_ha_config::read(&file, &file.to_string_lossy()).content;
            // The reason for a missing file has been printed above.
            if let FileContent::Read { bytes, .. } = content {
                out!("\n{}", without_secrets(&String::from_utf8_lossy(&bytes)));
            }
        }
    }
    match result {
        Ok(_) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Lists the files that the configuration needs and this node lacks. `init` creates all of them, so they are reported
/// only once the set-up has begun.
fn lacking(config: &Config, paths: &Paths) -> Vec<String> {
    match config.this_node() {
        Some(_) if is_begun(config, paths) => secret::lacking(config, paths).into_iter().collect(),
        Some(_) | None => Vec::new(),
    }
}

/// Rejects what the agent would only warn of: passwords that other users can read, and mistakes that released versions took.
fn judge_strictly(mut parsed: Parsed, file: &Path) -> Result<Parsed, Refused> {
    let has_objections = parsed.warnings.raise_objections();
    match readable_passwords(file, &file.display().to_string()) {
        Some(exposed) => Err(Refused::Invalid(parsed.warnings.and(exposed))),
        None if has_objections => Err(Refused::Invalid(parsed.warnings)),
        None => Ok(parsed),
    }
}

/// Checks the configuration that the agent would choose at its start.
fn as_the_agent(args: &Args, paths: &Paths) -> ExitCode {
    let selection = Selection {
        config: None,
        node: args.node.clone(),
    };
    match load(&selection, paths) {
        Ok(config) => {
            outln!("{}", summary::describe(&config, None));
            ExitCode::SUCCESS
        }
        Err(why) => failed(why),
    }
}

/// "FILE: 2 errors, 1 warning".
fn count(d: &Diagnostics) -> String {
    let many = |n: usize, what| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
    let warnings = d.items().len() - d.errors();
    let mut out = format!("{}: {}", d.file(), many(d.errors(), "error"));
    if warnings > 0 {
        out += &format!(", {}", many(warnings, "warning"));
    }
    out
}
