//! `two-node-ha metrics`: this node's state for Prometheus.

mod claims;
mod gauges;
pub mod text;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};
use two_node_ha_disk::atomic::replace_with_mode;
use two_node_ha_drbd as drbd;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_host::{certificates, mounts};
use two_node_ha_kube::Credentials;
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, choose};
use two_node_ha_site::output::failed;

use crate::gather;
use text::Seen;

/// Print this node's state as metrics for Prometheus
///
/// In the text format of OpenMetrics, from both agents, DRBD and Pacemaker. They include the conditions that
/// `status` shows. A source that does not answer in time is left out, and `two_node_ha_up` says so.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Write the metrics to this file atomically, for the node exporter to read, instead of printing them
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    selection: Selection,
}

/// Timeout for each source (agents, DRBD, Pacemaker). It is short so that one slow source does not delay the metrics of
/// the others; the next run retries it soon.
const PATIENCE: Duration = Duration::from_secs(3);
/// Extra time for killing a program that has timed out.
const MARGIN: Duration = Duration::from_millis(500);

pub fn run(args: &Args) -> ExitCode {
    let paths = Paths::from_env();
    // Unlike `load`, `choose` does not warn about a broken file in /etc. This command runs twice a minute, so the
    // warning would flood the journal, and the agent reports it already.
    let config = match choose(&args.selection, &paths) {
        Ok(chosen) => chosen.config,
        Err(unusable) => return failed(unusable.for_standard_error()),
    };
    let site = match Site::new(paths, config) {
        Ok(site) => site,
        Err(why) => return failed(why),
    };
    let text = text::text(&look(&site));
    match &args.output {
        None => out!("{text}"),
        Some(file) => {
            if let Err(error) = replace(file, &text) {
                return failed(error);
            }
        }
    }
    ExitCode::SUCCESS
}

/// Writes the file readable for all: the node exporter runs as a user of its own.
fn replace(file: &Path, text: &str) -> Result<(), String> {
    replace_with_mode(file, text.as_bytes(), 0o644).map_err(|error| {
        let help = match error.kind() {
            std::io::ErrorKind::NotFound => {
                "; its directory is made by Debian's package prometheus-node-exporter, and \
                 `metrics.textfile` may name another one"
            }
            _ => "",
        };
        format!(
            "cannot write the metrics to {}: {error}{help}",
            file.display()
        )
    })
}

/// The state of this node, as far as its sources answer in time.
fn look(site: &Site) -> Seen<'static> {
    let Site { paths, config, .. } = site;
    let until = Instant::now() + PATIENCE + MARGIN;
    let runner = site.runner.clone();
    let drbd = ask(move || drbd::query::now_within(&runner, PATIENCE).ok());
    let own = config.storage.as_ref().map(|_| site.clone());
    let claims = ask(move || {
        own?.agent()
            .within(PATIENCE)
            .list_claims(ClaimsOrder::Recall)
            .ok()
    });
    Seen {
        version: env!("CARGO_PKG_VERSION"),
        at: clock::now(),
        mount: mounts::of_volume(paths, config).ok(),
        certificate: certificates::all(paths, config)
            .first()
            .map(|first| first.at),
        backup: LastBackup::of(paths)
            .succeeded
            .filter(|_| config.backup.makes_files()),
        // Both nodes have it, it outlasts `replace` and `rotate`, and it needs no API.
        uid: Credentials::read(config, paths)
            .ok()
            .map(|own| format!("{:.8x}", Sha256::digest(own.authority.trim_ascii()))),
        pair: gather::conclusive_picture(site, PATIENCE),
        claims: answer(&claims, until).unwrap_or_default(),
        drbd: answer(&drbd, until)
            .and_then(|state| state.resource(&config.volume.resource).cloned()),
    }
}

/// Runs a query in a detached thread, so that a hung query cannot keep the process from exiting.
fn ask<T: Send + 'static>(
    question: impl FnOnce() -> Option<T> + Send + 'static,
) -> Receiver<Option<T>> {
    let (send, answer) = mpsc::channel();
    // If the thread cannot be spawned, the source counts as not answering.
    let _ = std::thread::Builder::new().spawn(move || send.send(question()));
    answer
}

fn answer<T>(answer: &Receiver<Option<T>>, until: Instant) -> Option<T> {
    let left = until.saturating_duration_since(Instant::now());
    answer.recv_timeout(left).ok().flatten()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;
    use std::os::unix::net::UnixListener;

    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn an_agent_that_takes_the_question_and_never_answers_costs_its_metrics_and_some_seconds() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        fs::create_dir_all(paths.run()).unwrap();
        let _silent = UnixListener::bind(paths.agent_socket()).unwrap();
        fs::create_dir_all(root.path().join("proc/self")).unwrap();
        fs::write(root.path().join("proc/self/mountinfo"), "").unwrap();

        let site = Site::new(paths, world::config()).unwrap();
        // A busy machine only adds to the time, so one attempt within the limit shows it.
        let in_time = (0..10).find_map(|_| {
            let began = Instant::now();
            let text = text::text(&look(&site));
            (began.elapsed() < PATIENCE + 4 * MARGIN).then_some(text)
        });
        let text = in_time.expect("each attempt took too long");
        for line in [
            "two_node_ha_up{source=\"agent\"} 0\n",
            "two_node_ha_up{source=\"drbd\"} 0\n",
            "two_node_ha_volume{mount=\"none\"} 1\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert!(!text.contains("two_node_ha_state"), "{text}");
    }

    #[test]
    fn the_file_is_replaced_as_a_whole_for_everybody_to_read_and_a_missing_directory_is_explained()
    {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("two-node-ha.prom");
        fs::write(&file, "old").unwrap();
        replace(&file, "new\n").unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "new\n");
        let mode = fs::metadata(&file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o644);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);

        let error = replace(&dir.path().join("none/x.prom"), "").unwrap_err();
        assert!(
            error.contains("none/x.prom") && error.contains("prometheus-node-exporter"),
            "{error}"
        );
    }
}
