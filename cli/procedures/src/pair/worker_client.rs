//! The command's end of a [worker](super::worker).

use std::cell::Cell;
use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::thread;
use std::time::Duration;

use two_node_ha_host::wait;
use two_node_ha_site::waiting::waiting_for;

use super::transport::Channel;
use super::worker::{ALIVE, ANSWER, LONGEST, SILENCE};
use crate::tasks::{Answer, Ask};

pub(super) const ARGUMENTS: [&str; 2] = ["init-node", "--worker"];
/// How long a worker may take for a task that runs to its end, after its command.
const ENDING: Duration = Duration::from_secs(15 * 60);
const LOST: &str = "the connection to it was lost";

enum Line {
    Out(String),
    Err(String),
}

struct WorkerClient {
    child: Child,
    requests: Option<Sender<String>>,
    lines: Receiver<Line>,
    /// How long it may be without a line.
    silence: Duration,
    is_given_up: Cell<bool>,
}

/// Starts a worker, and waits until it has the lock. `first` is its input before the tasks.
pub(super) fn start(command: &mut Command, first: &[u8]) -> Result<Box<dyn Channel>, String> {
    start_within(command, first, SILENCE)
}

fn start_within(
    command: &mut Command,
    first: &[u8],
    silence: Duration,
) -> Result<Box<dyn Channel>, String> {
    // Ctrl-C must not reach the worker, which has to clean up.
    let command = command.process_group(0).stdin(Stdio::piped());
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .map_err(|error| format!("starting `two-node-ha init-node`: {error}"))?;
    let ((requests, to_write), (read, lines)) = (channel(), sync_channel(0));
    let mut input = child.stdin.take().ok_or(LOST)?;
    // A program that has ended says why below.
    let _ = input.write_all(first);
    thread::spawn(move || write_lines(input, &to_write));
    read_lines(child.stdout.take().ok_or(LOST)?, Line::Out, read.clone());
    read_lines(child.stderr.take().ok_or(LOST)?, Line::Err, read);
    let client = WorkerClient {
        child,
        requests: Some(requests),
        lines,
        silence,
        is_given_up: false.into(),
    };
    let (mut complaints, _waiting) = (Vec::new(), waiting_for("a worker to start"));
    let locked = client.next_answer(silence, |line| {
        if let Line::Err(line) = line {
            complaints.push(line);
        }
    });
    let Some(locked) = locked else {
        return Err(format!(
            "two-node-ha does not start ({}). Install the same package on both nodes",
            complaints.join("\n").trim()
        ));
    };
    complaints.iter().for_each(|line| errln!("{line}"));
    locked?;
    Ok(Box::new(client))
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

fn read_lines(from: impl Read + Send + 'static, kind: fn(String) -> Line, to: SyncSender<Line>) {
    let mut from = BufReader::new(from);
    thread::spawn(move || -> Option<()> {
        loop {
            let mut line = Vec::new();
            from.by_ref()
                .take(LONGEST)
                .read_until(b'\n', &mut line)
                .ok()?;
            let line = String::from_utf8_lossy(&line);
            // Half an answer means a lost connection.
            if line.is_empty() || line.starts_with(ANSWER) && !line.ends_with('\n') {
                return None;
            }
            to.send(kind(line.trim_end_matches(['\r', '\n']).into()))
                .ok()?;
        }
    });
}

fn show(line: Line) {
    match line {
        Line::Out(line) if line.is_empty() => {}
        Line::Out(line) => outln!("{line}"),
        Line::Err(line) => errln!("{line}"),
    }
}

impl WorkerClient {
    /// Passes the lines before the answer to `say`. `None` if the worker has ended.
    fn next_answer(
        &self,
        within: Duration,
        mut say: impl FnMut(Line),
    ) -> Option<Result<Answer, String>> {
        let (deadline, silence) = (wait::deadline(within), self.silence);
        // A late answer would pass for that of the next task.
        while !self.is_given_up.get() {
            let left = wait::left(deadline);
            match self.lines.recv_timeout(silence.min(left)) {
                Ok(Line::Out(line)) if line.starts_with(ANSWER) => {
                    // The parser's error could quote a secret.
                    let invalid = |_| {
                        Err("its answer is invalid: install the same two-node-ha on both".into())
                    };
                    return Some(
                        serde_json::from_str(&line[ANSWER.len()..]).unwrap_or_else(invalid),
                    );
                }
                Ok(line) => say(line),
                Err(RecvTimeoutError::Disconnected) => return None,
                Err(RecvTimeoutError::Timeout) => {
                    self.is_given_up.set(true);
                    return Some(Err(format!(
                        "its worker has not answered for {} s, and is given up. `pgrep -a two-node-ha` and `journalctl -k` \
                         there show what holds it; then run this again",
                        if silence < left { silence } else { within }.as_secs()
                    )));
                }
            }
        }
        Some(Err(LOST.into()))
    }

    /// Waits for the worker, so that the next command finds the lock free.
    fn end(&mut self) {
        self.requests = None;
        let (deadline, _waiting) = (
            wait::deadline(ENDING),
            waiting_for("a worker to finish its task"),
        );
        while self.next_answer(wait::left(deadline), show).is_some() && !self.is_given_up.get() {}
        if self.is_given_up.get() {
            // It is not waited for: a disk may hold it.
            let _ = self.child.kill();
        } else {
            let _ = self.child.wait();
        }
    }
}

impl Channel for WorkerClient {
    fn send(&self, ask: &Ask) -> Result<(), String> {
        let line = serde_json::to_string(ask).map_err(|error| error.to_string())?;
        let requests = self.requests.as_ref().filter(|_| !self.is_given_up.get());
        Ok(requests.and_then(|to| to.send(line).ok()).ok_or(LOST)?)
    }

    fn receive(&self, within: Duration) -> Result<Answer, String> {
        self.next_answer(within, show).ok_or(LOST)?
    }
}

impl Drop for WorkerClient {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Duration = Duration::from_millis(200);
    const HOUR: Duration = Duration::from_secs(3600);

    /// A worker that has the lock, and then runs this.
    fn start_worker(then: &str, silence: Duration) -> Box<dyn Channel> {
        let script = format!("done='{ANSWER}{{\"Ok\":\"done\"}}'; echo \"$done\"; {then}");
        loop {
            // A busy machine may not even start it in time.
            match start_within(Command::new("sh").args(["-c", &script]), b"", silence) {
                Err(why) if why.contains("has not answered") => {}
                started => return started.unwrap(),
            }
        }
    }

    #[test]
    fn a_worker_that_is_silent_or_never_finishes_is_given_up_and_holds_up_no_end() {
        let never_starts = start_within(Command::new("sleep").arg("3600"), b"", SHORT);
        assert!(never_starts.is_err_and(|why| why.contains("has not answered")));
        for (then, silence, within) in [
            ("exec sleep 3600", SHORT, HOUR),
            ("while echo; do sleep 0.01; done", HOUR, SHORT),
        ] {
            let worker = start_worker(then, silence);
            assert!(
                worker
                    .receive(within)
                    .unwrap_err()
                    .contains("has not answered")
            );
            assert_eq!(worker.receive(HOUR), Err(LOST.into()));
        }
    }

    #[test]
    fn half_an_answer_is_a_lost_connection() {
        let worker = start_worker("printf %.22s \"$done\"", HOUR);
        assert_eq!(worker.receive(HOUR), Err(LOST.into()));
    }
}
