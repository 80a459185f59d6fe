//! Runs a program that may take hours, and ends it as soon as it is in the way.
//!
//! It prints into files. With a pipe, restic would die of this process's end before it has removed its lock.

use std::fs::File;
use std::io::{self, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use two_node_ha_command::SEARCH_PATH;
use two_node_ha_disk::io_error;
use two_node_ha_planner::printable::printable;

use crate::error::Error;

/// Fails when the work has to end.
pub type Watch<'a> = &'a dyn Fn() -> Result<(), Error>;
/// Takes a line for the person.
pub type Say<'a> = &'a dyn Fn(&str);

/// How long a program has to clean up. A release of the storage waits longer for the pods.
const ENDING: Duration = Duration::from_secs(2);
/// How much of the output is held in memory.
const TAIL: usize = 8192;

pub struct Ended {
    pub status: ExitStatus,
    /// Both at their beginnings.
    pub out: File,
    pub err: File,
}

impl Ended {
    /// The end of its standard error, without a stack trace, on one line.
    pub fn explain(&self) -> String {
        let tail = read_at(
            &self.err,
            self.err
                .metadata()
                .map_or(0, |own| own.len().saturating_sub(TAIL as u64)),
        );
        let tail = String::from_utf8_lossy(&tail);
        let lines: Vec<_> = tail
            .lines()
            .map(unwrap_message)
            .filter(|line| line.contains(' '))
            .collect();
        match &lines[lines.len().saturating_sub(4)..] {
            [] => self.status.to_string(),
            last => printable(&last.join("; ")).chars().take(900).collect(),
        }
    }
}

/// With `--json`, newer versions of restic give their errors that form, too.
fn unwrap_message(line: &str) -> String {
    let object: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
    object["message"]
        .as_str()
        .unwrap_or(line)
        .trim()
        .replace('\n', "; ")
}

fn read_at(file: &File, offset: u64) -> Vec<u8> {
    let mut bytes = vec![0; TAIL];
    let length = file.read_at(&mut bytes, offset).unwrap_or(0);
    bytes.truncate(length);
    bytes
}

/// A program that is interrupted when this thread ends, and has no terminal for questions.
pub fn prepare(program: &str) -> Command {
    let mut command = Command::new("env");
    command.args([
        "--default-signal=INT",
        "setsid",
        "setpriv",
        "--pdeathsig",
        "INT",
        program,
    ]);
    command
        .env_clear()
        .env("PATH", SEARCH_PATH)
        .env("LC_ALL", "C")
        .current_dir("/")
        .stdin(Stdio::null());
    command
}

/// The files are made in `scratch`. `say` gets the standard output as it comes.
pub fn run(
    command: &mut Command,
    scratch: &Path,
    watch: Watch<'_>,
    say: Option<Say<'_>>,
) -> Result<Ended, Error> {
    let failed = |error: io::Error| io_error("run a program with files in", scratch)(error);
    let (mut out, mut err) = (
        tempfile::tempfile_in(scratch).map_err(failed)?,
        tempfile::tempfile_in(scratch).map_err(failed)?,
    );
    watch()?;
    command
        .stdout(out.try_clone().map_err(failed)?)
        .stderr(err.try_clone().map_err(failed)?);
    let (mut child, began, mut shown) = (command.spawn().map_err(failed)?, Instant::now(), 0);
    loop {
        let status = child.try_wait().map_err(failed)?;
        if let Some(say) = say {
            let new = read_at(&out, shown);
            let length = new
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |last| last + 1);
            String::from_utf8_lossy(&new[..length])
                .lines()
                .filter(|line| !line.trim().is_empty())
                .for_each(|line| say(&format!("  {}", printable(line))));
            shown += length as u64;
        }
        watch().inspect_err(|_| end(&mut child))?;
        if let Some(status) = status {
            out.rewind().and_then(|()| err.rewind()).map_err(failed)?;
            return Ok(Ended { status, out, err });
        }
        sleep((began.elapsed() / 20).clamp(Duration::from_millis(2), Duration::from_millis(100)));
    }
}

fn end(child: &mut Child) {
    let (began, is_running) = (Instant::now(), |child: &mut Child| {
        matches!(child.try_wait(), Ok(None))
    });
    if is_running(child) {
        let _ = kill_process(Pid::from_child(child), Signal::INT);
    }
    // One that hangs in the kernel is left behind.
    while is_running(child) && began.elapsed() < 2 * ENDING {
        if began.elapsed() > ENDING {
            let _ = child.kill();
        }
        sleep(Duration::from_millis(5));
    }
}
