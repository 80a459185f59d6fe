//! The steps of `tests/steps` play every scenario, each in a lab that it fits.

use std::collections::BTreeSet;

use super::*;

/// The lab's arguments of each step that plays scenarios. `tests/docs` shows that each step is in a tier.
fn list_runs(places: &Places) -> Vec<ScenarioArgs> {
    let print = r#"source tests/steps; printf '%s\n' "${steps[@]##*|}""#;
    let mut bash = std::process::Command::new("bash");
    let said = bash.args(["-ec", print]).current_dir(&places.repo).output();
    let commands = String::from_utf8(said.unwrap().stdout).unwrap();
    let plays = commands.lines().filter(|line| line.starts_with("play"));
    let parse = |line: &str| {
        // play LAB PACKAGE_DIRECTORY SCENARIOS OPTION…
        let words = ["lab", "smoke", "--only"].into_iter();
        match Cli::parse_from(words.chain(line.split(' ').skip(3))).command {
            Command::Smoke(args) => args,
            _ => unreachable!(),
        }
    };
    plays.map(parse).collect()
}

#[test]
fn every_scenario_is_in_a_step_whose_lab_it_fits() {
    let places = Places::new("tiers").unwrap();
    let mut unplayed: BTreeSet<_> = scenario::SCENARIOS.iter().map(|one| one.name).collect();
    for run in list_runs(&places) {
        let lab = snap(&places, &run.up).unwrap();
        for one in scenario::choose(&run.only).unwrap() {
            assert_eq!(one.hindrance(lab), None, "{}", one.name);
            unplayed.remove(one.name);
        }
    }
    assert!(
        unplayed.is_empty(),
        "add these to a step of tests/steps: {unplayed:?}"
    );
}
