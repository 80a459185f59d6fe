//! `two-node-ha doctor`: checks everything that a failover needs, and prints a remedy for each fault.

use std::io::stdout;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use two_node_ha_config::{Config, PATH};
use two_node_ha_node::Paths;
use two_node_ha_site::config_file::{identity, located, read};
use two_node_ha_site::exit;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::output::wrapped;
use two_node_ha_site::setup::configuration;
use two_node_ha_site::{PeerAgent, Site};

use crate::doctor::{Finding, Grade, Node, add_conditions, examine, is_begun};
use crate::picture_of;

/// Check everything that a failover needs, and say what to type if something is missing.
///
/// It checks this node's machine, the set-up made from the configuration, and the running services, so run it on both
/// nodes. It also shows the conditions that `status` has. Nothing is changed.
///
/// Exits with 0 when all is well, with 3 when something is worth a look, with 4 when something does not
/// work.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Print JSON: one array of what was found
    #[arg(long)]
    json: bool,
    /// Configuration file
    #[arg(long, value_name = "FILE", default_value = PATH)]
    config: PathBuf,
    /// Treat this host as that node instead of asking `uname -n`
    #[arg(long, value_name = "NAME", env = "TWO_NODE_HA_NODE")]
    node: Option<String>,
}

pub fn run(args: &Args) -> Result<ExitCode, Failure> {
    let all = found(args)?;
    if args.json {
        out!("{}", output::json(&all)?);
    } else {
        let width = width();
        for finding in &all {
            out!("{}", line(finding, width));
        }
    }
    Ok(match all.iter().map(|finding| finding.grade).max() {
        None | Some(Grade::Good) => ExitCode::SUCCESS,
        Some(Grade::Warning) => exit::DOUBTFUL.into(),
        Some(Grade::Bad) => exit::BROKEN.into(),
    })
}

/// Before the initial set-up, a node with MicroK8s is checked as one, although the file does not name it yet.
fn as_init_would_have_it(paths: &Paths, file: &Path, config: Config) -> Config {
    let toml = std::fs::read_to_string(file)
        .ok()
        .filter(|_| !is_begun(&config, paths));
    let completed =
        toml.and_then(|toml| configuration::completed(paths, toml, config.clone()).ok());
    let found = completed.map(|(_, config)| config);
    found
        .filter(|found| found.k8s.distribution.is_microk8s())
        .unwrap_or(config)
}

fn found(args: &Args) -> Result<Vec<Finding>, Failure> {
    let paths = Paths::from_env();
    let identity = identity(&paths).map_err(Failure::of)?;
    let host = match &args.node {
        Some(name) => two_node_ha_config::Host::Node(name),
        None => identity.host(),
    };
    let file = located(&args.config, &paths);
    let parsed = read(&file, host)?;
    let choices: Vec<_> = parsed
        .warnings
        .items()
        .iter()
        .map(|d| d.message.clone())
        .collect();
    let config = as_init_would_have_it(&paths, &file, parsed.config);
    let site = Site::new(paths, config)?;
    let pair = is_begun(&site.config, &site.paths).then(|| picture_of(&site));
    let agent = site.agent().status();
    let within = site.config.peer.connect_timeout.saturating_mul(2);
    let peer = PeerAgent::with_own_login(&site.config, &site.peer, &site.paths).report(within);
    let mut all = examine(&Node {
        config: &site.config,
        paths: &site.paths,
        runner: &site.runner,
        unsafe_choices: &choices,
        agent: &agent.map(Box::new).map_err(|why| why.to_string()),
        peer: &peer.map(Box::new).map_err(|why| why.to_string()),
    });
    if let Some(pair) = &pair {
        add_conditions(&mut all, pair);
    }
    Ok(all)
}

/// The width at which to wrap the output. Output to a file or a pipe is not wrapped.
fn width() -> usize {
    let size = terminal_size::terminal_size_of(stdout());
    size.map_or(usize::MAX, |(width, _)| usize::from(width.0).max(60))
}

/// A finding as it is printed.
pub fn line(finding: &Finding, width: usize) -> String {
    let grade = match finding.grade {
        Grade::Good => "ok",
        Grade::Warning => "look",
        Grade::Bad => "BAD",
    };
    let Finding { check, found, .. } = finding;
    let found = wrapped(found, width, 23);
    let mut text = format!("{grade:<6}{check:<17}{found}\n");
    if let Some(remedy) = &finding.remedy {
        let remedy = wrapped(remedy, width, 26);
        text += &format!("{:<23}-> {remedy}\n", "");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_fit_the_terminal_and_commands_are_not_cut() {
        let finding = Finding {
            check: "drbd module",
            grade: Grade::Bad,
            found: "is not there for this kernel, which is another one than that of the last boot"
                .into(),
            remedy: Some(
                "`apt-get install linux-modules-extra` and then `modprobe drbd`, as root".into(),
            ),
            condition: None,
        };
        for width in [70, 80, 100] {
            let text = line(&finding, width);
            assert!(
                text.lines().all(|line| line.chars().count() <= width),
                "{text}"
            );
            assert!(
                text.contains("`apt-get install linux-modules-extra`"),
                "{text}"
            );
        }
        assert_eq!(line(&finding, usize::MAX).lines().count(), 2);
    }

    #[test]
    fn microk8s_is_assumed_only_before_the_initial_set_up() {
        use two_node_ha_planner::world::{TOML, config};
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(dir.path().into());
        let file = dir.path().join("file.toml");
        std::fs::write(&file, TOML).unwrap();
        std::fs::create_dir_all(dir.path().join("snap/microk8s/current")).unwrap();
        let snap = || as_init_would_have_it(&paths, &file, config()).k8s.snap;
        assert_eq!(snap(), "microk8s");
        std::fs::create_dir_all(paths.accepted().parent().unwrap()).unwrap();
        std::fs::write(paths.accepted(), TOML).unwrap();
        assert_eq!(snap(), "k8s");
    }
}
