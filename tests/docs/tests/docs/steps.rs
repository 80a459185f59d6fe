//! `tests/run` and `tests/skip`, with steps of the tests' own.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use tempfile::TempDir;
use two_node_ha_docs::{read, repository};

const STEPS: &str = r#"
quick=("first")
test=("first" "boot | second")
test_all=("${test[@]}" "fragile last")
declare -A left_to_others=([test]="More is in test-all.")
always=(first)
steps=(
    "first|||note first"
    "second|||note second"
    "boot|lab||note boot"
    "fragile||mend it|fail_until_mended"
    "last|||note last"
    "lint|no-such-program:its-package||note lint"
    "allowed|||tests/skip known reason"
    "swallowed|||swallow_a_refusal"
)
note() { echo "$1" >>target/ran; }
fail_until_mended() { test -e target/mended; note fragile; }
swallow_a_refusal() { tests/skip hidden reason || true; }
"#;

/// A repository with the real scripts. What its machine lacks is in `target/unmet`.
struct Project(TempDir);

struct Run {
    passed: bool,
    said: String,
    /// The steps that have run, sorted.
    ran: String,
}

impl Project {
    fn new() -> Self {
        let project = Self(tempfile::tempdir().unwrap());
        for directory in ["tests", "target"] {
            fs::create_dir(project.0.path().join(directory)).unwrap();
        }
        for script in ["tests/run", "tests/skip", "tests/side-by-side"] {
            symlink(repository().join(script), project.0.path().join(script)).unwrap();
        }
        project.write("tests/steps", STEPS);
        project.write("tests/skips.txt", "# Why.\nknown: rea*\n");
        project.write(".gitignore", "/target\n");
        project.write("target/unmet", "");
        // By a shell: another test's child could inherit a file that this process writes, which then cannot be run.
        let set_up = "printf '#!/bin/sh\\ncat target/unmet\\n' >tests/check-machine
            chmod +x tests/check-machine; git init; git add .
            git -c user.name=test -c user.email=test@example.invalid commit --no-gpg-sign --message=all";
        let made = project.run(&["sh", "-ec", set_up], false);
        assert!(made.passed, "{}", made.said);
        project
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.path().join(file), text).unwrap();
    }

    fn run(&self, words: &[&str], under_ci: bool) -> Run {
        self.write("target/ran", "");
        let output = Command::new("env")
            .args(words)
            .current_dir(&self.0)
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .envs(under_ci.then_some(("CI", "true")))
            .output()
            .unwrap();
        let ran = fs::read_to_string(self.0.path().join("target/ran")).unwrap();
        let mut ran: Vec<&str> = ran.lines().collect();
        ran.sort_unstable();
        Run {
            passed: output.status.success(),
            said: String::from_utf8([output.stderr, output.stdout].concat()).unwrap(),
            ran: ran.join(" "),
        }
    }
}

impl Run {
    #[track_caller]
    fn expect(&self, passed: bool, ran: &str, words: &[&str]) {
        assert_eq!((self.passed, &*self.ran), (passed, ran), "{}", self.said);
        for words in words {
            assert!(self.said.contains(words), "no {words:?} in {}", self.said);
        }
    }
}

#[test]
fn a_step_that_was_asked_for_is_run_also_on_a_busy_machine() {
    two_node_ha_sample::skip_without!(STRACE);
    // Each write waits, so a reader in a pipe ends before its writer does.
    let slowly = "strace --follow-forks --output=/dev/null --trace=write --inject=write:delay_enter=10ms \
                  tests/run first second last";
    let run = Project::new().run(&slowly.split(' ').collect::<Vec<_>>(), false);
    run.expect(
        true,
        "first last second",
        &["\npassed: first second last\n"],
    );
}

#[test]
fn a_tier_runs_all_of_its_steps_each_time_and_says_what_it_leaves_to_others() {
    let project = Project::new();
    for _ in 0..2 {
        let end = "More is in test-all.\npassed: make test\n";
        project
            .run(&["tests/run"], true)
            .expect(true, "boot first second", &[end]);
    }
    let quick = project.run(&["tests/run", "--tier", "quick"], true);
    quick.expect(true, "first", &["passed: make quick\n"]);
}

#[test]
fn a_machine_without_a_lab_fails_at_once_under_ci_and_otherwise_says_what_is_left_out() {
    let project = Project::new();
    project.write("target/unmet", "lab\tno tun\n");
    project
        .run(&["tests/run"], true)
        .expect(false, "", &["FAILED in step 'boot': no tun"]);
    let words = [
        "This machine cannot run: boot\nIt runs: first second\n",
        "SKIPPED, which would fail under CI:\n  no tun\n    step boot\n",
        "passed, but WITHOUT",
    ];
    project
        .run(&["tests/run"], false)
        .expect(true, "first second", &words);
}

#[test]
fn a_log_ends_with_what_the_failed_step_has_said() {
    let project = Project::new();
    project.write("tests/steps", &STEPS.replace("note last", "cat the-cause"));
    let run = project.run(&["sh", "-c", "tests/run last 2>&1 | tail -4"], true);
    run.expect(true, "", &["cat: the-cause: ", "FAILED in step 'last'"]);
}

#[test]
fn after_a_failure_the_other_row_ends_its_step_and_begins_no_more() {
    let project = Project::new();
    let rows = r#"test=("fails | outlasts last")
        steps+=("fails|||fail_beside" "outlasts|||outlast")
        fail_beside() { until test -e target/begun; do sleep 0.05; done; false; }
        outlast() { touch target/begun; until test -s "$TWO_NODE_HA_RUN/failures"; do sleep 0.05; done; note outlasts; }"#;
    project.write("tests/steps", &format!("{STEPS}{rows}"));
    let run = project.run(&["tests/run"], true);
    run.expect(false, "outlasts", &["FAILED in step 'fails'"]);
}

#[test]
fn a_step_without_its_program_names_the_package() {
    for under_ci in [false, true] {
        let run = Project::new().run(&["tests/run", "lint"], under_ci);
        run.expect(!under_ci, "", &["apt-get install its-package"]);
    }
}

#[test]
fn under_ci_only_a_listed_skip_passes_even_if_its_step_ignores_the_refusal() {
    let project = Project::new();
    let listed = "skipped, as tests/skips.txt allows:\n  reason\n    known\n";
    project
        .run(&["tests/run", "allowed"], true)
        .expect(true, "", &[listed, "\npassed: allowed\n"]);
    project
        .run(&["tests/run", "swallowed"], true)
        .expect(false, "", &["    hidden\n"]);
    for (what, under_ci, passes) in [
        ("known", true, true),
        ("other", true, false),
        ("other", false, true),
    ] {
        let run = project.run(&["tests/skip", what, "reason"], under_ci);
        run.expect(passes, "", &[&format!("SKIPPED {what}: reason\n")]);
    }
}

#[test]
fn test_all_goes_on_after_what_has_passed_whole_on_the_same_sources() {
    let project = Project::new();
    let all = || project.run(&["tests/run", "--tier", "test-all"], false);
    project.write("target/unmet", "lab\tno tun\n");
    all().expect(
        false,
        "first second",
        &["FAILED in step 'fragile': exit 1: mend it"],
    );
    project.write("target/unmet", "");
    project.write("target/mended", "");
    // A step that has passed alone does not count.
    project
        .run(&["tests/run", "last"], false)
        .expect(true, "last", &[]);
    all().expect(
        true,
        "boot first fragile last",
        &["=== second: has passed on these sources"],
    );
    for (file, text) in [("new", "1"), ("new", "2"), (".gitignore", "target\n")] {
        project.write(file, text);
        all().expect(true, "boot first fragile last second", &[]);
    }
}

#[test]
fn a_step_during_which_the_sources_have_changed_is_repeated() {
    let project = Project::new();
    project.write("tests/steps", &STEPS.replace("note last", "touch edited"));
    project.write("target/mended", "");
    for _ in 0..2 {
        let run = project.run(&["tests/run", "--tier", "test-all"], false);
        assert!(
            run.passed && run.said.contains("=== last: touch edited"),
            "{}",
            run.said
        );
        fs::remove_file(project.0.path().join("edited")).unwrap();
    }
}

#[test]
fn an_unknown_step_or_tier_is_refused_before_anything_runs() {
    let project = Project::new();
    project
        .run(&["tests/run", "first", "lats"], false)
        .expect(false, "", &["no step 'lats'"]);
    project
        .run(&["tests/run", "--tier", "all"], false)
        .expect(false, "", &["no tier 'all'"]);
    project
        .run(&["tests/run", "--help"], false)
        .expect(true, "", &["--tier TIER"]);
}

#[test]
fn every_step_of_the_project_is_in_a_tier() {
    let listed = Command::new(repository().join("tests/run"))
        .arg("--list")
        .output();
    let listed = String::from_utf8(listed.unwrap().stdout).unwrap();
    let in_tiers = listed
        .split_whitespace()
        .filter(|word| !word.ends_with(':'));
    let text = read("tests/steps");
    let (_, table) = text.split_once("\nsteps=(\n").unwrap();
    let rows = table.lines().take_while(|line| *line != ")");
    let defined = rows.filter_map(|row| row.trim().strip_prefix('"')?.split('|').next());
    let mut defined: Vec<_> = defined.collect();
    defined.sort_unstable();
    // A name that is defined twice fails here, too.
    assert_eq!(Vec::from_iter(in_tiers.collect::<BTreeSet<_>>()), defined);
}
