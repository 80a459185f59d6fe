//! `two-node-ha timeline`: shows what a takeover waited for, from the journals of the nodes.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::json;
use two_node_ha_command::{Call, Runner, System};
use two_node_ha_config::Storage;
use two_node_ha_disk::atomic::replace_with_mode;
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_procedures::pair::RemoteJournal;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_timeline::{ANCHOR, FIELDS, Record, Takeover, picture, rebuild, senders, text};

/// Show the last takeover: which components it waited for, and how long
///
/// It is rebuilt from this node's journal, from the first sign of trouble, or of a move, to a voter that works.
/// The other node's part needs --ssh.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// All takeovers since then, as `journalctl --since` takes it: yesterday, -2d, "2026-12-24 18:00"
    #[arg(long, value_name = "WHEN")]
    since: Option<String>,
    /// Read the other node's journal as well; ssh logs in there, as root or with sudo
    #[arg(long, value_name = "DESTINATION")]
    ssh: Option<String>,
    /// Draw the last one into this file, as SVG
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// As JSON, for programs
    #[arg(long)]
    json: bool,
}

/// The version of what `--json` prints.
const FORMAT: u32 = 1;
/// How long the reading of a journal may take: it may have gigabytes, on a busy disk.
const READING: Duration = Duration::from_secs(120);
/// Maximum size of journalctl's output, in bytes.
const LONGEST: usize = 128 << 20;
/// The seconds before and after a takeover from which records are read.
const AROUND: f64 = 1800.0;
/// How many records are read before and after it, in the journal of its own node.
const RECORDS: &str = "--lines=5000";

pub fn run(args: &Args) -> Result<(), Failure> {
    let mut journals = vec![Journal::Here];
    if let Some(destination) = &args.ssh {
        let login = RemoteJournal::open(destination, &Paths::from_env())?;
        journals.push(Journal::There(login));
        errln!("reading the journals of both nodes …");
    }
    let takeovers = takeovers(&journals, args.since.as_deref())?;
    let Some(last) = takeovers.last() else {
        return Err(none(args).into());
    };
    if args.json {
        let takeovers: Vec<_> = takeovers.iter().map(Takeover::json).collect();
        let all = json!({ "format": FORMAT, "takeovers": takeovers });
        out!("{}", output::json(&all)?);
    } else {
        let texts: Vec<_> = takeovers.iter().map(|one| text(one, &began(one))).collect();
        out!("{}", texts.join("\n"));
    }
    if let Some(path) = &args.svg {
        let svg = picture(last, &began(last));
        replace_with_mode(path, svg.as_bytes(), 0o644)
            .map_err(|error| format!("writing {}: {error}", path.display()))?;
    }
    Ok(())
}

/// The reason why no takeover was found, and where else to look.
fn none(args: &Args) -> String {
    let since = args.since.as_ref().map(|when| format!(" since {when}"));
    let since = since.unwrap_or_default();
    let mut text = match args.ssh {
        Some(_) => format!("neither node has taken over{since}, according to its journal"),
        None => format!(
            "this node has not taken over{since}, according to its journal; --ssh DESTINATION reads the other \
             one's, too"
        ),
    };
    if !nix::unistd::geteuid().is_root() {
        text += ". Only root and the group systemd-journal can read all of it";
    }
    text
}

fn began(takeover: &Takeover) -> String {
    clock::text(takeover.began() as u64)
}

/// The last takeover, or all takeovers after `since`, in chronological order.
fn takeovers(journals: &[Journal], since: Option<&str>) -> Result<Vec<Takeover>, String> {
    let mut takeovers = Vec::new();
    let storage = site(&Selection::default())
        .ok()
        .and_then(|site| site.config.storage);
    for own in journals {
        // In the journal's order, which holds whatever the clock has done.
        let mut begun = read(own, &begun(since))?;
        if since.is_none() {
            begun.drain(..begun.len().saturating_sub(1));
        }
        let mut last = None;
        for anchor in &begun {
            // A retried takeover logs several start records. Skip those that fall within the previous takeover.
            if last.is_some_and(|(boot, end)| boot == &anchor.boot && anchor.uptime <= end) {
                continue;
            }
            let mut records = read_beside(own, anchor)?;
            for other in journals.iter().filter(|other| !std::ptr::eq(*other, own)) {
                records.extend(read(other, &around(anchor))?);
            }
            records.retain(|record| !storage.iter().any(|own| is_about(own, &record.message)));
            let takeover = rebuild(anchor, &records);
            last = Some((
                &anchor.boot,
                anchor.uptime + takeover.began() + takeover.seconds() - anchor.at,
            ));
            takeovers.push(takeover);
        }
    }
    if journals.len() > 1 {
        takeovers.sort_by(|a, b| a.began().total_cmp(&b.began()));
    }
    if since.is_none() {
        takeovers.drain(..takeovers.len().saturating_sub(1));
    }
    Ok(takeovers)
}

/// Whether the kernel or Pacemaker speaks of the storage, in the words that they have for the datastore's volume.
fn is_about(storage: &Storage, message: &str) -> bool {
    let (device, resource) = (
        format!("drbd{}", storage.volume.minor),
        &storage.volume.resource,
    );
    let mut words = message.split([' ', ':', '(', ')', '/']);
    words.clone().take(2).eq(["drbd", resource])
        || words.any(|word| [&device, Storage::DRBD, Storage::ROLE].contains(&word))
}

/// The records before and after one. journalctl finds none by their time once the clock has been set back.
fn read_beside(journal: &Journal, anchor: &Record) -> Result<Vec<Record>, String> {
    let from_anchor = |more: &[&str]| {
        let words = more
            .iter()
            .map(ToString::to_string)
            .chain([format!("--cursor={}", anchor.cursor)]);
        read(journal, &words.chain(senders()).collect::<Vec<_>>())
    };
    let mut records = from_anchor(&[RECORDS, "--reverse"])?;
    records.retain(|record| record.cursor != anchor.cursor);
    records.reverse();
    records.extend(from_anchor(&[RECORDS])?);
    records.retain(|record| match record.boot == anchor.boot {
        true => (record.uptime - anchor.uptime).abs() <= AROUND,
        false => (record.at - anchor.at).abs() <= AROUND,
    });
    Ok(records)
}

/// The journalctl arguments that select the start record of each takeover. They match on indexed fields, which is fast.
fn begun(since: Option<&str>) -> Vec<String> {
    let mut arguments = ANCHOR.map(str::to_owned).to_vec();
    arguments.extend(since.map(|when| format!("--since={when}")));
    arguments
}

fn around(anchor: &Record) -> Vec<String> {
    let mut arguments = vec![
        format!("--since=@{:.6}", anchor.at - AROUND),
        format!("--until=@{:.6}", anchor.at + AROUND),
    ];
    arguments.extend(senders());
    arguments
}

fn read(journal: &Journal, arguments: &[String]) -> Result<Vec<Record>, String> {
    Ok(String::from_utf8_lossy(&journal.read(arguments)?)
        .lines()
        .filter_map(Record::read)
        .collect())
}

/// The journal of a node.
enum Journal {
    Here,
    There(RemoteJournal),
}

impl Journal {
    fn read(&self, arguments: &[String]) -> Result<Vec<u8>, String> {
        let fields = format!("--output-fields={FIELDS}");
        let fixed = [
            "journalctl",
            "--quiet",
            "--no-pager",
            "--output=json",
            &fields,
        ];
        let words: Vec<&str> = fixed
            .into_iter()
            .chain(arguments.iter().map(String::as_str))
            .collect();
        let mut call = match self {
            Self::Here => Call::new(words[0], READING).args(&words[1..]),
            Self::There(login) => login.journalctl(&words[1..], READING),
        };
        call.output_limit = LONGEST;
        let output = System::new()
            .run(&call)
            .map_err(|error| two_node_ha_command::describe_error(&error))?;
        // journalctl ends with 1 and prints no error if it finds nothing.
        if output.success() || output.stderr.is_empty() {
            Ok(output.stdout)
        } else {
            Err(output.failure(&call))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_takeover_is_looked_for_by_the_journals_index_and_since_a_time_if_one_is_given() {
        let anchor = [
            "TWO_NODE_HA_STEP=BeginEpoch",
            "_SYSTEMD_UNIT=two-node-ha-k8s.service",
        ];
        assert_eq!(begun(None), anchor);
        assert_eq!(begun(Some("-2d")), [&anchor[..], &["--since=-2d"]].concat());
    }

    #[test]
    fn the_storage_is_no_part_of_a_takeover() {
        let storage = two_node_ha_planner::world::storage().unwrap();
        for text in [
            "block drbd1: role( Secondary -> Primary )",
            "drbd r1: conn(",
            "XFS (drbd1): Unmounting",
        ] {
            assert!(
                is_about(&storage, text) && !is_about(&storage, &text.replace('1', "10")),
                "{text}"
            );
        }
    }
}
