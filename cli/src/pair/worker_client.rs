//! The command's end of a [worker](super::worker).

use std::cell::RefCell;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::transport::Channel;
use super::worker::{ANSWER, LONGEST};
use crate::output::each_line;
use crate::tasks::{Answer, Ask};

pub(super) const ARGUMENTS: [&str; 2] = ["init-node", "--worker"];
/// The time between two signs of life.
const ALIVE: Duration = Duration::from_secs(5);
/// clap's exit code for an option that it does not know.
const USAGE: i32 = 2;
const LOST: &str = "the connection to it was lost";

struct WorkerClient {
    child: Child,
    requests: Option<Sender<String>>,
    output: RefCell<BufReader<ChildStdout>>,
    complaints: Option<JoinHandle<()>>,
}

/// Starts a worker, and waits until it has the lock. `None` if the program has no worker.
pub(super) fn start(command: &mut Command) -> Result<Option<Box<dyn Channel>>, String> {
    let failed = |error| format!("starting `two-node-ha init-node`: {error}");
    // Ctrl-C must not reach the worker, which has to clean up.
    let command = command.process_group(0).stdin(Stdio::piped());
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;
    let (input, output) = child.stdin.take().zip(child.stdout.take()).ok_or(LOST)?;
    let mut output = BufReader::new(output);
    let Some(locked) = next_answer(&mut output, |_| {}) else {
        drop(input);
        let ended = child.wait_with_output().map_err(failed)?;
        if ended.status.code() == Some(USAGE) {
            return Ok(None);
        }
        return Err(format!(
            "two-node-ha does not start ({}). Install the same package on both nodes",
            String::from_utf8_lossy(&ended.stderr).trim()
        ));
    };
    let ((requests, lines), errors) = (channel(), child.stderr.take());
    thread::spawn(move || write_lines(input, &lines));
    let client = WorkerClient {
        child,
        requests: Some(requests),
        output: output.into(),
        complaints: Some(thread::spawn(|| each_line(errors, |line| errln!("{line}")))),
    };
    locked?;
    Ok(Some(Box::new(client)))
}

fn write_lines(mut input: ChildStdin, lines: &Receiver<String>) {
    loop {
        let line = match lines.recv_timeout(ALIVE) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => String::new(),
            Err(RecvTimeoutError::Disconnected) => return,
        };
        if writeln!(input, "{line}").is_err() {
            return;
        }
    }
}

/// Passes the lines before the answer to `say`. `None` if the worker has ended.
fn next_answer(
    output: &mut BufReader<ChildStdout>,
    say: impl Fn(&str),
) -> Option<Result<Answer, String>> {
    loop {
        let mut line = Vec::new();
        output
            .by_ref()
            .take(LONGEST)
            .read_until(b'\n', &mut line)
            .ok()?;
        let line = String::from_utf8_lossy(line.strip_suffix(b"\n")?);
        if let Some(answer) = line.strip_prefix(ANSWER) {
            // The parser's error could quote a secret.
            let invalid =
                |_| Err("its answer is invalid: install the same two-node-ha on both".into());
            return Some(serde_json::from_str(answer).unwrap_or_else(invalid));
        }
        if !line.is_empty() {
            say(&line);
        }
    }
}

impl Channel for WorkerClient {
    fn send(&self, ask: &Ask) -> Result<(), String> {
        let line = serde_json::to_string(ask).map_err(|error| error.to_string())?;
        let sent = self.requests.as_ref().and_then(|to| to.send(line).ok());
        Ok(sent.ok_or(LOST)?)
    }

    fn receive(&self) -> Result<Answer, String> {
        next_answer(&mut self.output.borrow_mut(), |line| outln!("{line}")).ok_or(LOST)?
    }
}

impl Drop for WorkerClient {
    /// Waits for the worker, so that the next command finds the lock free.
    fn drop(&mut self) {
        self.requests = None;
        let _ = self.child.wait();
        let _ = self.complaints.take().map(JoinHandle::join);
    }
}
