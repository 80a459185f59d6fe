//! `two-node-ha plan`: the decision and why, from the live system or a saved observation.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde::Deserialize;
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::Intent;
use two_node_ha_planner::observation::{Observation, VERSION};
use two_node_ha_planner::{Decision, State, plan};
use two_node_ha_site::Agent;
use two_node_ha_site::config_file::{Selection, load, warn_beside};
use two_node_ha_site::exit;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_versioned::{Unreadable, Versioned};

/// Arguments of `plan`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Decide from a saved observation (`plan --json` prints one) instead of asking the agent
    #[arg(long, value_name = "FILE")]
    observation: Option<PathBuf>,
    /// Print the observation and the decision as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &Args) -> Result<ExitCode, Failure> {
    let (observation, decision, keepers) = decide(args)?;
    let text = match args.json {
        true => output::json_lines(&serde_json::json!({
            "format": VERSION,
            "observation": observation,
            "decision": decision,
            "keepers": keepers,
        }))?,
        false => describe(&decision, &keepers),
    };
    out!("{text}");
    Ok(code(decision.state, decision.settled))
}

/// The exit code: 0 when settled, 3 when blocked, 4 while in transition.
pub fn code(state: State, settled: bool) -> ExitCode {
    match (state, settled) {
        (State::Blocked, _) => exit::BLOCKED.into(),
        (_, true) => ExitCode::SUCCESS,
        (_, false) => exit::UNSETTLED.into(),
    }
}

fn decide(args: &Args) -> Result<(Observation, Decision, Vec<Intent>), Failure> {
    let paths = Paths::from_env();
    let Some(file) = &args.observation else {
        let (observation, decision, keepers) = Agent::new(&paths).plan()?;
        warn_beside(&paths, &decision.warnings);
        return Ok((observation, decision, keepers));
    };
    let text =
        std::fs::read(file).map_err(|error| format!("reading {}: {error}", file.display()))?;
    let observation = saved(file, &text)?;
    let mut selection = args.selection.clone();
    // Default to the node on which the observation was saved, not the host that runs this command.
    selection
        .node
        .get_or_insert_with(|| observation.node.clone());
    let config = load(&selection, &paths).map_err(|failure| {
        failure.with_help("name the configuration of the observed node with --config FILE")
    })?;
    let decision = plan(&observation, &config);
    Ok((observation, decision, Vec::new()))
}

/// The output of `plan --json`.
#[derive(Deserialize)]
struct Saved {
    observation: Observation,
}

impl Versioned for Saved {
    const VERSION: u32 = VERSION;
    const REMEDY: &'static str = "use the version of two-node-ha that printed it";
}

/// Reads the output of `plan --json`, or an observation alone, of this version or an earlier one.
fn saved(file: &Path, text: &[u8]) -> Result<Observation, String> {
    let file = file.display();
    let value = Saved::value_from_json(text).map_err(|why| match why {
        Unreadable::Malformed(why) => format!("{file} is not an observation: {why}"),
        Unreadable::Newer { .. } => format!("{file} {why}"),
    })?;
    let observation = match value.get("observation") {
        Some(_) => serde_json::from_value(value).map(|saved: Saved| saved.observation),
        None => serde_json::from_value(value),
    };
    observation.map_err(|error| format!("{file} is not an observation: {error}"))
}

fn describe(decision: &Decision, keepers: &[Intent]) -> String {
    use std::fmt::Write as _;
    let mut text = String::new();
    let mut line = |label: &str, words: &str| {
        let _ = writeln!(text, "{label:<9}{words}");
    };
    line("state", decision.state.name());
    for reason in &decision.reasons {
        line("because", reason);
    }
    for warning in &decision.warnings {
        line("warning", warning);
    }
    if let Some(remedy) = &decision.remedy {
        line("do", remedy);
    }
    for (index, step) in decision.steps.iter().enumerate() {
        line(if index == 0 { "next" } else { "then" }, &step.describe());
    }
    for one in keepers {
        let of = one.resource.as_ref().map(|name| format!(" of {name}"));
        line(
            "keeper",
            &format!("{}{}: {}", one.keeper, of.unwrap_or_default(), one.reason),
        );
        one.step.iter().for_each(|step| line("  next", step));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_planner::world;

    #[test]
    fn a_saved_observation_is_read_alone_and_beside_its_decision_and_a_newer_one_is_named() {
        let file = Path::new("seen.json");
        let seen = world::booted();
        let alone = serde_json::to_value(&seen).unwrap();
        let printed = |format| serde_json::json!({"format": format, "observation": alone});
        for value in [&alone, &printed(1), &printed(VERSION)] {
            let text = serde_json::to_vec(value).unwrap();
            assert_eq!(saved(file, &text).as_ref(), Ok(&seen));
        }
        let newer = serde_json::to_vec(&printed(VERSION + 1)).unwrap();
        assert_eq!(
            saved(file, &newer).unwrap_err(),
            format!(
                "seen.json has format {}, and this version knows {VERSION}: use the version of \
                 two-node-ha that printed it",
                VERSION + 1
            )
        );
    }

    #[test]
    fn each_keeper_is_shown_with_its_reason_and_its_step() {
        let intent = |keeper: &str, resource: Option<&str>, step: Option<&str>| Intent {
            keeper: keeper.into(),
            resource: resource.map(Into::into),
            reason: "why".into(),
            step: step.map(Into::into),
        };
        let keepers = [
            intent("corosync", None, None),
            intent("disk", Some("r1"), Some("attach")),
        ];
        let text = describe(&plan(&world::booted(), &world::config()), &keepers);
        assert!(
            text.ends_with("keeper   corosync: why\nkeeper   disk of r1: why\n  next   attach\n"),
            "{text}"
        );
    }
}
