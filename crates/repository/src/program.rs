//! Runs a program that may take hours, and ends it as soon as it is in the way.
//!
//! It prints into files. With a pipe, restic would die of this process's end before it has removed its lock.

use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process};
use two_node_ha_command::SEARCH_PATH;
use two_node_ha_disk::io_error;

use crate::error::Error;

/// Fails when the work has to end.
pub type Watch<'a> = &'a dyn Fn() -> Result<(), Error>;
/// Takes a line for the person.
pub type Say<'a> = &'a dyn Fn(&str);

/// How long a program has to clean up. A release of the storage waits longer for the pods.
const ENDING: Duration = Duration::from_secs(2);
/// How much of the output is held in memory.
const PIECE: usize = 32 << 10;

/// What becomes of the standard output.
pub enum Output<'a> {
    Kept,
    /// Line by line, as it comes.
    Shown(Say<'a>),
    /// By a pipe, so only for a program that holds no lock.
    Consumed(&'a mut dyn FnMut(&mut dyn Read) -> Result<(), Error>),
}

pub struct Ended {
    /// The error is that of the watch, or of the consumer.
    pub status: Result<ExitStatus, Error>,
    /// Both at their beginnings.
    pub out: File,
    pub err: File,
}

impl Ended {
    /// The whole lines at the start and at the end of its standard error, without those of a stack trace.
    pub fn list_complaints(&self) -> Vec<String> {
        let length = self.err.metadata().map_or(0, |own| own.len());
        let mut text = read_at(&self.err, 0);
        if length > PIECE as u64 {
            text.truncate(measure_lines(&text));
            let tail = read_at(&self.err, (length - PIECE as u64).max(PIECE as u64));
            text.extend(tail.iter().skip_while(|byte| **byte != b'\n'));
        }
        let text = String::from_utf8_lossy(&text);
        let lines = text.lines().map(unwrap_message);
        lines.filter(|line| line.contains(' ')).collect()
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
    let mut bytes = vec![0; PIECE];
    let length = file.read_at(&mut bytes, offset).unwrap_or(0);
    bytes.truncate(length);
    bytes
}

/// The length up to the end of the last whole line.
fn measure_lines(text: &[u8]) -> usize {
    let last = text.iter().rposition(|byte| *byte == b'\n');
    last.map_or(0, |last| last + 1)
}

/// A program that is interrupted when this thread ends, and has no terminal for questions.
pub fn prepare(program: &str) -> Command {
    let mut command = Command::new(program);
    command
        .env_clear()
        .env("PATH", SEARCH_PATH)
        .env("LC_ALL", "C")
        .current_dir("/")
        .stdin(Stdio::null());
    isolate(&mut command, Isolation::Session);
    command
}

pub enum Isolation {
    Session,
    /// In a namespace of its own. Where the kernel refuses that, the program has the machine's name.
    HostName(String),
}

pub fn isolate(command: &mut Command, how: Isolation) {
    // SAFETY: the closure only makes system calls, on memory that it owns, which is allowed between fork and exec.
    unsafe {
        command.pre_exec(move || {
            match &how {
                Isolation::Session => {
                    // A shell starts a job in the background with SIGINT ignored.
                    libc::signal(libc::SIGINT, libc::SIG_DFL);
                    rustix::process::setsid()?;
                    rustix::process::set_parent_process_death_signal(Some(Signal::INT))?;
                }
                Isolation::HostName(name) => {
                    if libc::unshare(libc::CLONE_NEWUTS) == 0 {
                        libc::sethostname(name.as_ptr().cast(), name.len());
                    }
                }
            }
            Ok(())
        });
    }
}

/// The files are made in `scratch`.
pub fn run(
    command: &mut Command,
    scratch: &Path,
    watch: Watch<'_>,
    mut output: Output<'_>,
) -> Result<Ended, Error> {
    let failed = |error: io::Error| io_error("run a program with files in", scratch)(error);
    let (mut out, mut err) = (
        tempfile::tempfile_in(scratch).map_err(failed)?,
        tempfile::tempfile_in(scratch).map_err(failed)?,
    );
    watch()?;
    command.stderr(err.try_clone().map_err(failed)?);
    match output {
        Output::Consumed(_) => command.stdout(Stdio::piped()),
        Output::Kept | Output::Shown(_) => command.stdout(out.try_clone().map_err(failed)?),
    };
    let (mut child, began, mut shown) = (command.spawn().map_err(failed)?, Instant::now(), 0);
    let mut follow = |child: &mut Child| {
        if let (Output::Consumed(consume), Some(from)) = (&mut output, child.stdout.take()) {
            let mut pipe = Pipe {
                from,
                watch,
                watched: began,
                ending: None,
            };
            let consumed = consume(&mut pipe);
            // A program that has failed explains an early end better than its reader does.
            match (pipe.ending, consumed) {
                (Some(Err(why)), _) | (None, Err(why)) => return Err(why),
                (Some(Ok(())), Err(why)) => {
                    let status = child.wait().map_err(failed)?;
                    return if status.success() {
                        Err(why)
                    } else {
                        Ok(status)
                    };
                }
                (_, Ok(())) => child.stdout = Some(pipe.from),
            }
        }
        loop {
            let status = child.try_wait().map_err(failed)?;
            if let Output::Shown(say) = output {
                let new = read_at(&out, shown);
                let length = measure_lines(&new);
                let text = String::from_utf8_lossy(&new[..length]);
                text.lines()
                    .filter(|line| !line.trim().is_empty())
                    .for_each(say);
                shown += length as u64;
            }
            watch()?;
            if let Some(status) = status {
                return Ok(status);
            }
            sleep(
                (began.elapsed() / 20)
                    .clamp(Duration::from_micros(200), Duration::from_millis(100)),
            );
        }
    };
    let status = follow(&mut child).inspect_err(|_| end(&mut child));
    out.rewind().and_then(|()| err.rewind()).map_err(failed)?;
    Ok(Ended { status, out, err })
}

/// Reads a program's output, and keeps the watch meanwhile.
struct Pipe<'a> {
    from: ChildStdout,
    watch: Watch<'a>,
    watched: Instant,
    /// The end of the output, or the error of the watch.
    ending: Option<Result<(), Error>>,
}

impl Read for Pipe<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const PAUSE: Timespec = Timespec {
            tv_sec: 0,
            tv_nsec: 100_000_000,
        };
        loop {
            if self.watched.elapsed() > Duration::from_millis(100) {
                self.watched = Instant::now();
                if let Err(why) = (self.watch)() {
                    self.ending = Some(Err(why));
                    return Err(io::Error::other("it was given up"));
                }
            }
            if poll(&mut [PollFd::new(&self.from, PollFlags::IN)], Some(&PAUSE))? > 0 {
                let length = self.from.read(buffer)?;
                if length == 0 && !buffer.is_empty() {
                    self.ending = Some(Ok(()));
                }
                return Ok(length);
            }
        }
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
