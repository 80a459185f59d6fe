//! Runs other programs (`drbdsetup`, `crm_mon` and the like) with a deadline. Programs without one, such as ssh and
//! `drbdsetup events2`, are spawned directly by the modules that read their output.
//!
//! A program call is a plain value ([`Call`]), and so is its result ([`Output`]). The trait [`Runner`] connects them,
//! so that tests can check every decision made on an output without the program. [`System`] runs real programs;
//! `scripted::Scripted` answers in tests.
//!
//! The child process gets only the standard input given in the call, a clean environment (`PATH`, `LC_ALL=C` and the
//! call's own variables) and its own process group. At the deadline the whole group is killed, so that no forked
//! process survives or keeps the pipes open.

pub mod ip;
mod run;
#[cfg(any(test, feature = "testing"))]
pub mod scripted;

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use thiserror::Error;

pub use run::System;

/// Directories where programs are looked up. The `PATH` of the caller is ignored: the kernel gives handlers a short
/// one, and systemd gives units another.
pub const SEARCH_PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// The default of [`Call::output_limit`].
pub const OUTPUT_LIMIT: usize = 4 * 1024 * 1024;

/// A program to run, with its deadline and limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The program's name, looked up in [`SEARCH_PATH`], or its absolute path.
    pub program: OsString,
    /// The program's arguments.
    pub args: Vec<OsString>,
    /// Variables added to the otherwise clean environment.
    pub env: Vec<(OsString, OsString)>,
    /// The program's working directory; by default `/`.
    pub directory: PathBuf,
    /// Time limit for the whole call.
    pub deadline: Duration,
    /// Maximum size of standard output and of standard error, in bytes each.
    pub output_limit: usize,
    /// A flag that ends the call before its deadline.
    pub interrupt: Option<Interrupt>,
    /// The program's standard input; `None` means `/dev/null`.
    pub input: Option<Input>,
}

/// Data for a program's standard input. Passwords belong here, because every user can read a process's arguments.
#[derive(Clone, PartialEq, Eq)]
pub struct Input(pub Vec<u8>);

impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A flag by which one thread interrupts a long operation of another. All clones share the flag.
#[derive(Debug, Clone, Default)]
pub struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Raises or clears the flag.
    pub fn set(&self, raised: bool) {
        self.0.store(raised, Ordering::SeqCst);
    }

    /// Whether the flag is raised.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Two interrupts are equal if they share one flag, not if their flags have the same value.
impl PartialEq for Interrupt {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Interrupt {}

impl Call {
    /// Calls `program` with a time limit.
    pub fn new(program: impl Into<OsString>, deadline: Duration) -> Self {
        Self {
            program: program.into(),
            args: Vec::new(),
            env: Vec::new(),
            directory: "/".into(),
            deadline,
            output_limit: OUTPUT_LIMIT,
            interrupt: None,
            input: None,
        }
    }

    /// Adds this to the program's standard input, which is followed by end of file.
    #[must_use]
    pub fn input(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.input
            .get_or_insert(Input(Vec::new()))
            .0
            .extend(bytes.into());
        self
    }

    /// Runs the program in this directory, which has to exist.
    #[must_use]
    pub fn in_directory(mut self, directory: impl Into<PathBuf>) -> Self {
        self.directory = directory.into();
        self
    }

    /// Kills the program as soon as this flag is raised.
    #[must_use]
    pub fn interrupted_by(mut self, interrupt: &Interrupt) -> Self {
        self.interrupt = Some(interrupt.clone());
        self
    }

    /// Adds arguments.
    #[must_use]
    pub fn args<I, S>(mut self, args: I) -> Self
    where
        I: IntoIterator<Item = S>,
        S: Into<OsString>,
    {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Adds a variable to the environment.
    #[must_use]
    pub fn env(mut self, key: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.env.push((key.into(), value.into()));
        self
    }
}

/// The command line for messages; not quoted for a shell.
impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.program.to_string_lossy())?;
        for arg in &self.args {
            write!(f, " {}", arg.to_string_lossy())?;
        }
        Ok(())
    }
}

/// How a program ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The program exited with this code.
    Code(i32),
    /// A signal killed the program.
    Signal(i32),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => write!(f, "signal {signal}"),
        }
    }
}

/// The result of a program that ended by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// The exit code or signal.
    pub exit: Exit,
    /// Everything written to standard output.
    pub stdout: Vec<u8>,
    /// Everything written to standard error.
    pub stderr: Vec<u8>,
}

impl Output {
    /// Whether the exit code is 0.
    #[must_use]
    pub fn success(&self) -> bool {
        self.exit == Exit::Code(0)
    }

    /// The first line of standard error that is not blank, for an error message.
    #[must_use]
    pub fn first_error_line(&self) -> String {
        String::from_utf8_lossy(&self.stderr)
            .lines()
            .map(str::trim)
            .find(|line| !line.is_empty())
            .unwrap_or("it printed no error")
            .to_owned()
    }

    /// An error message for a failed call.
    #[must_use]
    pub fn failure(&self, call: &Call) -> String {
        format!(
            "`{call}` ended with {}: {}",
            self.exit,
            self.first_error_line()
        )
    }
}

/// Runs a program and requires exit code 0.
///
/// # Errors
/// A message with the full chain of causes.
pub fn succeed(runner: &dyn Runner, call: &Call) -> Result<Output, String> {
    match runner.run(call) {
        Ok(output) if output.success() => Ok(output),
        Ok(output) => Err(output.failure(call)),
        Err(error) => Err(describe_error(&error)),
    }
}

/// An error message with the full chain of its causes.
#[must_use]
pub fn describe_error(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// Why a call gave no [`Output`].
#[derive(Debug, Error)]
pub enum Error {
    /// The program is not installed.
    #[error("cannot run `{call}`: the program is not installed (looked in {SEARCH_PATH})")]
    NotInstalled {
        /// The command line.
        call: String,
    },
    /// The program could not be started, or reading its output failed.
    #[error("cannot run `{call}`")]
    Io {
        /// The command line.
        call: String,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The program exceeded its deadline and was killed with its whole process group.
    #[error("`{call}` had not ended after {:.1} s and was killed", deadline.as_secs_f64())]
    Deadline {
        /// The command line.
        call: String,
        /// The call's time limit.
        deadline: Duration,
    },
    /// The call was interrupted, and the program was killed with its whole process group.
    #[error("`{call}` was interrupted and killed, as its result is no longer needed")]
    Interrupted {
        /// The command line.
        call: String,
    },
    /// This runner does not allow the program, so it was not started.
    #[error("`{call}` was not run: {why}")]
    Refused {
        /// The command line.
        call: String,
        /// Why the program is not allowed.
        why: &'static str,
    },
    /// The program exceeded the output limit and was killed.
    #[error("`{call}` printed more than {limit} bytes and was killed")]
    TooMuch {
        /// The command line.
        call: String,
        /// [`Call::output_limit`].
        limit: usize,
    },
}

/// Access to programs and to the kernel's files, replaced in tests.
pub trait Runner: std::fmt::Debug {
    /// Runs a program until it ends or reaches its deadline.
    ///
    /// # Errors
    /// An [`Error`] if there is no result; a program that ran and failed is an [`Output`].
    fn run(&self, call: &Call) -> Result<Output, Error>;

    /// Reads a small file, such as `/proc/drbd`.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Opens a TCP connection, and closes it. A runner that does not pass this on to [`System`] has no network.
    fn connect(&self, _from: Option<IpAddr>, _to: SocketAddr, _within: Duration) -> io::Result<()> {
        Err(io::ErrorKind::NetworkUnreachable.into())
    }
}

/// Whether the other machine has answered [`Runner::connect`]. A refusal is an answer.
#[must_use]
pub fn has_answered(connected: &io::Result<()>) -> bool {
    (connected.as_ref().err()).is_none_or(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

/// Places an absolute path below `root`.
fn rooted(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_printed_with_all_its_causes() {
        #[derive(Debug, Error)]
        #[error("cannot read the state")]
        struct Unread(#[source] super::Error);
        let error = Unread(super::Error::Io {
            call: "crm_mon".into(),
            source: io::Error::other("no memory"),
        });
        assert_eq!(
            describe_error(&error),
            "cannot read the state: cannot run `crm_mon`: no memory"
        );
    }
}
