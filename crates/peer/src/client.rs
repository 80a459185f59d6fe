//! Sends requests to the peer by ssh, with the pinned host key, and with this node's own key only.

mod standing;
mod through_agent;

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use sha2::{Digest, Sha256};
use two_node_ha_command::Interrupt;
use two_node_ha_config::{Config, Node};
use two_node_ha_disk::{self as disk, effects, space};
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::{excerpt, printable};
use two_node_ha_planner::report::hex;
use two_node_ha_protocol::peer::{BundleFile, LONGEST_LINE, Request, Response};

/// Why the peer gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The keys were never exchanged.
    #[error("no key for the peer at {0}; run `two-node-ha peer setup` on both nodes")]
    NotSetUp(PathBuf),
    /// ssh failed before there was an answer.
    #[error("ssh to {host}: {complaint}{}", explain(complaint))]
    Ssh {
        host: String,
        /// The last line that ssh printed.
        complaint: String,
    },
    /// No answer came in time.
    #[error("{host} did not answer within {} s", within.as_secs())]
    Slow { host: String, within: Duration },
    /// The answer is not wanted any more.
    #[error("the request to {host} was cancelled")]
    Interrupted { host: String },
    /// The answer could not be read.
    #[error("{host} answered with something else: {detail}")]
    Garbled { host: String, detail: String },
    /// A bundle's file could not be stored.
    #[error("storing the peer's bundle at {path}: {source}")]
    Store { path: PathBuf, source: io::Error },
}

/// What to do about a complaint of ssh.
fn explain(complaint: &str) -> &'static str {
    if complaint.contains("Permission denied (") {
        " If its sshd_config has AllowUsers or AllowGroups, add two-node-ha; if the key is unknown there, \
         `two-node-ha peer setup` says what to type; `journalctl -u ssh` there has the reason"
    } else if complaint.contains("Host key verification failed") {
        " If that node has a new host key, `two-node-ha peer setup` says what to type"
    } else {
        ""
    }
}

/// What to do if the login succeeds, and what answers is not two-node-ha. sshd runs even a forced command through the
/// account's shell.
fn advise_on_shell(user: &str) -> String {
    format!(
        "The account {user} there needs a shell that runs commands and prints nothing itself, so neither nologin nor \
         false: `usermod --shell /bin/sh {user}` there"
    )
}

/// The interface to the peer that the executor's steps need. It is narrow, so that the steps can be run without ssh.
pub trait Peer: std::fmt::Debug {
    /// Sends a request, and waits for the answer. A refusal is an answer: [`Response::Refused`].
    fn ask(&self, request: &Request, within: Duration) -> Result<Response, Error>;

    /// Like [`Self::ask`], but takes the answer to the same request if that is under way. That answer may be older than
    /// this call, so it is only for showing: not for a guard, and not for a request that changes something.
    fn ask_or_share(&self, request: &Request, within: Duration) -> Result<Response, Error> {
        self.ask(request, within)
    }

    /// Fetches a bundle or a log into `directory`, which is emptied first. Each file is 0600 from its first byte,
    /// checked against its announced length and digest, and durable. After an error, nothing in `directory` can be
    /// relied on.
    fn fetch(
        &self,
        request: &Request,
        directory: &Path,
        within: Duration,
    ) -> Result<Response, Error>;
}

/// Calls the peer over ssh.
#[derive(Debug, Clone)]
pub struct Client {
    host: String,
    /// The account on the peer.
    user: String,
    /// `ssh`, or what a test has put in its place.
    program: OsString,
    arguments: Vec<String>,
    key: PathBuf,
    connect_timeout: Duration,
    interrupt: Interrupt,
    route: Route,
}

/// The way of a question. One that the last two cannot send gets a login of its own.
#[derive(Debug, Clone)]
enum Route {
    OwnLogin,
    Standing(Arc<standing::Standing>),
    Agent(Paths),
}

/// The process of one login. It is killed and reaped when it is dropped, together with what it has started, such as a
/// `ProxyCommand` of `peer.ssh_options`.
#[derive(Debug)]
struct Ssh(Child);

impl Drop for Ssh {
    fn drop(&mut self) {
        // The PID of a reaped process may have been reused.
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            let _ = self.0.wait();
        }
    }
}

/// How often a request checks whether it was interrupted.
const INTERRUPT_POLL: Duration = Duration::from_millis(100);

impl Client {
    /// Returns a client whose requests end early when `interrupt` is set.
    pub fn interrupted_by(mut self, interrupt: &Interrupt) -> Self {
        self.interrupt = interrupt.clone();
        self
    }

    pub fn new(config: &Config, peer: &Node, paths: &Paths) -> Self {
        let keys = paths.peer_keys();
        let key = keys.join(super::keys::KEY);
        let mut arguments: Vec<String> = Vec::new();
        for option in [
            // ssh must never prompt, and root's own ssh configuration must not interfere.
            "BatchMode=yes".to_owned(),
            "StrictHostKeyChecking=yes".into(),
            "IdentitiesOnly=yes".into(),
            "GlobalKnownHostsFile=none".into(),
            format!(
                "UserKnownHostsFile={}",
                keys.join(super::keys::KNOWN_HOSTS).display()
            ),
            format!("HostKeyAlias={}", peer.name),
            format!(
                "ConnectTimeout={}",
                config.peer.connect_timeout.as_secs().max(1)
            ),
            "ServerAliveInterval=5".into(),
            "ServerAliveCountMax=3".into(),
            "ControlMaster=no".into(),
            "ControlPath=none".into(),
            "ForwardAgent=no".into(),
            "PermitLocalCommand=no".into(),
            "LogLevel=ERROR".into(),
        ] {
            arguments.extend(["-o".into(), option]);
        }
        for option in &config.peer.ssh_options {
            arguments.extend(["-o".into(), option.clone()]);
        }
        // Bind to the configured address, because the peer accepts this node's key only from such addresses. A
        // `BindAddress` in `peer.ssh_options` overrides this one, since ssh uses the first value given.
        if let Some(node) = config.this_node() {
            arguments.extend(["-o".into(), format!("BindAddress={}", node.address)]);
        }
        arguments.extend(["-F".into(), "none".into()]);
        arguments.extend(["-p".into(), config.peer.ssh_port.to_string()]);
        arguments.extend(["-i".into(), key.display().to_string()]);
        arguments.extend(["-l".into(), config.peer.ssh_user.clone()]);
        arguments.extend(["-T".into(), "--".into(), peer.address.to_string()]);
        Self {
            host: peer.name.clone(),
            user: config.peer.ssh_user.clone(),
            program: "ssh".into(),
            arguments,
            key,
            connect_timeout: config.peer.connect_timeout,
            interrupt: Interrupt::default(),
            route: Route::OwnLogin,
        }
    }

    /// Returns a client that keeps one connection open for its own questions and those of its clones.
    pub fn with_standing_connection(mut self) -> Self {
        self.route = Route::Standing(Arc::default());
        self
    }

    /// Returns a client that uses the connection of this node's agent, if that runs.
    pub fn through_agent(mut self, paths: &Paths) -> Self {
        self.route = Route::Agent(paths.clone());
        self
    }

    fn fail(&self, complaint: impl ToString) -> Error {
        Error::Ssh {
            host: self.host.clone(),
            complaint: complaint.to_string(),
        }
    }

    fn require_key(&self) -> Result<(), Error> {
        match self.key.exists() {
            true => Ok(()),
            false => Err(Error::NotSetUp(self.key.clone())),
        }
    }

    fn start_ssh(&self) -> Result<Ssh, Error> {
        Command::new(&self.program)
            .args(&self.arguments)
            // A child must not notify systemd in the agent's name.
            .env_remove("NOTIFY_SOCKET")
            .env_remove("WATCHDOG_USEC")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .map(Ssh)
            .map_err(|error| self.fail(error))
    }

    fn send(&self, question: (&Request, bool), within: Duration) -> Result<Response, Error> {
        self.require_key()?;
        let limit = (Instant::now() + within, within);
        let answer = match &self.route {
            Route::OwnLogin => None,
            Route::Standing(standing) => standing.ask(self, question, limit)?,
            Route::Agent(paths) => self.ask_through_agent(paths, question, limit)?,
        };
        answer.map_or_else(|| self.log_in(question.0, limit, |_, _| Ok(())), Ok)
    }

    /// Sends a request over a login of its own, so that no question waits behind a transfer, and has `rest` read what
    /// follows the answer. `rest` may outlast the call, and then reads an end.
    pub fn call(
        &self,
        request: &Request,
        within: Duration,
        rest: impl FnOnce(&Response, &mut dyn BufRead) -> Result<(), Error> + Send + 'static,
    ) -> Result<Response, Error> {
        self.require_key()?;
        self.log_in(request, (Instant::now() + within, within), rest)
    }

    fn log_in(
        &self,
        request: &Request,
        (deadline, within): (Instant, Duration),
        rest: impl FnOnce(&Response, &mut dyn BufRead) -> Result<(), Error> + Send + 'static,
    ) -> Result<Response, Error> {
        let ssh = |complaint: String| self.fail(complaint);
        let mut child = self.start_ssh()?;
        let mut line = serde_json::to_string(request).map_err(|error| ssh(error.to_string()))?;
        line.push('\n');
        if let Some(mut stdin) = child.0.stdin.take() {
            // Ignore a broken pipe: ssh has exited, and its standard error has the reason.
            let _ = stdin.write_all(line.as_bytes());
        }
        let (send, received) = channel();
        let (host, user) = (self.host.clone(), self.user.clone());
        let (stdout, stderr) = (child.0.stdout.take(), child.0.stderr.take());
        std::thread::spawn(move || {
            let answer = stdout.map_or(Ok(None), |stdout| read_answer(&host, &user, stdout, rest));
            // Read standard error on this thread too: ssh may keep it open indefinitely, and the caller must be able to
            // time out.
            let _ = send.send(answer.map(|answer| answer.ok_or_else(|| complaint(stderr))));
        });
        let received = self.wait(deadline, within, |left| match received.recv_timeout(left) {
            Ok(received) => Some(received),
            Err(RecvTimeoutError::Timeout) => None,
            // The thread has panicked.
            Err(RecvTimeoutError::Disconnected) => Some(Ok(Err(None))),
        })?;
        match received? {
            // The answer is complete, however ssh ends.
            Ok(response) => Ok(response),
            Err(Some(complaint)) => Err(ssh(complaint)),
            Err(None) => {
                let status = self.wait(deadline, within, |left| {
                    let ended = child.0.try_wait().transpose();
                    if ended.is_none() {
                        std::thread::sleep(left);
                    }
                    ended
                })?;
                Err(ssh(match status {
                    // ssh's own failures have 255, and two-node-ha says why it fails.
                    Ok(status) if status.code() == Some(1) => format!(
                        "it exited without a message ({status}). {}",
                        advise_on_shell(&self.user)
                    ),
                    Ok(status) => format!("it exited without a message ({status})"),
                    Err(error) => error.to_string(),
                }))
            }
        }
    }

    /// Calls `look` until it returns something, the request is interrupted, or its time is over. `look` gets the time
    /// that it may take.
    fn wait<T>(
        &self,
        deadline: Instant,
        within: Duration,
        mut look: impl FnMut(Duration) -> Option<T>,
    ) -> Result<T, Error> {
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if let Some(found) = look(left.min(INTERRUPT_POLL)) {
                return Ok(found);
            }
            let host = self.host.clone();
            if self.interrupt.is_set() {
                return Err(Error::Interrupted { host });
            }
            if left.is_zero() {
                return Err(Error::Slow { host, within });
            }
        }
    }
}

impl Peer for Client {
    fn ask(&self, request: &Request, within: Duration) -> Result<Response, Error> {
        self.send((request, false), within)
    }

    fn ask_or_share(&self, request: &Request, within: Duration) -> Result<Response, Error> {
        self.send((request, true), within)
    }

    fn fetch(
        &self,
        request: &Request,
        directory: &Path,
        within: Duration,
    ) -> Result<Response, Error> {
        let directory = directory.to_path_buf();
        let host = self.host.clone();
        self.call(request, within, move |response, stream| {
            receive_all(&host, response, stream, &directory)
        })
    }
}

/// Reads the answer to a login as `user`. `None` if the stream ended before one began.
pub fn read_answer(
    host: &str,
    user: &str,
    stdout: impl Read,
    rest: impl FnOnce(&Response, &mut dyn BufRead) -> Result<(), Error>,
) -> Result<Option<Response>, Error> {
    let garbled = |detail: String| Error::Garbled {
        host: host.to_owned(),
        detail,
    };
    let mut stream = BufReader::new(stdout);
    let mut line = Vec::new();
    let read = (&mut stream)
        .take(LONGEST_LINE)
        .read_until(b'\n', &mut line);
    if read.map_err(|error| garbled(error.to_string()))? == 0 {
        return Ok(None);
    }
    let response: Response = serde_json::from_slice(&line).map_err(|error| {
        garbled(match line.starts_with(b"{") {
            // A broken answer of two-node-ha, of which the parser's error says more than its beginning.
            true => error.to_string(),
            false => format!("\"{}\". {}", excerpt(&line), advise_on_shell(user)),
        })
    })?;
    rest(&response, &mut stream)?;
    Ok(Some(response))
}

/// Stores the files that follow the announcement of a bundle. Nothing follows any other answer.
pub fn receive_all(
    host: &str,
    response: &Response,
    stream: &mut dyn BufRead,
    directory: &Path,
) -> Result<(), Error> {
    let Response::Bundle { files, .. } = response else {
        return Ok(());
    };
    let store = |source| Error::Store {
        path: directory.to_path_buf(),
        source,
    };
    disk::tree::remove_if_there(directory).map_err(store)?;
    let total: u64 = files
        .iter()
        .fold(0, |sum, file| sum.saturating_add(file.length));
    let most = space::free_for_received_data(directory).map_err(store)?;
    if total > most {
        return Err(store(io::Error::new(
            io::ErrorKind::StorageFull,
            format!("{host} announces {total} bytes, but at most {most} may be stored there"),
        )));
    }
    disk::private_directory(directory).map_err(store)?;
    for file in files {
        receive(host, file, stream, directory)?;
    }
    disk::sync_directory(directory).map_err(store)
}

fn receive(
    host: &str,
    file: &BundleFile,
    stream: &mut dyn BufRead,
    directory: &Path,
) -> Result<(), Error> {
    let garbled = |detail: String| Error::Garbled {
        host: host.to_owned(),
        detail,
    };
    // A backslash marks an invalid name: the message parser substitutes it for forbidden characters.
    let bad = ['/', '\0', '\\'];
    if file.name.is_empty() || file.name.starts_with('.') || file.name.contains(bad) {
        return Err(garbled(format!(
            "a file named \"{}\" in its bundle",
            file.name
        )));
    }
    let longest = BundleFile::longest(&file.name);
    if file.length > longest {
        return Err(garbled(format!(
            "{} of {} bytes, but the limit is {longest}",
            file.name, file.length
        )));
    }
    let path = directory.join(&file.name);
    let store = |source| Error::Store {
        path: path.clone(),
        source,
    };
    let out = effects::create_private(&path).map_err(store)?;
    let mut digested = Digested {
        stream,
        digest: Sha256::new(),
    };
    let announced = &mut digested.by_ref().take(file.length);
    let written = effects::write(announced, &out).map_err(store)?;
    if written < file.length {
        return Err(garbled(format!(
            "{} ends {} bytes too early",
            file.name,
            file.length - written
        )));
    }
    effects::sync(&out).map_err(store)?;
    if hex(&digested.digest.finalize()) != file.sha256 {
        return Err(garbled(format!("{} does not match its digest", file.name)));
    }
    Ok(())
}

/// Digests a stream while it is read.
struct Digested<R> {
    stream: R,
    digest: Sha256,
}

impl<R: Read> Read for Digested<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let n = self.stream.read(buffer)?;
        self.digest.update(&buffer[..n]);
        Ok(n)
    }
}

/// The last line that ssh printed, which names the cause. `None` if it printed none.
fn complaint(stderr: Option<impl Read>) -> Option<String> {
    let mut bytes = Vec::new();
    let _ = stderr?.take(LONGEST_LINE).read_to_end(&mut bytes);
    let text = String::from_utf8_lossy(&bytes);
    let line = text.lines().rfind(|line| !line.trim().is_empty());
    // Escape the line, because it may be untrusted output from the peer.
    line.map(|line| printable(line.trim()).into_owned())
}

#[cfg(test)]
mod tests;
